//! Large values and commands with many arguments succeed without causing an election or blocking other writers.
//!
//! The regular tests use moderate sizes; `make stress` runs the largest.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use redis::Connection;
use tests::ask::ask;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::process::memory;

const MIB: usize = 1 << 20;
/// The timeout for the largest command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// The maximum latency of another client's small write.
const MAX_WRITE_LATENCY: Duration = Duration::from_millis(1500);

/// Pseudorandom bytes in which no two chunks are equal.
fn bytes(length: usize, seed: u64) -> Vec<u8> {
    let words = (0..length.div_ceil(8) as u64).map(|n| (n ^ seed << 40).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let mut bytes: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
    bytes.truncate(length);
    bytes
}

fn connect(cluster: &Cluster, index: usize) -> Connection {
    let connection = cluster.connect(index);
    connection.set_read_timeout(Some(COMMAND_TIMEOUT)).unwrap();
    connection.set_write_timeout(Some(COMMAND_TIMEOUT)).unwrap();
    connection
}

fn term(cluster: &Cluster) -> u64 {
    cluster.status(cluster.leader()).unwrap().term
}

fn set(connection: &mut Connection, key: &str, value: &[u8]) -> redis::RedisResult<()> {
    redis::cmd("SET").arg(key).arg(value).query(connection)
}

/// Runs `work` while another client sends small writes to the leader. Returns their highest latency and the result of
/// `work`.
fn beside_a_writer<T>(cluster: &Cluster, work: impl FnOnce() -> T) -> (Duration, T) {
    let stop = AtomicBool::new(false);
    let mut connection = connect(cluster, cluster.leader());
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut most = Duration::ZERO;
            while !stop.load(Ordering::Relaxed) {
                let began = Instant::now();
                set(&mut connection, "small", b"value").unwrap();
                most = most.max(began.elapsed());
                sleep(Duration::from_millis(5));
            }
            most
        });
        let result = work();
        stop.store(true, Ordering::Relaxed);
        (writer.join().unwrap(), result)
    })
}

#[test]
#[ignore = "make test-all: load"]
fn a_value_of_64_mib_causes_no_election_and_does_not_block_other_writes() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        let (leader, value) = (cluster.leader(), bytes(64 * MIB, 1));
        let before = term(&cluster);
        for (name, index) in [("through the leader", leader), ("through a follower", (leader + 1) % 3)] {
            let mut connection = connect(&cluster, index);
            let (most, ()) = beside_a_writer(&cluster, || set(&mut connection, name, &value).unwrap());
            assert!(most < MAX_WRITE_LATENCY, "{name}: a small write took {most:?}");
            for reader in 0..3 {
                let mut reader = connect(&cluster, reader);
                let found: Vec<u8> = redis::cmd("GET").arg(name).query(&mut reader).unwrap();
                assert!(found == value, "{name}: another value of {} bytes", found.len());
            }
        }
        assert_eq!(term(&cluster), before);
        cluster.assert_equal_when_settled();
    });
}

#[test]
#[ignore = "make test-all: load"]
fn commands_of_two_hundred_thousand_arguments_cause_no_election() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let before = term(&cluster);
    let mut connection = connect(&cluster, cluster.leader());
    many_arguments(&mut connection, 100_000);
    assert_eq!(term(&cluster), before);
    cluster.assert_equal_digests();
}

fn many_arguments(connection: &mut Connection, count: u64) {
    let fields = Vec::from_iter((0..count).map(|n| (format!("field:{n}"), n)));
    assert_eq!(redis::cmd("HSET").arg("hash").arg(fields).query(connection), Ok(count));
    let members = Vec::from_iter((0..count).map(|n| (n, format!("member:{n}"))));
    assert_eq!(redis::cmd("ZADD").arg("sorted").arg(members).query(connection), Ok(count));
    assert_eq!(ask::<u64>(connection, "DEL hash sorted").unwrap(), 2);
}

