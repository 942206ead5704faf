//! A loaded cluster grows to three shards under writers, through a leader kill, is backed up and restored, and shrinks to
//! one. `SHARD_MB` sets the amount of data.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use redis::Commands as _;
use redis::cluster::ClusterConnection;
use tests::ask::retry;
use tests::cli::{run, succeeded};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::stop_guard::StopGuard;

use crate::shards::{cluster_client, ctl, group, id, join, restored, slots, status};

const COUNTERS: usize = 16;

/// A kilobyte that does not compress well.
fn value(number: usize) -> String {
    (0..64)
        .map(|part| format!("{:016x}", ((number * 64 + part) as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15)))
        .collect()
}

/// Adds numbers to sets until it is stopped, which is safe to repeat. Returns how many there are.
fn write(mut client: ClusterConnection, stop: &AtomicBool) -> usize {
    let add = |number: usize| {
        retry("a write", || client.sadd::<_, _, i64>(format!("set{}", number % COUNTERS), number))
    };
    (0..).take_while(|_| !stop.load(Relaxed)).map(add).count()
}

fn timed<T>(what: &str, step: impl FnOnce() -> T) -> T {
    let (began, result) = (Instant::now(), step());
    eprintln!("{what}: {:.1?}", began.elapsed());
    result
}

#[test]
#[ignore = "make test-all: slow"]
fn a_cluster_grows_to_three_shards_is_restored_and_shrinks() {
    let keys = 1000 * std::env::var("SHARD_MB").map_or(4, |text| text.parse::<usize>().unwrap());
    let mut shards = [(); 3].map(|()| group(&[Embedded; 3], &[("node.cache_memory", "256MiB")]));
    timed("load", || {
        let mut client = shards[0].client(shards[0].leader());
        for first in (0..keys).step_by(500) {
            client
                .pipeline(&Vec::from_iter((first..first + 500).map(|n| format!("SET key{n} {}", value(n)))));
        }
    });
    join(&shards[0], &shards[1]);
    join(&shards[0], &shards[2]);

    let stop = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let (client, address) = (cluster_client(&shards[0]), shards[1].address(0));
        let (writer, guard) = (scope.spawn(|| write(client, &stop)), StopGuard(&stop));
        let rebalance = move || run(&["ctl", "--addr", &address, "shard", "rebalance", "--timeout", "600"]);
        let (rebalancing, leader) = (scope.spawn(|| timed("rebalance", rebalance)), shards[0].leader());
        while status(&shards[0], leader)["state"] == "idle" && !rebalancing.is_finished() {}
        shards[0].kill(leader);
        succeeded(rebalancing.join().unwrap());
        shards[0].launch(leader);
        drop(guard);
        writer.join().unwrap()
    });
    for shard in &shards {
        let own = shard.client(shard.leader()).call(&[b"DBSIZE"]).integer().unwrap() as usize;
        assert!(own.abs_diff(keys / 3) < keys / 20, "{own} of {keys}");
        shard.assert_equal_digests();
    }

    let files = shards.each_ref().map(|shard| shard.dir().join("backup"));
    timed("backup", || shards.iter().zip(&files).for_each(|(shard, file)| drop(shard.backup(0, file))));
    shards.iter_mut().for_each(Cluster::kill_all);
    let copies = timed("restore", || files.each_ref().map(|file| restored(&[Embedded; 3], file)));
    succeeded(ctl(&copies[0], &format!("shard claim {} {}", copies[1].address(0), copies[2].address(0))));

    for leaving in [&copies[0], &copies[2]] {
        timed("remove", || {
            succeeded(ctl(&copies[1], &format!("shard remove {} --timeout 600", id(leaving))))
        });
    }
    assert_eq!(slots(&copies[1]), "0-16383");
    succeeded(ctl(&copies[1], "shard disable"));
    let mut client = copies[1].connect(copies[1].leader());
    for first in (0..keys).step_by(500) {
        let names = Vec::from_iter((first..first + 500).map(|n| format!("key{n}")));
        assert!(
            client.mget::<_, Vec<String>>(names).unwrap().into_iter().eq((first..first + 500).map(value))
        );
    }
    let members: Vec<usize> =
        client.sunion(Vec::from_iter((0..COUNTERS).map(|n| format!("set{n}")))).unwrap();
    assert_eq!((members.len(), members.iter().max()), (written, Some(&(written - 1))));
    copies[1].assert_equal_digests();
}
