//! The embedded storage, tested through its primitives.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod bulk;
mod churn;
mod cold;
mod databases;
mod durability;
mod large;
mod layouts;
mod lists;
mod merge;
mod model;
mod record_cache;
mod removals;
mod speculation;
mod staging;
mod stalls;
mod streams;
mod throughput;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::{Add, Sub};
use std::path::Path;

use adapter_api::Position;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, KeyspaceMut, Kind};
use conf::Storage;
use tempfile::TempDir;

use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::effects::Effect;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::row::RowKey;
use crate::embedded::db::rows::AllEffects;
use crate::embedded::db::schema::{Family, KeyBuf, Record, place_key};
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

fn open(dir: &Path) -> EmbeddedAdapter {
    EmbeddedAdapter::open(dir, &setup().storage, false).unwrap()
}

fn new_adapter() -> (TempDir, EmbeddedAdapter) {
    let dir = tempfile::tempdir().unwrap();
    let adapter = open(dir.path());
    (dir, adapter)
}

/// The store as it would be after a crash, in a copy of its directory.
fn crashed(dir: &Path) -> (TempDir, Store) {
    let copy = copy_of(dir);
    let store = Store::open(&copy.path().join("1"), &setup()).unwrap();
    (copy, store)
}

/// The number of rows of a family in RocksDB.
fn stored_rows(store: &Store, family: Family) -> usize {
    let mut cursor = store.cursor(None, family, &KeyRange::from(KeyBuf::new()), Direction::Forward).unwrap();
    std::iter::from_fn(|| cursor.item().is_some().then(|| cursor.advance().unwrap())).count()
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

/// Simulates a crash by copying a store's files.
fn copy_of(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_into(dir, copy.path());
    copy
}

fn copy_into(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for (name, file, len) in open_all(from) {
        if file.metadata().unwrap().is_dir() {
            copy_into(&from.join(&name), &to.join(&name));
        } else {
            io::copy(&mut file.take(len), &mut File::create(to.join(name)).unwrap()).unwrap();
        }
    }
}

/// Opens a directory's entries between two changes of its manifest, and notes their lengths. A compaction can then
/// neither add nor delete a file that the manifest lists.
fn open_all(dir: &Path) -> Vec<(String, File, u64)> {
    let open = || {
        let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        Vec::from_iter(names.filter_map(|name| match File::open(dir.join(&name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            opened => {
                let file = opened.unwrap();
                let len = file.metadata().unwrap().len();
                Some((name, file, len))
            }
        }))
    };
    let manifests = |files: &[(String, File, u64)]| {
        let manifests = files.iter().filter(|(name, ..)| name.starts_with("MANIFEST"));
        BTreeSet::from_iter(manifests.map(|(name, _, len)| (name.clone(), *len)))
    };
    loop {
        let (before, files, after) = (open(), open(), open());
        if manifests(&before) == manifests(&after) {
            return files;
        }
    }
}
