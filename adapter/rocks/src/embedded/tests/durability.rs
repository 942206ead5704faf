//! Behaviour after a crash, an interrupted snapshot install, a second open, or corruption.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use adapter_api::batch::{Batch, CommandBuffer};
use adapter_api::keyspace::{DatabaseKey, End, Keyspace, KeyspaceMut};
use adapter_api::snapshot::{Digest, Origin, digest_keyspace};
use adapter_api::{Adapter, Reply, Run, Snapshot};
use adapter_memory::MemoryAdapter;

use super::{copy_of, crashed, new_adapter, new_store, position, setup, wait};
use crate::embedded::EmbeddedAdapter;
use crate::embedded::data_dir::DataDir;
use crate::embedded::db::schema::Family;
use crate::embedded::db::state::State;
use crate::embedded::db::store::{Log, Store};
use crate::embedded::error::OpenError;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::View;
use crate::embedded::snapshot::StoreSnapshot;

fn digest(store: &Store) -> Digest {
    digest_keyspace(&View::fixed(store, 0)).unwrap()
}

/// Commits a run at `index` that changes keys of several types.
fn change(store: &Store, index: u64) {
    let mut txn = Txn::begin(store, None);
    txn.advance(1000 + index);
    let n = index.to_be_bytes();
    txn.string_put(b"last", &n, Some(5000 + index)).unwrap();
    txn.string_put(&n, &[7; 3000], None).unwrap();
    txn.list_push(b"list", End::Tail, &n).unwrap();
    txn.zset_put(b"zset", &n, index as f64).unwrap();
    txn.hash_put(b"hash", &(index % 10).to_be_bytes(), &n).unwrap();
    if index.is_multiple_of(40) {
        txn.remove(b"zset").unwrap();
    }
    txn.commit(position(index)).unwrap();
}

#[test]
fn after_a_crash_the_data_matches_the_stored_position() {
    let (dir, store) = new_store();
    store.keep_files();
    let mut digests = vec![digest(&store)];
    for index in 1..=30 {
        change(&store, index);
        digests.push(digest(&store));
        if index == 20 {
            store.flush().unwrap();
        }
    }
    let (_copy, after) = crashed(dir.path());
    assert_eq!(after.state().applied.position, position(20));
    assert_eq!(after.state().applied.now_ms, 1020);
    assert_eq!(digest(&after), digests[20]);
}

#[test]
#[ignore = "make test-all: slow"]
fn flushes_that_rocksdb_makes_by_itself_keep_all_families_at_one_position() {
    let (dir, store) = new_store();
    store.keep_files();
    let mut met = Vec::new();
    for index in 1..=6000 {
        change(&store, index);
        if index % 10 == 0 {
            store.lock_and_drain().unwrap();
        }
        if index % 1500 != 0 {
            continue;
        }
        // Flushes run in the background; more than a write buffer has been written.
        while store.property("rocksdb.num-immutable-mem-table") > 0 {
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        let (_copy, after) = crashed(dir.path());
        met.push(after.state().applied.position.index);
        let (again_dir, again) = new_store();
        (1..=after.state().applied.position.index).for_each(|index| change(&again, index));
        assert_eq!(digest(&after), digest(&again));
        assert_eq!(after.state(), State { applied: after.state().applied, ..again.state() });
        drop(again_dir);
    }
    assert!(met.iter().any(|index| *index > 0 && *index < 6000), "no flush happened by itself: {met:?}");
}

#[test]
fn a_flush_concurrent_with_writes_captures_one_position() {
    let (dir, store) = new_store();
    store.keep_files();
    let mut before = 0;
    for round in 1..=5 {
        std::thread::scope(|scope| {
            let flushing = scope.spawn(|| store.flush_ahead());
            (before + 1..=round * 100).for_each(|index| change(&store, index));
            flushing.join().unwrap().unwrap();
        });
        let (_copy, after) = crashed(dir.path());
        let safe = after.state().applied.position.index;
        assert!((before..=round * 100).contains(&safe), "{safe} is safe after {before}");
        let (_again, again) = new_store();
        (1..=safe).for_each(|index| change(&again, index));
        assert_eq!(digest(&after), digest(&again));
        before = round * 100;
    }
}

#[test]
fn with_the_wal_no_applied_run_is_lost() {
    let dir = tempfile::tempdir().unwrap();
    let mut with_log = setup();
    with_log.log = Log::EveryRun;
    let store = Store::create(&dir.path().join("1"), &with_log).unwrap();
    store.keep_files();
    (1..=25).for_each(|index| change(&store, index));
    let copy = copy_of(dir.path());
    let after = Store::open(&copy.path().join("1"), &with_log).unwrap();
    assert_eq!(after.state(), store.state());
    assert_eq!(digest(&after), digest(&store));
}

fn open(dir: &Path) -> Result<EmbeddedAdapter, OpenError> {
    EmbeddedAdapter::open(dir, &setup().storage, false)
}

/// A snapshot stream of some content at position 30.
fn stream() -> (Vec<u8>, Digest) {
    let (_dir, store) = new_store();
    (1..=30).for_each(|index| change(&store, index));
    let digest = digest(&store);
    let taken = StoreSnapshot::new(store.into(), None).unwrap();
    let mut out = Vec::new();
    Box::new(taken).write(Origin::anywhere(), &mut out).unwrap();
    (out, digest)
}

#[test]
fn a_snapshot_replaces_all_content_and_survives_a_crash_right_after() {
    let (stream, digest) = stream();
    let (dir, adapter) = new_adapter();
    change(&adapter.store(), 7);
    let applied = wait(adapter.install(Box::new(io::Cursor::new(stream)))).unwrap();
    assert_eq!((applied.position.clone(), applied.now_ms), (position(30), 1030));
    assert_eq!(wait(adapter.digest()).unwrap(), (position(30), digest));
    assert_eq!(adapter.applied(), applied);
    adapter.store().keep_files();
    let copy = copy_of(dir.path());
    let after = open(copy.path()).unwrap();
    assert_eq!(wait(after.digest()).unwrap(), (position(30), digest));
    // Writes continue after the install.
    wait(after.apply(Run { batches: Vec::new(), position: position(31) })).unwrap();
    assert_eq!(after.applied().position, position(31));
}

/// A stream that simulates a crash by copying the data directory part-way through.
struct CrashInTheMiddle<'a> {
    inner: io::Cursor<&'a [u8]>,
    dir: &'a Path,
    copy: &'a mut Option<tempfile::TempDir>,
}

