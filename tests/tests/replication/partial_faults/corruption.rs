//! One flipped bit or bad block in a snapshot or the log.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::disk_fault::{Disk, DiskFault};
use tests::engine::{self, Engine};

use super::{metric, recover, wait_for_alarm, wait_for_no_alarm, wait_until_replaced, write_large};

const SCRUB: [(&str, &str); 1] = [("raft.scrub_interval", "1s")];
/// A value that the tests search for in the log files.
const MARKER: &str = "the-value-whose-bit-flips";

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn flip(path: &Path, at: usize) {
    let (file, mut byte) = (fs::File::options().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, at as u64).unwrap();
    file.write_all_at(&[byte[0] ^ 4], at as u64).unwrap();
    file.sync_all().unwrap();
}

/// The largest file with this extension, and its size.
pub(super) fn largest(directory: &Path, extension: &str) -> (PathBuf, u64) {
    let found =
        files(directory).into_iter().filter(|path| path.extension().is_some_and(|it| it == extension));
    let sized = found.filter_map(|path| fs::metadata(&path).ok().map(|file| (path, file.len())));
    sized.max_by_key(|(_, size)| *size).unwrap()
}

/// Flips a bit in the middle of the largest file with this extension.
pub(super) fn flip_largest(directory: &Path, extension: &str) {
    let (path, size) = largest(directory, extension);
    flip(&path, size as usize / 2);
}

fn flip_in_log(cluster: &Cluster, index: usize) {
    let (at, path) = find_in_log(cluster, index);
    flip(&path, at);
}

/// Finds [`MARKER`] in the segments.
fn find_in_log(cluster: &Cluster, index: usize) -> (usize, PathBuf) {
    let is_log = |path: &PathBuf| path.to_string_lossy().contains("/segment-");
    let found = files(&cluster.data_dir(index).join("log")).into_iter().filter(is_log).find_map(|path| {
        // The records are at the start of a preallocated file.
        let mut start = Vec::new();
        std::io::Read::read_to_end(
            &mut std::io::Read::take(fs::File::open(&path).unwrap(), 1 << 20),
            &mut start,
        )
        .unwrap();
        Some((start.windows(MARKER.len()).position(|bytes| bytes == MARKER.as_bytes())?, path))
    });
    found.unwrap()
}

fn write_marker(cluster: &Cluster) {
    cluster.run(0, "SET before yes");
    cluster.run(0, &format!("SET marked {MARKER}"));
    // The last block of the log is written again from memory, which would undo a flip there.
    cluster.run(0, &format!("SET padding {}", "x".repeat(8192)));
    (0..5).for_each(|_| cluster.run(0, "INCR after"));
    cluster.settle();
}

