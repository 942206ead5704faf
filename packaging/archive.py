"""Tar archives that depend only on the names, modes and contents of their files."""

import gzip
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import BinaryIO


def write_tar(output: BinaryIO | gzip.GzipFile, root: Path, timestamp: int, owners: Mapping[str, int] = {}) -> None:
    """Archives the content of `root`. Paths that `owners` does not name belong to root."""

    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = owners.get(entry.name, 0)
        entry.uname = entry.gname = ""
        entry.mtime = timestamp
        return entry

    with tarfile.open(fileobj=output, mode="w") as archive:
        for path in sorted(root.iterdir()):
            archive.add(path, path.name, filter=normalize)


def compressing(output: BinaryIO) -> gzip.GzipFile:
    return gzip.GzipFile(filename="", mode="wb", fileobj=output, compresslevel=6, mtime=0)
