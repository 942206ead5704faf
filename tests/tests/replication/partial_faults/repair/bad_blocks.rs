//! A block that returns `EIO` is repaired like a flipped bit, whatever meets it.

use std::fs::File;

use redis::Commands;
use tests::ask::wait_for;
use tests::disk_fault::Disk;
use tests::engine::{self, Engine};

use super::{Filled, KEYS};
use crate::partial_faults::corruption::largest;
use crate::partial_faults::wait_for_repairs;

impl Filled {
    /// Breaks a data block of the largest SST file.
    fn break_block(&self, index: usize) -> File {
        let (path, size) = largest(&self.storage(index), "sst");
        self.disks[index].break_block(&path, size / 2)
    }

    fn assert_repaired(&self, index: usize) {
        wait_for_repairs(&self.cluster, index, 1);
        assert!(self.cluster.log(index).contains("Input/output error"));
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_read_a_scrub_and_a_write_each_start_the_repair() {
    engine::on_each(|engine| {
        let filled = Filled::start(engine, &[]).cold();
        let _read = filled.break_block(0);
        filled.read_all(0);
        filled.assert_repaired(0);

        let mut filled = filled.cold();
        let _written = filled.break_block(1);
        let mut connection = filled.cluster.connect(0);
        for (key, value) in filled.values.iter_mut().enumerate() {
            value.push(b'+');
            assert_eq!(connection.append(key, "+"), Ok(value.len()));
        }
        filled.assert_repaired(1);

        let _scrubbed = filled.break_block(2);
        filled.cluster.run(2, "CONFIG SET raft.scrub_interval 1s");
        filled.assert_repaired(2);
        filled.assert_sound();
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_compaction_starts_the_repair() {
    let filled = Filled::start(Engine::Embedded, &[]);
    let _block = filled.break_block(1);
    // RocksDB compacts the first file with the fourth. Every key is still cached, so nothing else reads it.
    for _ in 0..3 {
        let () =
            filled.cluster.connect(1).mset(&filled.values.iter().enumerate().collect::<Vec<_>>()).unwrap();
        filled.cluster.settle();
        let status = filled.cluster.status(1).unwrap();
        assert!(status.storage.ok);
        filled.cluster.run(1, "BGSAVE");
        wait_for("the flush", || filled.cluster.status(1).unwrap().snapshot >= status.applied);
    }
    filled.assert_repaired(1);
    filled.assert_sound();
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_dump_starts_the_repair_and_an_unreadable_dump_is_recreated() {
    engine::on_each_kiwi(|engine| {
        let filled = Filled::start(engine, &[]).cold();
        let cluster = &filled.cluster;
        cluster.run(0, "SET unsaved yes");
        cluster.settle();
        let _block = filled.break_block(1);
        cluster.run(1, "BGSAVE");
        filled.assert_repaired(1);

        let (path, size) = largest(&cluster.data_dir(2).join("snapshots"), "snap");
        let _dump = filled.disks[2].break_block(&path, size / 2);
        cluster.run(2, "CONFIG SET raft.scrub_interval 1s");
        cluster.wait_for_log(2, "a block is unreadable");
        filled.assert_sound();
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_storage_that_cannot_be_opened_is_rebuilt() {
    engine::on_each(|engine| {
        let mut filled = Filled::start(engine, &[]).cold();
        for (index, is_footer) in [(1, true), (2, false)] {
            filled.cluster.kill(index);
            let (sst, size) = largest(&filled.storage(index), "sst");
            let (path, offset) =
                if is_footer { (sst, size - 1) } else { (filled.storage(index).join("CURRENT"), 0) };
            let _block = filled.disks[index].break_block(&path, offset);
            filled.cluster.launch(index);
            filled.assert_sound();
            assert!(filled.cluster.log(index).contains("Input/output error"));
            filled.disks[index].heal();
        }
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_passing_fault_of_all_disks_needs_no_sound_peer() {
    engine::on_each(|engine| {
        let mut filled = Filled::start(engine, &[]).cold();
        let _blocks = [0, 1, 2].map(|index| filled.break_block(index));
        // Every node fails to apply this entry, so none can reply.
        let script = format!("for key = 0, {KEYS} - 1 do redis.call('APPEND', key, '+') end");
        let mut client = filled.cluster.client(0);
        client.send(&[b"EVAL", script.as_bytes(), b"0"]);
        filled.values.iter_mut().for_each(|value| value.push(b'+'));
        for index in 0..3 {
            wait_for("the alarm", || filled.cluster.log(index).contains(r#"alarm="corrupt""#));
        }
        filled.disks.iter().for_each(Disk::heal);
        (0..3).for_each(|index| filled.assert_repaired(index));
        filled.assert_sound();
    });
}
