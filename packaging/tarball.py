"""The tarball: one directory that runs in place, or is unpacked into /usr/local."""

import shutil
from pathlib import Path

from archive import compressing, write_tar
from common import NAME, Release
from tree import add_service


def build(release: Release, work: Path, output: Path) -> Path:
    name = f"{NAME}-{release.version}-linux-{release.machine}"
    shutil.copytree(release.tree, work / name)
    add_service(work / name, Path("/usr/local"))
    artifact = output / f"{name}.tar.gz"
    with artifact.open("wb") as file, compressing(file) as compressed:
        write_tar(compressed, work, release.timestamp)
    return artifact
