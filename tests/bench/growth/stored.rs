//! The duration of snapshots, catch-up and restarts with a large data set, and the write latency during them.

use std::iter;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tests::ask::ask;
use tests::cluster::Cluster;
use tests::disk_use::size_of_all;
use tests::engine::Engine;
use tests::raw::Client;

use crate::data::{Data, Keys};
use crate::report::quantile;
use crate::resp;

use crate::chart::Line;

/// Bytes of a value.
pub(crate) const VALUE: usize = 1000;
/// Connections that fill the nodes.
const LOADERS: u64 = 8;
/// Background writers. They do not pipeline.
const WRITERS: usize = 10;
/// The duration of the baseline measurement.
const QUIET: Duration = Duration::from_secs(5);
const QUIETLY: &str = "nothing else";
const FILLED: &str = "filled";

/// Prints the rows for each data size. Returns a chart line with the durations of each operation.
pub(super) fn measure(gigabytes: &[f64], nodes: usize) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    println!("| GB | what | time | p50 ms of `SET` meanwhile | p99 ms | most ms |");
    println!("|--:|---|--:|--:|--:|--:|");
    for &size in gigabytes {
        let data = Data { keys: (size * 1e9 / VALUE as f64) as u64, value: VALUE };
        measure_one(data, nodes, |what, took, mut times| {
            times.sort_unstable();
            let figures = [0.5, 0.99, 1.0].map(|q| match times[..] {
                [] => String::new(),
                _ => format!("{:.1}", quantile(&times, q)),
            });
            println!("| {size} | {what} | {:.1} s | {} |", took.as_secs_f64(), figures.join(" | "));
            if what == QUIETLY || what.starts_with(FILLED) {
                return;
            }
            let point = (size, took.as_secs_f64());
            match lines.iter_mut().find(|line| line.name == what) {
                Some(line) => line.points.push(point),
                None => lines.push(Line { name: what.to_owned(), points: vec![point] }),
            }
        });
    }
    lines
}

fn measure_one(data: Data, nodes: usize, mut row: impl FnMut(&str, Duration, Vec<u32>)) {
    let mut cluster = Cluster::prepare_beside_others(&vec![Engine::Embedded; nodes], &[]);
    cluster.launch_all();
    let leader = cluster.leader();
    // In a single-node cluster, this is the leader.
    let other = (leader + 1) % nodes;
    let port = cluster.nodes[leader].port;
    if other != leader {
        cluster.stop(other);
    }

    let began = Instant::now();
    fill(port, data);
    let disk = size_of_all(&cluster.nodes[leader].dir) as f64 / 1e9;
    row(&format!("{FILLED}: {disk:.1} GB on the leader's disk"), began.elapsed(), Vec::new());

    let (took, times) = meanwhile(port, data, || sleep(QUIET));
    row(QUIETLY, took, times);

    let (took, times) = meanwhile(port, data, || snapshot(&cluster, leader));
    row("a snapshot on the leader", took, times);

    if other != leader {
        let end = cluster.status(leader).expect("the leader answers").applied;
        cluster.launch(other);
        let (took, times) = meanwhile(port, data, || {
            wait_until(|| cluster.status(other).is_some_and(|status| status.applied >= end));
        });
        row("a node that was away has all of it", took, times);
    }

    cluster.kill(other);
    let began = Instant::now();
    cluster.launch(other);
    let mut connection = cluster.connect(other);
    while ask::<Option<String>>(&mut connection, "GET key:000000000001").is_err() {
        sleep(Duration::from_millis(5));
    }
    row("from the start of a node that was killed to its first answer", began.elapsed(), Vec::new());
}

/// Writes every key once, over several connections.
pub(crate) fn fill(port: u16, data: Data) {
    scope(|scope| {
        let part = data.keys.div_ceil(LOADERS);
        for first in (0..data.keys).step_by(part as usize) {
            scope.spawn(move || resp::preload_some(port, data, first..(first + part).min(data.keys)));
        }
    });
}

/// Takes a snapshot on a node and waits until it is complete.
pub(crate) fn snapshot(cluster: &Cluster, node: usize) {
    let upto: u64 = ask(&mut cluster.connect(node), "RAFT.SNAPSHOT CREATE").unwrap();
    wait_until(|| cluster.status(node).is_some_and(|status| status.snapshot >= upto));
}

/// Writes in the background while `act` runs. Returns the duration of `act` and each write's latency in microseconds.
pub(crate) fn meanwhile(port: u16, data: Data, act: impl FnOnce()) -> (Duration, Vec<u32>) {
    let is_done = AtomicBool::new(false);
    let write = |number| {
        let (mut client, mut keys) = (Client::connect(port), Keys::new(number, data));
        let writes = iter::from_fn(|| {
            let began = Instant::now();
            let answer = client.call(&[b"SET", format!("key:{:012}", keys.next()).as_bytes(), keys.value()]);
            // A write can time out on a busy disk. Its latency still counts.
            assert!(matches!(&*format!("{answer:?}"), "+OK" | "-TIMEOUT not committed yet"), "{answer:?}");
            (!is_done.load(Ordering::Relaxed)).then(|| began.elapsed().as_micros() as u32)
        });
        writes.collect::<Vec<u32>>()
    };
    let write = &write;
    scope(|scope| {
        let writers: Vec<_> = (0..WRITERS).map(|number| scope.spawn(move || write(number))).collect();
        let began = Instant::now();
        act();
        let took = began.elapsed();
        is_done.store(true, Ordering::Relaxed);
        (took, writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect())
    })
}

fn wait_until(mut is_so: impl FnMut() -> bool) {
    while !is_so() {
        sleep(Duration::from_millis(50));
    }
}