impl Read for CrashInTheMiddle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.copy.is_none() && self.inner.position() > 200 {
            *self.copy = Some(copy_of(self.dir));
        }
        let most = buffer.len().min(64);
        self.inner.read(&mut buffer[..most])
    }
}

#[test]
fn a_crash_in_the_middle_of_an_install_leaves_the_old_content() {
    let (stream, _) = stream();
    let (dir, adapter) = new_adapter();
    change(&adapter.store(), 7);
    let position_7 = wait(adapter.flush()).unwrap();
    let before = wait(adapter.digest()).unwrap();
    let mut copy = None;
    let inner = io::Cursor::new(&stream[..]);
    adapter.install_stream(CrashInTheMiddle { inner, dir: dir.path(), copy: &mut copy }).unwrap();
    let copy = copy.unwrap();
    assert!(copy.path().join("2").exists(), "the new generation was under way");
    let after = open(copy.path()).unwrap();
    assert_eq!(after.applied().position, position_7);
    assert_eq!(wait(after.digest()).unwrap(), before);
    assert!(!copy.path().join("2").exists(), "the unfinished generation is removed");
}

#[test]
fn a_corrupt_or_truncated_stream_is_rejected_and_changes_nothing() {
    let (stream, _) = stream();
    let (dir, adapter) = new_adapter();
    change(&adapter.store(), 7);
    let before = wait(adapter.digest()).unwrap();
    let mut flipped = stream.clone();
    flipped[stream.len() / 2] ^= 1;
    for bad in [stream[..stream.len() - 1].to_vec(), stream[..40].to_vec(), Vec::new(), flipped] {
        wait(adapter.install(Box::new(io::Cursor::new(bad)))).unwrap_err();
        assert_eq!(wait(adapter.digest()).unwrap(), before);
    }
    let generations = std::fs::read_dir(dir.path()).unwrap().count();
    assert_eq!(generations, 3, "LOCK, CURRENT and one generation");
    wait(adapter.install(Box::new(io::Cursor::new(stream)))).unwrap();
}

#[test]
fn a_snapshot_is_unaffected_by_later_writes_and_installs() {
    let (other, _) = stream();
    let (_dir, adapter) = new_adapter();
    (1..=10).for_each(|index| change(&adapter.store(), index));
    let at_10 = wait(adapter.digest()).unwrap();
    let taken = adapter.snapshot().unwrap();
    let given_up = adapter.snapshot().unwrap();
    (11..=20).for_each(|index| change(&adapter.store(), index));
    wait(adapter.install(Box::new(io::Cursor::new(other)))).unwrap();
    drop(given_up);
    assert_eq!(taken.applied().position, position(10));
    let mut out = Vec::new();
    taken.write(Origin::anywhere(), &mut out).unwrap();
    wait(adapter.install(Box::new(io::Cursor::new(out)))).unwrap();
    assert_eq!(wait(adapter.digest()).unwrap(), at_10);
}

/// RocksDB aborts if the process exits while another thread closes a database.
#[test]
fn a_snapshot_releases_its_store_before_it_is_gone() {
    let (_dir, store) = new_store();
    (1..=30).for_each(|index| change(&store, index));
    let store = Arc::new(store);
    let take = || Box::new(StoreSnapshot::new(Arc::clone(&store), None).unwrap());
    drop(take());
    assert_eq!(Arc::strong_count(&store), 1, "dropped");
    take().write(Origin::anywhere(), &mut Vec::new()).unwrap();
    assert_eq!(Arc::strong_count(&store), 1, "written");
    take().write(Origin::anywhere(), &mut [0; 8].as_mut_slice()).unwrap_err();
    assert_eq!(Arc::strong_count(&store), 1, "failed");
}

