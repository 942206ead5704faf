//! The cost of tombstones, measured in iterator steps rather than time.

use adapter_api::keyspace::{DatabaseKey, End, Keyspace, KeyspaceMut};
use rocksdb::WriteBatch;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

use super::{commit, new_store, setup};
use crate::embedded::db::schema::Family;
use crate::embedded::db::store::{Setup, Store};
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::{View, ViewBudget};

/// Range tombstones in a write buffer at which it is flushed.
const MAX_RANGE_TOMBSTONES: u64 = 128;

/// Counts the RocksDB entries that this thread iterates over during `work`.
pub(super) fn steps<T>(work: impl FnOnce() -> T) -> (u64, T) {
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    context.reset();
    let result = work();
    let walked = [
        PerfMetric::InternalKeySkippedCount,
        PerfMetric::InternalDeleteSkippedCount,
        PerfMetric::NextOnMemtableCount,
        PerfMetric::PrevOnMemtableCount,
    ];
    let count = walked.into_iter().map(|metric| context.metric(metric)).sum();
    set_perf_stats(PerfStatsLevel::Disable);
    (count, result)
}

fn run(store: &Store, work: impl FnOnce(&mut Txn<'_>)) {
    commit(store, |txn| {
        work(txn);
        Ok(())
    });
}

fn some_of_each(txn: &mut Txn<'_>, n: u32) {
    for (name, part) in [("a", 0_u32), ("b", 1), ("c", 2)] {
        let key = format!("{name}:{n}");
        txn.string_put(key.as_bytes(), b"value", Some(u64::from(n) + 1_000_000)).unwrap();
        let key = format!("hash:{name}");
        txn.hash_put(key.as_bytes(), &part.to_be_bytes(), b"value").unwrap();
        let key = format!("zset:{name}");
        txn.zset_put(key.as_bytes(), &part.to_be_bytes(), f64::from(n)).unwrap();
        let key = format!("list:{name}");
        txn.list_push(key.as_bytes(), End::Tail, b"element").unwrap();
    }
}

#[test]
fn the_cost_of_a_write_stays_bounded_over_a_thousand_flushalls() {
    let (_dir, store) = new_store();
    let mut most = 0;
    for n in 0..1000 {
        let (walked, ()) = steps(|| {
            run(&store, |txn| some_of_each(txn, n));
            run(&store, |txn| txn.clear().unwrap());
        });
        most = most.max(walked);
        let ranges = store.tombstones.most();
        assert!(ranges < MAX_RANGE_TOMBSTONES, "{ranges} range tombstones wait after {n} FLUSHALLs");
    }
    // The limit on range tombstones forces flushes, so only recent deletions are skipped. Without it, the last round
    // would skip about 20,000 entries.
    assert!(most < 4000, "{most} entries were walked over");
    assert_eq!(View::fixed(&store, 0).key_count().unwrap(), 0);
    assert_eq!(View::fixed(&store, 0).due_keys(u64::MAX - 1, 10).unwrap().len(), 0);
    // A family is compacted at four level-0 files, and more may be added during the compaction.
    let files = store.property("rocksdb.num-files-at-level0");
    assert!(files < 10 * 20, "{files} files");
}

#[test]
fn flushall_on_an_empty_store_leaves_nothing_behind() {
    let (_dir, store) = new_store();
    run(&store, |txn| txn.clear().unwrap());
    let before = store.tombstones.most();
    for _ in 0..50 {
        run(&store, |txn| txn.clear().unwrap());
    }
    assert_eq!(store.tombstones.most(), before);
}

#[test]
fn flushall_removes_what_was_only_buffered_since_the_last_one() {
    let (_dir, store) = new_store();
    for index in 0..4 {
        commit(&store, |txn| txn.string_put(b"key", b"value", None));
        assert!(store.has_buffered());
        commit(&store, |txn| txn.clear());
        assert_eq!(View::fixed(&store, 0).string(b"key").unwrap(), None, "round {index}");
    }
}

#[test]
fn flushall_removes_keys_that_begin_with_any_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::create(&dir.path().join("1"), &Setup { dirty_log: true, ..setup() }).unwrap();
    let names = [&[0_u8][..], &[0xff; 8], &[0xff; 9], &[0xff; 10], &[0xff; 40], b""];
    let mut batch = WriteBatch::default();
    for name in names {
        store.put(&mut batch, Family::Placements, name, b"x").unwrap();
    }
    store.write(batch).unwrap();
    let mut batch = WriteBatch::default();
    store.delete_all(&mut batch, Family::Placements).unwrap();
    store.write(batch).unwrap();
    for name in names {
        assert!(store.get(None, Family::Placements, name, |_| ()).unwrap().is_none(), "{name:?}");
    }
}

#[test]
fn removing_and_replacing_small_collections_writes_no_range_tombstones() {
    let (_dir, store) = new_store();
    for n in 0..300_u32 {
        run(&store, |txn| {
            for member in 0..100_u32 {
                txn.set_put(b"set", &member.to_be_bytes()).unwrap();
                txn.zset_put(b"zset", &member.to_be_bytes(), f64::from(n)).unwrap();
                txn.hash_put(b"new", &member.to_be_bytes(), b"value").unwrap();
                txn.list_push(b"list", End::Tail, b"element").unwrap();
            }
        });
        run(&store, |txn| {
            txn.remove(b"set").unwrap();
            txn.remove(b"zset").unwrap();
            txn.remove(b"list").unwrap();
            txn.rename(b"new", b"replaced").unwrap();
            assert_eq!(txn.source.effect_counts().1, 0);
        });
    }
    let (walked, ()) = steps(|| run(&store, |txn| assert!(txn.remove(b"replaced").unwrap())));
    assert!(walked < 500, "{walked} entries were walked over to remove 100");
    assert_eq!(store.tombstones.most(), 0);
}

#[test]
fn range_tombstones_stay_bounded_when_large_collections_are_removed() {
    let (_dir, store) = new_store();
    for n in 0..300_u32 {
        run(&store, |txn| {
            for _ in 0..600 {
                txn.list_push(b"list", End::Tail, b"").unwrap();
            }
        });
        run(&store, |txn| assert!(txn.remove(b"list").unwrap()));
        let ranges = store.tombstones.most();
        assert!(ranges < MAX_RANGE_TOMBSTONES, "{ranges} range tombstones wait after {n} lists");
    }
}

#[test]
fn the_expiry_scan_does_not_revisit_old_tombstones() {
    const KEYS: u64 = 20_000;
    const AT_ONCE: usize = 512;
    let (_dir, store) = new_store();
    run(&store, |txn| {
        for n in 1..=KEYS {
            txn.string_put(&n.to_be_bytes(), b"v", Some(n)).unwrap();
        }
    });
    let due = || View::short(&store, KEYS, ViewBudget::Unhurried).due_keys(KEYS, AT_ONCE).unwrap();
    let (mut removed, mut most) = (0, 0);
    loop {
        let (walked, keys) = steps(due);
        most = most.max(walked);
        if keys.is_empty() {
            break;
        }
        removed += keys.len() as u64;
        run(&store, |txn| {
            txn.advance(KEYS);
            keys.iter().for_each(|key| assert!(txn.reap(&key.key).unwrap()));
        });
    }
    assert_eq!(removed, KEYS);
    assert!(most < 8 * AT_ONCE as u64, "{most} entries were walked over to find {AT_ONCE}");
    // A new deadline below the scanned range must still be found.
    run(&store, |txn| txn.string_put(b"late", b"v", Some(5)).unwrap());
    assert_eq!(due(), [DatabaseKey::of_first("late")]);
}
