//! A hash and a stream of ten million elements go through snapshot transfer, restart, backup and restore, and no
//! process ever holds either in memory in full.
//!
//! These tests take minutes, so only `make stress` runs them. `LARGE_FIELDS` overrides the number of elements.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::ask::{ask, wait_within};
use tests::cluster::{Cluster, binary};
use tests::engine::{self, Engine};
use tests::process;

/// Fields per command.
const FIELDS_PER_COMMAND: u64 = 500;
/// Commands that are sent together.
const PIPELINE: u64 = 16;
/// How long any of the steps may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(1800);
/// The allowed memory growth per step, mostly caching by RocksDB and the allocator. Ten million fields in memory would
/// take well over 1 GiB.
const MAX_GROWTH_MIB: u64 = 400;

/// Small caches, so that other memory use stands out, and a short log, so that catch-up needs a snapshot.
const SETTINGS: [(&str, &str); 8] = [
    ("raft.snapshot_log_bytes", "32MiB"),
    ("raft.keep_entries", "10"),
    ("raft.entry_cache_bytes", "8MiB"),
    ("raft.request_timeout", "60s"),
    ("storage.block_cache_bytes", "32MiB"),
    ("storage.write_buffer_bytes", "32MiB"),
    ("storage.keep_values", "0"),
    ("storage.cache_size", "8MiB"),
];

fn field(number: u64) -> String {
    format!("field:{number:08}")
}

/// Sixteen pseudorandom hexadecimal digits, which compress poorly.
fn value(number: u64) -> String {
    format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29))
}

/// The type of the large key.
#[derive(Clone, Copy)]
enum Huge {
    Hash,
    Stream,
}

impl Huge {
    fn fill(self, connection: &mut redis::Connection, count: u64) {
        match self {
            Self::Hash => fill_hash(connection, count),
            Self::Stream => fill_stream(connection, count),
        }
    }

    fn check(self, connection: &mut redis::Connection, count: u64) {
        let len = match self {
            Self::Hash => "HLEN",
            Self::Stream => "XLEN",
        };
        let there: u64 = redis::cmd(len).arg("huge").query(connection).unwrap();
        assert_eq!(there, count);
        for number in (0..count).step_by((count / 100).max(1) as usize) {
            let found: String = match self {
                Self::Hash => redis::cmd("HGET").arg("huge").arg(field(number)).query(connection).unwrap(),
                Self::Stream => {
                    let id = number + 1;
                    let range = redis::cmd("XRANGE").arg("huge").arg(id).arg(id).query(connection);
                    let entries: Vec<(String, (String, String))> = range.unwrap();
                    entries.into_iter().map(|(_, (_, value))| value).collect()
                }
            };
            assert_eq!(found, value(number));
        }
    }
}

/// Fills the stream and adds a consumer group with some pending entries.
fn fill_stream(connection: &mut redis::Connection, count: u64) {
    let numbers: Vec<u64> = (0..count).collect();
    for some in numbers.chunks((FIELDS_PER_COMMAND * PIPELINE) as usize) {
        let mut pipe = redis::pipe();
        for number in some {
            pipe.cmd("XADD").arg("huge").arg(number + 1).arg("value").arg(value(*number)).ignore();
        }
        let () = pipe.query(connection).unwrap();
    }
    let () = redis::cmd("XGROUP").arg("CREATE").arg("huge").arg("group").arg(0).query(connection).unwrap();
    ask::<()>(connection, "XREADGROUP GROUP group consumer COUNT 10000 STREAMS huge >").unwrap();
}

fn fill_hash(connection: &mut redis::Connection, count: u64) {
    for some in Vec::from_iter(0..count).chunks((FIELDS_PER_COMMAND * PIPELINE) as usize) {
        let mut pipe = redis::pipe();
        for numbers in some.chunks(FIELDS_PER_COMMAND as usize) {
            let pairs = numbers.iter().map(|number| (field(*number), value(*number)));
            pipe.cmd("HSET").arg("huge").arg(Vec::from_iter(pairs));
        }
        pipe.exec(connection).unwrap();
    }
}

/// A line of `/proc/<pid>/status` in MiB; none if the process is gone.
fn memory(pid: u32, what: &str) -> Option<u64> {
    Some(process::memory(pid, what)? >> 20)
}

/// Checks a process's peak memory during a step.
struct Watch {
    name: String,
    pid: u32,
    before: u64,
}

impl Watch {
    fn begin(name: impl Into<String>, pid: u32) -> Self {
        // Resets the peak RSS; see proc(5).
        fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
        Self { name: name.into(), pid, before: memory(pid, "VmRSS").unwrap() }
    }

    fn end(self) {
        let peak = memory(self.pid, "VmHWM").unwrap();
        println!("{}: {} MiB before, {peak} MiB at most", self.name, self.before);
        assert!(peak <= self.before + MAX_GROWTH_MIB, "{} held {peak} MiB", self.name);
    }
}