#[test]
fn a_directory_cannot_be_opened_twice() {
    let dir = tempfile::tempdir().unwrap();
    let first = open(dir.path()).unwrap();
    assert!(matches!(open(dir.path()), Err(OpenError::Locked { .. })));
    drop(first);
    open(dir.path()).unwrap();
}

#[test]
fn a_corrupt_directory_is_reported_and_keeps_its_data() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()).unwrap());
    let data = dir.path();

    let current = std::fs::read(data.join("CURRENT")).unwrap();
    for (bad, file) in [(&b"x\n"[..], "CURRENT"), (b"9\n", "CURRENT")] {
        let copy = copy_of(dir.path());
        std::fs::write(copy.path().join(file), bad).unwrap();
        let error = open(copy.path()).err().unwrap();
        assert!(matches!(error, OpenError::Damaged { .. }), "{error}");
        assert!(open(copy.path()).is_err(), "a second attempt");
        assert!(copy.path().join("1/CURRENT").exists());
    }
    assert_eq!(current, b"1\n");

    let copy = copy_of(dir.path());
    std::fs::remove_file(copy.path().join("CURRENT")).unwrap();
    let error = open(copy.path()).err().unwrap();
    assert!(matches!(error, OpenError::Damaged { .. }), "{error}");
    assert!(copy.path().join("1/CURRENT").exists());
}

#[test]
fn a_later_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (data_dir, generation) = DataDir::open(dir.path(), setup()).unwrap();
    let mut state = generation.store.state().encode();
    state[3] = 9;
    let mut batch = rocksdb::WriteBatch::default();
    generation.store.put(&mut batch, Family::State, b"state", &state).unwrap();
    generation.store.write(batch).unwrap();
    generation.store.flush().unwrap();
    drop((data_dir, generation));
    let error = open(dir.path()).err().unwrap();
    assert!(matches!(error, OpenError::Format { found: 9, known: 4, .. }), "{error}");
}

#[test]
fn expired_keys_are_hidden_reported_and_due() {
    let (_dir, adapter) = new_adapter();
    let store = adapter.store();
    let mut txn = Txn::begin(&store, None);
    txn.advance(100);
    txn.string_put(b"k", b"v", Some(200)).unwrap();
    txn.commit(position(1)).unwrap();
    let view = View::fixed(&store, 199);
    assert!(view.meta(b"k").unwrap().is_some());
    let view = View::fixed(&store, 200);
    assert_eq!(view.string(b"k").unwrap(), None);
    assert_eq!(view.take_expired(), [DatabaseKey::of_first("k")]);
    assert_eq!(view.key_count().unwrap(), 1);
    assert_eq!(wait(adapter.due_keys(199, 10)).unwrap().len(), 0);
    assert_eq!(wait(adapter.due_keys(200, 10)).unwrap(), [DatabaseKey::of_first("k")]);
    assert!(adapter.health().ok);
}

fn run(index: u64, commands: &[&[&str]]) -> Run {
    let mut buffer = CommandBuffer::default();
    for command in commands {
        buffer.push(&command.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>());
    }
    Run { batches: vec![Batch::new(1000 * index, index, [&buffer])], position: position(index) }
}

#[test]
fn replies_and_content_match_the_memory_storage() {
    let dir = tempfile::tempdir().unwrap();
    let (adapter, memory) = (open(dir.path()).unwrap(), MemoryAdapter::new());
    let long = "x".repeat(20_000);
    let runs = [
        run(
            1,
            &[&["SET", "k", "1"], &["INCR", "k"], &["RPUSH", "k", "wrong"], &["RPUSH", "l", "a", "b", "c"]],
        ),
        run(
            2,
            &[&["SET", "long", &long], &["APPEND", "long", "y"], &["LPOP", "l"], &["PEXPIREAT", "k", "2500"]],
        ),
        run(
            3,
            &[
                &["INCR", "k"],
                &["ZADD", "z", "1", "a", "2", "b"],
                &["ZPOPMIN", "z"],
                &["GETRANGE", "long", "-2", "-1"],
            ],
        ),
        run(4, &[&["FLUSHALL"], &["SADD", "s", "a", "b"], &["SPOP", "s"], &["HSET", "h", "f", "v"]]),
    ];
    for run in runs {
        assert_eq!(wait(adapter.apply(run.clone())).unwrap(), wait(memory.apply(run)).unwrap());
        assert_eq!(wait(adapter.digest()).unwrap(), wait(memory.digest()).unwrap());
        assert_eq!(adapter.applied(), memory.applied());
    }
    let read = |args: &[&'static str]| {
        wait(adapter.read(0, args.iter().map(|arg| (*arg).into()).collect(), 0)).reply
    };
    assert_eq!(read(&["HGET", "h", "f"]), Reply::bulk(b"v"));
    assert_eq!(read(&["EXISTS", "h", "s", "k"]), Reply::Integer(2));
    assert!(read(&["GET", "h"]).is_error());
}
