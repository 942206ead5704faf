//! An embedded node is refilled with the files of a checkpoint.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::disk_use::size_of_all;
use tests::engine::Engine;

use super::fill;

const ARRIVED: u64 = 4 << 20;

/// Kills a follower in the middle of a transfer. Returns the leader, the follower and what it has received.
fn interrupted() -> (Cluster, usize, usize, PathBuf) {
    let settings = [
        ("raft.election_timeout_min", "4s"),
        ("raft.election_timeout_max", "5s"),
        ("raft.keep_entries", "2"),
    ];
    let mut cluster = Cluster::start_linked(&[Engine::Embedded; 3], &settings);
    let leader = cluster.leader();
    let away = (leader + 1) % 3;
    cluster.kill(away);
    let (before, mut connection) = (cluster.status(leader).unwrap().last_log, cluster.connect(leader));
    fill(&mut connection, 0..768, 32 << 10);
    ask::<()>(&mut connection, "SAVE").unwrap();
    wait_for("the purge", || cluster.status(leader).unwrap().purged > before);
    // The delay applies per 64 KiB, so the snapshot would take eight seconds.
    cluster.link(away).delay(Duration::from_millis(20));
    cluster.launch(away);
    let incoming = cluster.data_dir(away).join("snapshots/incoming-files");
    wait_for("some files", || size_of_all(&incoming) > ARRIVED + (1 << 20));
    cluster.kill(away);
    cluster.link(away).delay(Duration::ZERO);
    (cluster, leader, away, incoming)
}

#[test]
#[ignore = "make test-all: slow"]
fn a_transfer_resumes_after_a_restart_and_with_a_newer_checkpoint() {
    let (mut cluster, leader, away, incoming) = interrupted();
    for line in ["RPUSH list a b", "SAVE"] {
        cluster.run(leader, line);
    }
    cluster.launch(away);
    cluster.assert_equal_digests();
    cluster.wait_for_log(away, "snapshot_installed");
    let log = cluster.log(away);
    let resumed = log.lines().rfind(|line| line.contains("resuming a snapshot transfer")).unwrap();
    assert!(resumed.rsplit_once("from=").unwrap().1.parse::<u64>().unwrap() > ARRIVED, "{resumed}");
    assert!(!incoming.exists());
    assert!(!log.contains("could not be installed"), "{log}");
}

#[test]
#[ignore = "make test-all: fault injection"]
fn corrupt_files_are_not_installed_and_the_stream_follows() {
    let (mut cluster, _, away, incoming) = interrupted();
    let largest =
        fs::read_dir(&incoming).unwrap().flatten().max_by_key(|file| file.metadata().unwrap().len());
    File::options()
        .write(true)
        .open(largest.unwrap().path())
        .unwrap()
        .write_all_at(&[0; 8], 1 << 20)
        .unwrap();
    cluster.launch(away);
    cluster.assert_equal_digests();
    cluster.wait_for_log(away, "snapshot_installed");
    let log = cluster.log(away);
    assert!(
        log.lines().any(|line| line.contains("could not be installed") && line.contains("checksum")),
        "{log}"
    );
    wait_for("the end of the alarm", || cluster.status(away).unwrap().alarms.is_empty());
}
