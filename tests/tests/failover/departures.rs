//! A node that shuts down or is paused neither loses nor repeats its clients' work.

use std::net::Shutdown;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine::Embedded;
use tests::solo::is_closed;

#[test]
fn a_shutdown_during_the_read_barrier_of_a_blocking_pop_leaves_the_job_in_its_queue() {
    // The delayed follower must not start an election.
    let timeouts = [("raft.election_timeout_min", "2s"), ("raft.election_timeout_max", "3s")];
    let mut cluster = Cluster::start_linked(&[Embedded; 3], &timeouts);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let [mut producer, mut worker, mut observer] =
        [leader, follower, follower].map(|node| cluster.client(node));

    // The follower does not have the job yet, so the pop waits at the barrier.
    cluster.link(follower).delay(Duration::from_secs(1));
    producer.check(&[("RPUSH jobs a", ":1")]);
    worker.say("BLPOP jobs 0");
    wait_for("the pop to begin", || observer.ask("CLIENT LIST").contains("cmd=blpop"));
    cluster.stop(follower);

    producer.check(&[("LLEN jobs", ":1")]);
}

#[test]
fn a_leader_without_a_reachable_successor_tries_the_transfer_once() {
    // It must still lead when the first attempt has failed.
    let timeouts = [
        ("raft.election_timeout_min", "4s"),
        ("raft.election_timeout_max", "5s"),
        ("raft.request_timeout", "300ms"),
    ];
    let mut cluster = Cluster::start_with(&[Embedded; 3], &timeouts);
    let leader = cluster.leader();
    (1..3).for_each(|step| cluster.kill((leader + step) % 3));
    // The followers lag, so each transfer attempt times out.
    cluster.client(leader).check(&[("SET k v", "-TIMEOUT not committed yet")]);
    cluster.stop(leader);
    let log = cluster.log(leader);
    assert_eq!(log.matches("no follower took over leadership in time").count(), 1, "{log}");
}

#[test]
fn a_paused_leader_drops_the_commands_of_clients_that_have_left() {
    let cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.leader();
    let connect = |node: usize| cluster.client(node % 3);
    let [mut leaving, mut staying] = [connect(leader), connect(leader)];
    leaving.check(&[("PING", "+PONG")]);
    staying.check(&[("PING", "+PONG")]);

    cluster.signal(leader, Signal::SIGSTOP);
    // This one is not accepted before the pause ends.
    let mut late = connect(leader);
    for client in [&mut leaving, &mut late] {
        client.say("INCR jobs");
        // The node cannot tell this from a full close, and the test sees when the node is done with the connection.
        client.stream.shutdown(Shutdown::Write).unwrap();
    }
    staying.say("PING");
    sleep(Duration::from_secs(2));
    let mut retrying = connect(leader + 1);
    retrying.check(&[("INCR jobs", ":1")]);
    cluster.signal(leader, Signal::SIGCONT);

    assert_eq!(format!("{:?}", staying.receive()), "+PONG");
    assert!(is_closed(&leaving, WAIT_TIMEOUT) && is_closed(&late, WAIT_TIMEOUT));
    retrying.check(&[("INCR jobs", ":2")]);
}

#[test]
fn a_client_that_closes_its_sending_side_is_served() {
    let cluster = Cluster::start(&[Embedded]);
    let mut client = cluster.client(0);
    client.check(&[("INCR jobs", ":1")]);
    // A brief pause, so that the command and the end of the stream arrive together.
    cluster.signal(0, Signal::SIGSTOP);
    client.say("INCR jobs");
    client.stream.shutdown(Shutdown::Write).unwrap();
    cluster.signal(0, Signal::SIGCONT);
    assert_eq!(format!("{:?}", client.receive()), ":2");
}
