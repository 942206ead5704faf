//! Compares `raft-proxy import` with `redis-cli --pipe` on a cluster of three nodes.
//!
//! `IMPORT_KEYS` is the number of keys at the smaller size. The larger one is ten times that.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::RngExt;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::raw::{Client, encode};
use tests::stock::{Flavor, Stock};
use tests::{process, seed};

use super::data::LATER;
use super::{command_to, save};

/// Writes commands for that many keys: strings, a fifth of them with a TTL, hashes of ten fields, and one long list.
fn write_commands(path: &Path, keys: usize) {
    let (mut out, mut rng) = (BufWriter::new(File::create(path).unwrap()), seed::rng());
    let mut value = |len: usize| (0..len).map(|_| rng.random_range(b'a'..=b'z')).collect::<Vec<u8>>();
    let mut put = |args: &[&[u8]]| out.write_all(&encode(args)).unwrap();
    for number in 1..keys {
        let key = format!("key:{number}").into_bytes();
        match number % 10 {
            0 => {
                let fields: Vec<_> = (0..20).map(|_| value(12)).collect();
                put(&[&b"HSET"[..], &key]
                    .into_iter()
                    .chain(fields.iter().map(Vec::as_slice))
                    .collect::<Vec<_>>());
            }
            1 | 2 => put(&[b"SET", &key, &value(100), b"PXAT", LATER.to_string().as_bytes()]),
            _ => put(&[b"SET", &key, &value(100)]),
        }
    }
    for _ in 0..keys.div_ceil(100) {
        let elements: Vec<_> = (0..100).map(|_| value(20)).collect();
        put(&[&b"RPUSH"[..], b"list"]
            .into_iter()
            .chain(elements.iter().map(Vec::as_slice))
            .collect::<Vec<_>>());
    }
    out.flush().unwrap();
}

fn pipe(path: &Path, port: u16) -> Command {
    let mut command = Command::new("redis-cli");
    command.args(["-p", &port.to_string(), "--pipe", "--pipe-timeout", "0"]).stdin(File::open(path).unwrap());
    command
}

/// Loads a new cluster through its leader. Returns the seconds, and the loader's peak memory in MiB.
fn measure(keys: usize, load: impl FnOnce(u16) -> Command) -> (f64, f64) {
    let cluster = Cluster::start(&[Embedded; 3]);
    let port = cluster.nodes[cluster.leader()].port;
    let (started, mut peak) = (Instant::now(), 0);
    let mut loader = load(port).stdout(Stdio::null()).spawn().unwrap();
    while loader.try_wait().unwrap().is_none() {
        peak = process::memory(loader.id(), "VmHWM").unwrap_or(peak);
        sleep(Duration::from_millis(10));
    }
    let seconds = started.elapsed().as_secs_f64();
    assert!(loader.wait().unwrap().success());
    assert_eq!(Client::connect(port).ask("DBSIZE"), format!(":{keys}"));
    (seconds, peak as f64 / f64::from(1 << 20))
}

#[test]
#[ignore = "manual: a benchmark"]
fn import_against_pipe() {
    let smaller = tests::env::number("IMPORT_KEYS", 200_000);
    println!(
        "| Keys | RDB size | `redis-cli --pipe` | Import of the RDB | Import of the AOF | Peak memory, RDB | Peak memory, AOF |"
    );
    println!("|---|---|---|---|---|---|---|");
    for keys in [smaller, 10 * smaller] {
        let server = Stock::start(Flavor::Redis8, &[]);
        let aof = server.dir().join("commands.aof");
        write_commands(&aof, keys);
        assert!(pipe(&aof, server.port).output().unwrap().status.success());
        let rdb = save(&server);
        super::empty(&mut server.client());
        let size = fs::metadata(&rdb).unwrap().len() as f64 / f64::from(1 << 20);
        let (piped, _) = measure(keys, |port| pipe(&aof, port));
        let (rdb_time, rdb_memory) = measure(keys, |port| command_to(&rdb, port));
        let (aof_time, aof_memory) = measure(keys, |port| command_to(&aof, port));
        println!(
            "| {keys} | {size:.0} MiB | {piped:.2} s | {rdb_time:.2} s | {aof_time:.2} s | {rdb_memory:.0} MiB | {aof_memory:.0} MiB |"
        );
    }
}
