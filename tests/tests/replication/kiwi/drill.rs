//! The manual's way from a lone Kiwi to a cluster and back, with `DRILL_MB` of data. It prints times and disk use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::thread::{scope, sleep, spawn};
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use redis::{Connection, Value, cmd};
use tests::ask::{ask, wait_for, wait_within};
use tests::cluster::Cluster;
use tests::engine;

use crate::adopt::live::ctl;
use crate::adopt::writers::Writers;

/// A *part* is 100 strings, a hash, a list, a set and a sorted set: about this many bytes.
const PART_BYTES: u64 = 400_000;

/// The name, the command and the values of each item of a part. The values are hexadecimal digits.
fn part(number: u64) -> impl Iterator<Item = (String, &'static str, Vec<String>)> {
    let mut rng = SmallRng::seed_from_u64(number);
    let shapes =
        [("MSET", 100, 64), ("HMSET", 100, 64), ("RPUSH", 180, 64), ("SADD", 100, 2), ("ZADD", 100, 2)];
    shapes.into_iter().map(move |(command, count, words)| {
        let mut value =
            || (0..words).map(|_| format!("{:016x}", rng.random::<u64>())).collect::<Vec<_>>().concat();
        (format!("{command}:{number}"), command, (0..count).map(|_| value()).collect())
    })
}

fn names(key: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{key}:{number}")).collect()
}

fn write(connection: &mut Connection, number: u64) {
    for (key, command, values) in part(number) {
        let named: Vec<_> = names(&key, values.len()).into_iter().zip(&values).collect();
        let mut call = cmd(command);
        match command {
            "MSET" => call.arg(named),
            "HMSET" => call.arg(key).arg(named),
            "ZADD" => call.arg(key).arg(values.iter().enumerate().collect::<Vec<_>>()),
            _ => call.arg(key).arg(&values),
        };
        call.exec(connection).unwrap();
    }
}

fn check(connection: &mut Connection, number: u64) {
    for (key, command, values) in part(number) {
        let names = names(&key, values.len());
        let is_equal = match command {
            "MSET" => cmd("MGET").arg(names).query::<Vec<String>>(connection).unwrap() == values,
            "HMSET" => {
                ask::<BTreeMap<String, String>>(connection, &format!("HGETALL {key}")).unwrap()
                    == names.into_iter().zip(values).collect()
            }
            "SADD" => {
                ask::<BTreeSet<String>>(connection, &format!("SMEMBERS {key}")).unwrap()
                    == values.into_iter().collect()
            }
            "ZADD" => ask::<Vec<(String, u32)>>(connection, &format!("ZRANGE {key} 0 -1 WITHSCORES"))
                .unwrap()
                .into_iter()
                .eq(values.into_iter().zip(0..)),
            _ => ask::<Vec<String>>(connection, &format!("LRANGE {key} 0 -1")).unwrap() == values,
        };
        assert!(is_equal, "{key} differs");
    }
}

fn for_all_parts(parts: u64, connect: impl Fn() -> Connection, each: fn(&mut Connection, u64)) {
    const CLIENTS: usize = 16;
    scope(|scope| {
        for first in 0..CLIENTS as u64 {
            let mut connection = connect();
            scope.spawn(move || {
                (first..parts).step_by(CLIENTS).for_each(|number| each(&mut connection, number))
            });
        }
    });
}

fn timed<T>(step: &str, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = work();
    println!("{step}: {:.1?}", began.elapsed());
    result
}

/// Waits for as long as the status of a node's storage shows progress.
fn wait_until_flushed(cluster: &Cluster, node: usize) {
    let mut detail = String::new();
    while !detail.ends_with("; 0 changes pending") {
        wait_for(&format!("progress after: {detail}"), || cluster.backend(node, "detail") != detail);
        sleep(Duration::from_millis(200));
        detail = cluster.backend(node, "detail");
    }
}

/// The bytes that the first node has read from its Kiwi, as an operator sees them in its status.
fn adopted_bytes(cluster: &Cluster) -> u64 {
    let detail = cluster.backend(0, "detail");
    let number = detail.split_once(" bytes so far").and_then(|(before, _)| before.rsplit(' ').next());
    number.map_or(0, |number| number.parse().unwrap())
}

/// Restarts a node's Kiwi, so that its write buffers and its write-ahead log are empty at every size.
fn restart_kiwi(cluster: &mut Cluster, node: usize) {
    cluster.kiwi_mut(node).kill();
    wait_for("the sidecar to notice", || cluster.backend(node, "state") == "down");
    cluster.kiwi_mut(node).launch();
    wait_until_flushed(cluster, node);
}

