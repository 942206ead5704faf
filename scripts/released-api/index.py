"""Finds the public items of the product crates in rustdoc's JSON, and a public path for each."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeAlias

Json: TypeAlias = Any

FORMAT_VERSION = 57
ADAPTERS = ["api", "commands", "conformance", "formats", "map", "memory", "rocks"]
CRATES = ["adapter", *(f"adapter_{name}" for name in ADAPTERS), "conf", "raft", "raft_proxy", "script", "tls"]

# rustdoc names a foreign item by the module that defines it, which is often private. The item is assumed to be exported
# by the longest of these prefixes, or else by its crate's root or its top-level module of `std`.
FOREIGN_MODULES = [
    "openraft::storage",
    "serde::de",
    "std::os::fd",
    "std::sync::atomic",
    "std::sync::mpsc",
    "tokio::io",
    "tokio::net",
    "tokio::sync",
    "tokio::sync::mpsc",
    "tokio::sync::oneshot",
    "tokio::sync::watch",
    "tokio::time",
    "toml::de",
]
# The modules that export the items for which that assumption is wrong, by crate and name.
FOREIGN_ITEMS = {
    ("rustls", "VerifierBuilderError"): "rustls::server",
    ("tokio", "JoinHandle"): "tokio::task",
    ("tokio", "Notified"): "tokio::sync::futures",
}
FACADES = {"alloc": "std", "core": "std", "serde_core": "serde"}


class Unnameable(Exception):
    """A type or trait has no public path."""


def tagged(value: Json) -> tuple[str, Json]:
    """Splits a serialized Rust enum into its variant and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


@dataclass(frozen=True)
class Id:
    """An item's number in the JSON of one crate."""

    crate: str
    number: int


class Index:
    """The JSON of all product crates, with re-exports followed from one crate to another."""

    def __init__(self, directory: Path) -> None:
        self.crates = {name: json.loads((directory / f"{name}.json").read_bytes()) for name in CRATES}
        self.definitions: dict[tuple[str, ...], Id] = {}
        self.modules: dict[str, list[str]] = {}
        self.paths: dict[Id, str] = {}
        for name, crate in self.crates.items():
            if crate["format_version"] != FORMAT_VERSION:
                raise SystemExit(f"rustdoc wrote JSON format {crate['format_version']}; expected {FORMAT_VERSION}")
            for number, summary in crate["paths"].items():
                if summary["crate_id"] == 0:
                    self.definitions[(summary["kind"], *summary["path"])] = Id(name, int(number))
        found = [pair for name, crate in self.crates.items() for pair in self.walk(name, [Id(name, crate["root"])])]
        # Prefer an item's own name to an alias, then the shortest path.
        found.sort(key=lambda pair: (not pair[0].endswith(f"::{self[pair[1]]['name']}"), len(pair[0]), pair[0]))
        for path, item in found:
            self.paths.setdefault(item, path)

    def __getitem__(self, item: Id) -> Json:
        return self.crates[item.crate]["index"][str(item.number)]

    def resolve(self, item: Id) -> Id | None:
        """The item in the crate that defines it, or None if that is not a product crate."""
        summary = self.crates[item.crate]["paths"].get(str(item.number))
        if summary is None or summary["crate_id"] == 0:
            return item
        if summary["path"][0] not in CRATES:
            return None
        return self.definitions[(summary["kind"], *summary["path"])]

    def exports(self, module: Id) -> list[tuple[str, Id | None]]:
        named: list[tuple[str, Id | None]] = []
        globbed = []
        for number in self[module]["inner"]["module"]["items"]:
            item = Id(module.crate, number)
            kind, inner = tagged(self[item]["inner"])
            if kind != "use":
                named.append((self[item]["name"], item))
                continue
            target = self.resolve(Id(module.crate, inner["id"]))
            if not inner["is_glob"]:
                named.append((inner["name"], target))
            elif target:
                globbed += self.exports(target)
        shadowed = dict(named)
        return named + [(name, item) for name, item in globbed if name not in shadowed]

    def walk(self, path: str, ancestors: list[Id]) -> Iterator[tuple[str, Id]]:
        exports = self.exports(ancestors[-1])
        self.modules[path] = sorted(dict(exports))
        for name, item in exports:
            if item and item not in ancestors:
                yield f"{path}::{name}", item
                if "module" in self[item]["inner"]:
                    yield from self.walk(f"{path}::{name}", [*ancestors, item])

    def path(self, item: Id) -> str:
        """A path by which another crate can name the item."""
        if own := self.resolve(item):
            if own not in self.paths:
                raise Unnameable
            return self.paths[own]
        crate, *modules, name = self.crates[item.crate]["paths"][str(item.number)]["path"]
        crate = FACADES.get(crate, crate)
        defined = "::".join([crate, *modules, name])
        prefixes = [prefix for prefix in FOREIGN_MODULES if defined.startswith(f"{prefix}::")]
        module = max(prefixes, key=len, default=f"std::{modules[0]}" if crate == "std" else crate)
        return f"{FOREIGN_ITEMS.get((crate, name), module)}::{name}"