/// Waits until some chunks of a large value are in the log.
fn wait_for_chunks(cluster: &Cluster, index: usize, before: u64) {
    cluster.wait_for_status(index, "some pieces are in the log", |status| status.last_log >= before + 8);
}

#[test]
#[ignore = "make test-all: load"]
fn a_large_write_is_atomic_when_nodes_are_killed() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let value = bytes(48 * MIB, 2);
    // Kill a follower that has some of the chunks, and restart it before the last.
    let follower = (cluster.leader() + 1) % 3;
    let mut connection = connect(&cluster, cluster.leader());
    let before = cluster.status(follower).unwrap().last_log;
    thread::scope(|scope| {
        let setting = scope.spawn(|| set(&mut connection, "first", &value));
        wait_for_chunks(&cluster, follower, before);
        cluster.crash_and_restart(follower);
        setting.join().unwrap().unwrap();
    });
    cluster.leader();
    cluster.assert_equal_when_settled();
    let found: Vec<u8> = redis::cmd("GET").arg("first").query(&mut connect(&cluster, follower)).unwrap();
    assert!(found == value);
    // Kill the leader during a write through a follower. The reply must be consistent with the stored value.
    let (leader, through) = (cluster.leader(), (cluster.leader() + 1) % 3);
    let mut connection = connect(&cluster, through);
    let before = cluster.status(leader).unwrap().last_log;
    let outcome = thread::scope(|scope| {
        let setting = scope.spawn(|| set(&mut connection, "second", &value));
        wait_for_chunks(&cluster, leader, before);
        cluster.kill(leader);
        setting.join().unwrap()
    });
    cluster.launch(leader);
    cluster.leader();
    cluster.assert_equal_when_settled();
    let found: Option<Vec<u8>> =
        redis::cmd("GET").arg("second").query(&mut connect(&cluster, through)).unwrap();
    match (outcome, found) {
        (Ok(()), found) => assert!(found.is_some_and(|found| found == value), "acknowledged and gone"),
        (Err(_), None) => {}
        (Err(_), Some(found)) => assert!(found == value, "a part of {} bytes", found.len()),
    }
    // The abandoned upload does not block a new one.
    let mut connection = connect(&cluster, through);
    set(&mut connection, "third", &value).unwrap();
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make stress: takes gigabytes and a minute"]
fn a_value_of_500_mb_takes_less_than_four_times_its_size() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let before = term(&cluster);
    let leader = cluster.leader();
    for (name, index) in [("through the leader", leader), ("through a follower", (leader + 1) % 3)] {
        let value = bytes(500 * 1000 * 1000, 3);
        let mut connection = connect(&cluster, index);
        (0..3).for_each(|node| fs::write(format!("/proc/{}/clear_refs", cluster.pid(node)), "5").unwrap());
        let began = Instant::now();
        let (most, ()) = beside_a_writer(&cluster, || set(&mut connection, name, &value).unwrap());
        let peaks: Vec<u64> = (0..3).map(|node| memory(cluster.pid(node), "VmHWM").unwrap() >> 20).collect();
        println!("{name}: {:?}, a small write took {most:?} at most, peaks {peaks:?} MiB", began.elapsed());
        assert!(peaks.iter().all(|peak| *peak < 4 * 477), "{peaks:?} MiB");
        assert!(most < MAX_WRITE_LATENCY, "a small write took {most:?}");
        let length: usize = redis::cmd("STRLEN").arg(name).query(&mut connection).unwrap();
        assert_eq!(length, value.len());
    }
    assert_eq!(term(&cluster), before);
}