/// Restarts a node that exits, as its supervisor would, and checks that it is rebuilt and has kept its old files.
fn is_rebuilt(cluster: &mut Cluster, index: usize) {
    assert_eq!(cluster.wait_for_end(index), Some(1));
    cluster.launch(index);
    wait_until_replaced(cluster, index);
    cluster.assert_equal_when_settled();
    let mut entries = fs::read_dir(cluster.data_dir(index)).unwrap().map(Result::unwrap);
    let aside =
        entries.find(|entry| entry.file_name().to_string_lossy().starts_with("corrupt-")).unwrap().path();
    let storage = if cluster.nodes[index].engine.is_kiwi() { "index" } else { "data" };
    assert!(["identity", "log", storage].iter().all(|name| aside.join(name).exists()));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_corrupt_log_is_reported_at_once_and_rebuilt_only_when_the_others_are_a_majority() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_shipped(&[engine; 3], &SCRUB);
        write_marker(&cluster);
        cluster.kill(2);
        flip_in_log(&cluster, 1);
        assert!(wait_for_alarm(&cluster, 0, 1, "corrupt").starts_with("the log"));
        let scrubs = metric(&cluster, 1, "raft_proxy_scrubs_total");
        wait_for("another scrub", || metric(&cluster, 1, "raft_proxy_scrubs_total") > scrubs);
        cluster.run(cluster.leader(), "SET during yes");
        cluster.launch(2);
        is_rebuilt(&mut cluster, 1);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_node_that_cannot_open_its_corrupt_log_is_rebuilt_at_the_next_start() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_shipped(&[engine; 3], &[]);
        write_marker(&cluster);
        cluster.kill(1);
        flip_in_log(&cluster, 1);
        cluster.launch(1);
        is_rebuilt(&mut cluster, 1);
        assert_eq!(cluster.get(1, "marked").as_deref(), Some(MARKER));
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_log_with_a_bad_block_is_rebuilt_after_a_scrub_or_a_start() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &SCRUB).with_shipped_config("");
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    write_marker(&cluster);
    for (index, restarts) in [(1, true), (2, false)] {
        if restarts {
            cluster.kill(index);
        }
        let (at, path) = find_in_log(&cluster, index);
        let _block = disks[index].break_block(&path, at as u64);
        if restarts {
            cluster.launch(index);
        }
        is_rebuilt(&mut cluster, index);
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_corrupt_snapshot_that_cannot_be_sent_is_recreated() {
    // This storage's snapshots are dumps.
    let mut cluster = Cluster::start_shipped(&[Engine::Redb; 3], &[("raft.keep_entries", "2")]);
    cluster.kill(2);
    let leader = cluster.leader();
    let before = cluster.status(leader).unwrap().last_log;
    write_large(&cluster, leader, 8);
    cluster.settle();
    for index in 0..2 {
        cluster.run(index, "SAVE");
        wait_for("the purge", || cluster.status(index).unwrap().purged > before + 1);
        flip_largest(&cluster.data_dir(index).join("snapshots"), "snap");
    }
    cluster.launch(2);
    cluster.leader();
    cluster.assert_equal_when_settled();
    (0..3).for_each(|index| wait_for_no_alarm(&cluster, index));
    assert!((0..2).any(|index| cluster.log(index).contains("the snapshot: malformed")));
}

/// openraft ignores the trigger, and the recreated snapshot has the position of the corrupt one.
#[test]
#[ignore = "make test-all: fault injection"]
fn a_snapshot_that_becomes_due_while_another_is_recreated_is_taken() {
    let settings = [SCRUB[0], ("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "2")];
    // This storage's snapshots are dumps, so writes continue while one is stalled.
    let mut cluster = Cluster::prepare(&[Engine::Redb], &settings);
    let disks = Disk::give_all(&mut cluster);
    cluster.form();
    write_large(&cluster, 0, 1);
    cluster.run(0, "SAVE");
    let (saved, term) = cluster.status(0).map(|status| (status.snapshot, status.term)).unwrap();

    // Only an unfinished dump has this prefix.
    disks[0].inject(DiskFault::Stalled, &format!("/snapshots/{saved}-{term}-"));
    flip_largest(&cluster.data_dir(0).join("snapshots"), "snap");
    wait_for("the second dump", || cluster.log(0).matches("snapshot_begun").count() >= 2);
    write_large(&cluster, 0, 8);
    cluster.wait_for_log(0, "the log has grown");
    // The Raft core handles this write after the trigger.
    cluster.run(0, "SET after yes");
    assert_eq!(cluster.status(0).unwrap().snapshot, saved);

    disks[0].heal();
    wait_for("the purge", || cluster.status(0).unwrap().purged > saved);
}

/// `is_flushed`: the storage holds the entries that the log loses. `restarts`: the corrupt record is not in the newest
/// file.
fn recovers_with_a_corrupt_log(is_flushed: bool, restarts: bool) {
    let mut cluster = Cluster::start(&[Engine::Embedded]);
    write_marker(&cluster);
    if is_flushed {
        cluster.stop(0)
    } else {
        cluster.kill(0)
    }
    if restarts {
        cluster.launch_all();
        cluster.run(0, "SET restarted yes");
        cluster.kill(0);
    }
    if !is_flushed {
        fs::remove_dir_all(cluster.data_dir(0).join("data")).unwrap();
    }
    flip_in_log(&cluster, 0);
    recover(&mut cluster, 0);
    assert_eq!(cluster.get(0, "before").as_deref(), Some("yes"));
    assert_eq!(cluster.get(0, "after").as_deref(), is_flushed.then_some("5"));
    assert_eq!(cluster.get(0, "restarted").is_some(), restarts && is_flushed);
    assert_eq!(ask::<u64>(&mut cluster.connect(0), "INCR recovered"), Ok(1));
    cluster.kill(0);
    cluster.launch_all();
    assert_eq!(cluster.get(0, "recovered").as_deref(), Some("1"));
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_last_survivor_is_recovered_up_to_the_corruption_in_its_log() {
    recovers_with_a_corrupt_log(false, false);
    recovers_with_a_corrupt_log(false, true);
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_last_survivor_keeps_what_its_storage_has_beyond_the_corruption() {
    recovers_with_a_corrupt_log(true, false);
    recovers_with_a_corrupt_log(true, true);
}
