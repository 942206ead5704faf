//! Pipelined replication between distant nodes.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stop_guard::StopGuard;

use crate::partial_faults::metric;

#[test]
#[ignore = "make test-all: load"]
fn entries_are_sent_before_earlier_ones_are_acknowledged_only_from_the_threshold_on() {
    const VALUE: usize = 30_000;
    const WRITERS: usize = 6;
    for (threshold, expected) in [("0s", WRITERS), ("60s", 1)] {
        let settings = [
            ("raft.pipeline_threshold", threshold),
            ("raft.heartbeat_interval", "3s"),
            ("raft.election_timeout_min", "6s"),
            ("raft.election_timeout_max", "7s"),
            ("raft.request_timeout", "30s"),
        ];
        let cluster = Cluster::prepare(&[Engine::Embedded; 3], &settings).with_http().formed();
        let leader = cluster.leader();
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        let of_peer = |name| {
            let id = cluster.nodes[followers[0]].id;
            metric(&cluster, leader, &format!("raft_proxy_network_peer_{name}{{to=\"{id}\"}}")) as usize
        };
        wait_for("a known round-trip time", || of_peer("round_trip_time_seconds_count") >= 5);
        let mut clients: Vec<Client> = (0..WRITERS).map(|_| cluster.client(leader)).collect();
        clients.iter_mut().for_each(|client| client.check(&[("SET warm up", "+OK"), ("WAIT 2 0", ":2")]));

        followers.iter().for_each(|follower| cluster.signal(*follower, Signal::SIGSTOP));
        let before = of_peer("sent_bytes_total");
        let sent = || (of_peer("sent_bytes_total") - before) / VALUE;
        for (earlier, client) in clients.iter_mut().enumerate() {
            client.send(&[b"APPEND", b"log", &[b'x'; VALUE]]);
            wait_for("the entry to be sent", || sent() >= expected.min(earlier + 1));
        }
        assert!(clients[0].hangs());
        assert_eq!(sent(), expected);
        followers.iter().for_each(|follower| cluster.signal(*follower, Signal::SIGCONT));
        clients.iter_mut().for_each(|client| drop(client.receive()));
        clients[0].check(&[("STRLEN log", &format!(":{}", WRITERS * VALUE))]);
        cluster.assert_equal_digests();
    }
}

#[test]
#[ignore = "make test-all: load"]
fn writes_around_the_frame_size_apply_once_under_load_a_transfer_and_a_leader_kill() {
    engine::on_each(|engine| {
        let settings = [("raft.health_interval", "200ms"), ("raft.request_timeout", "30s")];
        let mut cluster = Cluster::start_distant(&[engine; 3], &settings, Duration::from_millis(10));
        let first = cluster.leader();
        let (port, second) = (cluster.nodes[first].port, (first + 1) % 3);
        let (stop, writes) = (&AtomicBool::new(false), &AtomicUsize::new(0));
        let await_writes = || {
            let goal = writes.load(Relaxed) + 500;
            wait_for("more writes", || writes.load(Relaxed) >= goal);
        };
        thread::scope(|scope| {
            let _stop = StopGuard(stop);
            for writer in 0..8 {
                scope.spawn(move || {
                    let mut client = Client::connect(port);
                    for count in (1..).take_while(|_| !stop.load(Relaxed)) {
                        client.check(&[(&format!("INCR count{writer}"), &format!(":{count}"))]);
                        writes.fetch_add(1, Relaxed);
                    }
                });
            }
            await_writes();
            let mut client = Client::connect(port);
            for size in (64_500..66_000).step_by(50) {
                client.call(&[b"SET", b"large", &vec![b'x'; size]]);
                client.check(&[("STRLEN large", &format!(":{size}"))]);
            }
            cluster.elect(second);
            await_writes();
            cluster.kill(second);
            await_writes();
            cluster.launch(second);
            await_writes();
        });
        cluster.leader();
        cluster.assert_equal_digests();
    });
}