#[test]
#[ignore = "make stress: takes gigabytes and a minute"]
fn every_size_up_to_the_largest_and_a_million_arguments_succeed_in_one_term() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let before = term(&cluster);
    let mut connection = connect(&cluster, cluster.leader());
    for size in [1, 3, 16, 64, 128, 256, 512] {
        let began = Instant::now();
        set(&mut connection, "value", &bytes(size * MIB, 4)).unwrap();
        println!("SET of {size} MiB: {:?}", began.elapsed());
        assert_eq!(term(&cluster), before, "{size} MiB");
    }
    for line in ["COPY value copy", "BITOP NOT inverse value"] {
        let began = Instant::now();
        let _: u64 = ask(&mut connection, line).unwrap_or_else(|error| panic!("{line}: {error}"));
        println!("{line}: {:?}", began.elapsed());
        assert_eq!(term(&cluster), before, "{line}");
    }
    let began = Instant::now();
    many_arguments(&mut connection, 500_000);
    println!("HSET and ZADD of a million arguments: {:?}", began.elapsed());
    assert_eq!(term(&cluster), before);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_script_moves_3500_jobs_of_20_kb_within_the_default_limits() {
    const JOBS: usize = 3500;
    let job = "local function job(i) return i .. ('x'):rep(20000) end";
    // As Laravel migrates its delayed jobs.
    let migrate = "local jobs = redis.call('ZRANGEBYSCORE', 'delayed', '-inf', '+inf') \
                   redis.call('ZREMRANGEBYRANK', 'delayed', 0, #jobs - 1) \
                   for i = 1, #jobs, 100 do redis.call('RPUSH', 'ready', unpack(jobs, i, i + 99)) end return jobs";
    let reserve = "local jobs = redis.call('LRANGE', 'ready', 0, -1) \
                   for _, job in ipairs(jobs) do redis.call('RPUSH', 'reserved', job) end \
                   redis.call('DEL', 'ready') return #jobs";
    engine::on_each(|engine| {
        let cluster = Cluster::start_shipped(&[engine], &[]);
        let mut connection = connect(&cluster, 0);
        let eval = |source: &str| redis::cmd("EVAL").arg(source).arg(0).clone();
        for first in (0..JOBS).step_by(500) {
            let fill = format!(
                "{job} for i = {first}, {first} + 499 do redis.call('ZADD', 'delayed', i, job(i)) end"
            );
            eval(&fill).exec(&mut connection).unwrap();
        }
        assert_eq!(eval(migrate).query::<Vec<Vec<u8>>>(&mut connection).unwrap().len(), JOBS);
        assert_eq!(eval(reserve).query::<usize>(&mut connection).unwrap(), JOBS);
        assert_eq!(ask::<usize>(&mut connection, "LLEN reserved").unwrap(), JOBS);
        assert_eq!(ask::<usize>(&mut connection, "EXISTS delayed ready").unwrap(), 0);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_large_lua_heap_shares_the_memory_of_its_command_on_all_nodes() {
    let cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[("limits.command_memory", "32MiB")]);
    let mut connection = connect(&cluster, 0);
    let mut eval = |command: &str, heap: usize, written: usize| {
        let source = format!(
            "local t, s = {{}}, ('x'):rep(2^20) for i = 1, {heap} do t[i] = s:sub(i) end \
             for i = 1, {written} do redis.call('SET', i, s:sub(1, 7500)) end"
        );
        redis::cmd(command).arg(source).arg(0).exec(&mut connection).map_err(|error| error.to_string())
    };
    for (command, heap, written) in [("EVAL", 60, 2000), ("EVAL", 90, 100), ("EVAL_RO", 90, 0)] {
        eval(command, heap, written).unwrap();
    }
    for (command, heap, written) in [("EVAL", 90, 2001), ("EVAL", 100, 0), ("EVAL_RO", 100, 0)] {
        assert!(
            eval(command, heap, written).unwrap_err().contains("limits.command_memory"),
            "{heap} {written}"
        );
    }
    cluster.assert_equal_when_settled();
    assert_eq!(ask::<usize>(&mut connection, "DBSIZE").unwrap(), 2000);
}
