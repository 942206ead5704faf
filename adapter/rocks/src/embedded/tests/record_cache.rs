//! Buffered runs are visible atomically, and reach RocksDB in order.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use adapter_api::batch::{Batch, CommandBuffer};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::{Adapter, ReadCall, Reply, Run};
use bytes::Bytes;

use super::{commit, crashed, new_adapter, new_store, position, wait};
use crate::embedded::keyspace::view::View;

fn run(index: u64, commands: &[&[&[u8]]]) -> Run {
    let mut buffer = CommandBuffer::default();
    commands.iter().for_each(|command| buffer.push(command));
    Run { batches: vec![Batch::new(index, 0, &[buffer])], position: position(index) }
}

/// Stops the readers on drop, even if the writer panics.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn readers_see_runs_atomically_during_buffering_and_flushes() {
    let (_dir, adapter) = new_adapter();
    adapter.store().seal_at(2000);
    let done = AtomicBool::new(false);
    let read = |args: &[&[u8]]| {
        wait(adapter.read(0, args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect(), 0)).reply
    };
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    let Reply::Array(pair) = read(&[b"MGET", b"a", b"b"]) else { panic!("not an array") };
                    assert_eq!(pair[0], pair[1], "half of a run");
                    let calls = [b"a", b"b"].map(|key| ReadCall {
                        database: 0,
                        args: [&b"GET"[..], key].map(Bytes::from_static).to_vec(),
                    });
                    let together = wait(adapter.read_together(calls.to_vec(), 0));
                    assert_eq!(together[0].reply, together[1].reply, "two views");
                    let later = read(&[b"HGET", b"h", b"f"]);
                    assert!(matches!(later, Reply::Null | Reply::Bulk(_)), "{later:?}");
                    if !rand::random_ratio(1, 8) {
                        continue;
                    }
                    let Reply::Array(keys) = read(&[b"KEYS", b"[ab]"]) else { panic!("not an array") };
                    assert!(keys.len() == 2 || keys.is_empty(), "{keys:?}");
                    let Reply::Array(seen) =
                        read(&[b"SORT_RO", b"by", b"BY", b"nosort", b"GET", b"a", b"GET", b"b"])
                    else {
                        panic!("not an array")
                    };
                    assert!(seen.chunks(2).all(|pair| pair[0] == pair[1]), "{seen:?}");
                }
            });
        }
        let _end = End(&done);
        for index in 1..=6000 {
            let value = index.to_string();
            let set_both: [&[&[u8]]; 2] =
                [&[b"SET", b"a", value.as_bytes()], &[b"SET", b"b", value.as_bytes()]];
            let mut commands = set_both.to_vec();
            match index % 50 {
                0 => commands = vec![&[b"FLUSHALL"], &[b"RPUSH", b"by", b"1", b"2"]],
                7 | 31 => commands.push(&[b"HSET", b"h", b"f", b"v"]),
                11 => commands = vec![&[b"DEL", b"a", b"b"]],
                _ => {}
            }
            let filler = format!("filler:{}", index % 40);
            let fill: [&[u8]; 3] =
                [b"SET", filler.as_bytes(), b"more than a reader has written between two runs"];
            commands.push(&fill);
            commands.push(&[b"INCR", b"n"]);
            let replies = wait(adapter.apply(run(index, &commands))).unwrap();
            let Some(Reply::Integer(n)) = replies[0].last() else { panic!("no count") };
            assert_eq!(read(&[b"GET", b"n"]), Reply::bulk(n.to_string().as_bytes()), "after run {index}");
            if index % 500 == 0 {
                assert_eq!(wait(adapter.flush()).unwrap(), position(index));
            }
        }
    });
}

#[test]
fn a_few_grouped_reads_do_not_drain_the_buffer() {
    let (_dir, adapter) = new_adapter();
    wait(adapter.apply(run(1, &[&[b"SET", b"a", b"1"], &[b"SET", b"b", b"2"]]))).unwrap();
    let read = |args: &[&'static [u8]]| ReadCall {
        database: 0,
        args: args.iter().copied().map(Bytes::from_static).collect(),
    };
    let store = adapter.store();
    let replies = |calls| wait(adapter.read_together(calls, 0)).into_iter().map(|outcome| outcome.reply);
    let both = vec![read(&[b"GET", b"a"]), read(&[b"GET", b"b"])];
    assert!(replies(both).eq([Reply::bulk(b"1"), Reply::bulk(b"2")]));
    assert!(store.has_buffered());
    // A walk through all keys needs them in order.
    assert!(replies(vec![read(&[b"KEYS", b"a"])]).eq([Reply::Array(vec![Reply::bulk(b"a")])]));
    assert!(!store.has_buffered());
}

#[test]
fn a_flush_persists_buffered_records_and_a_clear_deletes_them() {
    let (dir, store) = new_store();
    let put = |key: &[u8]| commit(&store, |txn| txn.string_put(key, b"value", None));
    put(b"a");
    assert_eq!(View::fixed(&store, 0).key_count().unwrap(), 1);
    put(b"b");
    store.flush().unwrap();
    let (_copy, after) = crashed(dir.path());
    assert_eq!(after.state(), store.state());
    assert_eq!(View::fixed(&after, 0).string(b"b").unwrap().unwrap(), "value");

    put(b"c");
    commit(&store, |txn| txn.clear().and_then(|()| txn.string_put(b"d", b"value", None)));
    let mut keys = Vec::new();
    let mut visit = |_, key: &[u8], _: &_| {
        keys.push(key.to_vec());
        adapter_api::keyspace::Flow::Continue(())
    };
    View::fixed(&store, 0).visit_keys(adapter_api::keyspace::Point(0), &mut visit).unwrap();
    assert_eq!(keys, [b"d"]);
}

#[test]
fn overwriting_one_hot_key_still_triggers_flushes() {
    let (dir, adapter) = new_adapter();
    adapter.store().seal_at(10_000);
    for index in 1..=2000 {
        wait(adapter.apply(run(index, &[&[b"SET", b"k", &[b'v'; 100]]]))).unwrap();
    }
    let is_on_disk = || {
        let (_copy, after) = crashed(dir.path());
        after.state().applied.position.index > 500
    };
    // The flush is asynchronous.
    let began = Instant::now();
    while !is_on_disk() {
        assert!(began.elapsed() < Duration::from_secs(20), "nothing is flushed");
        sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_run_without_changes_advances_the_digest_position() {
    let (_dir, adapter) = new_adapter();
    wait(adapter.apply(run(1, &[&[b"SET", b"k", b"v"]]))).unwrap();
    let (_, digest) = wait(adapter.digest()).unwrap();
    wait(adapter.apply(run(2, &[&[b"DEL", b"missing"]]))).unwrap();
    assert_eq!(wait(adapter.digest()).unwrap(), (position(2), digest));
}
