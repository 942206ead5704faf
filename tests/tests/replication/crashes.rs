//! Kills the sidecar, its Kiwi, or both at every step of a flush to Kiwi, a snapshot and a snapshot installation, under
//! a load of non-idempotent writes.

use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tests::ask::ask;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::ledger::Ledgers;
use tests::process;

/// Failpoints, as `name` or `name:hit`. Those in `STEPS_OF_A_REBUILD` are reached after Kiwi has lost its data.
const STEPS: [&str; 12] = [
    "apply-begun:30",
    "apply-committed:30",
    "flush-cut:2",
    "flush-planned:2",
    "flush-sending:2",
    "flush-sending:5",
    "flush-sent:2",
    "flush-marked:2",
    "flush-confirmed:2",
    "flush-evicted:2",
    "snapshot-reading:2",
    "snapshot-written",
];
const STEPS_OF_A_REBUILD: [&str; 6] = [
    "install-loaded",
    "install-filled",
    "install-switched",
    "rebuild-applied",
    // Probe keys left on an empty Kiwi must not be mistaken for foreign data.
    "kiwi-probing",
    "kiwi-emptied",
];

#[derive(Clone, Copy, Debug)]
enum Victim {
    Sidecar,
    Kiwi,
    Both,
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_crash_at_any_step_loses_nothing_and_applies_nothing_twice() {
    engine::on_each_kiwi(|engine| {
        let often = [("raft.snapshot_log_bytes", "64KiB"), ("raft.keep_entries", "10")];
        let mut cluster = Cluster::start_with(&[engine; 3], &[&ALL_ON_KIWI[..], &often].concat());
        let writers = Ledgers::start(12, &cluster.ports());
        writers.wait_for(200);
        let steps =
            STEPS.map(|step| (step, false)).into_iter().chain(STEPS_OF_A_REBUILD.map(|step| (step, true)));
        for (number, (step, lossy)) in steps.enumerate() {
            for (turn, victim) in [Victim::Sidecar, Victim::Kiwi, Victim::Both].into_iter().enumerate() {
                crash(&mut cluster, (number + turn) % 3, step, lossy, victim);
                writers.wait_for(50);
            }
        }
        let ledger = writers.finish();
        println!("{} pages", ledger.pages());
        cluster.settle();
        ledger.check_all(&cluster);
        cluster.assert_equal_digests();
    });
}

/// Runs a node until it stops at a failpoint, then kills and restarts the victim.
fn crash(cluster: &mut Cluster, index: usize, step: &str, lossy: bool, victim: Victim) {
    println!("{step} {victim:?} of node {}", index + 1);
    // Retry, because a rebuild from a fresh snapshot has no log to apply and can miss the failpoint.
    let is_reached = (0..3).any(|_| {
        if lossy {
            wait_until_filled(cluster, index);
        }
        cluster.kill(index);
        if lossy {
            // Restart Kiwi first, or in-flight writes could land after the FLUSHALL and leave data without markers.
            cluster.kiwi_mut(index).kill();
            cluster.kiwi_mut(index).launch();
            let () = redis::cmd("FLUSHALL").query(&mut cluster.kiwi(index).connect()).unwrap();
        }
        cluster.launch_with_failpoint(index, step);
        stops(cluster, index, step)
    });
    assert!(is_reached, "{step} was not reached\n{}", cluster.log(index));
    if !matches!(victim, Victim::Kiwi) {
        cluster.kill(index);
    }
    if !matches!(victim, Victim::Sidecar) {
        cluster.kiwi_mut(index).kill();
        cluster.kiwi_mut(index).launch();
    }
    match victim {
        Victim::Kiwi => cluster.signal(index, Signal::SIGCONT),
        Victim::Sidecar | Victim::Both => cluster.launch(index),
    }
    cluster.leader();
}

/// Waits until a node's Kiwi has this content under the key `list`.
fn wait_for_list(cluster: &Cluster, index: usize, expected: &[&str]) {
    tests::ask::wait_for("the list on Kiwi", || {
        ask::<Vec<String>>(&mut cluster.kiwi(index).connect(), "LRANGE list 0 -1")
            .is_ok_and(|list| list == expected)
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_list_recovers_from_an_interrupted_replacement_and_from_a_trim_on_kiwi() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        let (mut client, follower) = (cluster.connect(cluster.leader()), (cluster.leader() + 1) % 3);
        ask::<()>(&mut client, "RPUSH list a b c").unwrap();
        cluster.settle();
        cluster.stop(follower);
        // No element stays, so the flush replaces the list.
        redis::pipe().atomic().lpush("list", "new").ltrim("list", 0, 0).exec(&mut client).unwrap();
        cluster.kiwi_mut(follower).kill();
        cluster.launch_with_failpoint(follower, "flush-sent");
        let committed = cluster.status(cluster.leader_other_than(follower)).unwrap().applied;
        cluster.wait_for_status(follower, "the entry", |status| status.applied >= committed);
        cluster.kiwi_mut(follower).launch();
        assert!(stops(&cluster, follower, "flush-sent"));
        wait_for_list(&cluster, follower, &["new"]);
        cluster.kill(follower);
        // These take the positions of the first three.
        ask::<()>(&mut client, "RPUSH list x y z").unwrap();
        cluster.launch(follower);
        wait_for_list(&cluster, follower, &["new", "x", "y", "z"]);
        assert!(!cluster.log(follower).contains("has lost data"), "{}", cluster.log(follower));

        cluster.settle();
        ask::<()>(&mut cluster.kiwi(follower).connect(), "LTRIM list 0 0").unwrap();
        ask::<()>(&mut client, "LSET list 3 last").unwrap();
        wait_for_list(&cluster, follower, &["new", "x", "y", "last"]);
        cluster.assert_equal_digests();
    });
}

/// Failpoints in the Raft log writer. In these tests, a log file is full at 256 KiB.
const STEPS_OF_THE_SEGMENTS: [&str; 4] =
    ["log-appended:50", "log-segment-started", "log-segment-started:2", "log-segment-started:12"];

#[test]
#[ignore = "make test-all: fault injection"]
fn a_crash_at_any_step_of_writing_the_log_loses_nothing_and_applies_nothing_twice() {
    let settings = [
        ("raft.entry_cache_bytes", "1MiB"),
        ("raft.max_batch_bytes", "64KiB"),
        ("raft.snapshot_log_bytes", "2MiB"),
    ];
    let mut cluster = Cluster::start_with(&[Engine::Embedded; 3], &settings);
    let writers = Ledgers::start(6, &cluster.ports());
    let filler = "x".repeat(50_000);
    for (number, step) in STEPS_OF_THE_SEGMENTS.iter().enumerate() {
        let index = number % 3;
        println!("{step} of node {}", index + 1);
        cluster.kill(index);
        cluster.launch_with_failpoint(index, step);
        let began = Instant::now();
        let mut connection = cluster.connect((index + 1) % 3);
        while !process::hangs(cluster.pid(index)) {
            assert!(began.elapsed() < WAIT_TIMEOUT, "{step} was not reached\n{}", cluster.log(index));
            // Its outcome may be unknown.
            let _ = ask::<String>(&mut connection, &format!("SET filler {filler}"));
        }
        cluster.crash_and_restart(index);
        cluster.leader();
        writers.wait_for(50);
    }
    let ledger = writers.finish();
    cluster.settle();
    ledger.check_all(&cluster);
    cluster.assert_equal_digests();
}

/// A flush that starts by emptying Kiwi is repeated after a crash, so none of its values may count as durable until it
/// is known to be complete.
#[test]
#[ignore = "make test-all: fault injection"]
fn a_crash_after_a_flushall_and_a_rename_loses_nothing() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine], &ALL_ON_KIWI);
        for step in ["flush-marked", "flush-confirmed", "flush-evicted"] {
            println!("{step}");
            cluster.run(0, "SET old value");
            cluster.settle();
            cluster.kill(0);
            // No flush may reach the step before the writes are answered.
            cluster.kiwi(0).signal(Signal::SIGSTOP);
            cluster.launch_with_failpoint(0, step);
            cluster.leader();
            flush_and_rename(&mut cluster.connect(0), step);
            cluster.kiwi(0).signal(Signal::SIGCONT);
            assert!(stops(&cluster, 0, step), "{step} was not reached\n{}", cluster.log(0));
            cluster.crash_and_restart(0);
            cluster.leader();
            cluster.settle();
            for mut connection in [cluster.connect(0), cluster.kiwi(0).connect()] {
                let found: (String, String, Vec<String>, u64) = (
                    ask(&mut connection, "GET string").unwrap(),
                    ask(&mut connection, "HGET hash field").unwrap(),
                    ask(&mut connection, "LRANGE moved 0 -1").unwrap(),
                    ask(&mut connection, "EXISTS old").unwrap(),
                );
                let list = vec![step.to_owned(), "end".to_owned()];
                assert_eq!(found, (step.to_owned(), step.to_owned(), list, 0));
            }
        }
    });
}

