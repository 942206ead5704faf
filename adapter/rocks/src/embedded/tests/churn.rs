//! What commands cost after long use, and the size of the live data: counted, not timed.

use std::time::{Duration, Instant};

use adapter_api::keyspace::{Keyspace, KeyspaceMut, Order};
use adapter_api::snapshot::digest_keyspace;
use adapter_api::{Adapter, Reply};
use tempfile::TempDir;

use super::layouts::{NEW, OLD, read, run_of};
use super::removals::steps;
use super::{crashed, new_adapter, wait};
use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::schema::{Family, Record, meta_key};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::View;
use crate::embedded::upkeep::convert_slice;

struct Node {
    adapter: EmbeddedAdapter,
    version: u16,
    dir: TempDir,
}

impl Node {
    fn at(version: u16) -> Self {
        let (dir, adapter) = new_adapter();
        Self { adapter, version, dir }
    }

    /// Applies calls in runs of a thousand; returns the last reply.
    fn apply(&self, calls: impl IntoIterator<Item = String>) -> Reply {
        let mut last = Reply::Null;
        for calls in calls.into_iter().collect::<Vec<_>>().chunks(1000) {
            let index = self.adapter.applied().position.index + 1;
            let mut replies = wait(self.adapter.apply(run_of(index, self.version, calls))).unwrap();
            assert!(!replies[0].iter().any(Reply::is_error), "{:?}", replies[0][0]);
            last = replies[0].pop().unwrap();
        }
        last
    }

    fn call(&self, call: &str) -> Reply {
        self.apply([call.to_owned()])
    }

    fn flush(&self) {
        wait(self.adapter.flush()).unwrap();
    }

    /// The number of memtable entries after draining the buffer.
    fn entries_written(&self) -> u64 {
        let store = self.adapter.store();
        store.lock_and_drain().unwrap();
        store.property("rocksdb.num-entries-active-mem-table")
    }
}

fn record(store: &Store, key: &str) -> Record {
    let decode = |bytes: &[u8]| Record::decode(bytes).unwrap().0;
    store.get(None, Family::Meta, &meta_key(key.as_bytes()), decode).unwrap().unwrap()
}

fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
#[ignore = "make test-all: timing"]
fn data_created_and_deleted_between_two_seals_is_never_written() {
    for version in [OLD, NEW] {
        let node = Node::at(version);
        node.apply((0..5000_i64).flat_map(|n| {
            let old = n - 200;
            [
                format!("ZADD z {n} m{n}"),
                format!("ZREM z m{old}"),
                format!("HSET h f{n} {}", "v".repeat(70)),
                format!("HDEL h f{old}"),
                format!("SET k{n} v EX 100"),
                format!("DEL k{old}"),
                format!("RPUSH l {n}"),
                "LTRIM l -200 -1".to_owned(),
                format!("XADD x MAXLEN 200 {}-1 f v", n + 1),
            ]
        }));
        let written = node.entries_written();
        assert!((1000..1500).contains(&written), "{written} entries for 200 of each at version {version}");
    }
}

#[test]
fn a_sorted_set_steps_over_no_tombstone_and_ranks_without_a_walk() {
    let node = Node::at(NEW);
    node.apply((0..20_000).map(|n| format!("ZADD z {n} m{n}")));
    node.flush();
    node.apply((0..10_000).map(|_| "ZPOPMIN z".to_owned()));
    node.adapter.store().lock_and_drain().unwrap();
    let (walked, ()) = steps(|| {
        assert_eq!(read(&node.adapter, "ZRANK z m15000"), Reply::Integer(5000));
        assert_eq!(read(&node.adapter, "ZCOUNT z 11000 (19000"), Reply::Integer(8000));
        assert_eq!(read(&node.adapter, "ZRANGE z 5000 5000"), Reply::bulks(["m15000".into()]));
        assert_eq!(node.call("ZREMRANGEBYSCORE z 0 10000"), Reply::Integer(1));
    });
    assert_eq!(walked, 0);
    // None of these reads was long enough to have the last write drained.
    assert_eq!(read(&node.adapter, "ZRANGEBYSCORE z 0 +inf LIMIT 9000 1"), Reply::bulks(["m19001".into()]));
    assert!(node.adapter.store().has_buffered());
}

