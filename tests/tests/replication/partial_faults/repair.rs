//! A corrupt storage is rebuilt from a peer. Its node keeps its id, its log and its vote.

mod bad_blocks;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use redis::Commands;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::disk_fault::Disk;
use tests::engine::{self, Engine};
use tests::http;

use super::corruption::{flip_largest, largest};
use super::{metric, wait_for_alarm, wait_for_no_alarm, wait_for_repairs, wait_until_replaced};

const KEYS: usize = 400;

/// A cluster whose values are in SST files and in snapshots, and no longer in the log.
struct Filled {
    cluster: Cluster,
    disks: Vec<Disk>,
    values: Vec<Vec<u8>>,
}

impl Filled {
    fn start(engine: Engine, settings: &[(&str, &str)]) -> Self {
        let settings = [settings, &[("raft.keep_entries", "0"), ("storage.keep_values", "1KiB")]].concat();
        let mut cluster = Cluster::prepare(&[engine; 3], &settings).with_shipped_config("");
        let disks = Disk::give_all(&mut cluster);
        cluster.form();
        let values: Vec<_> = tests::seed::noise(KEYS * 1000).chunks(1000).map(<[u8]>::to_vec).collect();
        let () = cluster.connect(0).mset(&values.iter().enumerate().collect::<Vec<_>>()).unwrap();
        cluster.settle();
        for index in 0..3 {
            cluster.run(index, "SAVE");
            wait_for("the purge", || cluster.status(index).unwrap().purged > 0);
        }
        Self { cluster, disks, values }
    }

    /// Empties the caches, so that commands read the files.
    fn cold(mut self) -> Self {
        (0..3).for_each(|index| self.cluster.kill(index));
        self.cluster.launch_all();
        self.cluster.settle();
        self
    }

    fn storage(&self, index: usize) -> PathBuf {
        let storage = if self.cluster.nodes[index].engine.is_kiwi() { "index" } else { "data" };
        self.cluster.data_dir(index).join(storage)
    }

    fn corrupt(&self, index: usize) {
        flip_largest(&self.storage(index), "sst");
    }

    fn read_all(&self, index: usize) {
        let mut connection = self.cluster.connect(index);
        for (key, value) in self.values.iter().enumerate() {
            assert!(connection.get::<_, Vec<u8>>(key).unwrap() == *value, "key {key}");
        }
    }

    fn assert_sound(&self) {
        self.cluster.leader();
        (0..3).for_each(|index| wait_for_no_alarm(&self.cluster, index));
        self.cluster.assert_equal_when_settled();
        (0..3).for_each(|index| self.read_all(index));
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_first_failed_read_starts_the_repair_and_a_peer_answers_it() {
    engine::on_each(|engine| {
        let filled = Filled::start(engine, &[]).cold();
        let (cluster, leader) = (&filled.cluster, filled.cluster.leader());
        // One intact replica is enough.
        let corrupt = [(leader + 1) % 3, leader];
        corrupt.into_iter().for_each(|index| filled.corrupt(index));
        for index in corrupt {
            filled.read_all(index);
            assert!(cluster.log(index).contains(r#"alarm="corrupt""#));
            wait_for_repairs(cluster, index, 1);
        }
        assert!(metric(cluster, corrupt[0], "raft_proxy_forwarded_reads_total") > 0.0);
        filled.assert_sound();
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_write_that_hits_corruption_on_the_leader_is_applied_once() {
    engine::on_each(|engine| {
        let mut filled = Filled::start(engine, &[]).cold();
        let leader = filled.cluster.leader();
        filled.corrupt(leader);
        let mut connection = filled.cluster.connect((leader + 1) % 3);
        for (key, value) in filled.values.iter_mut().enumerate() {
            value.push(b'+');
            assert_eq!(connection.append(key, "+"), Ok(value.len()));
        }
        wait_for_repairs(&filled.cluster, leader, 1);
        filled.assert_sound();
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_scrub_finds_a_corrupt_data_file() {
    engine::on_each(|engine| {
        let filled = Filled::start(engine, &[("raft.scrub_interval", "1s")]).cold();
        filled.corrupt(1);
        wait_for_repairs(&filled.cluster, 1, 1);
        filled.assert_sound();
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn an_index_that_cannot_be_opened_is_rebuilt() {
    engine::on_each_kiwi(|engine| {
        let mut filled = Filled::start(engine, &[]);
        filled.cluster.kill(1);
        fs::write(filled.cluster.data_dir(1).join("index/CURRENT"), "garbage").unwrap();
        filled.cluster.launch(1);
        filled.assert_sound();
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_leader_with_a_corrupt_snapshot_and_an_emptied_follower_are_both_repaired() {
    let mut filled = Filled::start(Engine::Embedded, &[]);
    filled.cluster.elect(0);
    filled.corrupt(0);
    let cluster = &mut filled.cluster;
    cluster.kill(2);
    fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    cluster.launch(2);
    wait_until_replaced(cluster, 2);
    wait_for_repairs(cluster, 0, 1);
    assert!(cluster.log(0).contains("leadership was transferred"));
    filled.assert_sound();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_whose_checkpoint_is_corrupt_too_fetches_the_storage_without_a_majority() {
    for is_deleted in [true, false] {
        let mut filled = Filled::start(Engine::Embedded, &[("cluster.rejoin", "false")]);
        [1, 2].into_iter().for_each(|index| filled.cluster.kill(index));
        filled.corrupt(1);
        let (directory, cluster) = (filled.cluster.data_dir(1), &mut filled.cluster);
        let identity = fs::read(directory.join("identity")).unwrap();
        match is_deleted {
            true => fs::remove_dir_all(directory.join("data")).unwrap(),
            false => fs::write(directory.join("data/CURRENT"), "garbage").unwrap(),
        }
        cluster.launch(1);
        // This write needs the repaired node for its quorum.
        cluster.run(cluster.leader(), "SET after yes");
        assert!(cluster.log(1).contains("fetching a snapshot from a peer"));
        assert_eq!(fs::read(directory.join("identity")).unwrap(), identity);
        cluster.launch(2);
        filled.assert_sound();
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_last_copy_reports_its_corruption_and_serves_what_it_can_until_a_peer_returns() {
    let mut filled = Filled::start(Engine::Embedded, &[]).cold();
    let mut connection = filled.cluster.connect(0);
    ask::<()>(&mut connection, "RAFT.CONSISTENCY eventual").unwrap();
    [1, 2].into_iter().for_each(|index| filled.cluster.kill(index));
    filled.corrupt(0);
    // Otherwise the node would rebuild its storage from this checkpoint.
    let snapshots = filled.cluster.data_dir(0).join("snapshots");
    if fs::metadata(largest(&snapshots, "sst").0).unwrap().nlink() == 1 {
        flip_largest(&snapshots, "sst");
    }
    let failed = (0..KEYS).filter(|key| connection.get::<_, Vec<u8>>(key).is_err()).count();
    assert!((1..KEYS / 10).contains(&failed), "{failed}");
    assert!(!filled.cluster.status(0).unwrap().storage.ok);
    assert!(http::get(filled.cluster.http(0), "/readyz").body.contains("[-]storage failed"));
    assert!(wait_for_alarm(&filled.cluster, 0, 0, "corrupt").contains("checksum mismatch"));
    [1, 2].into_iter().for_each(|index| filled.cluster.launch(index));
    wait_for_repairs(&filled.cluster, 0, 1);
    filled.assert_sound();
}
