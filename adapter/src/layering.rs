//! Commands depend on storage, never the reverse. Only the adapters, which run commands on a storage, know both.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::fs;
use std::path::{Path, PathBuf};

/// The storage layer, and what it is built on.
const STORAGE: &[&str] = &[
    "batch",
    "effect_hash",
    "effects.rs",
    "embedded/db",
    "embedded/keyspace",
    "embedded/offload",
    "embedded/staging.rs",
    "embedded/sweep.rs",
    "embedded/upkeep.rs",
    "error.rs",
    "events",
    "keyspace",
    "memory/content.rs",
    "memory/keyspace.rs",
    "memory/write.rs",
    "snapshot",
];

fn sources(path: PathBuf) -> Vec<PathBuf> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return Vec::new();
    }
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| sources(entry.unwrap().path())).collect(),
        Err(_) => vec![path],
    }
}

fn assert_free_of(parts: &[&str], modules: &[&str]) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for path in parts.iter().flat_map(|part| sources(root.join(part))) {
        let text = fs::read_to_string(&path).unwrap();
        let lines = text.lines().take_while(|line| !line.starts_with("mod tests {"));
        for line in lines.filter(|line| !line.trim_start().starts_with("//")) {
            let is_used = |module: &&str| line.contains(&format!("crate::{module}::"));
            assert!(!modules.iter().any(is_used), "{}: {line}", path.display());
        }
    }
}

#[test]
fn storage_uses_no_command() {
    assert_free_of(STORAGE, &["command", "acl", "adapter"]);
}

#[test]
fn commands_use_no_particular_storage() {
    assert_free_of(&["command", "acl"], &["embedded", "kiwi", "memory", "adapter"]);
}
