//! `RAFT.SESSION` and `RAFT.ONCE`: a retried command is applied exactly once, despite node failures.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use redis::{Connection, RedisResult, Value};
use tests::ask::{ask, connect, text_of, wait_for, words};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::raw::Client;

#[test]
#[ignore = "make test-all: slow"]
fn every_node_returns_the_stored_reply_after_failover_and_flushall() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let mut clients: Vec<Client> = cluster.ports().into_iter().map(Client::connect).collect();
        clients[0].check(&[("RPUSH l a b c", ":3"), ("SET s x", "+OK")]);
        let id = clients[0].ask("RAFT.SESSION OPEN 600").replace('"', "");
        assert_eq!(id.len(), 16, "{id}");
        let once = |line: &str| format!("RAFT.ONCE {id} {line}");
        for client in &mut clients {
            client.check(&[
                (&once("1 LPOP l"), "\"a\""),
                ("LLEN l", ":2"),
                ("MULTI", "+OK"),
                ("INCR n", "+QUEUED"),
                ("GET s", "+QUEUED"),
                ("PING", "+QUEUED"),
            ]);
        }
        for client in &mut clients {
            client.check(&[(&once("2 EXEC"), "[:1, \"x\", +PONG]"), ("GET n", "\"1\"")]);
        }
        assert_eq!(clients[1].ask(&once("3 EVAL return{redis.call('INCR','n')} 0")), "[:2]");
        let leader = cluster.leader();
        cluster.crash_and_restart(leader);
        cluster.leader();
        for port in cluster.ports() {
            let mut client = Client::connect(port);
            client.check(&[
                (&once("3 EVAL return{redis.call('INCR','n')} 0"), "[:2]"),
                (&once("4 GET n"), "\"2\""),
                (&once("3 EXEC"), "-ERR EXEC without MULTI"),
                ("RAFT.ONCE none 1 INCR n", NO_SESSION),
                ("MULTI", "+OK"),
                ("INCR n", "+QUEUED"),
                ("INCR n", "+QUEUED"),
                (&once("3 EXEC"), "-ERR sequence number was already used for another transaction or command"),
            ]);
        }
        let mut client = Client::connect(cluster.ports()[0]);
        client.check(&[
            ("FLUSHALL", "+OK"),
            (&once("3 INCR n"), "[:2]"),
            ("DBSIZE", ":0"),
            (&format!("RAFT.SESSION CLOSE {id}"), ":1"),
            (&once("4 INCR n"), NO_SESSION),
        ]);
        cluster.assert_equal_when_settled();
    });
}

const NO_SESSION: &str =
    "-NOSESSION there is no such session: it has expired, was closed, or was never opened";

/// Retries a command on each node in turn until it succeeds.
fn insist(ports: &[u16], at: &mut usize, connection: &mut Connection, command: &redis::Cmd) -> Value {
    loop {
        let result: RedisResult<Value> = command.query(connection);
        match result {
            Ok(value) => return value,
            Err(error) => {
                let text = text_of(&error);
                assert!(!text.contains("NOSESSION") && !text.contains("sequence"), "{text}");
                *at += 1;
                *connection = connect(ports[*at % ports.len()]);
            }
        }
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn retried_commands_are_applied_once_across_leader_kills() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let (stop, steps) = (AtomicBool::new(false), AtomicU64::new(0));
    let mut seen = Vec::new();
    thread::scope(|scope| {
        let workers: Vec<_> = (0..4)
            .map(|worker| {
                let (ports, stop, steps) = (&ports, &stop, &steps);
                scope.spawn(move || {
                    let (mut at, mut numbers) = (worker, Vec::new());
                    let mut connection = connect(ports[at % ports.len()]);
                    let open = insist(ports, &mut at, &mut connection, &words("RAFT.SESSION OPEN"));
                    let id: String = redis::from_redis_value(open).unwrap();
                    for sequence in 1.. {
                        let once = words(&format!("RAFT.ONCE {id} {sequence} INCR counter"));
                        let reply = insist(ports, &mut at, &mut connection, &once);
                        numbers.push(redis::from_redis_value::<u64>(reply).unwrap());
                        steps.fetch_add(1, Ordering::Relaxed);
                        if stop.load(Ordering::Relaxed) {
                            break;
                        }
                    }
                    numbers
                })
            })
            .collect();
        for _ in 0..3 {
            let before = steps.load(Ordering::Relaxed);
            wait_for("the counter is raised", || steps.load(Ordering::Relaxed) > before + 200);
            let leader = cluster.leader();
            cluster.kill(leader);
            cluster.leader();
            cluster.launch(leader);
        }
        stop.store(true, Ordering::Relaxed);
        seen = workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect();
    });
    let last: u64 = ask(&mut cluster.connect(0), "GET counter").unwrap();
    let distinct: BTreeSet<u64> = seen.iter().copied().collect();
    assert_eq!(
        (seen.len() as u64, distinct.len() as u64),
        (last, last),
        "each step is answered to one, once"
    );
    cluster.assert_equal_when_settled();
}