#[test]
fn scans_over_many_tombstones_trigger_a_compaction() {
    let cases = [
        ("SET k# v", "DEL k#", "SCAN 0 COUNT 1000"),
        ("HSET h f# v", "HDEL h f#", "HVALS h"),
        ("SADD s m#", "SREM s m#", "SMEMBERS s"),
        ("XADD x #-1 f v", "XDEL x #-1", "XREVRANGE x + - COUNT 200"),
    ];
    for (add, remove, scan) in cases {
        let node = Node::at(NEW);
        node.apply((1..=3000).map(|n| add.replace('#', &n.to_string())));
        node.flush();
        node.apply((101..=3000).map(|n| remove.replace('#', &n.to_string())));
        let before = read(&node.adapter, scan);
        eventually(scan, || {
            let (walked, reply) = steps(|| read(&node.adapter, scan));
            assert_eq!(reply, before);
            walked < 500
        });
    }
}

#[test]
fn a_bulk_removal_is_compacted_without_a_scan() {
    let node = Node::at(NEW);
    node.apply((0..20_000).map(|n| format!("SADD s m{n}")));
    node.flush();
    let store = node.adapter.store();
    let entries = || store.file_bytes(Family::Members, &[], &[0xff]);
    let full = entries();
    node.apply((100..20_000).map(|n| format!("SREM s m{n}")));
    eventually("the compaction", || entries() < full / 4);
    assert_eq!(read(&node.adapter, "SCARD s"), Reply::Integer(100));
}

#[test]
fn a_few_thousand_removals_do_not_rewrite_the_other_keys() {
    let node = Node::at(NEW);
    let store = node.adapter.store();
    node.apply((0..20_000).map(|n| format!("SET key:{n} value")));
    store.compact_all(|| false).unwrap();
    let before = store.settled_files(Family::Meta).unwrap();
    node.apply((0..5000).map(|n| format!("DEL key:{n}")));
    node.flush();
    let after = store.settled_files(Family::Meta).unwrap();
    assert!(!before.is_empty() && after.is_superset(&before), "{before:?} became {after:?}");
}

#[test]
fn removing_fields_that_share_a_deadline_steps_over_none_that_are_gone() {
    let node = Node::at(NEW);
    node.apply((1000..2000).map(|n| format!("HSETEX h PXAT 99999 FIELDS 1 f{n} v")));
    node.flush();
    node.apply((1000..1800).map(|n| format!("HDEL h f{n}")));
    node.adapter.store().lock_and_drain().unwrap();
    let (walked, reply) = steps(|| node.call("HDEL h f1800"));
    assert!(walked < 10 && reply == Reply::Integer(1), "{walked} steps");
}

#[test]
fn a_long_read_of_one_key_leaves_the_buffer_alone() {
    let node = Node::at(NEW);
    node.apply((0..10_000).map(|n| format!("SADD s m{n}")));
    node.flush();
    node.apply(["SREM s m1 m2".to_owned(), "SADD s new".to_owned()]);
    let Reply::Set(members) = read(&node.adapter, "SMEMBERS s") else { panic!("not a set") };
    assert_eq!(members.len(), 9999);
    assert!(node.adapter.store().has_buffered());
}

#[test]
fn a_collection_is_packed_while_small_and_again_once_it_has_shrunk() {
    let node = Node::at(NEW);
    let is_packed = || record(&node.adapter.store(), "z").is_packed;
    node.apply((0..128).map(|n| format!("ZADD z {n} m{n}")));
    assert!(is_packed());
    node.call("ZADD z 128 m128");
    assert!(!is_packed());
    node.call("ZPOPMAX z 64");
    assert!(!is_packed());
    node.call("ZPOPMAX z");
    assert!(is_packed());
    // The key's record and the state: the rows and pages were created and removed in the buffer.
    assert_eq!(node.entries_written(), 2);
}

#[test]
fn the_recount_corrects_the_size_of_old_format_content() {
    let mut node = Node::at(OLD);
    node.apply((0..1000).map(|n| format!("RPUSH l{n} {n:0100}")));
    assert_eq!(node.adapter.live_bytes(), None);
    node.version = NEW;
    node.call("SET k value");
    node.apply((0..1000).map(|n| format!("DEL l{n}")));
    assert!(node.adapter.store().state().live_bytes > 10_000);
    let deadline = Instant::now() + Duration::from_secs(30);
    while node.adapter.live_bytes().is_none() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(node.adapter.live_bytes(), Some(32 + 1 + 5));
}

#[test]
fn nothing_is_written_in_the_new_format_before_finalization() {
    let node = Node::at(OLD);
    node.apply(["HSET h f v", "SADD s 1", "ZADD z 1 m", "RPUSH l e", "XADD x * f v"].map(str::to_owned));
    read(&node.adapter, "ZRANGE z 0 -1");
    let store = node.adapter.store();
    assert!(["h", "s", "z", "l", "x"].iter().all(|key| !record(&store, key).is_extended));
    assert_eq!(store.state().encode()[..4], 2_u32.to_be_bytes());
    assert_eq!(store.chores.conversion(), None);
}