/// Sends FLUSHALL and the renames in one pipeline, so that they reach Kiwi in the same flush.
fn flush_and_rename(connection: &mut redis::Connection, value: &str) {
    let mut all = redis::pipe();
    all.cmd("FLUSHALL").ignore();
    all.cmd("SET").arg("string").arg(value).ignore();
    all.cmd("HSET").arg("from").arg("field").arg(value).ignore();
    all.cmd("RPUSH").arg("list").arg(value).arg("end").ignore();
    all.cmd("RENAME").arg("from").arg("hash").ignore();
    all.cmd("RENAME").arg("list").arg("moved").ignore();
    let () = all.query(connection).unwrap();
}

/// Waits until the node has refilled its Kiwi after an earlier data loss.
fn wait_until_filled(cluster: &Cluster, index: usize) {
    let lines = ["storage_state:up", "storage_refilling:0", "storage_rebuilding:0"];
    tests::ask::wait_for("the refill", || {
        let info = ask::<String>(&mut cluster.connect(index), "INFO storage");
        info.is_ok_and(|info| lines.iter().all(|line| info.contains(line)))
    });
}

/// Returns whether the node reaches its failpoint in time. Requests snapshots if needed, because the write rate may be
/// too low to trigger them.
fn stops(cluster: &Cluster, index: usize, step: &str) -> bool {
    let deadline = Instant::now() + WAIT_TIMEOUT / 2;
    let mut requested = Instant::now();
    while Instant::now() < deadline {
        if process::hangs(cluster.pid(index)) {
            return true;
        }
        if step.starts_with("snapshot-") && requested.elapsed() > Duration::from_secs(1) {
            requested = Instant::now();
            // The node may not listen yet, or stop before it answers.
            let _ = TcpStream::connect(("127.0.0.1", cluster.nodes[index].port))
                .and_then(|mut stream| stream.write_all(b"BGSAVE\r\n"));
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    false
}
