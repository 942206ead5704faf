//! A follower receives what it has missed, and at most one snapshot.

use std::time::Duration;

use raft::health::Alarm;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::harness::ground::Disk;
use tests::link::Link;

use super::fill;
use crate::partial_faults::wait_for_no_alarm;

const VALUE_BYTES: usize = 32 << 10;
const KEYS_PER_MIB: usize = 32;
/// A node decides on a purge every second.
const PURGE_CHECKS: Duration = Duration::from_millis(2200);
const SHORT_LOG: [(&str, &str); 4] = [
    ("raft.election_timeout_min", "4s"),
    ("raft.election_timeout_max", "5s"),
    ("raft.keep_entries", "2"),
    ("raft.follower_log_bytes", "1MiB"),
];

/// Rewrites 2 MiB and takes a snapshot on these nodes, and gives them time to purge their logs.
fn write_and_snapshot(cluster: &Cluster, nodes: &[usize]) {
    fill(&mut cluster.connect(nodes[0]), 0..2 * KEYS_PER_MIB, VALUE_BYTES);
    for node in nodes {
        let _: u64 = ask(&mut cluster.connect(*node), "RAFT.SNAPSHOT CREATE").unwrap();
    }
    std::thread::sleep(PURGE_CHECKS);
}

fn snapshots_received(cluster: &Cluster, node: usize) -> usize {
    cluster.log(node).matches("snapshot_received").count()
}

#[test]
#[ignore = "make test-all: slow"]
fn the_log_is_kept_for_an_absent_member_until_it_exceeds_the_data() {
    let engines = Vec::from_iter(engine::all().into_iter().take(2).cycle().take(3));
    let mut cluster = Cluster::prepare(&engines, &[("raft.snapshot_log_bytes", "1MiB")]).with_http().formed();
    let away = cluster.leader();
    let others = [1, 2].map(|step| (away + step) % 3);
    fill(&mut cluster.connect(away), 0..24 * KEYS_PER_MIB, VALUE_BYTES);
    let filled_at = cluster.status(away).unwrap().last_log;
    // The log from before the absence counts too. Its size is sampled, so the number of rounds varies.
    wait_for("the purge of the first writes", || {
        write_and_snapshot(&cluster, &[0, 1, 2]);
        others.iter().all(|node| cluster.status(*node).unwrap().purged >= filled_at)
    });
    let left_at = cluster.status(away).unwrap().last_log;
    cluster.kill(away);
    for node in others {
        let link = format!("network_link_up{{from=\"{}\",to=\"{}\"}}", node + 1, away + 1);
        wait_for("the absence", || cluster.metric(node, &link) == 0.0);
    }
    (0..3).for_each(|_| write_and_snapshot(&cluster, &others));
    assert!(others.iter().all(|node| cluster.status(*node).unwrap().purged <= left_at));
    cluster.launch(away);
    cluster.leader();
    cluster.assert_equal_digests();
    assert_eq!(snapshots_received(&cluster, away), 0);

    let left_at = cluster.status(away).unwrap().last_log;
    cluster.kill(away);
    wait_for("the purge", || {
        fill(&mut cluster.connect(others[0]), 0..24 * KEYS_PER_MIB, VALUE_BYTES);
        write_and_snapshot(&cluster, &others);
        others.iter().all(|node| cluster.status(*node).unwrap().purged > left_at)
    });
}

fn alarm(cluster: &Cluster, node: usize, name: &str) -> Option<Alarm> {
    cluster.status(node)?.alarms.into_iter().find(|alarm| alarm.name == name)
}

/// Makes a follower of linked nodes receive a snapshot slowly. Returns the leader and that follower.
fn start_slow_transfer(cluster: &mut Cluster) -> (usize, usize) {
    cluster.wait_for_newest_version();
    let leader = cluster.leader();
    let away = (leader + 1) % 3;
    cluster.kill(away);
    let left_at = cluster.status(leader).unwrap().last_log;
    fill(&mut cluster.connect(leader), 0..32 * KEYS_PER_MIB, VALUE_BYTES);
    write_and_snapshot(cluster, &[leader]);
    wait_for("the purge", || cluster.status(leader).unwrap().purged > left_at);
    // The delay applies per 64 KiB, so the snapshot would take 20 seconds.
    cluster.link(away).delay(Duration::from_millis(40));
    cluster.launch(away);
    wait_for("the transfer", || alarm(cluster, away, "catching-up").is_some());
    (leader, away)
}

#[test]
#[ignore = "make test-all: slow"]
fn writes_that_outrun_the_retained_log_do_not_repeat_a_snapshot() {
    let mut cluster = Cluster::start_linked(&[Engine::Embedded; 3], &SHORT_LOG);
    let (leader, away) = start_slow_transfer(&mut cluster);
    let progress = || alarm(&cluster, away, "catching-up");
    let first = progress().unwrap();
    (0..2).for_each(|_| write_and_snapshot(&cluster, &[leader]));
    assert!(progress().is_some_and(|now| now != first && now.detail.ends_with("have arrived")), "{first}");
    cluster.link(away).delay(Duration::ZERO);
    cluster.assert_equal_digests();
    assert_eq!(snapshots_received(&cluster, away), 1);
    wait_for("the end of the alarm", || progress().is_none());
    cluster.wait_for_status(leader, "the purge", |status| status.purged + 2 >= status.snapshot);
}

#[test]
#[ignore = "make test-all: needs root"]
fn writers_are_slowed_before_the_log_of_a_transfer_fills_the_disk() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &SHORT_LOG);
    let _disks = [0, 1, 2].map(|node| Disk::mount(&cluster.data_dir(node), "320m").unwrap());
    cluster
        .nodes
        .iter_mut()
        .for_each(|node| node.link = Some(Link::with_latency(node.raft_port, Duration::ZERO)));
    cluster.launch_all();
    let (leader, away) = start_slow_transfer(&mut cluster);
    let mut connection = cluster.connect(leader);
    // These rounds would fill the disk.
    let is_throttled = (0..320 / 2).any(|_| {
        fill(&mut connection, 0..2 * KEYS_PER_MIB, VALUE_BYTES);
        let _: u64 = ask(&mut connection, "RAFT.SNAPSHOT CREATE").unwrap();
        // The leader compares its log with the free space once per second.
        std::thread::sleep(Duration::from_millis(100));
        alarm(&cluster, leader, "writes-throttled").is_some()
    });
    assert!(is_throttled);
    cluster.link(away).delay(Duration::ZERO);
    cluster.assert_equal_digests();
    assert_eq!(snapshots_received(&cluster, away), 1);
    wait_for_no_alarm(&cluster, leader);
}
