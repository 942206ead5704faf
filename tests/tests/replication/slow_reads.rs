//! Many slow reads at once do not starve consensus.

use std::io::Write;

use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::raw::Client;

const CLIENTS: usize = 600;
/// Far more threads than a node needs besides those per processor, and far fewer than one per client.
const MAX_EXTRA_THREADS: usize = 100;

/// Sends a pipeline on every connection, and checks that all are answered and the leader has not changed.
fn assert_no_election(engine: Engine, fields: usize, request: &str, repeats: usize, reply_items: usize) {
    let cluster = Cluster::start(&[engine; 3]);
    let leader = cluster.leader();
    let connect = |_| {
        let mut client = cluster.client(leader);
        client.check(&[("PING", "+PONG")]);
        client
    };
    let mut clients: Vec<Client> = (0..CLIENTS).map(connect).collect();
    let pairs: Vec<String> = (0..fields).map(|field| format!("f{field} v")).collect();
    assert_eq!(clients[0].ask(&format!("HSET h {}", pairs.join(" "))), format!(":{fields}"));
    let term = || (0..3).map(|node| cluster.status(node).unwrap().term).max();
    let threads = || std::fs::read_dir(format!("/proc/{}/task", cluster.pid(leader))).unwrap().count();
    let (term_before, threads_before) = (term(), threads());

    let pipeline = format!("{request}\r\n").repeat(repeats);
    clients.iter_mut().for_each(|client| client.stream.write_all(pipeline.as_bytes()).unwrap());
    let mut most_threads = 0;
    for client in &mut clients {
        for _ in 0..repeats {
            let reply = client.receive();
            assert_eq!(reply.items().len(), reply_items, "{request}: {reply:?}");
        }
        most_threads = most_threads.max(threads());
    }
    assert_eq!(term(), term_before, "{request}");
    let processors = std::thread::available_parallelism().unwrap().get();
    assert!(most_threads < threads_before + 4 * processors + MAX_EXTRA_THREADS, "{most_threads} threads");
}

#[test]
#[ignore = "make test-all: timing"]
fn concurrent_slow_reads_cause_no_election() {
    engine::on_each(|engine| assert_no_election(engine, 10_000, "HSCAN h 0 MATCH none* COUNT 20000", 1, 2));
}

#[test]
#[ignore = "make test-all: timing"]
fn concurrent_scripts_that_read_cause_no_election() {
    assert_no_election(
        Engine::Embedded,
        2000,
        r#"EVAL_RO "return {#redis.call('HGETALL', KEYS[1])}" 1 h"#,
        1,
        1,
    );
}

#[test]
#[ignore = "make test-all: timing"]
fn concurrent_long_pipelines_of_short_reads_cause_no_election() {
    assert_no_election(Engine::Embedded, 200, "HSCAN h 0 MATCH none* COUNT 100", 150, 2);
}
