"""Packages a raft-proxy binary as a tarball, a Debian package, a wheel and an OCI image. `make dist` runs this."""

import argparse
import hashlib
import os
import platform
import tempfile
from pathlib import Path

import binary_wheel
import deb
import image
import notices
import tarball
from common import CHECKOUT, NAME, Release, run, run_main, write
from tree import DOC_DIR, stage


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="a binary that runs on this machine")
    parser.add_argument("output", type=Path, help="the directory for the artifacts")
    args = parser.parse_args()
    binary, output = args.binary.resolve(), args.output.resolve()

    with tempfile.TemporaryDirectory() as scratch:
        tree = Path(scratch, "tree")
        stage(binary, tree)
        write(tree / DOC_DIR / "THIRD-PARTY-NOTICES", notices.of_binary(binary))
        version = run(tree / "bin" / NAME, "--version").split()[1]
        release = Release(tree, version, platform.machine(), _timestamp(binary))
        output.mkdir(parents=True, exist_ok=True)
        (output / "SHA256SUMS").unlink(missing_ok=True)
        sums = []
        for build in [tarball.build, deb.build, binary_wheel.build, image.build]:
            with tempfile.TemporaryDirectory() as work:
                artifact = build(release, Path(work), output)
            sums.append(f"{hashlib.sha256(artifact.read_bytes()).hexdigest()}  {artifact.name}\n")
            print(artifact, flush=True)
        write(output / "SHA256SUMS", "".join(sums))


def _timestamp(binary: Path) -> int:
    """The time of all files. It is not the current time, so that packaging a binary twice gives the same bytes."""
    if given := os.environ.get("SOURCE_DATE_EPOCH"):
        return int(given)
    if (CHECKOUT / ".git").exists():
        return int(run("git", "log", "-1", "--format=%ct", cwd=CHECKOUT))
    return int(binary.stat().st_mtime)


if __name__ == "__main__":
    run_main(main)
