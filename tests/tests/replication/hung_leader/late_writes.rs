//! Writes that fail during a partition or a pause must not take effect after it heals. This covers rejected writes, and
//! forwarded writes that reach the leader after their deadline.

use std::process::Command;
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;
use redis::{Connection, RedisResult};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::netns::Network;

use super::{WriteOutcome, connect, in_namespaces, told};

/// More than a node's limit of in-flight requests to the leader, unless it pipelines them.
const WRITERS: usize = 16;
/// The interval between the writers' starts.
const BETWEEN: Duration = Duration::from_millis(10);
/// A short request timeout.
const SHORT_REQUEST_TIMEOUT: [(&str, &str); 1] = [("raft.request_timeout", "1s")];

/// Sends one write per writer, each to its own key. The writes are staggered, so that the first ones occupy all
/// in-flight requests to the leader before any completes.
fn write_all(cluster: &Cluster, node: usize, name: &str) -> Vec<(String, WriteOutcome)> {
    // Connect first, so that the writes are close together.
    let clients: Vec<Connection> = (0..WRITERS).map(|_| connect(cluster, node)).collect();
    thread::scope(|scope| {
        let write = |(number, mut client): (usize, Connection)| {
            scope.spawn(move || {
                thread::sleep(BETWEEN * number as u32);
                let key = format!("{name}:{number}");
                let reply: RedisResult<()> = ask(&mut client, &format!("SET {key} v"));
                (key, told(&reply))
            })
        };
        let writing: Vec<_> = clients.into_iter().enumerate().map(write).collect();
        writing.into_iter().map(|writer| writer.join().unwrap()).collect()
    })
}

fn count(writes: &[(String, WriteOutcome)], what: WriteOutcome) -> usize {
    writes.iter().filter(|(_, told)| *told == what).count()
}

/// Writes through a follower that has just lost its leader, until writes have failed in both ways. How many it forwards
/// depends on how they are batched, and on whether it pipelines.
fn write_until_rejected(cluster: &Cluster, follower: usize) -> Vec<(String, WriteOutcome)> {
    let mut writes = Vec::new();
    wait_for("a rejected write", || {
        writes.extend(write_all(cluster, follower, &format!("late:{}", writes.len())));
        count(&writes, WriteOutcome::NotDone) > 0
    });
    assert!(count(&writes, WriteOutcome::Unknown) > 0, "{writes:?}");
    assert_eq!(count(&writes, WriteOutcome::Done), 0, "{writes:?}");
    writes
}

fn assert_absent(cluster: &Cluster, node: usize, writes: &[(String, WriteOutcome)]) {
    let mut connection = connect(cluster, node);
    for (key, told) in writes {
        let is_there: bool = ask(&mut connection, &format!("EXISTS {key}")).unwrap();
        assert!(!is_there, "{key} was {told:?} and is there");
    }
}

/// Retries a write through a node until it succeeds, by which time earlier requests have been processed.
fn write_through(cluster: &Cluster, node: usize) {
    let mut connection = connect(cluster, node);
    wait_for("a write to be done", || ask::<()>(&mut connection, "SET through v").is_ok());
}

#[test]
#[ignore = "make test-all: timing"]
fn writes_that_a_leader_reads_after_their_deadline_are_not_applied() {
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &SHORT_REQUEST_TIMEOUT);
    let leader = cluster.leader();
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    write_through(&cluster, follower);
    // With only two of three nodes left, no new leader can be elected during the pause.
    cluster.kill(other);
    cluster.signal(leader, Signal::SIGSTOP);
    let writes = write_until_rejected(&cluster, follower);
    cluster.signal(leader, Signal::SIGCONT);
    cluster.leader();
    write_through(&cluster, follower);
    // The forwarded writes were waiting in the leader's socket buffers, which it has now read.
    assert_absent(&cluster, leader, &writes);
    cluster.launch(other);
    cluster.leader();
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: timing"]
fn writes_to_a_leader_without_a_quorum_are_rejected_and_never_applied() {
    let cluster = Cluster::start_with(&[Engine::Embedded; 3], &SHORT_REQUEST_TIMEOUT);
    let leader = cluster.leader();
    let mut connection = connect(&cluster, leader);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    others.iter().for_each(|other| cluster.signal(*other, Signal::SIGSTOP));
    // The leader cannot detect the lost quorum at once. Writes that it accepts until then may commit when the followers
    // resume.
    let mut replies = Vec::new();
    wait_for("the leader to notice that it is alone", || {
        replies.push(told(&ask::<()>(&mut connection, &format!("SET early:{} v", replies.len()))));
        replies.last() == Some(&WriteOutcome::NotDone)
    });
    println!("{replies:?}");
    let writes = write_all(&cluster, leader, "alone");
    assert_eq!(count(&writes, WriteOutcome::NotDone), WRITERS, "{writes:?}");
    others.iter().for_each(|other| cluster.signal(*other, Signal::SIGCONT));
    cluster.leader();
    write_through(&cluster, leader);
    cluster.settle();
    assert_absent(&cluster, others[0], &writes);
    cluster.assert_equal_digests();
}

/// Silently drops all traffic between a node and its peers. Clients can still reach it.
fn cut_off(network: &Network, node: usize) {
    for other in (0..3).filter(|other| *other != node) {
        network.lose(node, other);
        network.lose(other, node);
    }
}

/// Undoes [`cut_off`].
fn mend(network: &Network, node: usize) {
    for other in (0..3).filter(|other| *other != node) {
        network.mend(node, other);
        network.mend(other, node);
    }
}

/// The bytes in a namespace's TCP send queues, including those of closed sockets.
fn undelivered(network: &Network, node: usize) -> u64 {
    let name = network.name(node);
    let output = Command::new("ip").args(["netns", "exec", &name, "cat", "/proc/net/tcp"]).output().unwrap();
    let table = String::from_utf8(output.stdout).unwrap();
    let field = |line: &str, number: usize| line.split_whitespace().nth(number).map(str::to_owned);
    let queue = |line: &str| u64::from_str_radix(field(line, 4)?.split(':').next()?, 16).ok();
    // Skip listening sockets, whose queue field is their backlog.
    let connections = table.lines().skip(1).filter(|line| field(line, 3).as_deref() != Some("0A"));
    connections.filter_map(queue).sum()
}

#[test]
#[ignore = "make test-all: needs root"]
fn writes_that_a_link_delivers_after_it_has_healed_are_not_applied() {
    let (cluster, network) = in_namespaces(&SHORT_REQUEST_TIMEOUT);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    write_through(&cluster, follower);
    cut_off(&network, follower);
    let writes = write_until_rejected(&cluster, follower);
    assert!(undelivered(&network, follower) > 0, "nothing that could arrive late");
    mend(&network, follower);
    wait_for("what was sent to arrive", || undelivered(&network, follower) == 0);
    cluster.leader();
    write_through(&cluster, follower);
    assert_absent(&cluster, leader, &writes);
    cluster.assert_equal_digests();
}
