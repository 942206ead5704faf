//! A loaded cluster grows to three shards under writers, through a leader kill, is backed up and restored, and shrinks to
//! one. `SHARD_MB` sets the amount of data.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use redis::cluster::ClusterClient;
use redis::{Commands as _, RedisResult};
use tests::ask::{retry, wait_within};
use tests::cli::{run, succeeded};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::stop_guard::StopGuard;

use crate::shards::{ctl, group, id, join, restored, slots, status};

const COUNTERS: usize = 16;

/// A kilobyte that does not compress well.
fn value(number: usize) -> String {
    static DIGITS: LazyLock<String> = LazyLock::new(|| {
        (0..1_u64 << 16).map(|part| format!("{:016x}", part.wrapping_mul(0x9E37_79B9_7F4A_7C15))).collect()
    });
    format!("{number}{}", &DIGITS[number * 7919 % (DIGITS.len() - 1000)..][..1000])
}

/// Adds numbers to sets until it is stopped, which is safe to repeat. Returns how many there are.
fn write(seed: &str, stop: &AtomicBool) -> usize {
    let (seed, mut client) = (ClusterClient::new([format!("redis://{seed}")]).unwrap(), None);
    // This client reloads the slot map only when it is redirected, so it reconnects after an error.
    let mut add = |number: usize| -> RedisResult<()> {
        let mut connection = client.take().map_or_else(|| seed.get_connection(), Ok)?;
        let () = connection.sadd(format!("set{}", number % COUNTERS), number)?;
        client = Some(connection);
        Ok(())
    };
    (0..).take_while(|_| !stop.load(Relaxed)).map(|number| retry("a write", || add(number))).count()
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

    let (stop, seed) = (AtomicBool::new(false), shards[2].address(0));
    let written = std::thread::scope(|scope| {
        let address = shards[1].address(0);
        let (writer, guard) = (scope.spawn(|| write(&seed, &stop)), StopGuard(&stop));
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
        wait_within(Duration::from_mins(10), "the replicas to catch up", || {
            let applied =
                Vec::from_iter((0..3).map(|index| shard.status(index).map(|status| status.applied)));
            applied.iter().all(|index| index.is_some() && *index == applied[0])
        });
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
