//! Snapshots that are checkpoints of the embedded engine.

use std::path::PathBuf;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::ledger::Ledgers;
use tests::process;

use crate::fill_with_noise;

/// What is in a node's snapshots directory.
fn snapshots(cluster: &Cluster, index: usize) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(cluster.nodes[index].dir.join("data/snapshots")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn has_only_a_checkpoint(cluster: &Cluster, index: usize) -> bool {
    matches!(&snapshots(cluster, index)[..], [one] if one.extension().is_some_and(|found| found == "checkpoint"))
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_catches_up_from_a_checkpoint_and_keeps_no_second_copy() {
    let settings = [("raft.snapshot_log_bytes", "4MiB"), ("raft.keep_entries", "2")];
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &settings);
    let leader = cluster.leader();
    let away = (leader + 1) % 3;
    cluster.kill(away);
    let before = cluster.status(leader).unwrap().last_log;
    fill_with_noise(&mut cluster.connect(leader), 20);
    cluster.run(leader, "SAVE");
    wait_for("the purge", || cluster.status(leader).unwrap().purged > before);
    assert!(has_only_a_checkpoint(&cluster, leader));

    cluster.launch(away);
    wait_for("the snapshot", || cluster.status(away).is_some_and(|status| status.snapshot > before));
    cluster.assert_equal_digests();
    assert_eq!(cluster.log(away).matches("snapshot_received").count(), 1, "{}", cluster.log(away));
    for index in [away, leader] {
        wait_for("only a checkpoint is left", || has_only_a_checkpoint(&cluster, index));
    }

    // The received snapshot is complete.
    cluster.kill(away);
    std::fs::remove_dir_all(cluster.nodes[away].dir.join("data/data")).unwrap();
    cluster.launch(away);
    cluster.leader();
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_crash_while_a_checkpoint_is_made_loses_nothing() {
    let settings = [("raft.snapshot_log_bytes", "64KiB"), ("raft.keep_entries", "10")];
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &settings);
    let writers = Ledgers::start(6, &cluster.ports());
    for (index, step) in ["snapshot-written:2", "snapshot-published:2"].into_iter().enumerate() {
        cluster.kill(index);
        cluster.launch_with_failpoint(index, step);
        wait_for(step, || process::hangs(cluster.pid(index)));
        cluster.kill(index);
        std::fs::remove_dir_all(cluster.nodes[index].dir.join("data/data")).unwrap();
        cluster.launch(index);
        cluster.leader();
        writers.wait_for(50);
    }
    let ledger = writers.finish();
    ledger.check_all(&cluster);
    cluster.assert_equal_digests();
}
