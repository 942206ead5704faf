//! Partial partitions, and what a new leader sends.

use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;

use super::{metric, write_large};

fn cut(cluster: &Cluster, one: usize, other: usize) {
    cluster.link(one).cut_from(cluster.nodes[other].id);
    cluster.link(other).cut_from(cluster.nodes[one].id);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_that_reaches_one_of_four_followers_lets_the_others_elect() {
    let mut cluster = Cluster::start_linked(&[Engine::Embedded; 5], &[]);
    let leader = cluster.leader();
    let [reached, first, second, down] = [1, 2, 3, 4].map(|step| (leader + step) % 5);
    cluster.kill(down);
    cut(&cluster, leader, first);
    cut(&cluster, leader, second);
    wait_for("a write", || ask::<()>(&mut cluster.connect(reached), "SET during yes").is_ok());
    cluster.mend_all();
    cluster.leader();
    assert_eq!(cluster.get(leader, "during").as_deref(), Some("yes"));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_with_slow_links_is_replaced() {
    const DELAY: Duration = Duration::from_millis(350);
    let cluster = Cluster::start_linked(&[Engine::Embedded; 3], &[]);
    let slow = cluster.leader();
    let others = [(slow + 1) % 3, (slow + 2) % 3];
    others.iter().for_each(|other| cluster.link(*other).delay_from(cluster.nodes[slow].id, DELAY));
    wait_for("another leader", || {
        // Writes keep the followers from timing out.
        let _ = ask::<()>(&mut cluster.connect(others[0]), "SET during yes");
        cluster
            .status(others[0])
            .and_then(|status| status.leader)
            .is_some_and(|id| id != cluster.nodes[slow].id)
    });
    others.iter().for_each(|other| cluster.link(*other).delay(Duration::ZERO));
    cluster.run(cluster.leader(), "SET after yes");
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_slow_leader_steps_down_although_it_still_reaches_its_followers() {
    const DELAY: Duration = Duration::from_millis(250);
    // The followers do not time out unless the leader stops its appends.
    let settings = [("raft.election_timeout_min", "2s"), ("raft.election_timeout_max", "2500ms")];
    let cluster = Cluster::start_linked(&[Engine::Embedded; 3], &settings);
    let slow = cluster.leader();
    let (id, others) = (cluster.nodes[slow].id, [(slow + 1) % 3, (slow + 2) % 3]);
    others.iter().for_each(|other| cluster.link(*other).delay_from(id, DELAY));
    let (mut sent, mut acknowledged) = (0, 0);
    wait_for("another leader", || {
        sent += 1;
        acknowledged += u32::from(ask::<u32>(&mut cluster.connect(others[0]), "INCR count").is_ok());
        cluster.status(others[0]).and_then(|status| status.leader).is_some_and(|leader| leader != id)
    });
    let log = cluster.log(slow);
    assert!(log.contains("giving up leadership") && !log.contains("leadership was transferred"), "{log}");
    others.iter().for_each(|other| cluster.link(*other).delay(Duration::ZERO));
    cluster.leader();
    let count: u32 = cluster.get(slow, "count").unwrap().parse().unwrap();
    assert!((acknowledged..=sent).contains(&count), "{count} of {sent}, {acknowledged} acknowledged");
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_new_leader_does_not_resend_entries_that_its_followers_have() {
    const SENT: &str = "raft_proxy_network_peer_sent_bytes_total";
    let cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
    write_large(&cluster, cluster.leader(), 64);
    cluster.settle();
    let next = (cluster.leader() + 1) % 3;
    let before = metric(&cluster, next, SENT);
    cluster.elect(next);
    cluster.run(next, "SET after yes");
    cluster.settle();
    let sent = metric(&cluster, next, SENT) - before;
    assert!(sent < f64::from(256 << 10), "{sent} bytes were sent");
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn only_a_leader_whose_port_is_closed_is_replaced_before_the_election_timeout() {
    pause_and_kill_leader(Cluster::start_with);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn only_a_dead_leader_behind_a_tcp_proxy_is_replaced_before_the_election_timeout() {
    pause_and_kill_leader(Cluster::start_linked);
}

fn pause_and_kill_leader(start: impl FnOnce(&[Engine], &[(&str, &str)]) -> Cluster) {
    const TIMEOUT: Duration = Duration::from_secs(8);
    let mut cluster = start(&[Engine::Embedded; 3], &[("raft.election_timeout_max", "8s")]);
    // A node that has just started honors the longest promise that it may have made before.
    sleep(TIMEOUT);
    let leader = cluster.leader();
    let (follower, term) = ((leader + 1) % 3, cluster.status(leader).unwrap().term);
    cluster.signal(leader, Signal::SIGSTOP);
    sleep(TIMEOUT / 4);
    cluster.signal(leader, Signal::SIGCONT);
    cluster.client(leader).check(&[("SET before yes", "+OK"), ("WAIT 2 0", ":2")]);
    assert_eq!(cluster.status(follower).unwrap().term, term);
    cluster.kill(leader);
    // The request timeout is shorter than the election timeout.
    cluster.run(follower, "SET after yes");
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_tcp_proxy_that_drops_the_connections_of_a_running_leader_does_not_shorten_its_lease() {
    let settings =
        [("raft.lease_reads", "true"), ("raft.election_timeout_max", "3s"), ("raft.request_timeout", "1s")];
    let cluster = Cluster::start_linked(&[Engine::Embedded; 3], &settings);
    // Outlasts the promises that nodes assume at their start.
    sleep(Duration::from_secs(3));
    let leader = cluster.leader();
    cluster.run(leader, "SET k old");
    let read = || ask::<String>(&mut cluster.connect(leader), "RAFT.READ lease GET k").ok();
    cluster.isolate(leader);
    assert_eq!(read().as_deref(), Some("old"));
    wait_for("a new leader", || ask::<()>(&mut cluster.connect((leader + 1) % 3), "SET k new").is_ok());
    assert_eq!(read(), None);
}
