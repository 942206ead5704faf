//! Cluster clients with their default settings, while their slots move back and forth.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use redis::Commands as _;
use tests::ask::wait_for;
use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, StandIn};
use tests::stock::Flavor;
use tests::stop_guard::StopGuard;

use crate::shards::{LOWER, UPPER, cluster_client, move_to, pair};

/// Moves slots while `write` counts rounds of writes. That must end once it is stopped.
fn through_moves(write: impl FnOnce(&Cluster, &AtomicU64, &AtomicBool) + Send) {
    let (first, second) = pair(&[Embedded, Embedded], &[Embedded, StandIn]);
    let (rounds, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let (writer, _guard) = (scope.spawn(|| write(&first, &rounds, &stop)), StopGuard(&stop));
        let progress = || {
            let before = rounds.load(Relaxed);
            wait_for("writes", || rounds.load(Relaxed) > before + 2 || writer.is_finished());
        };
        for (target, slots) in
            [(&second, UPPER), (&second, LOWER), (&first, "0-16383"), (&second, "4000-12000")]
        {
            progress();
            move_to(target, slots);
        }
        progress();
        assert!(!writer.is_finished());
    });
    for shard in [&first, &second] {
        let check = Command::new(Flavor::Redis8.program("redis-cli"))
            .args(["--cluster", "check", &shard.address(1)])
            .output();
        let printed = succeeded(check.unwrap());
        assert!(
            printed.contains("All nodes agree") && printed.contains("All 16384 slots covered"),
            "{printed}"
        );
    }
}

fn run_program(interpreter: &str, file: &str, library: &str) {
    through_moves(|cluster, rounds, stop| {
        let mut command = Command::new(interpreter);
        command.arg(format!("{}/apps/shards/{file}", env!("CARGO_MANIFEST_DIR")));
        command.args([library, &cluster.nodes[1].port.to_string()]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        for _ in BufReader::new(child.stdout.take().unwrap()).lines() {
            rounds.fetch_add(1, Relaxed);
            child.stdin.take_if(|_| stop.load(Relaxed));
        }
        assert!(child.wait().unwrap().success());
    });
}

#[test]
#[ignore = "make test-all: needs Python"]
fn redis_py() {
    run_program(&std::env::var("PYTHON").unwrap(), "writer.py", "redis-py");
}

macro_rules! on_node {
    ($($name:ident: $library:literal,)+) => {$(
        #[test]
        #[ignore = "make test-all: needs Node.js"]
        fn $name() {
            run_program("node", "writer.cjs", $library);
        }
    )+};
}

on_node! {
    ioredis: "ioredis",
    node_redis: "node-redis",
    glide: "glide",
    bullmq: "bullmq",
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn redis_rs() {
    through_moves(|cluster, rounds, stop| {
        let mut client = cluster_client(cluster);
        while !stop.load(Relaxed) {
            let round = rounds.load(Relaxed) + 1;
            (0..8).for_each(|key| assert_eq!(client.incr(format!("key{key}"), 1), Ok(round)));
            rounds.store(round, Relaxed);
        }
    });
}
