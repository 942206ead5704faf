//! Reads of a slow disk overlap, and hold up only those who need them.

use std::time::Duration;

use nix::sys::signal::Signal;
use redis::Commands;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::disk_fault::{Disk, DiskFault};
use tests::engine::{self, Engine};

use super::fill;
use crate::partial_faults::{wait_for_alarm, wait_for_no_alarm};

const KEYS: usize = 12_000;
const VALUE_BYTES: usize = 1000;
/// Long enough for the reads to overlap on a busy machine.
const LATENCY: Duration = Duration::from_millis(20);
/// The keys are not declared, so a follower reads them one by one.
const APPEND_TO_TEN: &str = "for key = ARGV[1], ARGV[1] + 9 do redis.call('APPEND', key, 'x') end";

/// Nodes that have just restarted, with nothing in their caches.
fn start(engines: &[Engine]) -> (Cluster, Vec<Disk>) {
    let settings = [("raft.compare_interval", "0s"), ("storage.keep_values", "1KiB"), ("node.threads", "2")];
    let mut cluster = Cluster::prepare(engines, &settings).with_http();
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    fill(&mut cluster.connect(0), 0..KEYS, VALUE_BYTES);
    cluster.settle();
    for node in 0..engines.len() {
        cluster.run(node, "RAFT.NODE COMPACT");
    }
    (0..engines.len()).for_each(|node| cluster.stop(node));
    cluster.launch_all();
    (cluster, disks)
}

fn on_each_engine(test: impl Fn(Engine)) {
    test(Engine::Embedded);
    engine::on_each_kiwi(test);
}

#[test]
#[ignore = "make test-all: slow"]
fn the_reads_of_one_client_overlap() {
    on_each_engine(|engine| {
        let (cluster, disks) = start(&[engine]);
        let mut connection = cluster.connect(0);
        disks[0].set_read_latency(LATENCY);
        for (step, name) in ["MGET", "GET", "APPEND", "DEL"].into_iter().enumerate() {
            let (keys, mut pipeline) = (step * 300..(step + 1) * 300, redis::pipe());
            match name {
                "GET" => keys.for_each(|key| _ = pipeline.get(key)),
                "APPEND" => keys.for_each(|key| _ = pipeline.append(key, "x")),
                _ => _ = pipeline.cmd(name).arg(Vec::from_iter(keys)),
            }
            disks[0].take_cold_reads();
            pipeline.exec(&mut connection).unwrap();
            let reads = disks[0].take_cold_reads();
            assert!(reads.count >= 100 && reads.in_flight >= 8.0, "{name}: {reads:?}");
        }
        assert!(cluster.metric(0, "storage_file_reads_total") >= 400.0);
        assert_eq!(
            [0, 600, 900].map(|key| connection.strlen(key)),
            [VALUE_BYTES, VALUE_BYTES + 1, 0].map(Ok)
        );
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn readers_that_wait_for_the_disk_hold_up_no_other_client() {
    on_each_engine(|engine| {
        let (cluster, disks) = start(&[engine]);
        let connect = || cluster.client(0);
        let mut hot = connect();
        disks[0].set_read_latency(LATENCY);
        (0..20).for_each(|key| assert_eq!(hot.ask(&format!("STRLEN {key}")), ":1000"));
        hot.check(&[("INCR hot", ":1")]);
        cluster.settle();
        assert_eq!(cluster.metric(0, "storage_reads_wait"), 1.0);

        disks[0].inject(DiskFault::Stalled, ".sst");
        let mut waiting = Vec::from_iter((1..=8).map(|_| connect()));
        (1..).zip(&mut waiting).for_each(|(n, client)| client.say(&format!("EXISTS {n}00 {n}01 {n}02")));
        assert!(waiting[7].hangs());
        hot.check(&[("INCR hot", ":2"), ("GET hot", "\"2\"")]);
        disks[0].heal();
        assert!(waiting.iter_mut().all(|client| client.receive().integer() == Some(3)));
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_leader_slows_down_only_while_all_followers_wait_for_their_disks() {
    let (cluster, disks) = start(&[Engine::Embedded; 3]);
    let leader = cluster.leader();
    let (mut connection, mut keys) = (cluster.connect(leader), (0..KEYS).step_by(10).cycle());
    let mut delay_after_write = || {
        let () =
            redis::cmd("EVAL").arg(APPEND_TO_TEN).arg(0).arg(keys.next()).query(&mut connection).unwrap();
        cluster.metric(leader, "proposal_delay_seconds")
    };
    let followers = [1, 2].map(|step| (leader + step) % 3);
    disks[followers[0]].set_read_latency(2 * LATENCY);
    wait_for("a lag", || {
        assert_eq!(delay_after_write(), 0.0);
        cluster.metric(followers[0], "apply_lag_seconds") > 1.0
    });
    disks[followers[1]].set_read_latency(2 * LATENCY);
    wait_for("a delay", || delay_after_write() > 0.0);
    disks.iter().for_each(|disk| disk.set_read_latency(Duration::ZERO));
    wait_for("no delay", || delay_after_write() == 0.0);
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_that_lags_on_its_disk_raises_an_alarm() {
    assert_lag_is_no_stall(false);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_shows_progress_within_a_large_commit() {
    assert_lag_is_no_stall(true);
}

/// A follower with a slow disk gets the entries one by one, or, after a pause, all at once.
fn assert_lag_is_no_stall(is_paused: bool) {
    let (cluster, disks) = start(&[Engine::Embedded; 3]);
    let leader = cluster.leader();
    let (mut connection, follower) = (cluster.connect(leader), (leader + 1) % 3);
    cluster.settle();
    disks[follower].set_read_latency(LATENCY);
    if is_paused {
        cluster.signal(follower, Signal::SIGSTOP);
    }
    for key in (0..KEYS).step_by(10) {
        redis::cmd("EVAL").arg(APPEND_TO_TEN).arg(0).arg(key).exec(&mut connection).unwrap();
    }
    cluster.signal(follower, Signal::SIGCONT);
    wait_for_alarm(&cluster, leader, follower, "apply-lag");
    assert!(!cluster.log(follower).contains("stalled-storage"));
    disks[follower].set_read_latency(Duration::ZERO);
    wait_for_no_alarm(&cluster, follower);
}

#[test]
#[ignore = "make test-all: slow"]
fn an_engine_that_stops_writes_raises_an_alarm() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded], &[("node.cache_memory", "32MiB")]).with_http();
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    let mut writer = cluster.client(0);
    disks[0].inject(DiskFault::Stalled, "/data/data/");
    (0..64).for_each(|key| writer.say(&format!("EVAL redis.call('SET',{key},string.rep('x',1e6)) 0")));
    wait_for_alarm(&cluster, 0, 0, "compaction-stall");
    disks[0].heal();
    wait_for_no_alarm(&cluster, 0);
}
