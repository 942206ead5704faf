//! Disks that are full, stalled or slow.

use std::process::Command;
use std::time::Duration;

use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, binary};
use tests::disk_fault::{Disk, DiskFault};
use tests::engine::Engine;
use tests::history::Writers;

use super::{metric, wait_for_alarm, wait_for_no_alarm, write_large};

const SNAPSHOTS: &str = "/data/snapshots/";
const STORAGE: &str = "/data/data/";
const LOG: &str = "/data/log/";

fn three(engine: Engine, settings: &[(&str, &str)]) -> (Cluster, Vec<Disk>) {
    let mut cluster = Cluster::prepare(&[engine; 3], settings).with_shipped_config("");
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    (cluster, disks)
}

/// Restarts a node, so that it must read the key `cold` from its disk.
fn make_cold(cluster: &mut Cluster, index: usize) {
    cluster.run(index, "SET cold 1");
    cluster.settle();
    cluster.restart(index);
    cluster.leader();
    cluster.run(index, "SET warm 1");
    cluster.settle();
}

fn survives_snapshots_without_space(engine: Engine) {
    let (cluster, disks) = three(engine, &[("raft.snapshot_log_bytes", "1MiB")]);
    disks.iter().for_each(|disk| disk.inject(DiskFault::Full, SNAPSHOTS));
    write_large(&cluster, 0, 6);
    for index in 0..3 {
        let detail = wait_for_alarm(&cluster, 0, index, "snapshot-failed");
        assert!(detail.contains("No space left"), "{detail}");
    }
    cluster.run(1, "SET during yes");
    assert!(ask::<()>(&mut cluster.connect(1), "SAVE").is_err());
    assert_eq!(metric(&cluster, 1, "raft_proxy_alarm{name=\"snapshot-failed\"}"), 1.0);
    let address = cluster.address(0);
    let output = Command::new(binary()).args(["ctl", "--addr", &address, "health"]).output().unwrap();
    let table = String::from_utf8_lossy(&output.stdout);
    assert!(table.contains("snapshot-failed") && !output.status.success(), "{table}");

    disks.iter().for_each(Disk::heal);
    for index in 0..3 {
        wait_for("a snapshot", || ask::<()>(&mut cluster.connect(index), "SAVE").is_ok());
        wait_for_no_alarm(&cluster, index);
        assert!(cluster.status(index).unwrap().snapshot > 0);
    }
    assert_eq!(cluster.get(2, "during").as_deref(), Some("yes"));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_checkpoint_without_space_raises_an_alarm_and_is_retried() {
    survives_snapshots_without_space(Engine::Embedded);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_dump_without_space_raises_an_alarm_and_is_retried() {
    survives_snapshots_without_space(Engine::Redb);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_follower_without_space_for_a_snapshot_catches_up_when_there_is_some() {
    let (mut cluster, disks) = three(Engine::Embedded, &[("raft.keep_entries", "2")]);
    cluster.kill(2);
    let leader = cluster.leader();
    let before = cluster.status(leader).unwrap().last_log;
    write_large(&cluster, leader, 8);
    for index in 0..2 {
        cluster.run(index, "SAVE");
        wait_for("the purge", || cluster.status(index).unwrap().purged > before + 1);
    }
    disks[2].inject(DiskFault::Full, SNAPSHOTS);
    cluster.launch(2);
    assert!(wait_for_alarm(&cluster, 0, 2, "catch-up-failed").contains("cannot be written"));
    // The generation of the storage that the snapshot is loaded into.
    disks[2].inject(DiskFault::Full, &format!("{STORAGE}2/"));
    wait_for("the installation to fail", || {
        !wait_for_alarm(&cluster, 2, 2, "catch-up-failed").contains("cannot be written")
    });
    disks[2].heal();
    wait_for_no_alarm(&cluster, 2);
    cluster.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_whose_storage_stalls_transfers_leadership() {
    let (mut cluster, disks) = three(Engine::Embedded, &[]);
    make_cold(&mut cluster, 0);
    cluster.elect(0);
    disks[0].inject(DiskFault::Stalled, STORAGE);
    let mut client = cluster.client(1);
    client.send(&[b"INCR", b"cold"]);
    wait_for("another leader", || {
        matches!(ask::<String>(&mut cluster.connect(1), "INFO raft"), Ok(info)
        if info.contains("raft_leader_id:2") || info.contains("raft_leader_id:3"))
    });
    cluster.run(2, "SET during yes");
    wait_for_alarm(&cluster, 1, 0, "stalled-storage");
    disks[0].heal();
    wait_for_no_alarm(&cluster, 0);
    assert_eq!(cluster.get(0, "cold").as_deref(), Some("2"));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_with_one_cpu_still_reports_its_stalled_storage() {
    // The nodes inherit this thread's affinity.
    let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
    let first_number = |name| {
        let value = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        value.trim().split([',', '-']).next().unwrap()
    };
    let args = ["-pc", first_number("Cpus_allowed_list:"), first_number("Pid:")];
    assert!(std::process::Command::new("taskset").args(args).output().unwrap().status.success());
    a_leader_whose_storage_stalls_transfers_leadership();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_stalled_follower_queues_a_bounded_backlog_and_is_not_chosen_as_successor() {
    let (mut cluster, disks) = three(Engine::Embedded, &[]);
    make_cold(&mut cluster, 0);
    cluster.elect(1);
    disks[0].inject(DiskFault::Stalled, STORAGE);
    cluster.run(1, "INCR cold");
    let before = cluster.status(1).unwrap().applied;
    write_large(&cluster, 1, 200);
    wait_for_alarm(&cluster, 1, 0, "stalled-storage");
    wait_for("the follower's log", || cluster.status(0).unwrap().last_log >= before + 200);
    // 32 MiB holds 128 of these entries.
    let queued = metric(&cluster, 0, "raft_proxy_proposals_committed_total") as u64 - before;
    assert!(queued < 180, "{queued} entries wait in memory");
    wait_for("a transfer", || ask::<()>(&mut cluster.connect(1), "RAFT.TRANSFER_LEADER").is_ok());
    assert_ne!(cluster.leader(), 0);
    disks[0].heal();
    cluster.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_with_a_slow_disk_transfers_leadership() {
    let (cluster, disks) = three(Engine::Embedded, &[]);
    let slow = cluster.leader();
    let other = (slow + 1) % 3;
    let writers = Writers::start(2, vec![cluster.nodes[other].port]);
    writers.wait_for(20);
    disks[slow].inject(DiskFault::Slow(Duration::from_millis(450)), LOG);
    wait_for("another leader", || cluster.leader() != slow);
    writers.wait_for(100);
    wait_for_alarm(&cluster, other, slow, "slow-disk");
    disks[slow].heal();
    wait_for_no_alarm(&cluster, slow);
    writers.finish().check(&mut cluster.connect(slow));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn followers_that_wait_for_their_disks_queue_no_elections() {
    let (cluster, disks) = three(Engine::Embedded, &[]);
    let leader = cluster.leader();
    let term = || cluster.status(leader).unwrap().term;
    let (before, followers) = (term(), [(leader + 1) % 3, (leader + 2) % 3]);
    followers.iter().for_each(|follower| disks[*follower].inject(DiskFault::Stalled, LOG));
    assert!(ask::<()>(&mut cluster.connect(leader), "SET during maybe").is_err());
    followers.iter().for_each(|follower| disks[*follower].heal());
    wait_for("a write", || ask::<()>(&mut cluster.connect(leader), "SET after yes").is_ok());
    assert!(term() <= before + 2, "term {before} became {}", term());
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_stall_of_the_log_extent_file_also_raises_an_alarm() {
    let (cluster, disks) = three(Engine::Embedded, &[]);
    disks[0].inject(DiskFault::Stalled, "/data/log-extent");
    wait_for("a write", || ask::<()>(&mut cluster.connect(1), "SET during yes").is_ok());
    wait_for_alarm(&cluster, 1, 0, "stalled-disk");
    disks[0].heal();
    wait_for_no_alarm(&cluster, 0);
    cluster.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_command_that_is_long_on_every_node_causes_no_handover() {
    let (cluster, _disks) = three(Engine::Embedded, &[("limits.script_instructions", "1000000000")]);
    let mut caller = cluster.client(0);
    caller.send(&[b"EVAL", b"local sin = math.sin while true do sin(1e308) end", b"0"]);
    wait_for("all to be busy for long", || {
        let members = cluster.members(0).unwrap_or_default();
        let busy = members.iter().filter_map(|member| member.node.as_ref()?.busy.duration());
        busy.filter(|busy| *busy >= Duration::from_secs(4)).count() == 3
    });
    for index in 0..3 {
        let log = cluster.log(index);
        assert!(!log.contains("is transferring leadership") && !log.contains("stalled-storage"), "{log}");
    }
}
