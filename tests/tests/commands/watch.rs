//! Optimistic concurrency across nodes: `WATCH`, `RAFT.REVISION` and `RAFT.IF`.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use raft_proxy::resp::reply::Protocol;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use redis::{Connection, RedisResult, Value};
use tests::ask::{self, ask, text_of, wait_for};
use tests::cluster::Cluster;
use tests::differential::server::RedisServer;
use tests::differential::split;
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stop_guard::StopGuard;

/// The commands that clients interleave. None deletes a key that was missing when it was watched, because revisions
/// differ from Redis in that case.
const MOVES: &[&str] = &[
    "WATCH a",
    "WATCH b",
    "WATCH a b none",
    "UNWATCH",
    "MULTI",
    "EXEC",
    "EXEC",
    "DISCARD",
    "GET s",
    "SET s 1",
    "SET s 1",
    "INCR s",
    "HSET a f 1",
    "HSET a f 1",
    "HGET a f",
    "HSETNX a f 2",
    "HDEL a missing",
    "RPUSH b x",
    "LSET b 0 x",
    "LINSERT b BEFORE x y",
    "LREM b 1 missing",
    "LTRIM b 0 -1",
    "EXPIRE a 1000",
    "PERSIST a",
    "PERSIST b",
    "DEL missing",
    "SETRANGE s 0 9",
    "GETSET s 5",
    "WATCH s",
    "WATCH z",
    "ZADD z 1 m",
    "ZADD z 1 m",
    "ZADD z 2 m",
    "ZINCRBY z 0 m",
    "SADD t m",
    "SREM t missing",
    "WATCH t",
    "SETBIT s 1 0",
    "APPEND s 1",
    "LPUSHX none x",
    "RENAME s s",
    "COPY s copy REPLACE",
    "WATCH copy",
    "TOUCH a",
    "OBJECT ENCODING a",
    "MULTI",
    "PING",
    "LLEN b",
];

#[test]
#[ignore = "make test-all: slow"]
fn interleaved_watches_match_redis() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        let redis = RedisServer::start();
        let mut theirs: Vec<_> = (0..3).map(|_| redis.connect(Protocol::Resp2)).collect();
        let mut ours: Vec<Client> = cluster.ports().into_iter().map(Client::connect).collect();
        let (seed, mut nil, mut done) = (tests::seed::seed(), 0, 0);
        let mut chance = StdRng::seed_from_u64(seed);
        let begin = ["FLUSHALL", "SET s 7", "HSET a f 0", "RPUSH b x", "ZADD z 1 m", "SADD t m"];
        let moves: Vec<&str> = (0..2500).map(|_| MOVES[chance.random_range(0..MOVES.len())]).collect();
        for line in begin.into_iter().chain(moves) {
            let client = chance.random_range(0..3);
            let expected = format!("{:?}", theirs[client].call(&split(line)));
            let got = ours[client].ask(line);
            assert_eq!(got, expected, "seed {seed}: client {client}: {line}");
            if line == "EXEC" {
                nil += usize::from(got == "null-array");
                done += usize::from(got.starts_with('['));
            }
        }
        assert!(nil > 5 && done > 5, "{nil} transactions were refused, {done} were not");
        cluster.assert_equal_digests();
    });
}

#[test]
fn watch_detects_expiry() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let mut watching = cluster.client(0);
    let mut other = cluster.client(1);
    let (ok, queued) = ("+OK", "+QUEUED");
    other.check(&[("SET short 1 PX 1000", ok)]);
    watching.check(&[("WATCH short", ok)]);
    thread::sleep(Duration::from_millis(1050));
    watching.check(&[("MULTI", ok), ("SET k 1", queued)]);
    assert_eq!(watching.ask("EXEC"), "null-array", "it has expired meanwhile");
}

