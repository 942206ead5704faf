//! Incremental snapshots of a Kiwi: checkpoints of the index, with its archive of values.

use std::fs::{self, File};

use adapter::snapshot::{Origin, survey};
use nix::sys::signal::Signal;
use rand::RngExt;
use tests::ask::{ask, wait_for, words};
use tests::cluster::Cluster;
use tests::contents;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::process::file_bytes;

use super::fill;

fn start(engines: &[Engine]) -> Cluster {
    Cluster::start_shipped(engines, &[ALL_ON_KIWI[0], ALL_ON_KIWI[1], ("raft.keep_entries", "2")])
}

fn make_incremental(cluster: &Cluster, node: usize) {
    cluster.run(node, "CONFIG SET raft.incremental_snapshot_bytes 0");
    wait_for("the archive", || cluster.backend(node, "snapshots") == "incremental");
}

/// Takes a snapshot of a single node, and compares it with what its Kiwi has.
fn assert_snapshot_is_complete(cluster: &Cluster) {
    cluster.settle();
    wait_for("a snapshot of the last entry", || {
        cluster.run(0, "SAVE");
        let (index, expected): (u64, String) = ask(&mut cluster.connect(0), "RAFT.DIGEST").unwrap();
        // The node may replace its checkpoint.
        cluster.signal(0, Signal::SIGSTOP);
        let paths =
            fs::read_dir(cluster.data_dir(0).join("snapshots")).unwrap().map(|entry| entry.unwrap().path());
        let checkpoints = paths.filter(|path| path.extension().is_some_and(|found| found == "checkpoint"));
        let found = checkpoints
            .map(|path| adapter::open_checkpoint(&path).unwrap())
            .find(|content| content.applied().position.index == index)
            .map(|content| content.write(Origin::anywhere(), &mut std::io::sink()).unwrap());
        cluster.signal(0, Signal::SIGCONT);
        found.inspect(|found| assert_eq!(found.to_string(), expected)).is_some()
    });
}

