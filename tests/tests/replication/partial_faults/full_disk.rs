//! Real file systems that fill up. Mounting them needs root. `PROVE_SECONDS` repeats the fault on all disks.

use std::time::{Duration, Instant};

use redis::{Commands, Connection};
use tests::ask::{ask, connect, text_of, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::filler::Filler;
use tests::harness::ground::Disk;
use tests::long_form;
use tests::seed::noise;
use tests::solo::Solo;

use super::{metric, wait_for_alarm, wait_for_no_alarm, write_large};

const REFUSAL: &str = "OOM command not allowed when the disk is full";

/// The disks come last, so that they are unmounted before the cluster's directory is removed.
fn start(engine: Engine, settings: &[(&str, &str)]) -> (Cluster, Vec<Disk>) {
    let mut cluster = Cluster::prepare(&[engine; 3], settings).with_shipped_config("");
    let disks = (0..3).map(|index| Disk::mount(&cluster.data_dir(index), "256m").unwrap()).collect();
    cluster.form();
    (cluster, disks)
}

/// Whether a write was applied. The only other outcome is the refusal.
fn is_accepted(connection: &mut Connection, write: &redis::Cmd) -> bool {
    write
        .exec(connection)
        .inspect_err(|error| assert!(text_of(error).starts_with(REFUSAL), "{error}"))
        .is_ok()
}

/// Increments the key `count` until that is accepted or refused. Returns how often it was accepted.
fn count_until(connection: &mut Connection, accepted: bool) -> u64 {
    let mut count = 0;
    wait_for("the other outcome", || {
        let outcome = is_accepted(connection, &redis::Cmd::incr("count", 1));
        count += u64::from(outcome);
        outcome == accepted
    });
    count
}

#[test]
#[ignore = "make test-all: needs root"]
fn with_all_disks_full_reads_and_deletions_continue_and_writes_resume() {
    engine::on_each(|engine| {
        let (cluster, _disks) = start(engine, &engine::ALL_ON_KIWI);
        let (mut count, value) = (0, noise(1000));
        let mut connections = [0, 1, 2].map(|index| cluster.connect(index));
        long_form::repeat(long_form::share(engine::all().len() as u32), || {
            (0..300).for_each(|key| connections[0].set(key, &value).unwrap());
            let session: String = ask(&mut connections[0], "RAFT.SESSION OPEN").unwrap();
            let once = format!("RAFT.ONCE {session} 1 EVAL return(redis.call('INCR','count')) 0");
            cluster.settle();
            let fillers = [0, 1, 2].map(|index| Filler::start(&cluster.data_dir(index)));
            for (index, connection) in connections.iter_mut().enumerate() {
                count += count_until(connection, false);
                wait_for_alarm(&cluster, 0, index, "disk-full");
                // A flush that fails makes RocksDB refuse all writes.
                cluster.run(index, "BGSAVE");
            }
            for key in 0..300 {
                assert!(connections[key % 3].get::<_, Vec<u8>>(key).unwrap() == value);
                // These long names take the log past what it has preallocated.
                assert_eq!(connections[(key + 1) % 3].del((key, "-".repeat(4000))), Ok(1));
                assert_eq!(connections[(key + 2) % 3].exists(key), Ok(false));
            }
            assert_eq!(redis::pipe().atomic().del("none").query(&mut connections[0]), Ok((0,)));
            assert!(ask::<()>(&mut connections[0], "EVAL redis.call('INCR','count') 0").is_err());
            assert_eq!(ask::<u64>(&mut connections[0], &once).unwrap_err().code(), Some("OOM"));
            drop(fillers);
            for (index, connection) in connections.iter_mut().enumerate() {
                count += count_until(connection, true);
                wait_for("a snapshot", || ask::<()>(connection, "SAVE").is_ok());
                wait_for_no_alarm(&cluster, index);
                assert!(cluster.status(index).unwrap().storage.ok);
            }
            count += 1;
            for connection in &mut connections {
                assert_eq!(ask(connection, &once), Ok(count));
            }
            assert_eq!(connections[0].get("count"), Ok(count));
            cluster.assert_equal_when_settled();
        });
    });
}

#[test]
#[ignore = "make test-all: needs root"]
fn with_the_reserve_used_up_every_node_names_the_full_disk() {
    use_up_the_reserves(3);
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_leader_with_space_names_the_used_up_reserves_of_its_followers() {
    use_up_the_reserves(2);
}

/// Fills this many disks, the leader's last.
fn use_up_the_reserves(nodes: usize) {
    let (cluster, _disks) = start(Engine::Embedded, &[]);
    let leader = cluster.leader();
    let fillers: Vec<_> =
        (1..=nodes).map(|step| Filler::start(&cluster.data_dir((leader + step) % 3))).collect();
    let mut connections = [0, 1, 2].map(|index| cluster.connect(index));
    for connection in &mut connections {
        count_until(connection, false);
    }
    let deletion = redis::Cmd::del(noise(16 << 10));
    // Together, these exceed the reserve of 16 MiB.
    assert!((0..1100).any(|_| deletion.exec(&mut connections[0]).is_err()));
    for index in 0..3 {
        // A deletion in flight when the reserve ends has an unknown outcome, so the node closes its connection.
        wait_for("the refusal of a deletion", || match deletion.exec(&mut cluster.connect(index)) {
            Err(error) if !error.is_connection_dropped() => {
                println!("{error}");
                text_of(&error).contains("reserve is used up")
            }
            _ => false,
        });
    }
    drop(fillers);
    count_until(&mut cluster.connect(0), true);
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_full_leader_transfers_leadership_and_still_serves_clients_when_it_cannot_follow_the_log() {
    engine::on_each(|engine| {
        let (mut cluster, _disks) = start(engine, &[]);
        let full = cluster.leader();
        let filler = Filler::start(&cluster.data_dir(full));
        wait_for("another leader", || cluster.leader() != full);
        write_large(&cluster, cluster.leader(), 40);
        wait_for("a declined append", || {
            wait_for_alarm(&cluster, full, full, "disk-full").contains("falls behind")
        });
        for count in 1..=20 {
            cluster.run(count % 3, "INCR count");
            assert_eq!(cluster.get(full, "count"), Some(count.to_string()));
            std::thread::sleep(Duration::from_millis(150));
        }
        assert!(metric(&cluster, full, "raft_proxy_forwarded_reads_total") > 0.0);
        drop(filler);
        wait_for_no_alarm(&cluster, full);
        cluster.settle();
        // The log must be intact despite the failed writes.
        cluster.crash_and_restart(full);
        cluster.leader();
        cluster.assert_equal_when_settled();
    });
}

#[test]
#[ignore = "make test-all: needs root"]
fn without_the_leader_a_full_follower_that_lags_leaves_only_local_reads() {
    let (mut cluster, _disks) = start(Engine::Embedded, &[]);
    let leader = cluster.leader();
    let (full, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let filler = Filler::start(&cluster.data_dir(full));
    wait_for_alarm(&cluster, full, full, "disk-full");
    // This exceeds the reserve of 16 MiB.
    write_large(&cluster, leader, 100);
    cluster.run(leader, "SET key yes");
    assert_eq!(cluster.get(other, "key").as_deref(), Some("yes"));
    cluster.kill(leader);
    let read = |line| ask::<String>(&mut cluster.connect(other), line);
    assert!(read("GET key").is_err());
    assert_eq!(read("RAFT.READ eventual GET key").unwrap(), "yes");
    drop(filler);
    wait_for("a linearizable read", || read("GET key").is_ok_and(|value| value == "yes"));
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_cluster_that_has_filled_its_own_disks_resumes_after_deletions() {
    let (cluster, _disks) = start(Engine::Embedded, &[]);
    let (mut connection, value, mut keys) = (cluster.connect(cluster.leader()), noise(256 << 10), 0);
    while is_accepted(&mut connection, &redis::Cmd::set(keys, &value)) {
        keys += 1;
    }
    assert!(connection.get::<_, Vec<u8>>(keys - 1).unwrap() == value);
    assert_eq!(connection.del((0..keys).collect::<Vec<u64>>()), Ok(keys));
    count_until(&mut connection, true);
    (0..3).for_each(|index| wait_for_no_alarm(&cluster, index));
    cluster.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_cluster_of_one_reuses_the_space_of_every_other_key() {
    const BATCH: usize = 64;
    const VALUE_BYTES: usize = 16 << 10;
    // A dump would compress values that repeat within one of its blocks.
    let values = noise(2 * BATCH * VALUE_BYTES);
    let write = |batch: usize| {
        // The reserve of this disk, 28 MiB, covers at most half as much per tenth of a second.
        std::thread::sleep(Duration::from_millis(10));
        let values = values.chunks(VALUE_BYTES).skip(batch % 2 * BATCH).take(BATCH);
        redis::Cmd::mset(&(batch * BATCH..).zip(values).collect::<Vec<_>>())
    };
    engine::on_each(|engine| {
        let mut cluster = Cluster::prepare(&[engine], &[]).with_shipped_config("");
        let _disk = Disk::mount(&cluster.data_dir(0), "450m").unwrap();
        cluster.form();
        let (mut connection, mut batches, mut accepted_at) = (cluster.connect(0), 0, Instant::now());
        // The first refusals end when the log has been purged.
        while accepted_at.elapsed() < Duration::from_secs(6) {
            if is_accepted(&mut connection, &write(batches)) {
                (batches, accepted_at) = (batches + 1, Instant::now());
            } else {
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        println!("full with {batches} MiB");
        let deleted: Vec<usize> = (0..batches * BATCH).step_by(2).collect();
        assert_eq!(connection.del(&deleted), Ok(deleted.len()));
        let added = batches / 4;
        for batch in batches..batches + added {
            wait_for("free space", || is_accepted(&mut connection, &write(batch)));
        }
        wait_for_no_alarm(&cluster, 0);
        cluster.kill(0);
        cluster.launch_all();
        let mut connection = cluster.connect(0);
        assert_eq!(ask(&mut connection, "DBSIZE"), Ok(deleted.len() + added * BATCH));
        assert!(connection.get::<_, Vec<u8>>(1).unwrap() == values[VALUE_BYTES..2 * VALUE_BYTES]);
    });
}

#[test]
#[ignore = "make test-all: needs root"]
fn a_standalone_node_refuses_writes_and_resumes() {
    let mut solo = Solo::prepare(&[]);
    let _disk = Disk::mount(&solo.data_dir(), "256m").unwrap();
    solo.launch();
    solo.wait();
    let mut connection = connect(solo.port);
    let () = connection.set("key", 1).unwrap();
    let filler = Filler::start(&solo.data_dir());
    let mut count = count_until(&mut connection, false);
    assert_eq!((connection.get("key"), connection.del("key")), (Ok(1), Ok(1)));
    drop(filler);
    count += count_until(&mut connection, true);
    assert_eq!(connection.get("count"), Ok(count));
}