#[test]
fn an_older_sorted_set_is_converted_after_its_first_read() {
    let mut node = Node::at(OLD);
    node.apply((0..5000).map(|n| format!("ZADD z {} m{n}", n % 1000)));
    node.version = NEW;
    node.call("SET finalized 1");
    let (store, digest) = (node.adapter.store(), wait(node.adapter.digest()).unwrap());
    let rank = read(&node.adapter, "ZRANK z m2500");
    eventually("the conversion", || !record(&store, "z").has_score_rows());
    assert_eq!(steps(|| read(&node.adapter, "ZRANK z m2500")), (0, rank));
    assert_eq!(wait(node.adapter.digest()).unwrap(), digest);
}

#[test]
fn a_crash_after_any_slice_of_a_conversion_loses_nothing() {
    let node = Node::at(OLD);
    node.apply((0..1000).map(|n| format!("ZADD z {} m{n}", n % 300)));
    node.flush();
    // A store of its own, so that no upkeep thread runs ahead.
    let (dir, store) = crashed(node.dir.path());
    store.keep_files();
    let mut memory = adapter_memory::MemoryKeyspace::new(0);
    memory.set_revision(1);
    (0..1000).for_each(|n| drop(memory.zset_put(b"z", format!("m{n}").as_bytes(), f64::from(n % 300))));
    for slice in 0_u32.. {
        let mut txn = Txn::begin(&store, None);
        txn.set_order(Order::Natural);
        txn.set_revision(1);
        // Writes on both sides of the boundary between the tree and the rows.
        for keyspace in [&mut txn as &mut dyn KeyspaceMut, &mut memory] {
            for n in (slice..1000).step_by(37) {
                keyspace.zset_put(b"z", format!("m{n}").as_bytes(), f64::from((n * 7) % 310)).unwrap();
                keyspace.zset_remove(b"z", format!("m{}", n + 11).as_bytes()).unwrap();
            }
        }
        txn.commit(store.state().applied.position).unwrap();
        let has_more = convert_slice(&store, b"z", 100).unwrap();
        store.flush().unwrap();
        let (_copy, after) = crashed(dir.path());
        let view = View::fixed(&after, 0);
        assert_eq!(digest_keyspace(&view).unwrap(), digest_keyspace(&memory).unwrap(), "slice {slice}");
        for rank in (0..1000).step_by(50) {
            assert_eq!(view.zset_select(b"z", rank).unwrap(), memory.zset_select(b"z", rank).unwrap());
        }
        if !has_more {
            assert!(slice > 5, "{slice} slices");
            break;
        }
    }
}

#[test]
fn overwrites_do_not_count_as_live_data_and_removals_give_all_back() {
    let node = Node::at(NEW);
    let value = "v".repeat(10_000);
    let fill = |round: u32| {
        let value = &value;
        (0..50).flat_map(move |n| {
            [
                format!("SET k{n} {value}"),
                format!("HSET h f{n} {value}"),
                format!("RPUSH l {value}"),
                "LTRIM l -50 -1".to_owned(),
                format!("XADD x MAXLEN 50 * f {value}"),
                format!("ZADD z {round} {n}{value}"),
            ]
        })
    };
    for round in 0..10 {
        node.apply(fill(round));
        let live = node.adapter.store().state().live_bytes;
        assert!((2_500_000..2_550_000).contains(&live), "{live} bytes in round {round}");
        assert!(node.adapter.data_bytes() <= live);
        node.flush();
    }
    node.apply((0..50).map(|n| format!("DEL k{n} h l x z")));
    assert_eq!(node.adapter.data_bytes(), 0);
}

#[test]
fn a_large_key_is_copied_without_an_effect_for_each_element() {
    let node = Node::at(NEW);
    node.apply((0..3000).flat_map(|n| [format!("ZADD z {n} m{n}"), format!("XADD x {n}-1 f v")]));
    node.apply(
        ["XGROUP CREATE x g 0", "XREADGROUP GROUP g c COUNT 9 STREAMS x >", "SET y 1"].map(str::to_owned),
    );
    let store = node.adapter.store();
    let mut txn = Txn::begin(&store, None);
    for call in ["ZREM z m7", "COPY z w", "ZADD w 0.5 half", "COPY x y REPLACE", "DEL x"] {
        let args: Vec<_> = call.split(' ').map(str::as_bytes).collect();
        assert_eq!(
            adapter_commands::command::write(&mut txn, &args, 1).unwrap(),
            Reply::Integer(1),
            "{call}"
        );
    }
    assert!(txn.source.effect_counts().0 < 20, "{:?}", txn.source.effect_counts());
    txn.commit(store.state().applied.position).unwrap();
    assert_eq!(read(&node.adapter, "ZRANK z m2999"), Reply::Integer(2998));
    assert_eq!(read(&node.adapter, "ZRANK w m2999"), Reply::Integer(2999));
    assert_eq!(node.call("XACK y g 0-1 8-1 9-1"), Reply::Integer(2));
    assert_eq!(read(&node.adapter, "XLEN y"), Reply::Integer(3000));
}

