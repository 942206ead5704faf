//! The embedded storage, tested through its primitives.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod churn;
mod databases;
mod durability;
mod large;
mod layouts;
mod merge;
mod model;
mod record_cache;
mod removals;
mod speculation;
mod staging;
mod streams;
mod throughput;

use std::path::Path;

use adapter_api::Position;
use conf::Storage;
use tempfile::TempDir;

use crate::embedded::db::store::{Log, Setup, Store};

const MIB: usize = 1024 * 1024;

/// Small buffers and no WAL.
fn setup() -> Setup {
    let storage = Storage { block_cache_bytes: 8 * MIB, write_buffer_bytes: 4 * MIB, ..Storage::default() };
    Setup { storage, log: Log::Off, dirty_log: false }
}

fn wait<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

fn new_store() -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::create(&dir.path().join("1"), &setup()).unwrap();
    (dir, store)
}

fn position(index: u64) -> Position {
    Position { index, mark: format!("mark {index}").into() }
}

/// Simulates a crash by copying a store's files. The manifest is copied first, so every file that it lists already
/// exists.
fn copy_of(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_into(dir, copy.path());
    copy
}

fn copy_into(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    let mut entries: Vec<_> = std::fs::read_dir(from).unwrap().map(Result::unwrap).collect();
    entries.sort_by_key(|entry| !entry.file_name().to_string_lossy().starts_with("MANIFEST"));
    for entry in entries {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_into(&entry.path(), &target);
        } else {
            match std::fs::copy(entry.path(), target) {
                // RocksDB deleted the file as obsolete. If the copy does need it, opening the copy fails.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                copied => assert!(copied.is_ok(), "{copied:?}"),
            }
        }
    }
}
