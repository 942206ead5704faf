//! Commands on a slow disk, with caches that are much smaller than the data.

use adapter_api::{Adapter, Batch, CommandBuffer, ReadCall, Run, version};
use adapter_memory::MemoryAdapter;
use bytes::Bytes;
use conf::Storage;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::{MIB, new_adapter, position, setup, wait};
use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::disk::blocks_read;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf};

const ELEMENTS: usize = 600;
/// In a template, `#` is a number and `@` a value.
const FILL: [&str; 7] =
    ["SET k# @", "HSET h f# @", "SADD s #@", "ZADD z # #@", "RPUSH l #@", "XADD x #-1 f @", "RPUSH l# @ @"];

/// The engine and the reference storage, which must agree.
struct Pair {
    embedded: EmbeddedAdapter,
    memory: MemoryAdapter,
    dir: TempDir,
}

fn call(template: &str, number: usize) -> Vec<Bytes> {
    let line = template.replace('#', &number.to_string()).replace('@', &"v".repeat(300));
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn batch(calls: impl IntoIterator<Item = Vec<Bytes>>) -> Batch {
    let mut commands = CommandBuffer::default();
    for call in calls {
        commands.push_in(Some(0), &Vec::from_iter(call.iter().map(|word| &word[..])));
    }
    Batch::new(1, 7, [&commands]).at_version(version::CURRENT)
}

/// The blocks that `work` reads from files on the calling thread.
fn own_reads(work: impl FnOnce()) -> u64 {
    let before = blocks_read();
    work();
    blocks_read() - before
}

impl Pair {
    fn filled() -> Self {
        let (dir, embedded) = new_adapter();
        let pair = Self { embedded, memory: MemoryAdapter::new(), dir };
        pair.apply(batch((0..ELEMENTS).flat_map(|number| FILL.map(|template| call(template, number)))));
        pair
    }

    /// Opens the engine again, with empty caches of this size.
    fn chilled(self, cache_bytes: usize) -> Self {
        wait(self.embedded.flush()).unwrap();
        // A later compaction would replace the files whose blocks are cached.
        for family in Family::ALL {
            self.embedded.store().compact(family, &KeyRange::from(KeyBuf::new())).unwrap();
        }
        drop(self.embedded);
        let config = Storage { block_cache_bytes: cache_bytes, record_cache_bytes: MIB, ..setup().storage };
        let embedded = EmbeddedAdapter::open(self.dir.path(), &config, false).unwrap();
        embedded.store().disk.assume_slow();
        Self { embedded, ..self }
    }

    fn apply(&self, batch: Batch) {
        let index = self.memory.applied().position.index + 1;
        let run = Run { batches: vec![batch.at_revision(index)], position: position(index) };
        assert_eq!(wait(self.embedded.apply(run.clone())).unwrap(), wait(self.memory.apply(run)).unwrap());
    }

    fn read(&self, args: Vec<Bytes>) {
        let expected = wait(self.memory.read(0, args.clone(), 1)).reply;
        assert_eq!(wait(self.embedded.read(0, args.clone(), 1)).reply, expected, "{args:?}");
    }

    fn compare(&self) {
        assert_eq!(wait(self.embedded.digest()).unwrap(), wait(self.memory.digest()).unwrap());
    }
}

#[test]
fn short_reads_leave_the_files_to_other_threads() {
    let pair = Pair::filled().chilled(8 * MIB);
    for template in
        ["GET k#", "MGET k1 k2 k3", "HGET h f#", "ZRANK z #@", "LRANGE l # 400", "XREVRANGE x # 250"]
    {
        let args = call(template, 300);
        let blocks = own_reads(|| {
            let borrowed = Vec::from_iter(args.iter().map(|word| &word[..]));
            assert!(pair.embedded.read_now(0, &borrowed, 1).is_none(), "{template}");
            pair.read(args.clone());
            assert!(pair.embedded.read_now(0, &borrowed, 1).is_some(), "{template}");
        });
        assert_eq!(blocks, 0, "{template}");
    }
}

/// Each case spans dozens of blocks. A lone load, such as that of a collection's record, runs on the calling thread.
#[test]
fn runs_and_walks_leave_the_files_to_other_threads() {
    let mut pair = Pair::filled();
    for template in ["APPEND k# a", "HSET h f# new", "SREM s #@", "ZADD z 1# #@", "RPOP l#", "DEL k#"] {
        pair = pair.chilled(8 * MIB);
        let blocks =
            own_reads(|| pair.apply(batch((0..ELEMENTS).step_by(3).map(|number| call(template, number)))));
        assert!(blocks <= 8, "{template}: {blocks}");
    }
    pair.apply(batch(
        [call("DEL h s z l x", 0)].into_iter().chain((0..ELEMENTS).map(|key| call("DEL k#", key))),
    ));
    let pair = pair.chilled(8 * MIB);
    let blocks = own_reads(|| pair.compare());
    assert!(blocks <= 40, "only the records are scanned on this thread: {blocks}");
}

#[test]
fn a_miss_loads_the_data_of_the_waiting_entries() {
    let pair = Pair::filled().chilled(8 * MIB);
    let batches = Vec::from_iter((0..100).map(|number| batch([call("APPEND k# a", number)])));
    (2..).zip(&batches).for_each(|(index, batch)| pair.embedded.announce(index, batch));
    let blocks = own_reads(|| batches.into_iter().for_each(|batch| pair.apply(batch)));
    assert!(blocks <= 4, "{blocks}");
}

#[test]
fn after_a_miss_each_committed_entry_is_loaded_before_its_run() {
    let pair = Pair::filled().chilled(8 * MIB);
    pair.apply(batch([call("APPEND k# a", 0)]));
    // The elements of these lists lie in different blocks.
    for (index, number) in (3..).zip((50..ELEMENTS).step_by(50)) {
        let batch = batch([call("RPOP l#", number)]);
        pair.embedded.announce(index, &batch);
        assert_eq!(own_reads(|| pair.apply(batch)), 0, "{number}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn results_do_not_depend_on_what_is_cached() {
    const WRITES: [&str; 12] = [
        "APPEND k# a",
        "DEL k# l#",
        "HDEL h f#",
        "HSET h g# @",
        "SPOP s 3",
        "ZINCRBY z 7 #@",
        "ZPOPMAX z 2",
        "LPOP l 5",
        "LREM l -1 #@",
        "XDEL x #-1",
        "XTRIM x MINID 20",
        "LRANGE l # 450",
    ];
    const READS: [&str; 8] = [
        "MGET k# k1# k2#",
        "HMGET h f# f1# g#",
        "HGETALL h",
        "SISMEMBER s #@",
        "ZRANGE z # 500",
        "LRANGE l # -1",
        "LPOS l #@ RANK -1",
        "XREVRANGE x # - COUNT 70",
    ];
    let (mut pair, mut rng) = (Pair::filled(), StdRng::seed_from_u64(1));
    let mut any = |all: &[&str]| call(all[rng.random_range(0..all.len())], rng.random_range(0..ELEMENTS));
    // The smallest cache keeps no block, so that every read runs out of attempts.
    for cache_bytes in [1, 64 << 10, 256 << 10] {
        pair = pair.chilled(cache_bytes);
        for _ in 0..20 {
            pair.apply(batch((0..5).map(|_| any(&WRITES))));
            (0..3).for_each(|_| pair.read(any(&READS)));
            let calls = Vec::from_iter((0..2).map(|_| ReadCall { database: 0, args: any(&READS) }));
            let replies = |storage: &dyn Adapter| {
                Vec::from_iter(
                    wait(storage.read_together(calls.clone(), 1)).into_iter().map(|read| read.reply),
                )
            };
            assert_eq!(replies(&pair.embedded), replies(&pair.memory));
        }
        pair.compare();
    }
}
