"""The licence texts of the third-party code in an artifact."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from common import CHECKOUT, NAME, files, run
from libraries import private_to

_LICENSE_FILE = re.compile(r"(?i)(^|[-_.])(licen[sc]e|copying|copyright|notice)(?!.*\.(rs|py|sh|c|h|go|toml)$)")

Component = tuple[str, list[Path]]


def of_binary(binary: Path) -> str:
    return _render([*_crates(), *map(_library, private_to(binary))])


def of_libraries(libraries: list[Path]) -> str:
    return _render([_library(library) for library in libraries])


def _render(components: list[Component]) -> str:
    """Lists the components, and then each distinct text once."""
    users: dict[str, set[str]] = defaultdict(set)
    for name, paths in components:
        for path in paths:
            users[path.read_text(encoding="utf-8", errors="replace").strip()].add(name)
    sections = ["Third-party components\n\n" + "\n".join(sorted({name for name, _ in components}))]
    sections += ["\n".join(sorted(names)) + f"\n\n{text}" for text, names in sorted(users.items())]
    return f"\n\n{'=' * 79}\n".join(sections) + "\n"


def _crates() -> Iterator[Component]:
    """Includes build dependencies, because some of them hold C sources that are linked."""
    host = run("rustc", "--print", "host-tuple", cwd=CHECKOUT).strip()
    listing = run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", host, cwd=CHECKOUT)
    metadata = json.loads(listing)
    packages = {package["id"]: package for package in metadata["packages"]}
    edges = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    reached = [key for key, package in packages.items() if package["name"] == NAME]
    for key in reached:
        for edge in edges[key]:
            if edge["pkg"] not in reached and any(use["kind"] != "dev" for use in edge["dep_kinds"]):
                reached.append(edge["pkg"])
        package = packages[key]
        texts = [path for path in files(Path(package["manifest_path"]).parent) if _LICENSE_FILE.search(path.name)]
        if package["source"]:
            yield f"{package['name']} {package['version']} ({package['license']})", texts
        elif texts:
            yield f"files that {package['name']} embeds", texts


def _library(library: Path) -> Component:
    """Finds a shared library's licence through the conda or Debian package that installed it."""
    prefix = library.parent.resolve().parent
    for record in sorted(prefix.glob("conda-meta/*.json")):
        package = json.loads(record.read_text())
        if f"lib/{library.resolve().name}" in package["files"]:
            texts = files(Path(package.get("extracted_package_dir", prefix), "info/licenses"))
            texts += [prefix / name for name in package["files"] if name.startswith("share/licenses/")]
            return f"{package['name']} {package['version']} ({package['license']})", texts
    for record in sorted(Path("/var/lib/dpkg/info").glob("lib*.list")):
        if f"/{library.resolve().name}\n".encode() in record.read_bytes():
            name = record.stem.partition(":")[0]
            return name, [path for path in [Path("/usr/share/doc", name, "copyright")] if path.exists()]
    return f"{library.name} (licence not found)", []
