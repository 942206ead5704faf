"""The Debian package."""

import gzip
import hashlib
import os
import shutil
from pathlib import Path
from string import Template

from common import CHECKOUT, LICENSE, NAME, PACKAGING, SUMMARY, Release, copy, files, run, write
from libraries import PRIVATE_DIR
from tree import COMPLETIONS, DOC_DIR, add_service

_CONFIG = f"etc/{NAME}/cluster.conf"


def build(release: Release, work: Path, output: Path) -> Path:
    root = work / "debian" / NAME
    _lay_out(release, root)
    # A tilde sorts a prerelease before its release.
    version = release.version.replace("-", "~")
    _add_control(release, version, root, _dependencies(work, root))
    artifact = output / f"{NAME}_{version}_{release.architecture}.deb"
    options = ["--root-owner-group", "-Zgzip", "-z6"]
    run("dpkg-deb", *options, "--build", root, artifact, SOURCE_DATE_EPOCH=str(release.timestamp))
    return artifact


def _lay_out(release: Release, root: Path) -> None:
    usr = root / "usr"
    shutil.copytree(release.tree, usr)
    add_service(usr, Path("/usr"))
    copy(PACKAGING / "cluster.conf", root / _CONFIG, 0o640)
    (usr / COMPLETIONS["zsh"]).parent.rename(usr / "share/zsh/vendor-completions")
    for page in files(usr / "share/man"):
        write(page.with_name(f"{page.name}.gz"), gzip.compress(page.read_bytes(), mtime=0))
        page.unlink()
    terms = f"License: {LICENSE}\nSee /usr/share/common-licenses/Apache-2.0 and THIRD-PARTY-NOTICES.\n\n"
    write(usr / DOC_DIR / "copyright", terms + (CHECKOUT / "LICENSE-MIT").read_text())


def _dependencies(work: Path, root: Path) -> str:
    """The packages of the system's libraries. dpkg-shlibdeps needs the layout of a source package to find ours."""
    write(work / "debian/control", f"Source: {NAME}\n\nPackage: {NAME}\nArchitecture: any\n")
    (root / "DEBIAN").mkdir()
    private = root / "usr" / PRIVATE_DIR
    objects = [root / "usr/bin" / NAME, *files(private)]
    line = run("dpkg-shlibdeps", "-O", f"-l{private}", *objects, cwd=work)
    return line.strip().removeprefix("shlibs:Depends=")


def _add_control(release: Release, version: str, root: Path, dependencies: str) -> None:
    content = files(root)
    control = Template((PACKAGING / "debian/control").read_text()).substitute(
        version=version,
        architecture=release.architecture,
        maintainer=os.environ.get("DEB_MAINTAINER", "The kiwi-raft authors <kiwi-raft@example.invalid>"),
        size=sum(path.stat().st_size for path in content) // 1024,
        depends=dependencies,
        summary=SUMMARY,
    )
    write(root / "DEBIAN/control", control)
    write(root / "DEBIAN/conffiles", f"/{_CONFIG}\n")
    sums = [
        f"{hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()}  {path.relative_to(root)}\n"
        for path in content
        if path != root / _CONFIG
    ]
    write(root / "DEBIAN/md5sums", "".join(sums))
    for script in ["postinst", "prerm", "postrm"]:
        copy(PACKAGING / "debian" / script, root / "DEBIAN" / script, 0o755)