#[test]
#[ignore = "make test-all: slow"]
fn watch_detects_a_missing_key_that_is_created_and_deleted() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        let [mut watching, mut other] = [0, 1].map(|node| cluster.client(node));
        for (lines, aborts) in [
            ("SET lock 1; DEL lock", true),
            ("SET lock 1; DEL lock; WATCH lock; UNWATCH", true),
            ("EVAL redis.call('RPUSH','lock',1)redis.call('LPOP','lock') 0", true),
            ("HSET a f 1; COPY a lock; FLUSHALL", true),
            ("SET a 1; RENAME a lock; MOVE lock 1", true),
            ("SWAPDB 0 1; SWAPDB 0 1", true),
            ("SET a 1; DEL a lock; FLUSHALL; SWAPDB 0 1; WATCH lock; UNWATCH", false),
        ] {
            for queued in ["SET x 1", "GET x"] {
                watching.check(&[("WATCH lock", "+OK"), ("MULTI", "+OK"), (queued, "+QUEUED")]);
                lines.split("; ").for_each(|line| assert!(!other.ask(line).starts_with('-'), "{line}"));
                assert_eq!(watching.ask("EXEC") == "null-array", aborts, "{lines}; {queued}");
                other.ask("DEL lock");
            }
        }
        cluster.assert_equal_when_settled();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_missing_key_that_is_watched_without_a_majority_aborts_once_that_is_back() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 2]);
    let watch = |queued| {
        let mut client = cluster.client(0);
        client.check(&[("RAFT.CONSISTENCY eventual", "+OK")]);
        (client, queued)
    };
    let mut watching = ["GET x", "GET x", "SET x 1"].map(watch);
    // A node queues no write before it has confirmed its users with a majority.
    cluster.run(0, "SET other 1");
    cluster.kill(1);
    wait_for("the majority's loss", || cluster.client(0).ask("CLUSTER INFO").contains("cluster_state:fail"));
    for (client, queued) in &mut watching {
        client.check(&[("WATCH lock", "+OK"), ("MULTI", "+OK"), (queued, "+QUEUED")]);
    }
    assert_ne!(watching[0].0.ask("EXEC"), "null-array");
    cluster.launch(1);
    cluster.settle();
    cluster.client(0).check(&[("SET lock 1", "+OK"), ("DEL lock", ":1")]);
    wait_for("the majority", || cluster.client(0).ask("CLUSTER INFO").contains("cluster_state:ok"));
    watching[1..].iter_mut().for_each(|(client, _)| client.check(&[("EXEC", "null-array")]));
}

#[test]
#[ignore = "make test-all: slow"]
fn a_missing_key_guards_a_counter_against_concurrent_lock_holders() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    thread::scope(|scope| {
        for mut client in cluster.ports().into_iter().map(Client::connect) {
            scope.spawn(move || {
                let mut done = 0;
                while done < 30 {
                    client.check(&[("WATCH lock", "+OK")]);
                    let next = client.ask("GET count").trim_matches('"').parse().unwrap_or(0) + 1;
                    for line in ["MULTI", "SET lock 1", &format!("SET count {next}"), "DEL lock"] {
                        client.ask(line);
                    }
                    done += u32::from(client.ask("EXEC") != "null-array");
                }
            });
        }
    });
    cluster.client(0).check(&[("GET count", "\"90\"")]);
}

#[test]
#[ignore = "make test-all: slow"]
fn watch_on_a_starting_node_fails_with_a_retryable_error() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    cluster.kill_all();
    // The node spends about a second probing its peers.
    cluster.launch(0);
    let error = ask::<Value>(&mut cluster.connect(0), "WATCH k").unwrap_err();
    assert!(["CLUSTERDOWN", "TIMEOUT"].contains(&error.code().unwrap_or_default()), "{}", text_of(&error));
}

#[test]
#[ignore = "make test-all: slow"]
fn optimistic_counters_lose_no_increment_across_leader_kills() {
    engine::on_each(count);
}

/// Tries to increment the counter. Returns the new value, or `None` on a conflict.
type Step = fn(&mut Connection) -> RedisResult<Option<i64>>;

fn step_under_watch(connection: &mut Connection) -> RedisResult<Option<i64>> {
    let () = ask(connection, "WATCH counter")?;
    let next = ask::<Option<i64>>(connection, "GET counter")?.unwrap_or(0) + 1;
    let () = ask(connection, "MULTI")?;
    let () = ask(connection, &format!("SET counter {next}"))?;
    let answer: Option<Vec<String>> = ask(connection, "EXEC")?;
    Ok(answer.map(|_| next))
}

