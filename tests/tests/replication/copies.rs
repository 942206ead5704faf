//! A member that starts on a copy of its data directory undoes no acknowledged write.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use tests::ask::{ask, wait_for};
use tests::cli::{self, succeeded, text};
use tests::cluster::Cluster;
use tests::engine::Engine;

use crate::partial_faults::wait_for_no_alarm;

const ALARM: &str = "copied-directory";
const MOVE: &str = "cp -a data copy; rm -r data; mv copy data";
/// Longer than an election takes.
const ELECTION: Duration = Duration::from_millis(1500);

/// Runs a script beside a node's data directory.
fn shell(cluster: &Cluster, index: usize, script: &str) {
    let status = Command::new("sh").args(["-ec", script]).current_dir(&cluster.nodes[index].dir).status();
    assert!(status.unwrap().success(), "{script}");
}

fn three(engine: Engine) -> Cluster {
    let cluster = Cluster::start(&[engine; 3]);
    cluster.run(0, "SET k old");
    cluster.settle();
    cluster
}

fn wait_for_alarm(cluster: &Cluster, index: usize, detail: &str) {
    cluster.wait_for_status(index, detail, |status| {
        status.alarms.iter().any(|alarm| alarm.name == ALARM && alarm.detail.contains(detail))
    });
}

/// Asserts that the running nodes elect no leader, and that `copy` says for which node it waits.
fn assert_waits(cluster: &Cluster, copy: usize, absent: usize) {
    let awaited = format!("waits for nodes [{}]", absent + 1);
    wait_for_alarm(cluster, copy, &awaited);
    sleep(ELECTION);
    for index in cluster.running() {
        assert_eq!(cluster.status(index).unwrap().leader, None);
    }
    let health = text(&cli::run(&["ctl", "--addr", &cluster.address(copy), "health"]));
    assert!(health.contains(&awaited) && health.contains("gone for good"), "{health}");
    assert!(cluster.log(copy).contains(ALARM));
}

/// Acknowledges `SET k new` on two nodes, and gives the follower an earlier copy of its directory with `put_back`. Returns
/// the former leader and that follower, with all nodes stopped.
fn lose_a_write(cluster: &mut Cluster, is_running: bool, put_back: &str) -> (usize, usize) {
    let a = cluster.leader();
    let (b, c) = ((a + 1) % 3, (a + 2) % 3);
    if is_running {
        // `cp` fails if a file is renamed meanwhile.
        cluster.signal(b, Signal::SIGSTOP);
        shell(cluster, b, "cp -a data copy");
        cluster.signal(b, Signal::SIGCONT);
        cluster.elect(a);
    } else {
        cluster.kill(b);
        shell(cluster, b, "cp -a data copy");
        cluster.launch(b);
        cluster.elect(a);
    }
    cluster.kill(c);
    cluster.run(a, "SET k new");
    cluster.settle();
    cluster.kill_all();
    shell(cluster, b, put_back);
    (a, b)
}

fn the_write_survives(mut cluster: Cluster, (a, b): (usize, usize), restarts: bool) {
    (0..3).filter(|index| *index != a).for_each(|index| cluster.launch(index));
    assert_waits(&cluster, b, a);
    if restarts {
        cluster.restart(b);
        assert_waits(&cluster, b, a);
    }
    cluster.launch(a);
    assert_eq!(cluster.leader(), a);
    for index in 0..3 {
        assert_eq!(cluster.get(index, "k").as_deref(), Some("new"));
    }
    // The copy is an ordinary voter again.
    wait_for_no_alarm(&cluster, b);
    cluster.kill(a);
    cluster.restart(b);
    cluster.run(cluster.leader(), "SET k newer");
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_write_survives_an_older_copy_that_restarts() {
    let mut cluster = three(Engine::Embedded);
    let nodes = lose_a_write(&mut cluster, false, "rm -r data; mv copy data");
    the_write_survives(cluster, nodes, true);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_write_survives_a_copy_of_a_running_node_that_overwrites_its_files() {
    let mut cluster = three(Engine::Embedded);
    let nodes = lose_a_write(&mut cluster, true, "cp -a copy/. data");
    the_write_survives(cluster, nodes, false);
}

#[test]
fn a_cluster_of_copies_starts_once_all_voters_are_up() {
    let mut cluster = three(Engine::StandIn);
    cluster.kill_all();
    (0..3).for_each(|index| shell(&cluster, index, MOVE));
    (0..2).for_each(|index| cluster.launch(index));
    wait_for_alarm(&cluster, 0, "waits for nodes [3]");
    cluster.launch(2);
    assert_eq!(cluster.get(cluster.leader(), "k").as_deref(), Some("old"));
    (0..3).for_each(|index| wait_for_no_alarm(&cluster, index));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_copy_follows_a_leader_that_has_a_majority_without_it() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 5]);
    let leader = cluster.leader();
    let [moved, dead, later] = [1, 2, 3].map(|step| (leader + step) % 5);
    [moved, dead].into_iter().for_each(|index| cluster.kill(index));
    cluster.run(cluster.leader(), "SET k v");
    shell(&cluster, moved, MOVE);
    cluster.launch(moved);
    cluster.wait_for_log(moved, "the copied data directory is up to date");
    cluster.kill(later);
    wait_for("a write", || ask::<()>(&mut cluster.connect(moved), "SET k w").is_ok());
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_copy_gives_no_quorum_to_a_lone_leader_and_can_be_recovered() {
    let mut cluster = three(Engine::Embedded);
    let leader = cluster.leader();
    let [moved, dead] = [1, 2].map(|step| (leader + step) % 3);
    [moved, dead].into_iter().for_each(|index| cluster.kill(index));
    shell(&cluster, moved, MOVE);
    cluster.launch(moved);
    wait_for_alarm(&cluster, moved, &format!("waits for nodes [{}]", dead + 1));
    assert!(ask::<()>(&mut cluster.connect(leader), "SET other v").is_err());
    cluster.kill_all();
    succeeded(cluster.offline_command(moved, "recover").arg("--unsafe").output().unwrap());
    cluster.launch(moved);
    assert_eq!(cluster.get(cluster.leader(), "k").as_deref(), Some("old"));
}

#[test]
fn a_majority_restarts_after_a_rename_and_a_change_of_mode() {
    let mut cluster = three(Engine::Embedded);
    cluster.kill_all();
    for index in 0..2 {
        shell(
            &cluster,
            index,
            "mv data d; mkdir data; mv d/* data; chmod -R g+rwX data; chgrp -R $(id -g) data",
        );
        cluster.launch(index);
    }
    assert_eq!(cluster.get(cluster.leader(), "k").as_deref(), Some("old"));
}