/// Runs a program to completion and returns its peak RSS in MiB.
fn run_watched(command: &mut Command) -> u64 {
    let mut child: Child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
    let (pid, most) = (child.id(), AtomicU64::new(0));
    loop {
        if let Some(peak) = memory(pid, "VmHWM") {
            most.fetch_max(peak, Ordering::Relaxed);
        }
        if let Some(status) = child.try_wait().unwrap() {
            assert!(status.success(), "{status}");
            return most.into_inner();
        }
        sleep(Duration::from_millis(20));
    }
}

fn connect(cluster: &Cluster, index: usize) -> redis::Connection {
    let connection = cluster.connect(index);
    connection.set_read_timeout(Some(STEP_TIMEOUT)).unwrap();
    connection
}

fn digest(cluster: &Cluster, index: usize) -> (u64, String) {
    redis::cmd("RAFT.DIGEST").query(&mut connect(cluster, index)).unwrap()
}

fn wait_until(what: &str, is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    wait_within(STEP_TIMEOUT, what, is_so);
    println!("{what}: {:?}", began.elapsed());
}

fn move_huge(engine: Engine, huge: Huge) {
    let count = tests::env::number("LARGE_FIELDS", 10_000_000);
    let mut cluster = Cluster::start_with(&[engine; 3], &SETTINGS);
    let leader = cluster.leader();
    let (follower, away) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(away);
    let began = Instant::now();
    let filling = Watch::begin("the leader, filled", cluster.pid(leader));
    huge.fill(&mut connect(&cluster, leader), count);
    println!("{count} written in {:?}", began.elapsed());
    filling.end();
    wait_until("the log is given up", || cluster.status(leader).is_some_and(|status| status.purged > 100));

    let sending = Watch::begin("the leader, sending it", cluster.pid(leader));
    cluster.launch(away);
    sleep(Duration::from_secs(1));
    let receiving = Watch::begin("a node, given it", cluster.pid(away));
    wait_until("a node that was away has it by snapshot", || {
        let (leader, away) = (cluster.status(leader), cluster.status(away));
        away.zip(leader).is_some_and(|(away, leader)| away.snapshot > 0 && away.applied >= leader.applied)
    });
    wait_until("it is where it is kept", || {
        cluster
            .status(away)
            .is_some_and(|status| !engine.is_kiwi() || status.storage.detail.contains("; 0 changes"))
    });
    sending.end();
    receiving.end();
    let digests: Vec<_> = (0..3).map(|index| digest(&cluster, index)).collect();
    assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
    huge.check(&mut connect(&cluster, away), count);
    cluster.restart(away);
    let starting = Watch::begin("a node, started again", cluster.pid(away));
    wait_until("it is there again", || {
        let (leader, away) = (cluster.status(leader), cluster.status(away));
        away.zip(leader).is_some_and(|(away, leader)| away.applied >= leader.applied)
    });
    huge.check(&mut connect(&cluster, away), count);
    starting.end();

    let file = cluster.dir().join("backup");
    let dumping = Watch::begin("a follower, backed up", cluster.pid(follower));
    let from = cluster.address(follower);
    let most = run_watched(Command::new(binary()).args(["backup", "--from", &from]).arg(&file));
    println!("backup: {most} MiB at most, a file of {} MiB", fs::metadata(&file).unwrap().len() >> 20);
    dumping.end();
    assert!(most <= MAX_GROWTH_MIB);
    let kept = tempfile::tempdir().unwrap();
    let copy = kept.path().join("backup");
    fs::copy(&file, &copy).unwrap();
    drop(cluster);
    restore(engine, huge, &copy, &digests[0].1, count);
}

fn restore(engine: Engine, huge: Huge, file: &Path, content: &str, count: u64) {
    let mut cluster = Cluster::prepare(&[engine], &SETTINGS);
    let most = run_watched(cluster.offline_command(0, "restore").arg(file));
    println!("restore: {most} MiB at most");
    assert!(most <= MAX_GROWTH_MIB);
    cluster.launch_each();
    let starting = Watch::begin("a node, restored", cluster.pid(0));
    wait_until("it leads", || cluster.status(0).is_some_and(|status| status.leader == Some(status.id)));
    wait_until("it is where it is kept", || {
        cluster
            .status(0)
            .is_some_and(|status| !engine.is_kiwi() || status.storage.detail.contains("; 0 changes"))
    });
    starting.end();
    assert_eq!(digest(&cluster, 0).1, content);
    huge.check(&mut connect(&cluster, 0), count);
}

#[test]
#[ignore = "make stress: takes minutes"]
fn a_hash_of_ten_million_fields_is_never_fully_in_memory() {
    engine::on_each(|engine| move_huge(engine, Huge::Hash));
}

#[test]
#[ignore = "make stress: takes minutes"]
fn a_stream_of_ten_million_entries_is_never_fully_in_memory() {
    engine::on_each(|engine| move_huge(engine, Huge::Stream));
}
