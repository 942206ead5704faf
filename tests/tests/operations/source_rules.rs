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
