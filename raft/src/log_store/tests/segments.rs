//! The log in segment files.

use std::collections::BTreeMap;
use std::fs;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

const SEGMENT: usize = 64 * 1024;

/// Small segments, and no entries in memory.
fn small(durability: Durability) -> Options {
    let spare_bytes = 4 * SEGMENT as u64;
    Options { write_buffer_bytes: SEGMENT, spare_bytes, cache_bytes: 0, durability, ..options() }
}

fn reopen(directory: &Path) -> Result<LogStore, OpenError> {
    LogStore::open(directory, small(Durability::Fsync))
}

fn create(directory: &Path, durability: Durability) -> LogStore {
    LogStore::open(directory, small(durability)).unwrap()
}

fn segments(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory.join("log")).unwrap().map(|file| file.unwrap());
    let files = files.filter(|file| file.file_name().to_string_lossy().starts_with("segment-"));
    let mut paths: Vec<_> = files.map(|file| file.path()).collect();
    paths.sort();
    paths
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// The approximate end of the records in a file that was never reused.
fn written(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte != 0).unwrap()
}

/// Appends entries one by one, each in a record of its own.
async fn append_each(log: &mut LogStore, indexes: std::ops::RangeInclusive<u64>, bytes: usize) {
    for index in indexes {
        log.blocking_append([entry(1, index, bytes)]).await.unwrap();
    }
}

/// What the log must hold.
#[derive(Default)]
struct Model {
    entries: BTreeMap<u64, Entry>,
    purged: Option<LogId>,
    vote: Option<Vote>,
    term: u64,
}

impl Model {
    fn last(&self) -> Option<LogId> {
        self.entries.last_key_value().map(|(_, entry)| entry.log_id).or(self.purged)
    }

    async fn step(&mut self, log: &mut LogStore, random: &mut StdRng) {
        let end = self.last().map_or(1, |last| last.index + 1);
        let start = self.entries.first_key_value().map_or(end, |(index, _)| *index);
        match random.random_range(0..20) {
            0 if start < end => {
                let since = random.random_range(start..end);
                log.truncate(self.entries[&since].log_id).await.unwrap();
                self.entries.split_off(&since);
                self.term += 1;
            }
            1 | 2 => {
                let index = random.random_range(start..end + 3);
                let upto = self.entries.get(&index).map_or(id(self.term, index), |entry| entry.log_id);
                log.purge(upto).await.unwrap();
                (self.entries, self.purged) = (self.entries.split_off(&(index + 1)), Some(upto));
            }
            3 => {
                self.term += 1;
                let vote = Vote::new_committed(self.term, 2);
                log.save_vote(&vote).await.unwrap();
                self.vote = Some(vote);
            }
            _ => {
                let most = [10, 500, 9000, 9000, 2 * SEGMENT][random.random_range(0..5)];
                let indexes = end..end + random.random_range(1..4);
                let entries: Vec<_> =
                    indexes.map(|at| entry(self.term, at, random.random_range(0..most))).collect();
                self.entries.extend(entries.iter().map(|entry| (entry.log_id.index, entry.clone())));
                log.blocking_append(entries).await.unwrap();
            }
        }
    }

    async fn check(&self, log: &mut LogStore, random: &mut StdRng) {
        let state = log.get_log_state().await.unwrap();
        assert_eq!((state.last_purged_log_id, state.last_log_id), (self.purged, self.last()));
        assert_eq!(log.current_vote(), self.vote);
        assert!(log.try_get_log_entries(..).await.unwrap().iter().eq(self.entries.values()));
        let end = self.last().map_or(1, |last| last.index + 1);
        let from = random.random_range(end.saturating_sub(30)..end);
        let to = random.random_range(from..=end);
        let expected = || self.entries.range(from..to).map(|(_, entry)| entry);
        assert!(log.try_get_log_entries(from..to).await.unwrap().iter().eq(expected()));
        if self.entries.contains_key(&from) && from < to {
            let limited = log.limited_get_log_entries(from, to).await.unwrap();
            assert!(!limited.is_empty() && limited.iter().eq(expected().take(limited.len())));
            assert!(limited.len() == 1 || limited.iter().map(window::size).sum::<usize>() <= 1000);
        }
    }
}

