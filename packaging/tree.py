"""The files of an installation, relative to its prefix."""

from pathlib import Path

from common import CHECKOUT, NAME, PACKAGING, Failure, copy, files, run, write
from libraries import copy_with_libraries

DOC_DIR = Path("share/doc", NAME)
UNIT = Path("lib/systemd/system", f"{NAME}.service")
SYSUSERS = Path("lib/sysusers.d", f"{NAME}.conf")
COMPLETIONS = {
    "bash": Path("share/bash-completion/completions", NAME),
    "fish": Path("share/fish/vendor_completions.d", f"{NAME}.fish"),
    "zsh": Path("share/zsh/site-functions", f"_{NAME}"),
}


def stage(binary: Path, tree: Path) -> None:
    """Writes the files that work under any prefix."""
    if not binary.is_file():
        raise Failure(f"{binary} is not a file")
    copy_with_libraries(binary, tree)
    program = tree / "bin" / NAME
    run(program, "generate", "man", tree / "share/man/man1")
    for shell, path in COMPLETIONS.items():
        write(tree / path, run(program, "generate", "completions", shell))
    documents = [*CHECKOUT.glob("*.md"), *CHECKOUT.glob("LICENSE-*")]
    for document in documents + files(CHECKOUT / "docs") + files(CHECKOUT / "examples"):
        if not _is_hidden(document.relative_to(CHECKOUT)):
            copy(document, tree / DOC_DIR / document.relative_to(CHECKOUT))
    copy(PACKAGING / "cluster.conf", tree / DOC_DIR / "cluster.conf")


def _is_hidden(path: Path) -> bool:
    """An example's `.env` file holds secrets."""
    return any(part.startswith(".") for part in path.parts)


def add_service(tree: Path, prefix: Path) -> None:
    """Adds the systemd unit and its user, for an installation under `prefix`."""
    unit = (PACKAGING / "systemd" / UNIT.name).read_text()
    write(tree / UNIT, unit.replace("/usr/", f"{prefix}/"))
    copy(PACKAGING / "systemd/sysusers.conf", tree / SYSUSERS)
