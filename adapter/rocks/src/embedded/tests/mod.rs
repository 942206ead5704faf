//! The embedded storage, tested through its primitives.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod bulk;
mod churn;
mod cold;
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
mod stalls;
mod streams;
mod throughput;

use std::ops::{Add, Sub};
use std::path::Path;

use adapter_api::Position;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{KeyspaceMut, Kind};
use conf::Storage;
use tempfile::TempDir;

use crate::embedded::db::effects::Effect;
use crate::embedded::db::row::RowKey;
use crate::embedded::db::rows::AllEffects;
use crate::embedded::db::schema::{Family, Record, place_key};
use crate::embedded::db::store::{Log, Setup, Store};
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::offload::remote::ContentId;
use crate::embedded::offload::value_ref::{NO_VALUE, Value, ValuePointer};

const MIB: usize = 1024 * 1024;

/// Small buffers and no WAL.
fn setup() -> Setup {
    let storage = Storage { block_cache_bytes: 8 * MIB, write_buffer_bytes: 4 * MIB, ..Storage::default() };
    Setup { storage, log: Log::Off, dirty_log: false }
}

pub(crate) fn wait<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

pub(crate) fn new_store() -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::create(&dir.path().join("1"), &setup()).unwrap();
    (dir, store)
}

/// The values one below, at and one above a threshold.
pub(crate) fn around<T: Copy + From<u8> + Add<Output = T> + Sub<Output = T>>(threshold: T) -> [T; 3] {
    [threshold - T::from(1), threshold, threshold + T::from(1)]
}

pub(crate) fn commit<T>(store: &Store, work: impl FnOnce(&mut Txn<'_>) -> Outcome<T>) {
    let mut txn = Txn::begin(store, None);
    work(&mut txn).unwrap();
    txn.commit(position(store.state().applied.position.index + 1)).unwrap();
}

/// Puts of `len` bytes, or deletes, under the keys `0..count`.
pub(crate) fn effects(family: Family, count: usize, len: Option<usize>) -> AllEffects {
    let effect = Effect { value: len.map(|len| vec![0; len].into()), is_new: false, mark: 0 };
    let mut all = AllEffects::default();
    for key in 0..count as u64 {
        all[family as usize].insert(RowKey::of(&key.to_be_bytes()), effect.clone());
    }
    all
}

/// Replaces the key `k` with a list of `count` elements of `len` bytes.
pub(crate) fn put_list(store: &Store, count: usize, len: usize) {
    put_elements(store, count, Value::Inline(&vec![b'e'; len]));
}

/// Like `put_list`, with evicted elements.
pub(crate) fn put_remote_list(store: &Store, count: usize, len: u64) -> ContentId {
    put_elements(store, count, Value::Remote(ValuePointer { len, hash: 0 }));
    store.content_of(b"k").unwrap().unwrap().0
}

fn put_elements(store: &Store, count: usize, value: Value<'_>) {
    commit(store, |txn| {
        txn.remove(b"k")?;
        let version = txn.source.new_version();
        let list = Record { len: count as u64, ..Record::stored(Kind::List, version) };
        for at in list.head..list.head + list.len {
            txn.source.insert(Family::Elements, place_key(version, at), value.encode())?;
        }
        txn.save(b"k", None, Some(list), NO_VALUE)
    });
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
    let list = |manifests: bool| {
        let entries = std::fs::read_dir(from).unwrap().map(Result::unwrap);
        entries.filter(move |entry| entry.file_name().to_string_lossy().starts_with("MANIFEST") == manifests)
    };
    // The other files are listed after the manifest is copied, because a compaction may add one meanwhile.
    for entry in [true, false].into_iter().flat_map(list) {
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
