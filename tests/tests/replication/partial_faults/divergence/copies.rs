//! A copy of a replica does not count for a majority until it is confirmed.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};

use super::{assert_converged, evidence, plant, start, wait_for_pass, write};
use crate::partial_faults::{metric, wait_for_alarm, wait_for_repairs, wait_until_replaced};

const SETTINGS: [(&str, &str); 2] = [("raft.compare_interval", "0s"), ("raft.keep_entries", "0")];
const WRONG: usize = 0;
const RIGHT: usize = 1;
const COPY: usize = 2;

fn purge(cluster: &Cluster, index: usize) {
    let at = write(cluster, &[]);
    cluster.settle();
    cluster.run(index, "SAVE");
    wait_for("the purge", || cluster.status(index).unwrap().purged >= at);
}

/// Makes a node catch up from the snapshot of another.
fn send_snapshot(cluster: &mut Cluster, from: usize, to: usize) {
    cluster.elect(from);
    cluster.stop(to);
    purge(cluster, from);
    cluster.launch(to);
}

fn rebuild(cluster: &Cluster, from: usize, to: usize) {
    cluster.run(to, &format!("RAFT.NODE REBUILD {}", cluster.nodes[from].id));
    wait_for_repairs(cluster, to, 1);
}

/// Lets `copy` spread wrong content to a majority, and exposes the difference to each comparison.
fn assert_disputed(engine: Engine, copy: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = start(&[engine; 3], &SETTINGS);
    let at = write(&cluster, &["SET k right"]);
    plant(&mut cluster, WRONG, at, &["SET k wrong"]);
    copy(&mut cluster);
    cluster.settle();
    cluster.crash_and_restart(COPY);
    cluster.leader();
    let assert_kept = || {
        assert!(evidence(&cluster, RIGHT).is_empty(), "the right node was outvoted");
        assert_eq!(metric(&cluster, RIGHT, "raft_proxy_storage_repairs_total"), 0.0);
    };
    assert_eq!(
        [WRONG, RIGHT, COPY].map(|index| cluster.get(index, "k").unwrap()),
        ["wrong", "right", "wrong"]
    );
    cluster.run(RIGHT, "EVAL redis.call('SET','derived',redis.call('GET','k')) 0");
    cluster.wait_for_log(RIGHT, "different");
    // Long enough for another comparison of the effects.
    sleep(Duration::from_millis(1200));
    assert_kept();
    cluster.run(WRONG, "CONFIG SET raft.compare_interval 1s");
    (0..2).for_each(|_| wait_for_pass(&cluster, RIGHT));
    assert_kept();
    for index in 0..3 {
        assert!(wait_for_alarm(&cluster, index, index, "diverged").contains("differing keys (2)"));
    }
    for (leader, value) in [(COPY, "wrong"), (RIGHT, "right"), (WRONG, "wrong")] {
        cluster.elect(leader);
        assert_eq!(cluster.get(leader, "k").unwrap(), value);
    }
    cluster
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_and_its_snapshot_outvote_no_node() {
    engine::on_each(|engine| {
        let cluster = assert_disputed(engine, |cluster| send_snapshot(cluster, WRONG, COPY));
        rebuild(&cluster, RIGHT, COPY);
        wait_for_repairs(&cluster, WRONG, 1);
        assert_converged(&cluster);
        assert_eq!(cluster.get(WRONG, "k").unwrap(), "right");
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_rebuilt_node_and_its_own_copy_outvote_no_node() {
    assert_disputed(Engine::Embedded, |cluster| {
        rebuild(cluster, WRONG, COPY);
        rebuild(cluster, COPY, WRONG);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_replacement_member_is_no_witness() {
    assert_disputed(Engine::Embedded, |cluster| {
        cluster.elect(WRONG);
        purge(cluster, WRONG);
        cluster.kill(COPY);
        fs::remove_dir_all(cluster.data_dir(COPY)).unwrap();
        cluster.launch(COPY);
        wait_until_replaced(cluster, COPY);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_that_fetches_a_snapshot_at_its_start_is_no_witness() {
    assert_disputed(Engine::Embedded, |cluster| {
        purge(cluster, COPY);
        cluster.stop(COPY);
        for lost in ["data", "snapshots"] {
            fs::remove_dir_all(cluster.data_dir(COPY).join(lost)).unwrap();
        }
        cluster.launch(COPY);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_copy_is_a_witness_once_a_pass_has_confirmed_it() {
    let mut cluster = start(&[Engine::Embedded; 3], &SETTINGS);
    let at = write(&cluster, &["SET k right"]);
    send_snapshot(&mut cluster, RIGHT, COPY);
    cluster.settle();
    let marker = cluster.data_dir(COPY).join("copied");
    assert!(marker.exists());
    cluster.run(RIGHT, "CONFIG SET raft.compare_interval 1s");
    wait_for("the confirmation", || !marker.exists());
    plant(&mut cluster, WRONG, at, &["SET k wrong"]);
    wait_for_repairs(&cluster, WRONG, 1);
    assert_eq!(cluster.get(WRONG, "k").unwrap(), "right");
}