#[tokio::test]
async fn random_changes_survive_restarts() {
    for seed in 0..12 {
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let options = small(if seed % 3 == 0 { Durability::OsCache } else { Durability::Fsync });
        let (directory, mut model) = (tempfile::tempdir().unwrap(), Model::default());
        let mut log = LogStore::open(directory.path(), options.clone()).unwrap();
        let options = Options { data: Some(log.data()), ..options };
        for _ in 0..200 {
            model.step(&mut log, &mut random).await;
            // Closing writes nothing to segments, so it leaves what a killed process would.
            if random.random_range(0..25) == 0 {
                drop(log);
                log = LogStore::open(directory.path(), options.clone()).unwrap();
            }
            model.check(&mut log, &mut random).await;
        }
    }
}

#[tokio::test]
async fn a_torn_last_record_is_dropped_and_a_corrupt_earlier_one_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    append_each(&mut create(directory.path(), Durability::Fsync), 1..=10, 100).await;
    let torn = crash(directory.path());
    edit(&segments(torn.path()).pop().unwrap(), |bytes| {
        let end = written(bytes);
        bytes[end - 30..].fill(0);
    });
    let mut log = reopen(torn.path()).unwrap();
    assert_eq!(log.last_log_id(), Some(id(1, 9)));
    append(&mut log, 2, 10..=10).await;
    drop(log);
    let entries = reopen(torn.path()).unwrap().try_get_log_entries(9..).await.unwrap();
    assert_eq!(entries, [entry(1, 9, 100), entry(2, 10, 100)]);

    for at in [4096, 4096 + 9, 4096 + 700, 20] {
        let damaged = crash(directory.path());
        edit(&segments(damaged.path()).pop().unwrap(), |bytes| bytes[at] ^= 1);
        let error = reopen(damaged.path()).err().unwrap();
        assert!(matches!(error, OpenError::Damaged { .. }), "byte {at}: {error}");
    }
    // The last record too, if the extent knows that it was durable.
    edit(&segments(directory.path()).pop().unwrap(), |bytes| {
        let end = written(bytes);
        bytes[end - 30] ^= 1;
    });
    assert!(matches!(reopen(directory.path()), Err(OpenError::Cut { .. })));
}

#[tokio::test]
async fn a_new_segment_with_a_part_of_its_header_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    append_each(&mut create(directory.path(), Durability::Fsync), 1..=3, 100).await;
    // The next start creates a file.
    let next = crash(directory.path());
    drop(reopen(next.path()).unwrap());
    let new = segments(next.path()).pop().unwrap();
    let bytes = fs::read(&new).unwrap();
    let end = written(&bytes[..512]) + 1;
    for length in [0, 1, 5, end / 2, end - 4, end - 1, end, 511, 512, 4095] {
        let torn = crash(directory.path());
        let path = torn.path().join("log").join(new.file_name().unwrap());
        assert!(!path.exists());
        fs::write(path, &bytes[..length]).unwrap();
        let mut log = reopen(torn.path()).unwrap_or_else(|error| panic!("{length} bytes: {error}"));
        append(&mut log, 2, 4..=4).await;
        drop(log);
        assert_eq!(indexes(&mut reopen(torn.path()).unwrap()).await, [1, 2, 3, 4], "{length} bytes");
    }
}

