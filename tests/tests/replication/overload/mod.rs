//! Ten times the sustainable write rate: memory stays within its limits, snapshots keep up, and there is no election.

mod load;

use std::sync::atomic::Ordering::Relaxed;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::disk_fault::{Disk, DiskFault};
use tests::engine::{self, Engine};
use tests::{long_form, process};

use self::load::{Load, Pace};

const MIB: u64 = 1 << 20;
const CACHE_MEMORY: u64 = 320 * MIB;
const CLIENT_MEMORY: u64 = 64 * MIB;
const INFLIGHT_BYTES: u64 = 32 * MIB;
const SNAPSHOT_LOG_BYTES: u64 = 8 * MIB;
const FOLLOWER_LOG_BYTES: u64 = 48 * MIB;
/// The bound of docs/sizing.md.
const MAX_RESIDENT: u64 = CACHE_MEMORY + 2 * CLIENT_MEMORY + INFLIGHT_BYTES;

const OVERLOAD_FACTOR: f64 = 10.0;
const CONNECTIONS: usize = 240;
const TESTS: u32 = 4;
const SHORT_FORM: Duration = Duration::from_secs(5);
const SLOW_WRITE: Duration = Duration::from_millis(100);

/// The duration of one test on one engine under `make prove`.
fn time_share() -> Duration {
    long_form::share(TESTS * engine::all().len() as u32)
}

/// These tests need the whole machine, so only their long form covers every engine.
fn on_each_engine(mut test: impl FnMut(Engine)) {
    if time_share().is_zero() { test(Engine::Embedded) } else { engine::on_each(test) }
}

fn start(engine: Engine) -> (Cluster, Vec<Disk>) {
    let mut cluster = Cluster::prepare(&[engine; 3], &[]).with_shipped_config("");
    for (name, bytes) in [
        ("node.cache_memory", CACHE_MEMORY),
        ("limits.max_client_memory", CLIENT_MEMORY),
        ("limits.max_inflight_bytes", INFLIGHT_BYTES),
        ("raft.snapshot_log_bytes", SNAPSHOT_LOG_BYTES),
        ("raft.follower_log_bytes", FOLLOWER_LOG_BYTES),
    ] {
        cluster.nodes.iter_mut().for_each(|node| node.set(name, &bytes.to_string()));
    }
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    (cluster, disks)
}

/// Writes per second of clients that wait for their replies.
fn sustainable_rate(cluster: &Cluster, value_bytes: usize) -> f64 {
    let load = Load::start(&cluster.ports(), 12, value_bytes, Pace::ClosedLoop);
    let start = Instant::now();
    sleep((time_share() / 10).max(Duration::from_secs(2)));
    wait_for("acknowledged writes", || load.counts.acknowledged.load(Relaxed) >= 20);
    load.counts.acknowledged.load(Relaxed) as f64 / start.elapsed().as_secs_f64()
}

/// Checks the term and the peak memory of every node, and returns the peaks in MiB.
fn assert_stable(cluster: &Cluster, term: u64) -> [u64; 3] {
    [0, 1, 2].map(|node| {
        let peak = process::memory(cluster.pid(node), "VmHWM").unwrap();
        assert!(peak <= MAX_RESIDENT, "node {} has used {} MiB", node + 1, peak / MIB);
        assert_eq!(metric(cluster, node, "term"), term, "node {} has seen an election", node + 1);
        peak / MIB
    })
}

/// Read over HTTP, because an overloaded node may evict any RESP client.
fn metric(cluster: &Cluster, node: usize, name: &str) -> u64 {
    cluster.metric(node, name) as u64
}

/// Waits until these nodes have purged all entries that they hold now.
///
/// That can take two snapshots, and a full dump is due only when the log is as large as the last one. A slow machine
/// may therefore exceed the timeout until it has written three times the size of the data.
fn wait_for_log_turnover(cluster: &Cluster, nodes: &[usize], term: u64, load: &Load) {
    let ends: Vec<u64> = nodes.iter().map(|node| metric(cluster, *node, "log_last_index")).collect();
    let acknowledged = || load.counts.acknowledged.load(Relaxed);
    let (start, max_writes) = (Instant::now(), acknowledged() + 3 * load.keys);
    while nodes.iter().zip(&ends).any(|(node, end)| metric(cluster, *node, "log_purged_index") <= *end) {
        let writes = acknowledged();
        assert!(start.elapsed() < WAIT_TIMEOUT || writes < max_writes, "snapshots fall behind the log");
        wait_for("acknowledged writes", || {
            sleep(Duration::from_millis(250));
            assert_stable(cluster, term);
            acknowledged() > writes
        });
    }
}

/// One follower writes slowly to the files whose path contains `slow_files`.
fn overload(engine: Engine, value_bytes: usize, slow_files: Option<&str>) {
    let (cluster, disks) = start(engine);
    let rate = sustainable_rate(&cluster, value_bytes);
    let leader = cluster.leader();
    let (term, follower) = (cluster.status(leader).unwrap().term, (leader + 1) % 3);
    let mut healthy = vec![leader, (leader + 2) % 3];
    match slow_files {
        Some(pattern) => disks[follower].inject(DiskFault::Slow(SLOW_WRITE), pattern),
        None => healthy.push(follower),
    }

    let load =
        Load::start(&cluster.ports(), CONNECTIONS, value_bytes, Pace::OpenLoop(rate * OVERLOAD_FACTOR));
    let start = Instant::now();
    println!("node {} leads; {rate:.0} writes/s are sustainable", leader + 1);
    long_form::repeat(time_share().max(SHORT_FORM), || {
        wait_for_log_turnover(&cluster, &healthy, term, &load);
        println!("{:.1?}: {:?} MiB, {:?}", start.elapsed(), assert_stable(&cluster, term), load.counts);
    });
    assert!(load.counts.acknowledged.load(Relaxed) > 0);
    assert_eq!(load.counts.unexpected_replies.load(Relaxed), 0);
    drop(load);

    disks[follower].heal();
    for node in 0..3 {
        wait_for("a write", || ask::<()>(&mut cluster.connect(node), "SET recovered yes").is_ok());
    }
    cluster.assert_equal_when_settled();
    println!("recovered at {:.1?}: {:?} MiB", start.elapsed(), assert_stable(&cluster, term));
}

#[test]
#[ignore = "make test-all: load"]
fn a_cluster_is_stable_under_too_many_small_writes() {
    on_each_engine(|engine| overload(engine, 256, None));
}

#[test]
#[ignore = "make test-all: load"]
fn a_cluster_is_stable_under_too_many_1_mb_writes() {
    on_each_engine(|engine| overload(engine, 1_000_000, None));
}

#[test]
#[ignore = "make test-all: load"]
fn a_cluster_with_a_slow_follower_is_stable_under_too_many_1_mb_writes() {
    on_each_engine(|engine| overload(engine, 1_000_000, Some("/data/")));
}

/// This follower acknowledges entries much faster than it applies them.
#[test]
#[ignore = "make test-all: load"]
fn a_follower_with_a_slow_storage_is_stable_under_too_many_1_mb_writes() {
    on_each_engine(|engine| {
        let storage = if engine.is_kiwi() { "/data/index/" } else { "/data/data/" };
        overload(engine, 1_000_000, Some(storage));
    });
}
