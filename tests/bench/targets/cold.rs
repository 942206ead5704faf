//! Data that is only on disk: small caches, and a delay for each random read of a table file.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::disk_fault::{CLOUD_LATENCY, Disk};
use tests::engine::Engine;
use tests::process::Process;
use tests::raw::Client;

use super::Plan;
use super::probe::settle;
use super::rates::{Row, sample};
use super::table::{Bound, Measured, Table, figure};
use super::template::{FIRST, for_elements};
use super::wire::Connection;
use crate::systems::System;

/// The number of strings, and of hashes.
const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 1000;
/// A tenth of the data. Kvrocks gets the same total.
const CACHES: [(&str, &str); 3] = [
    ("storage.block_cache_bytes", "8MiB"),
    ("storage.record_cache_bytes", "8MiB"),
    ("storage.write_buffer_bytes", "4MiB"),
];
const READS_IN_FLIGHT: Bound = Bound::AtLeast(16.0);
/// `SET` keeps the size of the values. Shorter ones would soon fit into the caches.
const ROWS: [(&str, &str); 5] = [
    ("cold GET", "GET s:{r}"),
    ("cold MGET of four keys", "MGET s:{r} s:{other} s:{other} s:{other}"),
    ("cold APPEND", "APPEND s:{r} x"),
    ("cold HSET", "HSET h:{r} other {any}"),
    ("cold SET", SET),
];
const SET: &str = "SET s:{r} {value}";
const SYNCED_SET: &str = "synced cold SET";

fn pids(cluster: &Cluster) -> Vec<u32> {
    (0..cluster.nodes.len()).map(|node| cluster.pid(node)).collect()
}

fn fill(port: u16) {
    let value = "v".repeat(VALUE_BYTES);
    let commands = format!("<<SET s:{{e}} {value}; HSET h:{{e}} field {value};>>");
    Connection::open(port).fill(&commands, FIRST..FIRST + KEYS).unwrap();
}

fn start_nodes(plan: &Plan, count: usize, more: &[(&str, &str)]) -> (Cluster, Vec<Disk>) {
    let mut cluster = Cluster::prepare(&vec![Engine::Embedded; count], &[]).with_shipped_config("");
    for (name, value) in CACHES.iter().chain(more).chain(&plan.settings()) {
        cluster.nodes.iter_mut().for_each(|node| node.set(name, value));
    }
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    fill(cluster.nodes[cluster.leader()].port);
    cluster.settle();
    settle(&pids(&cluster));
    disks.iter().for_each(|disk| disk.set_read_latency(CLOUD_LATENCY));
    (cluster, disks)
}

/// One Kvrocks without a replica.
fn start_kvrocks(cluster: &Cluster, syncs: bool) -> (Process, System, Disk) {
    let (dir, port) = (cluster.dir().join("kvrocks"), tests::ports::free());
    std::fs::create_dir(&dir).unwrap();
    let disk = Disk::new(dir.join("disk-fault"));
    let mut command = Command::new(std::env::var_os("KVROCKS_BIN").expect("KVROCKS_BIN names a Kvrocks"));
    command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--dir"]).arg(&dir);
    command.args(["--rocksdb.block_cache_size", "16", "--rocksdb.write_buffer_size", "4"]);
    command.args(["--rocksdb.write_options.sync", if syncs { "yes" } else { "no" }]);
    command.env("LD_PRELOAD", Disk::build_shim(&dir)).envs([disk.variable()]);
    let process = Process::start(&mut command, &dir.join("output")).unwrap();
    wait_for("Kvrocks", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
    fill(port);
    settle(&[process.id()]);
    disk.set_read_latency(CLOUD_LATENCY);
    let system = System::at(port, vec![process.id()]);
    (process, system, disk)
}

/// Brings all table files into the page cache, which may have dropped idle ones. The added delay is then the only one.
fn read_tables(dir: &Path) {
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            read_tables(&path);
        } else if path.extension().is_some_and(|extension| extension == "sst") {
            std::io::copy(&mut std::fs::File::open(&path).unwrap(), &mut std::io::sink()).unwrap();
        }
    }
}

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    if ROWS.iter().any(|(name, _)| plan.includes(name)) {
        // Only a single node has the cores to itself, as Kvrocks has and as each node has in production.
        rates(plan, table, 1, false, "one node and one Kvrocks");
        rates(plan, table, 3, false, "three nodes and one Kvrocks");
    }
    if plan.includes(SYNCED_SET) {
        rates(plan, table, 1, true, "one node and one Kvrocks that syncs");
    }
    if plan.includes("pause") {
        pauses(plan, table);
    }
}