fn step_by_revision(connection: &mut Connection) -> RedisResult<Option<i64>> {
    let (revision, value): (Vec<u64>, Option<i64>) =
        redis::pipe().atomic().cmd("RAFT.REVISION").arg("counter").get("counter").query(connection)?;
    let next = value.unwrap_or(0) + 1;
    let answer: Option<String> =
        ask(connection, &format!("RAFT.IF counter {} SET counter {next}", revision[0]))?;
    Ok(answer.map(|_| next))
}

fn count(engine: Engine) {
    let mut cluster = Cluster::start(&[engine; 3]);
    let ports = cluster.ports();
    let (done, unknown, stop) = (Mutex::new(BTreeSet::new()), AtomicU64::new(0), AtomicBool::new(false));
    let connect = |number: usize| ask::connect(ports[number % 3]);
    thread::scope(|scope| {
        let _stops = StopGuard(&stop);
        let mut clients = Vec::new();
        for number in 0..6 {
            let (done, unknown, stop, connect) = (&done, &unknown, &stop, &connect);
            let step: Step = if number < 3 { step_under_watch } else { step_by_revision };
            clients.push(scope.spawn(move || {
                let mut connection = connect(number);
                while !stop.load(Ordering::Relaxed) {
                    match step(&mut connection) {
                        Ok(Some(value)) => {
                            let is_new = done.lock().unwrap().insert(value);
                            assert!(is_new, "two clients raised the counter to {value}");
                        }
                        Ok(None) => {}
                        Err(error) => {
                            let is_known = text_of(&error).starts_with("CLUSTERDOWN");
                            unknown.fetch_add(u64::from(!is_known), Ordering::Relaxed);
                            connection = connect(number);
                        }
                    }
                }
            }));
        }
        for _ in 0..2 {
            let before = done.lock().unwrap().len();
            let has_failed = || clients.iter().any(|client| client.is_finished());
            wait_for("increments", || done.lock().unwrap().len() >= before + 100 || has_failed());
            let leader = cluster.leader();
            cluster.kill(leader);
            cluster.leader();
            cluster.launch(leader);
        }
        cluster.leader();
    });
    cluster.settle();
    let (done, unknown) = (done.into_inner().unwrap(), unknown.into_inner());
    let last: u64 = ask(&mut cluster.connect(0), "GET counter").unwrap();
    let told = done.len() as u64;
    assert!((told..=told + unknown).contains(&last), "{last} after {told} steps and {unknown} unknown ones");
    cluster.assert_equal_digests();
}

#[test]
fn revisions_are_the_same_on_every_node_and_outlive_restarts_and_snapshots() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let mut connection = cluster.connect(0);
    for line in ["SET a 1", "SET b 1", "HSET h f 1", "HSET h f 1"] {
        let () = ask(&mut connection, line).unwrap();
    }
    let revisions = "RAFT.REVISION a b h none";
    let told: Vec<u64> = ask(&mut connection, revisions).unwrap();
    assert!(0 < told[0] && told[0] < told[1] && told[1] < told[2] && told[3] == 0, "{told:?}");
    let () = ask(&mut connection, "RAFT.SNAPSHOT CREATE").unwrap();
    let new = cluster.add(Engine::Embedded);
    cluster.launch(new);
    let join = format!("RAFT.CLUSTER JOIN 127.0.0.1:{}", cluster.nodes[0].raft_port);
    cluster.run(new, &join);
    cluster.restart(1);
    for node in 0..4 {
        let again: Vec<u64> = ask(&mut cluster.connect(node), revisions).unwrap();
        assert_eq!(again, told, "node {node}");
    }
    cluster.assert_equal_digests();
    let refused = ask::<Value>(&mut connection, "RAFT.IF a 1 PING").unwrap_err();
    assert_eq!(text_of(&refused), "ERR RAFT.IF runs only data commands");
}
