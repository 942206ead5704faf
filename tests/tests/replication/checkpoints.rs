//! Snapshots that are checkpoints of the embedded engine.

use std::path::PathBuf;
use std::time::Instant;

use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine;
use tests::ledger::Ledgers;
use tests::process;

/// What is in a node's snapshots directory.
fn snapshots(cluster: &Cluster, index: usize) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(cluster.nodes[index].dir.join("data/snapshots")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn has_only_a_checkpoint(cluster: &Cluster, index: usize) -> bool {
    matches!(&snapshots(cluster, index)[..], [one] if one.extension().is_some_and(|found| found == "checkpoint"))
}

fn create_snapshot(cluster: &Cluster, index: usize) {
    ask::<redis::Value>(&mut cluster.connect(index), "SAVE").unwrap();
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
    let (mut connection, noise) = (cluster.connect(leader), tests::seed::noise(1 << 20));
    for key in 0..20u8 {
        let value: Vec<u8> = noise.iter().map(|byte| byte.wrapping_mul(2 * key + 1)).collect();
        redis::cmd("SET").arg(key).arg(value).exec(&mut connection).unwrap();
    }
    create_snapshot(&cluster, leader);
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
        cluster.nodes[index].stop_at = Some(step.to_owned());
        cluster.launch(index);
        cluster.nodes[index].stop_at = None;
        let began = Instant::now();
        while !process::hangs(cluster.pid(index)) {
            assert!(began.elapsed() < WAIT_TIMEOUT, "{step} was not reached\n{}", cluster.log(index));
            writers.wait_for(20);
        }
        cluster.kill(index);
        std::fs::remove_dir_all(cluster.nodes[index].dir.join("data/data")).unwrap();
        cluster.launch(index);
        cluster.leader();
        writers.wait_for(50);
    }
    let ledger = writers.finish();
    for index in 0..3 {
        ledger.check(&mut cluster.connect(index));
    }
    cluster.assert_equal_digests();
}
