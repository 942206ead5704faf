"""The shared libraries of a binary."""

import re
from pathlib import Path

from common import NAME, Failure, copy, run

PRIVATE_DIR = Path("lib", NAME)

_GLIBC = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv|util))\.so\.\d+")
_COMPILER_RUNTIME = re.compile(r"lib(stdc\+\+|gcc_s)\.so\.\d+")


def loaded_by(binary: Path) -> list[Path]:
    """Every library that the dynamic loader loads, and the loader itself."""
    listing = run("ldd", binary)
    if missing := re.findall(r"(\S+) => not found", listing):
        raise Failure(f"{binary} needs {', '.join(missing)}, which cannot be found")
    return [Path(path) for path in re.findall(r"^\s*(?:\S+ => )?(/.*) \(0x", listing, re.MULTILINE)]


def is_on_every_system(library: Path) -> bool:
    """Another build of the compiler's runtime, such as conda-forge's, may be newer than the system's."""
    is_in_system_dir = re.match(r"(/usr)?/lib(64)?/", str(library))
    return bool(_GLIBC.fullmatch(library.name) or (_COMPILER_RUNTIME.fullmatch(library.name) and is_in_system_dir))


def private_to(binary: Path) -> list[Path]:
    """The libraries that must be shipped with the binary. There are none with the bundled RocksDB."""
    return [library for library in loaded_by(binary) if not is_on_every_system(library)]


def copy_with_libraries(binary: Path, tree: Path) -> None:
    """Copies a binary and its private libraries into a tree that can be moved anywhere."""
    libraries = private_to(binary)
    copies = [(library, tree / PRIVATE_DIR / library.name, 0o644, "$ORIGIN") for library in libraries]
    copies.append((binary, tree / "bin" / NAME, 0o755, f"$ORIGIN/../{PRIVATE_DIR}"))
    for source, target, mode, search_path in copies:
        copy(source, target, mode)
        # Function names stay, for backtraces. This comes first, because strip can damage a file that patchelf changed.
        if ".debug_info" in run("readelf", "--sections", "--wide", target):
            run("strip", "--strip-debug", target)
        if libraries:
            run("patchelf", "--set-rpath", search_path, target)
