//! Rules about the source that the compiler does not enforce.

use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

fn sources(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| sources(entry.unwrap().path())).collect(),
        Err(_) => Vec::from_iter(path.extension().is_some_and(|extension| extension == "rs").then_some(path)),
    }
}

/// The lines of the Rust files under these paths, each with its file. Tests are included on request.
fn lines(paths: &[&str], with_tests: bool) -> Vec<(PathBuf, String)> {
    let mut lines = Vec::new();
    for path in paths {
        let files = sources(Path::new(ROOT).join(path));
        assert!(!files.is_empty(), "{path} has no source");
        for file in files {
            let is_test = |part: &Path| {
                ["tests", "thresholds", "silent_peers", "fixture", "mock"]
                    .iter()
                    .any(|name| part.file_stem().is_some_and(|stem| stem == *name))
            };
            if with_tests || !file.strip_prefix(ROOT).unwrap().ancestors().any(is_test) {
                let text = fs::read_to_string(&file).unwrap();
                let kept = text.lines().take_while(|line| with_tests || *line != "mod tests {");
                lines.extend(kept.map(|line| (file.clone(), line.trim().to_owned())));
            }
        }
    }
    lines
}

fn assert_code_is_free_of(paths: &[&str], names: &[&str]) {
    let mut found = lines(paths, false);
    found.retain(|(_, line)| !line.starts_with("//") && names.iter().any(|name| line.contains(name)));
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn raft_and_the_proxy_name_no_storage_engine() {
    assert_code_is_free_of(
        &["raft/src", "proxy/src"],
        &["StorageKind::", "embedded::", "kiwi::", "MemoryAdapter", "MapAdapter"],
    );
}

/// The paths that start at `text`, with groups expanded, and the text after them.
fn expand(text: &str) -> (Vec<Vec<&str>>, &str) {
    let text = text.trim_start();
    let Some(mut rest) = text.strip_prefix('{') else {
        let (name, rest) = text.split_at(text.find(|c| !is_in_name(c) && c != '*').unwrap_or(text.len()));
        let (ends, rest) = rest.strip_prefix("::").map_or((vec![Vec::new()], rest), expand);
        return (ends.into_iter().map(|end| [vec![name], end].concat()).collect(), rest);
    };
    let mut paths = Vec::new();
    loop {
        let (more, after) = expand(rest);
        paths.extend(more.into_iter().filter(|path| !path[0].is_empty()));
        let end = after.find([',', '}']).unwrap();
        rest = &after[end + 1..];
        if after[end..].starts_with('}') {
            return (paths, rest);
        }
    }
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The order of a crate's modules, from the table in its `lib.rs`.
struct Layers<'a> {
    order: Vec<&'a str>,
    /// The paths that the root re-exports.
    exports: Vec<Vec<&'a str>>,
}

impl<'a> Layers<'a> {
    fn of(lib: &'a str) -> Self {
        let name = |row: &'a str| Some(row.strip_prefix("//! |")?.split_once("| [`")?.1.split_once('`')?.0);
        let imports = ["\nuse ", "\npub use ", "\npub(crate) use "].map(|start| lib.split(start).skip(1));
        let exports = imports.into_iter().flatten().flat_map(|import| expand(import).0).collect();
        Self { order: lib.lines().filter_map(name).collect(), exports }
    }

    /// The place of a name in the crate's root, which is that of its module for a re-export.
    fn rank(&self, name: &str) -> Option<usize> {
        let module = self.exports.iter().find(|path| path.last() == Some(&name)).map_or(name, |path| path[0]);
        self.order.iter().position(|listed| *listed == module)
    }

    /// The names in the crate's root that the code of a file uses, and that belong to a later module or to none.
    fn upward_imports(&self, file: &str, text: &str) -> Vec<String> {
        let module: Vec<&str> =
            file.trim_end_matches(".rs").split('/').filter(|part| *part != "mod").collect();
        let own = self.rank(module[0]).unwrap_or_else(|| panic!("the table in lib.rs lacks `{}`", module[0]));
        let code =
            Vec::from_iter(text.lines().filter(|line| !line.trim_start().starts_with("//"))).join("\n");
        let tests = code.find("\nmod tests {").unwrap_or(code.len());
        let starts = code.match_indices("crate::").chain(code.match_indices("super::")).map(|(at, _)| at);
        let mut found = Vec::new();
        for at in starts.filter(|at| !code[..*at].ends_with(|c| is_in_name(c) || c == ':')) {
            let depth = module.len() + usize::from(at > tests);
            for path in expand(&code[at..]).0 {
                let ups = path.iter().take_while(|part| **part == "super").count();
                let in_root = path.get(ups.max(1)).filter(|_| ups == 0 || ups >= depth);
                let upward = in_root.filter(|name| self.rank(name).is_none_or(|rank| rank > own));
                found.extend(upward.map(ToString::to_string));
            }
        }
        found
    }
}

#[test]
fn no_module_of_raft_imports_a_later_one() {
    let source = Path::new(ROOT).join("raft/src");
    let lib = fs::read_to_string(source.join("lib.rs")).unwrap();
    let (layers, mut found) = (Layers::of(&lib), Vec::new());
    for path in sources(source.clone()).iter().filter(|path| !path.ends_with("lib.rs")) {
        let file = path.strip_prefix(&source).unwrap().to_str().unwrap();
        let upward = layers.upward_imports(file, &fs::read_to_string(path).unwrap());
        found.extend(upward.iter().map(|name| format!("{file} uses crate::{name}")));
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn an_upward_import_is_found_in_every_spelling() {
    let layers = Layers::of(
        "//! | A | [`low`] | |\n//! | | [`middle`] | |\n//! | B | [`high`] | |\n\
         pub use high::{Top, inner::Deep};\nuse low::Base;",
    );
    for (file, code, expected) in [
        ("middle.rs", "use crate::high::Top;", &["high"][..]),
        ("middle.rs", "let top = crate::high::make();", &["high"]),
        ("middle.rs", "use crate::{\n    low::{a, b as c},\n    high::{self, Top},\n};", &["high", "high"]),
        ("middle.rs", "use crate::{Base, Deep, Top};", &["Deep", "Top"]),
        ("middle.rs", "use crate::*;", &["*"]),
        ("middle/mod.rs", "use super::high;", &["high"]),
        ("middle/part.rs", "use super::super::{low, Top};", &["Top"]),
        ("middle/part.rs", "use super::{super::high, sibling};", &["high"]),
        ("middle.rs", "\nmod tests {\n    use super::*;\n    use super::super::high;\n}", &["high"]),
        ("middle/part.rs", "use super::high;\nuse crate::{low, middle::other};", &[]),
        ("middle.rs", "/// See [`crate::high`].\npub(crate) use other_crate::high;", &[]),
    ] {
        assert_eq!(layers.upward_imports(file, code), expected, "{file}: {code}");
    }
}

#[test]
fn keyspaces_use_no_command() {
    let embedded = ["db", "keyspace", "offload", "staging.rs", "sweep.rs", "upkeep.rs"]
        .map(|part| format!("adapter/rocks/src/embedded/{part}"));
    let memory = ["content.rs", "keyspace.rs", "write.rs"].map(|part| format!("adapter/memory/src/{part}"));
    let paths: Vec<&str> =
        embedded.iter().chain(&memory).map(String::as_str).chain(["adapter/map/src/keyspace"]).collect();
    assert_code_is_free_of(&paths, &["adapter_commands", "Adapter"]);
}

#[test]
fn the_interface_and_the_commands_depend_on_no_engine() {
    for (name, banned) in
        [("api", ["rocks", "lua", "script", "adapter-"]), ("commands", ["rocks", "-memory", "-map", "raft"])]
    {
        let manifest = fs::read_to_string(format!("{ROOT}/adapter/{name}/Cargo.toml")).unwrap();
        let dependencies = manifest.split("\n[").find(|table| table.starts_with("dependencies]")).unwrap();
        assert!(!banned.iter().any(|banned| dependencies.contains(banned)), "{name}: {dependencies}");
    }
}

#[test]
fn comments_and_constants_use_standard_terms() {
    let words = ["see the module", "somebody", "whoever", "whom ", " stranger", "under way", "stands still"];
    let mut found =
        lines(&["adapter", "conf", "examples", "fuzz", "proxy", "raft", "sim", "tests", "tls"], true);
    found.retain(|(_, line)| {
        line.starts_with("//") && words.iter().any(|word| line.to_lowercase().contains(word))
            || ["MOST", "LEAST", "PATIENCE"].iter().any(|name| line.contains(&format!("const {name}")))
    });
    assert!(found.is_empty(), "{found:#?}");
}
