//! Operates a cluster whose data is far larger than its memory, and prints what each step takes.

mod memory;
mod workload;

use std::fs;
use std::process::Command;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use raft::status::MemberStatus;
use tests::ask::ask;
use tests::cluster::Cluster;
use tests::disk_use::size_of_all;
use tests::engine::{self, Engine};
use tests::process::{self, compaction_bytes, file_bytes};

use self::memory::Cgroups;
use self::workload::{Clients, KEY_BYTES, Seen};
use crate::partial_faults::wait_until_replaced;

const STEP_TIMEOUT: Duration = Duration::from_secs(2 * 3600);
const LOADERS: u64 = 3;

#[test]
#[ignore = "make test-scale: needs root, and takes an hour"]
fn a_cluster_with_far_more_data_than_memory_is_operated_under_load() {
    let sizes = std::env::var("SCALE_MB").expect("SCALE_MB is set, as by `make test-scale`");
    for megabytes in sizes.split_whitespace() {
        engine::on_each(|engine| operate(engine, megabytes.parse().unwrap()));
    }
}

fn operate(engine: Engine, megabytes: u64) {
    let (keys, mut cgroups) = (megabytes * 1_000_000 / KEY_BYTES, Cgroups::default());
    let mut cluster =
        Cluster::prepare(&[engine; 3], &[("raft.compare_interval", "0s")]).with_shipped_config("");
    cluster.nodes.iter_mut().for_each(|node| cgroups.confine(node));
    cluster.form();
    println!("{megabytes} MB in {keys} keys");
    step(&mut cluster, None, "load", |cluster| load(cluster, keys));
    measure_snapshot(&cluster, keys);
    let clients = Clients::start(&cluster.ports(), keys);
    let mut step = |name, work: &mut dyn FnMut(&mut Cluster)| step(&mut cluster, Some(&clients), name, work);
    step("serve", &mut |_| sleep(Duration::from_secs(20)));
    step("kill and restart the leader", &mut kill_leader);
    step("copy a node's files with cp", &mut copy_files);
    step("replace a node", &mut replace_node);
    step("back up", &mut back_up);
    step("compare", &mut compare);
    clients.finish();
    for node in 0..3 {
        assert_eq!(ask(&mut cluster.connect(node), "DBSIZE"), Ok(keys + workload::CLIENTS));
    }
}

fn step(cluster: &mut Cluster, clients: Option<&Clients>, name: &str, work: impl FnOnce(&mut Cluster)) {
    let began = Instant::now();
    work(cluster);
    let (took, Seen { mut waits, errors }) =
        (began.elapsed(), clients.map(Clients::take).unwrap_or_default());
    waits.sort();
    let wait =
        |percent| waits.get(waits.len().saturating_sub(1) * percent / 100).copied().unwrap_or_default();
    let of_nodes = |measure: &dyn Fn(usize) -> u64| [0, 1, 2].map(|node| measure(node) >> 20);
    println!(
        "{name}: {took:.1?}; {} commands, p99 {:.0?}, longest {:.0?}, {errors} retries; peak memory {:?} MiB, disk {:?} MiB",
        waits.len(),
        wait(99),
        wait(100),
        of_nodes(&|node| process::memory(cluster.pid(node), "VmHWM").expect("the node runs")),
        of_nodes(&|node| size_of_all(&cluster.data_dir(node))),
    );
}

fn wait_long(cluster: &Cluster, what: &str, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        let has_exited =
            (0..3).any(|node| cluster.runs(node) && process::memory(cluster.pid(node), "VmHWM").is_none());
        assert!(began.elapsed() < STEP_TIMEOUT && !has_exited, "while waiting for {what}");
        sleep(Duration::from_millis(100));
    }
}

fn catch_up(cluster: &Cluster, node: usize) {
    let goal = (0..3).filter_map(|node| Some(cluster.status(node)?.applied)).max().unwrap();
    wait_long(cluster, "a node to catch up", || {
        cluster.status(node).is_some_and(|status| status.applied >= goal)
    });
}

fn load(cluster: &Cluster, keys: u64) {
    let leader = cluster.leader();
    thread::scope(|scope| {
        for first in 0..LOADERS {
            let mut connection = cluster.connect(leader);
            scope.spawn(move || workload::create(&mut connection, (first..keys).step_by(LOADERS as usize)));
        }
    });
    for node in (0..3).filter(|node| cluster.nodes[*node].engine.is_kiwi()) {
        assert_eq!(cluster.backend(node, "snapshots"), "incremental", "the archive keeps pace with the load");
    }
    settle(cluster);
}

fn settle(cluster: &Cluster) {
    for node in 0..3 {
        catch_up(cluster, node);
        if cluster.nodes[node].engine.is_kiwi() {
            wait_long(cluster, "the flushes to Kiwi", || cluster.backend(node, "pending_changes") == "0");
        }
    }
}