/// If Kvrocks syncs, its guarantee is the same, and the target is the ratio of the rates.
fn rates(plan: &Plan, table: &mut Table, count: usize, syncs: bool, title: &str) {
    let (rows, bound) =
        if syncs { (&[(SYNCED_SET, SET)][..], Bound::AtLeast(1.5)) } else { (&ROWS[..], READS_IN_FLIGHT) };
    let mut columns = [
        "Kvrocks per second",
        "its CPU µs",
        "its reads in flight",
        "per second",
        "CPU µs",
        "ratio",
        "reads in flight",
    ];
    if syncs {
        columns.swap(5, 6);
    }
    table.start(&format!("Cold data: {title}, 50 clients"), &columns);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (cluster, disks) = start_nodes(plan, count, &[]);
    let (_process, kvrocks, its_disk) = start_kvrocks(&cluster, syncs);
    for (round, &(name, text)) in rows.iter().enumerate().filter(|(_, (name, _))| plan.includes(name)) {
        let text: &str = text.replace("{value}", &"w".repeat(VALUE_BYTES)).leak();
        let run = |system: &System, disk: &Disk| {
            settle(&[pids(&cluster), kvrocks.pids.clone()].concat());
            read_tables(cluster.dir());
            disk.take_cold_reads();
            let found = runtime.block_on(sample(
                system,
                &Row::of_text(name, text),
                plan.sample_time(4.0, 2.0),
                round,
            ));
            found.map(|found| (found, disk.take_cold_reads().in_flight))
        };
        let leader = cluster.leader();
        let nodes = System::at(cluster.nodes[leader].port, vec![cluster.pid(leader)]);
        let measured = run(&kvrocks, &its_disk).and_then(|(theirs, in_flight)| {
            let (ours, reads) = run(&nodes, &disks[leader])?;
            let ratio = ours.per_second / theirs.per_second;
            let (detail, value) = if syncs { (reads, ratio) } else { (ratio, reads) };
            let details = [theirs.per_second, theirs.cpu, in_flight, ours.per_second, ours.cpu, detail];
            Ok(Measured { details: details.map(figure).into(), value })
        });
        table.row(name, bound, measured);
    }
}

fn pauses(plan: &Plan, table: &mut Table) {
    table.start("Cold data: the longest wait of a SET of a hot key", &["elections", "ms"]);
    // The leader's record cache has room for the keys that it reads before it writes them.
    let (mut cluster, _disks) = start_nodes(plan, 3, &[("storage.record_cache_bytes", "48MiB")]);
    let mut connection = Connection::open(cluster.nodes[cluster.leader()].port);
    let mut mget = String::new();
    for_elements("MGET <<s:{e}>>", FIRST..FIRST + 2000, &mut mget);
    table.row(
        "pause: MGET of 2,000 keys",
        Bound::AtMost(50.0),
        beside_writer(&cluster, || connection.run(&mget)),
    );
    table.row("pause: 5,000 keys expire", Bound::AtMost(100.0), expiry(&cluster));
    table.row("pause: a warm leader is killed", Bound::AtMost(1500.0), failover(plan, &mut cluster));
}

fn term(cluster: &Cluster) -> u64 {
    cluster.status(cluster.leader()).unwrap().term
}

fn beside_writer(cluster: &Cluster, work: impl FnOnce() -> Result<(), String>) -> Result<Measured, String> {
    let (before, is_over) = (term(cluster), AtomicBool::new(false));
    let mut connection = Connection::open(cluster.nodes[cluster.leader()].port);
    let longest = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut longest = Duration::ZERO;
            while !is_over.load(Ordering::Relaxed) {
                let began = Instant::now();
                connection.run("SET hot 1")?;
                longest = longest.max(began.elapsed());
            }
            Ok(longest)
        });
        let worked = work();
        is_over.store(true, Ordering::Relaxed);
        worked.and(writer.join().unwrap())
    })?;
    Ok(Measured { details: vec![(term(cluster) - before).to_string()], value: longest.as_secs_f64() * 1e3 })
}

fn expiry(cluster: &Cluster) -> Result<Measured, String> {
    const TTL: Duration = Duration::from_secs(25);
    let leader = cluster.leader();
    let (mut connection, value) = (Connection::open(cluster.nodes[leader].port), "v".repeat(VALUE_BYTES));
    let due = Instant::now() + TTL;
    connection.fill(&format!("<<SETEX due:{{e}} {} {value};>>", TTL.as_secs()), 0..5000)?;
    // These writes push the keys out of every node's caches.
    connection.fill(&format!("<<SET new:{{e}} {value};>>"), 0..50_000)?;
    sleep(due.checked_duration_since(Instant::now()).ok_or("the keys expired while they were cached")?);
    let mut client = cluster.connect(leader);
    beside_writer(cluster, || {
        wait_for("the expiry", || ask::<String>(&mut client, "INFO keyspace").unwrap().contains("expires=0"));
        Ok(())
    })
}

/// Reads 15,000 keys at the leader and then writes them, repeatedly, and kills the leader after the last write.
fn failover(plan: &Plan, cluster: &mut Cluster) -> Result<Measured, String> {
    const STEP: u64 = 15_000;
    let (leader, before) = (cluster.leader(), term(cluster));
    let mut connection = Connection::open(cluster.nodes[leader].port);
    let end = Instant::now() + plan.sample_time(20.0, 3.0);
    for start in (0..KEYS / STEP).map(|step| FIRST + step * STEP).cycle().take_while(|_| Instant::now() < end)
    {
        connection.fill("<<GET s:{e};>>", start..start + STEP)?;
        connection.fill("<<APPEND s:{e} x;>>", start..start + STEP)?;
    }
    let (port, killed) = (cluster.nodes[(leader + 1) % 3].port, Instant::now());
    cluster.kill(leader);
    wait_for("a write", || Client::connect(port).try_ask("SET hot 1").is_ok_and(|reply| reply == "+OK"));
    let value = killed.elapsed().as_secs_f64() * 1e3;
    Ok(Measured { details: vec![(term(cluster) - before).to_string()], value })
}