#[test]
fn a_collection_that_fits_its_record_again_is_packed_once_it_is_read_as_a_whole() {
    for (add, remove, whole) in
        [("HSET k f# v", "HDEL k f#", "HGETALL k"), ("SADD k m#", "SREM k m#", "SMEMBERS k")]
    {
        let node = Node::at(NEW);
        node.apply((0..1000).map(|n| add.replace('#', &n.to_string())));
        node.apply((128..1000).map(|n| remove.replace('#', &n.to_string())));
        let (store, revision) = (node.adapter.store(), read(&node.adapter, "RAFT.REVISION k"));
        assert!(!record(&store, "k").is_packed);
        let before = read(&node.adapter, whole);
        eventually(whole, || record(&store, "k").is_packed);
        assert_eq!((read(&node.adapter, whole), read(&node.adapter, "RAFT.REVISION k")), (before, revision));
    }
}

#[test]
fn a_brief_read_aborts_at_many_tombstones_and_a_slow_read_succeeds() {
    let node = Node::at(NEW);
    node.apply((1..=6000).map(|n| format!("XADD x {n}-1 f v")));
    node.flush();
    let store = node.adapter.store();
    // The snapshot keeps compaction from dropping the tombstones.
    let _snapshot = store.raw_snapshot();
    node.apply((2..6000).map(|n| format!("XDEL x {n}-1")));
    store.lock_and_drain().unwrap();
    let brief = adapter_commands::command::read(&View::light(&store, 0), &[b"XRANGE", b"x", b"-", b"+"], 0);
    assert!(matches!(brief, Err(adapter_api::Stop::Pending)), "{brief:?}");
    assert!(matches!(read(&node.adapter, "XRANGE x - +"), Reply::Array(entries) if entries.len() == 2));
}

#[test]
fn pops_that_read_ahead_see_what_the_same_run_has_changed() {
    let (node, memory) = (Node::at(NEW), adapter_memory::MemoryAdapter::new());
    let mut chance = adapter_commands::command::random::SeededRng::new(1);
    let calls = [
        "LPUSH l new#",
        "RPUSH l new#",
        "LSET l 2 set#",
        "LSET l -3 set#",
        "LTRIM l 1 -2",
        "LINSERT l BEFORE # in",
    ];
    let mut call = |n: u64| match chance.below(40) as usize {
        kind if kind < calls.len() => calls[kind].replace('#', &n.to_string()),
        kind => format!("{} l", if kind < 30 { "LPOP" } else { "RPOP" }),
    };
    let fill: Vec<String> = (0..3000).map(|n| format!("RPUSH l {n}")).collect();
    let runs =
        std::iter::once(fill).chain((0..10).map(|run| (0..400).map(|n| call(run * 400 + n)).collect()));
    for (index, calls) in (1..).zip(runs) {
        let run = run_of(index, NEW, &calls);
        assert_eq!(wait(node.adapter.apply(run.clone())).unwrap(), wait(memory.apply(run)).unwrap());
        if index % 2 == 1 {
            node.flush();
        }
    }
}

#[test]
fn a_run_sees_the_clock_offset_that_it_has_just_stored() {
    let node = Node::at(NEW);
    let mut commands = adapter_api::CommandBuffer::default();
    for offset in [0, -5000, -9000] {
        commands.append(&adapter_commands::command::wall_clock::set_offset(offset));
        commands.push(&[b"XADD", b"x", b"*", b"f", b"v"]);
    }
    let run = adapter_api::Run {
        batches: vec![adapter_api::Batch::new(1000, 0, [&commands])],
        position: super::position(1),
    };
    let ids: Vec<Reply> =
        wait(node.adapter.apply(run)).unwrap().concat().into_iter().skip(1).step_by(2).collect();
    assert_eq!(ids, [b"1000-0".as_slice(), b"6000-0", b"10000-0"].map(Reply::bulk));
}
