//! What applying costs. Not a test: run it with
//! `cargo test --release -p adapter-rocks throughput -- --ignored --nocapture`.

#![allow(clippy::print_stdout, reason = "it is there to print")]

use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_commands::command::random::SeededRng;

use super::{commit, new_store, position};
use crate::embedded::db::store::{Log, Setup, Store};
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::View;

const RUNS: u64 = 2000;
const RUN: u64 = 500;

/// The time that this thread was running, nanoseconds: other work on the machine does not count.
fn running() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    text.split(' ').next().unwrap().parse().unwrap()
}

#[test]
#[ignore = "manual: a measurement"]
fn sets_and_gets_of_100_bytes_on_100_000_random_keys() {
    let dir = tempfile::tempdir().unwrap();
    let setup = Setup { storage: conf::Storage::default(), log: Log::Off, dirty_log: false };
    let store = Store::create(&dir.path().join("1"), &setup).unwrap();
    let mut chance = SeededRng::new(1);
    let value = [b'x'; 100];
    for round in 0..3 {
        let (mut run, mut commit) = (0, 0);
        for n in 0..RUNS {
            let start = running();
            let mut txn = Txn::begin(&store, None);
            for _ in 0..RUN {
                let key = format!("key:{:012}", chance.below(100_000));
                txn.string_put(key.as_bytes(), &value, None).unwrap();
            }
            let middle = running();
            txn.commit(position(n)).unwrap();
            run += middle - start;
            commit += running() - middle;
        }
        let per = |time: u64| time / (RUNS * RUN);
        println!("round {round}: SET {} ns run + {} ns commit", per(run), per(commit));
        let start = running();
        for _ in 0..RUNS * RUN {
            let key = format!("key:{:012}", chance.below(100_000));
            let view = View::light(&store, 0);
            view.meta(key.as_bytes()).unwrap();
            view.string(key.as_bytes()).unwrap();
        }
        println!("round {round}: GET {} ns", per(running() - start));
    }
}

/// The bytes that this process has written, and its read calls.
fn io_counts() -> [u64; 2] {
    let text = std::fs::read_to_string("/proc/self/io").unwrap();
    ["wchar: ", "syscr: "]
        .map(|name| text.lines().find_map(|line| line.strip_prefix(name)).unwrap().parse().unwrap())
}

/// Writes 256 MB, and overwrites as much at random. The levels have a sixteenth of their usual size, as for 4 GB.
#[test]
#[ignore = "manual: a measurement"]
fn large_values_with_and_without_blob_files() {
    const DATA: u64 = 256_000_000;
    let mut chance = SeededRng::new(1);
    let noise = Vec::from_iter((0..2 << 20).map(|_| chance.below(256) as u8));
    for (size, blobs) in [(4000, "false"), (4000, "true"), (64_000, "false"), (64_000, "true")] {
        let ((dir, store), keys) = (new_store(), DATA / size);
        let options = [
            ("enable_blob_files", blobs),
            ("enable_blob_garbage_collection", blobs),
            ("min_blob_size", "1024"),
            ("target_file_size_base", "4194304"),
            ("max_bytes_for_level_base", "16777216"),
        ];
        for family in ["meta", "chunks"] {
            store.db().set_options_cf(store.db().cf_handle(family).unwrap(), &options).unwrap();
        }
        let [before, _] = io_counts();
        for number in 0..2 * keys {
            let key = if number < keys { number } else { chance.below(keys) };
            let value = &noise[chance.below(1 << 20) as usize..][..size as usize];
            commit(&store, |txn| txn.string_put(&key.to_be_bytes(), value, None));
            if number % (keys / 64) == 0 {
                store.flush().unwrap();
            }
        }
        store.flush().unwrap();
        store.db().wait_for_compact(&rocksdb::WaitForCompactOptions::default()).unwrap();
        store.forget_records();
        let [written, reads] = io_counts();
        for _ in 0..1000 {
            View::fixed(&store, 0).string(&chance.below(keys).to_be_bytes()).unwrap();
        }
        let files = std::fs::read_dir(dir.path().join("1")).unwrap().flatten();
        println!(
            "{size} bytes, blob files {blobs}: {:.1} written and {:.2} on disk per byte, {:.1} reads per GET",
            (written - before) as f64 / (2 * DATA) as f64,
            files.map(|file| file.metadata().unwrap().len()).sum::<u64>() as f64 / DATA as f64,
            (io_counts()[1] - reads) as f64 / 1000.0,
        );
    }
}
