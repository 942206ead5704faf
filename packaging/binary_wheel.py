"""The wheel. It has no Python code: pip puts the binary into the environment's `bin`, and the rest beside it."""

import base64
import hashlib
import os
import stat
import time
import zipfile
from pathlib import Path

from common import LICENSE, NAME, SUMMARY, Release, files

_ZIP_EPOCH = 315532800


def build(release: Release, _work: Path, output: Path) -> Path:
    # 1.0.0-rc1 is 1.0.0rc1 in Python.
    version = release.version.replace("-", "")
    stem = f"{NAME.replace('-', '_')}-{version}"
    tag = f"py3-none-{_platform(release.machine)}"
    entries: dict[str, bytes] = {}
    for path in files(release.tree):
        relative = path.relative_to(release.tree)
        place = f"scripts/{path.name}" if relative.parts[0] == "bin" else f"data/{relative}"
        entries[f"{stem}.data/{place}"] = path.read_bytes()
    metadata = f"Metadata-Version: 2.1\nName: {NAME}\nVersion: {version}\nSummary: {SUMMARY}\nLicense: {LICENSE}\n"
    entries[f"{stem}.dist-info/METADATA"] = metadata.encode()
    wheel = f"Wheel-Version: 1.0\nGenerator: kiwi-raft\nRoot-Is-Purelib: false\nTag: {tag}\n"
    entries[f"{stem}.dist-info/WHEEL"] = wheel.encode()
    record = "".join(f"{name},sha256={_digest(content)},{len(content)}\n" for name, content in entries.items())
    entries[f"{stem}.dist-info/RECORD"] = f"{record}{stem}.dist-info/RECORD,,\n".encode()

    artifact = output / f"{stem}-{tag}.whl"
    with zipfile.ZipFile(artifact, "w") as archive:
        for name, content in entries.items():
            entry = zipfile.ZipInfo(name, time.gmtime(max(release.timestamp, _ZIP_EPOCH))[:6])
            mode = 0o755 if name.startswith(f"{stem}.data/scripts/") else 0o644
            entry.external_attr = (stat.S_IFREG | mode) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return artifact


def _platform(machine: str) -> str:
    """Names this machine's glibc. The binary's symbols may allow an older one, but it also needs this C++ runtime."""
    major, minor = (os.confstr("CS_GNU_LIBC_VERSION") or "").split()[1].split(".")[:2]
    return f"manylinux_{major}_{minor}_{machine}"


def _digest(content: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
