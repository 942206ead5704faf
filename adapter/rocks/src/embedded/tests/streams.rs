//! What reads of streams see, and how much work they cause in RocksDB.

use adapter_api::Reply;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_commands::command::write;
use rocksdb::perf::{PerfContext, PerfMetric};

use super::removals::steps;
use super::{commit, new_store, position};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::{View, ViewBudget};

/// Runs the calls, commits, and returns the last reply.
fn run(store: &Store, index: u64, calls: impl IntoIterator<Item = String>) -> Reply {
    let mut txn = Txn::begin(store, None);
    let mut last = Reply::Null;
    for call in calls {
        last = write(&mut txn, &call.split(' ').map(str::as_bytes).collect::<Vec<_>>(), 1).unwrap();
    }
    txn.commit(position(index)).unwrap();
    last
}

#[test]
fn reusing_an_id_after_a_trim_does_not_resurrect_old_entries() {
    let (_dir, store) = new_store();
    run(&store, 1, (1..2000).map(|id| format!("XADD s {id} f old")));
    let lines = ["XTRIM s MAXLEN 0", "XSETID s 5", "XADD s 10 f new", "XADD s 20 f new", "XRANGE s - +"];
    let range = run(&store, 2, lines.map(str::to_owned));
    let entry = |id: &[u8]| {
        Reply::Array(vec![Reply::bulk(id), Reply::Array(vec![Reply::bulk(b"f"), Reply::bulk(b"new")])])
    };
    assert_eq!(range, Reply::Array(vec![entry(b"10-0"), entry(b"20-0")]));
    let backward = run(&store, 3, ["XREVRANGE s + -".to_owned()]);
    assert_eq!(backward, Reply::Array(vec![entry(b"20-0"), entry(b"10-0")]));
}

#[test]
fn a_read_from_the_start_does_not_scan_trimmed_or_acknowledged_entries() {
    const ENTRIES: u64 = 3000;
    let (_dir, store) = new_store();
    run(&store, 1, (1..=ENTRIES).map(|id| format!("XADD s {id} f v")));
    run(&store, 2, ["XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"].map(str::to_owned));
    // One by one, so that each leaves a tombstone.
    for id in 1..ENTRIES {
        run(&store, id + 2, [format!("XACK s g {id}"), format!("XTRIM s MINID {}", id + 1)]);
    }
    let looks = ["XRANGE s - + COUNT 1", "XPENDING s g - + 1", "XREADGROUP GROUP g c COUNT 1 STREAMS s 0"];
    let (walked, _) = steps(|| run(&store, ENTRIES + 2, looks.map(str::to_owned)));
    assert!(walked < 100, "{walked}");
}

#[test]
fn a_consumers_pending_entries_are_read_without_a_lookup_each() {
    let (_dir, store) = new_store();
    run(&store, 1, ["XGROUP CREATE s g 0 MKSTREAM".to_owned()]);
    run(&store, 2, (1..=600).map(|id| format!("XADD s {id} f v")));
    run(&store, 3, (0..600).map(|turn| format!("XREADGROUP GROUP g c{} COUNT 1 STREAMS s >", turn % 3)));
    store.lock_and_drain().unwrap();
    // A redelivery also overwrites each PEL record, which looks up its previous size.
    let calls = [("XPENDING s g - + 200 c1", 10), ("XREADGROUP GROUP g c1 STREAMS s 0", 220)];
    for (index, (call, limit)) in (4..).zip(calls) {
        let mut context = PerfContext::default();
        context.reset();
        assert!(format!("{:?}", run(&store, index, [call.to_owned()])).contains("599-0"));
        let lookups = context.metric(PerfMetric::GetFromMemtableCount);
        assert!((1..limit).contains(&lookups), "{call}: {lookups}");
    }
}

#[test]
fn a_multi_get_agrees_with_single_lookups_in_every_layer() {
    let name = |n: usize| format!("z{n:04}").into_bytes();
    let change = |txn: &mut Txn<'_>, step: usize| {
        (0..900)
            .step_by(step)
            .try_for_each(|n| txn.stream_put(b"s", &name(n), format!("{n}/{step}").as_bytes()))?;
        (0..900)
            .step_by(step + 10)
            .chain(step * 9..step * 19)
            .try_for_each(|n| txn.stream_remove(b"s", &name(n)))
    };
    let check = |keyspace: &dyn Keyspace| {
        for (key, step) in [(b"s", 1), (b"s", 2), (b"s", 19), (b"s", 100), (b"t", 1)] {
            let names: Vec<_> = (0..1000).step_by(step).map(name).collect();
            let names: Vec<_> = names.iter().map(Vec::as_slice).collect();
            let all: Vec<_> = names.iter().map(|name| keyspace.stream_get(key, name).unwrap()).collect();
            assert_eq!(keyspace.stream_get_many(key, &names, usize::MAX).unwrap(), all);
            let mut found =
                all.iter().enumerate().filter_map(|(at, record)| Some((at, record.as_ref()?.len())));
            if let Some(((first, len), (second, _))) = found.next().zip(found.next()) {
                for (max_bytes, last) in [(len - 1, first), (len, first), (len + 1, second)] {
                    assert_eq!(keyspace.stream_get_many(key, &names, max_bytes).unwrap(), all[..=last]);
                }
            }
        }
    };
    let (_dir, store) = new_store();
    run(&store, 1, ["XADD s 1 f v".to_owned()]);
    for step in [1, 3, 7] {
        store.lock_and_drain().unwrap();
        commit(&store, |txn| change(txn, step));
        check(&View::short(&store, 0, ViewBudget::Unhurried));
        check(&View::detached(&store, 0, 0, &[b"s", b"t"]).unwrap().unwrap());
    }
    commit(&store, |txn| {
        txn.stream_remove_range(b"s", &name(200), &name(800), 600)?;
        change(txn, 5).map(|()| check(txn))
    });
    check(&View::short(&store, 0, ViewBudget::Unhurried));
    check(&View::fixed(&store, 0));
}
