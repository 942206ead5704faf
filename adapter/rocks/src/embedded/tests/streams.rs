//! Trimmed stream entries are invisible within the same run, and later reads do not scan their tombstones.

use adapter_api::Reply;
use adapter_commands::command::write;

use super::removals::steps;
use super::{new_store, position};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::txn::Txn;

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