/// Changes a few keys of each type that has values on Kiwi, in each of its layouts.
fn churn(cluster: &Cluster, rng: &mut impl RngExt) {
    let mut pipeline = redis::pipe();
    for _ in 0..150 {
        let [key, other, field] = [6, 6, 4].map(|count| rng.random_range(0..count));
        let value = rng.random::<u32>().to_string().repeat([1, 1, 1, 30, 2000][rng.random_range(0..5)]);
        let any = ["s", "h", "l"][rng.random_range(0..3)];
        let line = match rng.random_range(0..24) {
            0..3 => format!("SET s{key} {value}"),
            3 => format!("APPEND s{key} {value}"),
            4 => format!("SETRANGE s{key} {} {value}", field * 7000),
            5..9 => format!("HSET h{key} {field} {value}"),
            9 => format!("HDEL h{key} {field}"),
            10 => format!("HEXPIRE h{key} 9999 FIELDS 1 {field}"),
            11 | 12 => format!("RPUSH l{key} pivot {value}"),
            13 => format!("LPUSH l{key} {value}"),
            14 => format!("LINSERT l{key} AFTER pivot {value}"),
            15 => format!("LREM l{key} 1 pivot"),
            16 => format!("LMOVE l{key} l{other} LEFT RIGHT"),
            17 => format!("EVAL redis.pcall('RENAME',KEYS[1],KEYS[2]) 2 {any}{key} {any}{other}"),
            18 => format!("COPY {any}{key} {any}{other} DB 1 REPLACE"),
            19 => format!("MOVE {any}{key} 1"),
            20 => "SWAPDB 0 1".to_owned(),
            21 => format!("DEL {any}{key}"),
            _ => format!("EXPIRE {any}{key} 9999"),
        };
        pipeline.add_command(words(&line));
    }
    pipeline.exec(&mut cluster.connect(0)).unwrap();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_snapshot_has_every_value_through_changes_crashes_and_pruning() {
    engine::on_each_kiwi(|engine| {
        let (mut cluster, mut rng) = (start(&[engine]), tests::seed::rng());
        churn(&cluster, &mut rng);
        fill(&mut cluster.connect(0), 0..5000, 100);
        cluster.settle();
        assert_eq!(cluster.backend(0, "snapshots"), "full");
        make_incremental(&cluster, 0);
        for round in 0..6 {
            assert_snapshot_is_complete(&cluster);
            churn(&cluster, &mut rng);
            if round % 3 == 1 {
                cluster.kill(0);
                cluster.launch_all();
            }
        }
        let (archive_bytes, ballast) = (|| cluster.metric(0, "storage_archive_bytes"), 10_000..18_000);
        fill(&mut cluster.connect(0), ballast.clone(), 4000);
        assert_snapshot_is_complete(&cluster);
        wait_for("the size of the archive", || archive_bytes() > 32e6);
        redis::cmd("DEL").arg(Vec::from_iter(ballast)).exec(&mut cluster.connect(0)).unwrap();
        wait_for("the pruning", || {
            cluster.run(0, "RAFT.NODE COMPACT");
            archive_bytes() < 4e6
        });
        assert_snapshot_is_complete(&cluster);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_snapshot_costs_what_has_changed_and_needs_no_kiwi() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = start(&[engine]);
        make_incremental(&cluster, 0);
        fill(&mut cluster.connect(0), 0..30_000, 1000);
        cluster.settle();
        let mut costs = [500, 1500, 2500].map(|first| {
            cluster.run(0, "RAFT.NODE COMPACT");
            cluster.run(0, "SAVE");
            fill(&mut cluster.connect(0), first..first + 300, 1000);
            cluster.settle();
            let before = file_bytes(cluster.pid(0));
            cluster.run(0, "SAVE");
            let after = file_bytes(cluster.pid(0));
            (after[0] - before[0]).max(after[1] - before[1])
        });
        // The median, because the counts include any compaction that runs meanwhile.
        costs.sort_unstable();
        assert!(costs[1] < 30_000_000 / 20, "{costs:?}");

        cluster.run(0, "SET last write");
        let expected: (u64, String) = ask(&mut cluster.connect(0), "RAFT.DIGEST").unwrap();
        cluster.kiwi_mut(0).kill();
        cluster.run(0, "SAVE");
        let file = cluster.dir().join("backup");
        cluster.backup(0, &file);
        assert_eq!(survey(File::open(file).unwrap()).unwrap().trailer.digest.to_string(), expected.1);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_loss_of_all_kiwis_at_once_loses_nothing() {
    engine::on_each_kiwi(|engine| {
        let (mut cluster, mut rng) = (start(&[engine; 3]), tests::seed::rng());
        (0..3).for_each(|node| make_incremental(&cluster, node));
        churn(&cluster, &mut rng);
        cluster.settle();
        let written = cluster.status(0).unwrap().applied;
        (0..3).for_each(|_| cluster.run(0, "INCR counter"));
        cluster.settle();
        for node in 0..3 {
            cluster.run(node, "SAVE");
            wait_for("the purge", || cluster.status(node).unwrap().purged >= written);
        }
        churn(&cluster, &mut rng);
        cluster.settle();
        let expected = contents::of(cluster.nodes[0].port);
        (0..3).for_each(|node| cluster.kill(node));
        for node in 0..3 {
            cluster.kiwi_mut(node).kill();
            fs::remove_dir_all(cluster.kiwi(node).data_dir()).unwrap();
        }
        cluster.launch_all();
        (0..3).for_each(|node| cluster.wait_for_log(node, "has been rebuilt"));
        cluster.settle();
        cluster.leader();
        assert_eq!(expected.differences(&contents::of(cluster.nodes[0].port)), "");
        cluster.assert_equal_digests();
    });
}
