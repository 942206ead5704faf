//! A cluster moves from Kiwis to the embedded storage and back, one node after the other, while clients write.

use tests::ask::wait_within;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::history::Writers;

/// Waits until a node's storage is healthy, of the given kind, and nearly caught up.
fn wait_for_storage(cluster: &Cluster, index: usize, kind: &str) {
    let newest = || (0..3).filter_map(|other| Some(cluster.status(other)?.applied)).max();
    wait_within(WAIT_TIMEOUT * 2, kind, || {
        cluster.status(index).is_some_and(|status| {
            status.storage.ok
                && status.storage_kind == kind
                && newest().is_some_and(|most| most <= status.applied + 500)
        })
    });
}

/// Migrates from Kiwi to embedded and back under writes, alternating graceful stops with `kill -9`.
fn migrate_there_and_back(engine: Engine, settings: &[(&str, &str)]) {
    let mut cluster = Cluster::start_with(&[engine; 3], &[&ALL_ON_KIWI, settings].concat());
    let writers = Writers::start(8, cluster.ports());
    writers.wait_for(500);
    for (round, kind) in ["embedded", "kiwi", "embedded", "kiwi"].into_iter().enumerate() {
        for index in 0..3 {
            if (index + round) % 2 == 0 {
                cluster.stop(index);
            } else {
                cluster.kill(index);
            }
            cluster.nodes[index].set("storage.kind", kind);
            cluster.launch(index);
            cluster.leader();
            wait_for_storage(&cluster, index, kind);
            writers.wait_for(300);
        }
    }
    let history = writers.finish();
    cluster.assert_equal_when_settled();
    for index in 0..3 {
        history.check(&mut cluster.connect(index));
        let restored = cluster.log(index).matches("is restored from it").count();
        println!("node {}: restored from a snapshot {restored} times", index + 1);
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn nodes_change_their_storage_one_by_one_and_catch_up_from_the_log() {
    engine::on_each_kiwi(|engine| migrate_there_and_back(engine, &[]));
}

#[test]
#[ignore = "make test-all: slow"]
fn nodes_change_their_storage_one_by_one_and_catch_up_from_snapshots() {
    let settings = [("raft.snapshot_log_bytes", "64KiB"), ("raft.keep_entries", "10")];
    engine::on_each_kiwi(|engine| migrate_there_and_back(engine, &settings));
}
