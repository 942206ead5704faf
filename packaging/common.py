"""Names and helpers that all artifacts share."""

import os
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

NAME = "raft-proxy"
SUMMARY = "Strong consistency and automatic failover for Redis-protocol storage"
LICENSE = "MIT OR Apache-2.0"
PACKAGING = Path(__file__).resolve().parent
CHECKOUT = PACKAGING.parent


class Failure(Exception):
    """An error that is reported without a traceback."""


@dataclass(frozen=True)
class Release:
    """What the artifacts are made of."""

    tree: Path
    """The files, relative to an installation prefix."""
    version: str
    machine: str
    """As `uname -m` prints it."""
    timestamp: int

    @property
    def architecture(self) -> str:
        """The machine's name in Debian packages and OCI images."""
        try:
            return {"x86_64": "amd64", "aarch64": "arm64"}[self.machine]
        except KeyError:
            raise Failure(f"packages are built on x86_64 and aarch64, not on {self.machine}") from None


def run(*command: str | Path, cwd: Path | None = None, **environment: str) -> str:
    """Returns a command's output."""
    env = {**os.environ, "LC_ALL": "C", **environment}
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, encoding="utf-8", check=False)
    if done.returncode != 0:
        raise Failure(f"{command[0]} exited with status {done.returncode}: {done.stderr.strip()}")
    return done.stdout


def write(path: Path, content: str | bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)


def copy(source: Path, target: Path, mode: int = 0o644) -> None:
    """Copies a file's content, following links."""
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    target.chmod(mode)


def files(root: Path) -> list[Path]:
    return sorted(path for path in root.rglob("*") if path.is_file())


def run_main(main: Callable[[], None]) -> None:
    """Runs a script with a fixed umask, so that its files are readable by every user."""
    os.umask(0o022)
    try:
        main()
    except (Failure, OSError) as error:
        raise SystemExit(f"error: {error}") from None
