"""Installs or removes raft-proxy under a prefix, through sudo if necessary. `make install` runs this."""

import argparse
import os
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from common import NAME, Failure, files, run_main
from libraries import PRIVATE_DIR
from tree import COMPLETIONS, DOC_DIR, SYSUSERS, UNIT, add_service, stage

_SEARCHED_BY_SYSTEMD = [Path("/usr"), Path("/usr/local")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("--binary", type=Path, help="the binary to install")
    action.add_argument("--remove", action="store_true", help="remove an installation, but no data or configuration")
    parser.add_argument("--prefix", required=True, help="where the files are used")
    parser.add_argument("--destdir", default="", help="a staging directory that is put before the prefix")
    args = parser.parse_args()
    if not args.prefix:
        raise Failure("PREFIX is empty")
    prefix = Path(args.prefix).expanduser().absolute()
    target = Path(args.destdir or "/").expanduser().absolute() / prefix.relative_to("/")
    if args.remove:
        _remove(target)
    else:
        _install(args.binary.resolve(), prefix, target)
        print(f"Installed {target / 'bin' / NAME}")
        if not args.destdir and shutil.which(NAME) != str(target / "bin" / NAME):
            print(f"Put {target / 'bin'} at the start of your PATH to run it.")


def _install(binary: Path, prefix: Path, target: Path) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        tree, archive = Path(scratch, "tree"), Path(scratch, "files.tar")
        stage(binary, tree)
        if prefix in _SEARCHED_BY_SYSTEMD:
            add_service(tree, prefix)
        # Without entries for directories, tar leaves the existing ones as they are. It can replace a running binary.
        with tarfile.open(archive, "w") as tar:
            for path in files(tree):
                tar.add(path, str(path.relative_to(tree)))
        _change(target, "mkdir", "-p", target)
        _remove(target)
        _change(target, "tar", "--extract", "--no-same-owner", "--file", archive, "--directory", target)


def _remove(target: Path) -> None:
    paths = [target / path for path in [Path("bin", NAME), PRIVATE_DIR, DOC_DIR, UNIT, SYSUSERS, *COMPLETIONS.values()]]
    _change(target, "rm", "-rf", "--", *paths, *target.glob(f"share/man/man1/{NAME}*.1"))


def _change(target: Path, *command: str | Path) -> None:
    nearest = next(path for path in [target / "bin", target, *target.parents] if path.exists())
    sudo = [] if os.access(nearest, os.W_OK) else ["sudo"]
    if subprocess.run([*sudo, *command], check=False).returncode != 0:
        raise Failure(f"cannot write to {target}; choose another directory, as in PREFIX=~/.local")


if __name__ == "__main__":
    run_main(main)
