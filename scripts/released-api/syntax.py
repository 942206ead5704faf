"""Prints rustdoc's types and generics as Rust source."""

from dataclasses import dataclass, replace

from index import Id, Index, Json, tagged

PRELUDE = {
    f"std::{path}": path.split("::")[1]
    for path in [
        "boxed::Box",
        "clone::Clone",
        "cmp::Eq",
        "cmp::Ord",
        "cmp::PartialEq",
        "cmp::PartialOrd",
        "convert::From",
        "default::Default",
        "future::Future",
        "marker::Copy",
        "marker::Send",
        "marker::Sized",
        "marker::Sync",
        "option::Option",
        "result::Result",
        "string::String",
        "vec::Vec",
    ]
}


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def where(predicates: list[str]) -> str:
    return f" where {', '.join(predicates)}" if predicates else ""


@dataclass(frozen=True)
class Printer:
    """Prints the types of one crate, with substitutes for `Self` and for elided lifetimes."""

    index: Index
    crate: str
    self_type: str = "Self"
    elided: str = "'_"

    def item(self, number: int) -> Json:
        return self.index[Id(self.crate, number)]

    def lifetime(self, name: str | None) -> str:
        return self.elided if name is None or name == "'_" else name

    def type(self, value: Json) -> str:
        kind, inner = tagged(value)
        match kind:
            case "primitive" | "generic":
                return {"never": "!", "Self": self.self_type}.get(inner, str(inner))
            case "resolved_path":
                return self.path(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                target = self.type(inner["type"])
                if target.startswith(("dyn ", "impl ")) and " + " in target:
                    target = f"({target})"
                lifetime = f"{self.lifetime(inner['lifetime'])} ".removeprefix("'_ ")
                return f"&{lifetime}{'mut ' * inner['is_mutable']}{target}"
            case "dyn_trait":
                lifetimes = [self.lifetime(inner["lifetime"])] if inner["lifetime"] else []
                return "dyn " + " + ".join([*map(self.trait, inner["traits"]), *lifetimes])
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "function_pointer":
                inputs = [input_type for _, input_type in inner["sig"]["inputs"]]
                return f"{self.binder(inner)}fn{self.callable(inputs, inner['sig']['output'])}"
            case "qualified_path":
                owner = self.type(inner["self_type"])
                if inner["trait"] and inner["trait"]["path"]:
                    owner = f"<{owner} as {self.path(inner['trait'])}>"
                return f"{owner}::{inner['name']}{self.arguments(inner['args'])}"
        raise NotImplementedError(value)

    def path(self, path: Json) -> str:
        name = self.index.path(Id(self.crate, path["id"]))
        return PRELUDE.get(name, name) + self.arguments(path["args"])

    def output(self, output: Json) -> str:
        return f" -> {self.type(output)}" if output else ""

    def callable(self, inputs: Json, output: Json) -> str:
        nested = replace(self, elided="'_")
        return f"({', '.join(map(nested.type, inputs))}){nested.output(output)}"

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, inner = tagged(arguments)
        if kind == "parenthesized":
            return self.callable(inner["inputs"], inner["output"])
        parts = []
        for kind, value in map(tagged, inner["args"]):
            if kind == "const":
                parts.append(value["expr"])
            else:
                parts.append(self.type(value) if kind == "type" else self.lifetime(value))
        for constraint in inner["constraints"]:
            kind, value = tagged(constraint["binding"])
            binding = f" = {self.type(value['type'])}" if kind == "equality" else f": {self.bounds(value)}"
            parts.append(constraint["name"] + binding)
        return angled(parts)

    def binder(self, value: Json) -> str:
        names = [parameter["name"] for parameter in value["generic_params"]]
        return f"for{angled(names)} " if names else ""

    def trait(self, bound: Json) -> str:
        return self.binder(bound) + ("?" if bound.get("modifier") == "maybe" else "") + self.path(bound["trait"])

    def bounds(self, bounds: Json) -> str:
        parts = []
        for kind, value in map(tagged, bounds):
            if kind == "use":
                parts.append(f"use<{', '.join(self.lifetime(tagged(captured)[1]) for captured in value)}>")
            else:
                parts.append(self.trait(value) if kind == "trait_bound" else self.lifetime(value))
        return " + ".join(parts)

    def parameters(self, generics: Json) -> list[str]:
        parts = []
        for parameter in generics["params"]:
            kind, inner = tagged(parameter["kind"])
            if kind == "const":
                parts.append(f"const {parameter['name']}: {self.type(inner['type'])}")
            elif not inner.get("is_synthetic"):
                bounds = self.bounds(inner["bounds"]) if kind == "type" else " + ".join(inner["outlives"])
                parts.append(f"{parameter['name']}: {bounds}".removesuffix(": "))
        return parts

    def predicates(self, generics: Json) -> list[str]:
        return [
            f"{inner['lifetime']}: {' + '.join(inner['outlives'])}"
            if kind == "lifetime_predicate"
            else f"{self.binder(inner)}{self.type(inner['type'])}: {self.bounds(inner['bounds'])}"
            for kind, inner in map(tagged, generics["where_predicates"])
        ]