fn megabytes(directory: &Path) -> u64 {
    tests::disk_use::size_of_all(directory) / 1_000_000
}

#[test]
#[ignore = "make test-all: slow"]
fn a_lone_kiwi_becomes_a_cluster_and_a_lone_kiwi_again() {
    let size: u64 = tests::env::number("DRILL_MB", 4);
    let parts = size * 1_000_000 / PART_BYTES;
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::prepare(&[engine; 3], &[]).with_shipped_config("");
        cluster.kiwi_mut(0).launch();
        timed("load into the lone Kiwi", || for_all_parts(parts, || cluster.kiwi(0).connect(), write));
        println!("MB of the lone Kiwi before a restart: {}", megabytes(&cluster.kiwi(0).data_dir()));
        cluster.kiwi_mut(0).kill();
        cluster.launch_all();
        cluster.wait_for_storage(0, "not adopted yet");
        println!("{size} MB take {} MB on the lone Kiwi", megabytes(&cluster.kiwi(0).data_dir()));
        let mut operator = cluster.connect(0);
        operator.set_read_timeout(None).unwrap();
        let estimates: BTreeMap<String, Value> =
            timed("dry run", || ask(&mut operator, "RAFT.CLUSTER INIT ADOPT DRYRUN").unwrap());
        println!("{estimates:?}");
        // If the adopting node were the one to die, it would start over.
        let killed = cluster.leader_other_than(0);
        let ports = [0, 3 - killed].map(|node| cluster.nodes[node].port);
        let writers = Writers::start(&ports, "w");
        let adopting = spawn(move || timed("adoption", || ctl(ports[1], "adopt").unwrap()));
        timed("a quarter of the copy", || {
            while !adopting.is_finished() && adopted_bytes(&cluster) < size * 1_000_000 / 4 {
                sleep(Duration::from_millis(20));
            }
        });
        cluster.kill(killed);
        // A few megabytes can be adopted between two polls.
        assert!(size < 100 || !adopting.is_finished(), "the adoption ended before the kill");
        println!("the leader was killed at: {}", cluster.backend(0, "detail"));
        timed("rest of the copy", || {
            while !adopting.is_finished() && cluster.backend(0, "detail").contains("copying:") {
                sleep(Duration::from_millis(100));
            }
        });
        print!("{}", adopting.join().unwrap());
        // The take-over of Kiwi and the first snapshot follow the switch.
        sleep(Duration::from_millis(20 * size));
        let record = writers.finish();
        println!("{} writes; the longest wait was {:.2?}", record.writes(), record.longest_wait);
        assert_eq!(record.errors, [""; 0]);

        let leader = cluster.leader();
        for_all_parts(parts, || cluster.connect(leader), check);
        record.check(&mut cluster.connect(leader));
        assert_eq!(
            ask::<Vec<String>>(&mut cluster.connect(leader), "KEYS [A-Z]*").unwrap().len() as u64,
            parts * 104
        );
        println!("the cluster has all data, and each write once");
        write(&mut cluster.connect(leader), parts);
        cluster.launch(killed);
        (0..3).for_each(|node| wait_until_flushed(&cluster, node));
        cluster.settle();

        timed("snapshot", || {
            let index: u64 = ask(&mut cluster.connect(1), "RAFT.SNAPSHOT CREATE").unwrap();
            let is_taken = || cluster.status(1).is_some_and(|status| status.snapshot >= index);
            wait_within(Duration::from_secs(30 + size), "the snapshot", is_taken);
        });
        for node in 0..3 {
            println!("MB of a running Kiwi: {}", megabytes(&cluster.kiwi(node).data_dir()));
            restart_kiwi(&mut cluster, node);
        }
        for node in &cluster.nodes {
            let sizes = ["kiwi/data", "data/index", "data/snapshots", "data/log"]
                .map(|name| (name, megabytes(&node.dir.join(name))));
            println!("MB on node {}: {sizes:?}", node.id);
        }
        timed("rebuild", || {
            cluster.kiwi_mut(1).kill();
            std::fs::remove_dir_all(cluster.kiwi(1).data_dir()).unwrap();
            cluster.kiwi_mut(1).launch();
            cluster.wait_for_log(1, "the storage has lost data");
            wait_until_flushed(&cluster, 1);
        });
        restart_kiwi(&mut cluster, 1);
        timed("detach", || ctl(cluster.nodes[1].port, "detach").unwrap());
        record.check(&mut cluster.kiwi(1).connect());
        for_all_parts(parts + 1, || cluster.kiwi(1).connect(), check);
    });
}
