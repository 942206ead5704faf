//! Long-running checks of failover time and of leader stability under load. Only `make stress` runs them.
//!
//! `FAILOVERS` (50) and `MINUTES` (30) set their length. The load generators share the cores with the three nodes.

use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::ask::wait_within;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::env::number;
use tests::history::Writers;
use tests::process::Parent;

/// The target for the p99 write gap during a failover.
const GAP: Duration = Duration::from_millis(1500);

fn milliseconds(sorted: &[Duration], hundredth: usize) -> u128 {
    sorted[(sorted.len() * hundredth / 100).min(sorted.len() - 1)].as_millis()
}

/// Kills the leader and returns the longest subsequent interval without an acknowledged write.
fn gap_after_kill(cluster: &mut Cluster, writers: &Writers, leader: usize) -> Duration {
    cluster.kill(leader);
    let (mut last, mut seen, mut gap) = (Instant::now(), writers.acknowledged(), Duration::ZERO);
    let mut more = 0;
    while more < 200 {
        let now = writers.acknowledged();
        if now > seen {
            gap = gap.max(last.elapsed());
            more += now - seen;
            (last, seen) = (Instant::now(), now);
        }
        assert!(last.elapsed() < Duration::from_secs(60), "nobody leads\n{}", cluster.log((leader + 1) % 3));
        sleep(Duration::from_micros(500));
    }
    gap
}

#[test]
#[ignore = "make stress: takes minutes"]
fn writes_resume_soon_after_a_leader_is_killed() {
    let times: u64 = number("FAILOVERS", 50);
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let writers = Writers::start(8, cluster.ports());
    writers.wait_for(200);
    let mut gaps = Vec::new();
    for _ in 0..times {
        let leader = cluster.leader();
        gaps.push(gap_after_kill(&mut cluster, &writers, leader));
        cluster.launch(leader);
        writers.wait_for(500);
        cluster.settle();
    }
    let history = writers.finish();
    gaps.sort();
    println!(
        "{times} failovers under load: write gap p50 {} ms, p90 {} ms, p99 {} ms, longest {} ms; {} acknowledged, {} unknown, {} refused",
        milliseconds(&gaps, 50),
        milliseconds(&gaps, 90),
        milliseconds(&gaps, 99),
        milliseconds(&gaps, 100),
        history.acknowledged(),
        history.unknown(),
        history.refused(),
    );
    cluster.leader();
    history.check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
    let p99 = gaps[(gaps.len() * 99 / 100).min(gaps.len() - 1)];
    assert!(p99 < GAP, "p99 is {p99:?}");
}

/// Starts fifty pipelined connections that keep overwriting a fixed range of keys.
fn start_load(port: u16, number: usize) -> Parent {
    let args = format!(
        "-p {port} -c 50 -P 16 -n 2000000000 -r 1000000 -d 100 -q SET load{number}:__rand_int__ __data__"
    );
    let mut command = Command::new("redis-benchmark");
    command.args(args.split(' ')).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    Parent(command.spawn().expect("redis-benchmark, of the package redis-tools"))
}

#[test]
#[ignore = "make stress: takes half an hour"]
fn full_load_causes_no_spurious_election() {
    let minutes: u64 = number("MINUTES", 30);
    // Take snapshots frequently.
    let cluster = Cluster::start_with(&[Engine::Embedded; 3], &[("raft.snapshot_log_bytes", "256MiB")]);
    let leader = cluster.leader();
    let term = cluster.status(leader).unwrap().term;
    let mut loads: Vec<Parent> = (0..3).map(|index| start_load(cluster.nodes[index].port, index)).collect();
    let (began, mut snapshots, mut snapshot) = (Instant::now(), 0, 0);
    let first = cluster.status(leader).unwrap().applied;
    while began.elapsed() < Duration::from_secs(60 * minutes) {
        sleep(Duration::from_secs(1));
        let status = cluster.status(leader).unwrap();
        assert_eq!(
            (status.term, status.leader),
            (term, Some(leader as u64 + 1)),
            "after {:?}\n{}",
            began.elapsed(),
            (0..3).map(|index| cluster.log(index)).collect::<Vec<_>>().join("\n---\n")
        );
        if status.snapshot > snapshot {
            (snapshots, snapshot) = (snapshots + 1, status.snapshot);
        }
        assert!(
            loads.iter_mut().all(|load| load.0.try_wait().unwrap().is_none()),
            "a load was told an error and has ended"
        );
    }
    let applied = cluster.status(leader).unwrap().applied - first;
    drop(loads);
    println!("{minutes} minutes of full load: {applied} entries, {snapshots} snapshots, no election");
    assert!(snapshots > 0, "there was no snapshot");
    for index in 0..3 {
        assert_eq!(cluster.status(index).unwrap().term, term);
    }
    // A digest of this much data is slow, so first wait until all nodes have applied the whole log.
    let has_all = |index| cluster.status(index).unwrap().applied >= cluster.status(leader).unwrap().last_log;
    wait_within(Duration::from_secs(60), "the followers to catch up", || (0..3).all(has_all));
    cluster.assert_equal_digests();
}