/// Changes 1 % of the keys between two snapshots.
fn measure_snapshot(cluster: &Cluster, keys: u64) {
    let leader = cluster.leader();
    let (mut connection, pid) = (cluster.connect(leader), cluster.pid(leader));
    let quiet_bytes = || {
        wait_long(cluster, "the end of compactions", || {
            let before = file_bytes(pid)[1];
            sleep(Duration::from_secs(2));
            file_bytes(pid)[1] - before < 1 << 20
        });
        file_bytes(pid)
    };
    // An automatic snapshot would leave nothing for the measured one.
    let limit: Vec<String> = ask(&mut connection, "CONFIG GET raft.snapshot_log_bytes").unwrap();
    ask::<()>(&mut connection, "CONFIG SET raft.snapshot_log_bytes 1024GiB").unwrap();
    (0..3).for_each(|node| ask(&mut cluster.connect(node), "SAVE").unwrap());
    let newest = || cluster.status(leader).unwrap().snapshot;
    let start = quiet_bytes();
    let first = newest();
    workload::create(&mut connection, (0..keys).step_by(99));
    settle(cluster);
    let (before, skipped, began) = (quiet_bytes(), newest() != first, Instant::now());
    let compacted_before = compaction_bytes(pid);
    ask::<()>(&mut connection, "SAVE").unwrap();
    let (compacted_after, after, took) = (compaction_bytes(pid), file_bytes(pid), began.elapsed());
    let percent = |from: [u64; 2], to: [u64; 2]| {
        [0, 1].map(|kind| (to[kind] - from[kind]) as f64 * 100.0 / (keys * KEY_BYTES) as f64)
    };
    // A compaction that is due starts with the snapshot's flush. How far it gets meanwhile depends on the scheduler.
    let compacted = percent(compacted_before, compacted_after);
    println!(
        "snapshot after 1 %: {took:.1?}; it reads and writes {:.2?} % of the data, of which compactions {compacted:.2?} %; \
         {:.2?} % with the changes and all compactions",
        percent(before, after),
        percent(start, quiet_bytes()),
    );
    assert!(!skipped && newest() > first, "the measured snapshot is the first one after the changes");
    assert!(percent(before, after).iter().sum::<f64>() - compacted.iter().sum::<f64>() < 5.0);
    ask::<()>(&mut connection, &format!("CONFIG SET raft.snapshot_log_bytes {}", limit[1])).unwrap();
}

fn kill_leader(cluster: &mut Cluster) {
    let leader = cluster.leader();
    cluster.kill(leader);
    cluster.run(cluster.leader(), "DEL nothing");
    cluster.launch(leader);
    catch_up(cluster, leader);
}

/// What a refill is compared with.
fn copy_files(cluster: &mut Cluster) {
    let (leader, links, copy) = (cluster.leader(), cluster.dir().join("links"), cluster.dir().join("copy"));
    let script =
        r#"cp -rl "$1"/snapshots/*.checkpoint "$2" && cp -r --reflink=never "$2" "$3" && sync "$3"/*"#;
    let (mut shell, began) = (Command::new("sh"), Instant::now());
    shell.args(["-c", script, "sh"]).args([&cluster.data_dir(leader), &links, &copy]);
    assert!(shell.status().unwrap().success());
    println!("  {} MiB in {:.1?}", size_of_all(&copy) >> 20, began.elapsed());
    [links, copy].iter().for_each(|path| fs::remove_dir_all(path).unwrap());
}

/// A follower loses its disks, and rejoins under a new id.
fn replace_node(cluster: &mut Cluster) {
    let leader = cluster.leader();
    let node = (leader + 1) % 3;
    cluster.kill(node);
    fs::remove_dir_all(cluster.data_dir(node)).unwrap();
    if let Some(kiwi) = &mut cluster.nodes[node].kiwi {
        kiwi.kill();
        fs::remove_dir_all(kiwi.data_dir()).unwrap();
        kiwi.launch();
    }
    cluster.launch(node);
    let is_new_voter = |member: &MemberStatus| member.id > 3 && member.voter;
    wait_long(cluster, "the new voter", || {
        cluster.members(leader).is_some_and(|all| all.iter().any(is_new_voter))
    });
    wait_until_replaced(cluster, node);
    let log = cluster.log(leader) + &cluster.log(node);
    let is_transfer =
        |line: &&str| ["snapshot_sen", "snapshot_received"].iter().any(|event| line.contains(event));
    log.lines().filter(is_transfer).for_each(|line| println!("  {line}"));
    if cluster.nodes[node].engine.is_kiwi() {
        wait_long(cluster, "the refill of its Kiwi", || cluster.backend(node, "refilling") == "0");
    }
}

fn back_up(cluster: &mut Cluster) {
    let file = cluster.dir().join("backup");
    cluster.backup(cluster.leader(), &file);
    println!("  {} MiB", file.metadata().unwrap().len() >> 20);
    fs::remove_file(file).unwrap();
}

/// A difference fails the test when the cluster is dropped.
fn compare(cluster: &mut Cluster) {
    cluster.run(0, "CONFIG SET raft.compare_interval 1s");
    for node in 0..3 {
        wait_long(cluster, "the comparison", || {
            sleep(Duration::from_millis(500));
            cluster.metric(node, "last_comparison_time_seconds") > 0.0
        });
    }
}