#[tokio::test]
async fn unsynced_records_after_a_lost_one_never_come_back() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = create(directory.path(), Durability::OsCache);
    append_each(&mut log, 1..=10, 100).await;
    assert_eq!(log.writes_and_syncs().1, 0);
    drop(log);
    edit(&segments(directory.path()).pop().unwrap(), |bytes| {
        let middle = (4096 + written(bytes)) / 2;
        bytes[middle - 60] ^= 1;
    });
    let mut log = reopen(directory.path()).unwrap();
    assert_eq!(indexes(&mut log).await, [1, 2, 3, 4]);
    append(&mut log, 2, 5..=5).await;
    drop(log);
    assert_eq!(indexes(&mut reopen(directory.path()).unwrap()).await, [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn a_missing_truncated_or_foreign_segment_is_refused_and_a_corrupt_one_fails_reads() {
    let (directory, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    append_each(&mut create(directory.path(), Durability::Fsync), 0..=40, 5000).await;
    append_each(&mut create(other.path(), Durability::Fsync), 0..=0, 5000).await;
    let refusal = |damage: &dyn Fn(Vec<PathBuf>)| {
        let copy = crash(directory.path());
        damage(segments(copy.path()));
        reopen(copy.path()).err().unwrap().to_string()
    };
    for at in 0..4 {
        let error = refusal(&|files| fs::remove_file(&files[at]).unwrap());
        assert!(error.contains(&format!("segment {} is missing", at + 1)), "{error}");
        let error = refusal(&|files| edit(&files[at], |bytes| bytes.truncate(20)));
        assert!(error.contains(&format!("segment {} is missing", at + 1)), "{error}");
    }
    let error = refusal(&|files| edit(&files[1], |bytes| bytes.truncate(SEGMENT / 2)));
    assert!(error.contains("is truncated"), "{error}");
    let error = refusal(&|files| drop(fs::copy(&segments(other.path())[0], &files[0])));
    assert!(error.contains("come from different copies"), "{error}");

    edit(&segments(directory.path())[1], |bytes| bytes[SEGMENT / 2] ^= 1);
    let mut log = reopen(directory.path()).unwrap();
    assert_eq!(log.try_get_log_entries(..10).await.unwrap().len(), 10);
    let error = log.try_get_log_entries(..).await.unwrap_err().to_string();
    assert!(error.contains("segment-00000002 is damaged at byte"), "{error}");
}

#[tokio::test]
async fn purged_files_are_reused_up_to_a_bound_and_the_rest_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = create(directory.path(), Durability::Fsync);
    append_each(&mut log, 1..=200, 5000).await;
    assert!(segments(directory.path()).len() > 15);
    log.purge(id(1, 199)).await.unwrap();
    drop(log);
    let files = segments(directory.path());
    assert_eq!(files.len(), 1 + 4);
    let mut log = reopen(directory.path()).unwrap();
    for round in 0..10 {
        let first = 201 + round * 20;
        append_each(&mut log, first..=first + 19, 5000).await;
        log.purge(id(1, first + 18)).await.unwrap();
    }
    drop(log);
    assert_eq!(segments(directory.path()), files);
    assert_eq!(indexes(&mut reopen(directory.path()).unwrap()).await, [400]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_a_purge_overtakes_has_no_hole_and_no_error() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = create(directory.path(), Durability::Fsync);
    let mut reader = log.reader();
    let writing = tokio::spawn(async move {
        for first in (1..1000).step_by(20) {
            append_each(&mut log, first..=first + 19, 9000).await;
            log.purge(id(1, first + 10)).await.unwrap();
        }
    });
    while !writing.is_finished() {
        let entries = reader.try_get_log_entries(..).await.unwrap();
        assert!(entries.windows(2).all(|pair| pair[0].log_id.index + 1 == pair[1].log_id.index));
    }
    writing.await.unwrap();
}

#[tokio::test]
async fn a_recovery_replaces_and_extends_segments_offline() {
    for snapshot in [5, 50] {
        let directory = tempfile::tempdir().unwrap();
        append(&mut create(directory.path(), Durability::Fsync), 1, 1..=20).await;
        let log = reopen(directory.path()).unwrap();
        log.replace_offline(id(2, snapshot)).unwrap();
        log.append_offline(&entry(3, snapshot + 1, 10), &Vote::new(3, 2)).unwrap();
        drop(log);
        let mut log = reopen(directory.path()).unwrap();
        assert_eq!(
            (indexes(&mut log).await, log.current_vote()),
            (vec![snapshot + 1], Some(Vote::new(3, 2)))
        );
    }
}
