//! Logs in the old formats, built here from their descriptions. `tests/stored` has logs that the releases wrote.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::BytesMut;
use openraft::storage::RaftLogStorage;
use openraft::{CommittedLeaderId, EntryPayload, RaftLogReader};
use rocksdb::{DB, WriteBatch};
use serde::Serialize;
use tempfile::TempDir;

use super::database::{Database, FAMILIES};
use super::open_log;
use crate::codec::encode_entry;
use crate::data_id::DataId;
use crate::log_store::device::Change;
use crate::log_store::segments::{Segments, State};
use crate::log_store::{LogStore, OpenError, Options};
use crate::types::{Entry, LogId, Vote};

const DATA: DataId = DataId(5);

fn options() -> Options {
    Options { write_buffer_bytes: 64 << 10, ..Options::new(1, &conf::Raft::default()) }
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 2), index)
}

fn entries(term: u64, indexes: RangeInclusive<u64>) -> Vec<Entry> {
    let payload =
        |index| EntryPayload::Normal(adapter::Batch::piece(1, 1 << 30, index, &[index as u8; 9000]));
    indexes.map(|index| Entry { log_id: id(term, index), payload: payload(index) }).collect()
}

/// A data directory, and the open database of its log.
struct Old {
    db: DB,
    directory: TempDir,
}

impl Old {
    fn new(format: u32) -> Self {
        let (directory, mut options) = (tempfile::tempdir().unwrap(), rocksdb::Options::default());
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let old =
            Self { db: DB::open_cf(&options, directory.path().join("log"), FAMILIES).unwrap(), directory };
        old.set("format", &format);
        if format > 1 {
            old.set("data", &DATA);
        }
        old
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    fn set(&self, key: &str, value: &impl Serialize) {
        self.db.put_cf(self.db.cf_handle("meta").unwrap(), key, postcard::to_vec(value).unwrap()).unwrap();
    }

    fn batch(&self, entries: &[Entry]) -> WriteBatch {
        let mut batch = WriteBatch::default();
        for entry in entries {
            let mut frame = BytesMut::new();
            encode_entry(entry, &mut frame);
            batch.put_cf(self.db.cf_handle("entries").unwrap(), entry.log_id.index.to_be_bytes(), frame);
        }
        batch
    }

    fn append(&self, entries: &[Entry]) {
        self.db.write(self.batch(entries)).unwrap();
    }

    /// A journal file with a record for each entry, numbered like its index.
    fn journal(&self, kept: u64, entries: &[Entry], is_synced: bool) -> Vec<u8> {
        let first = entries[0].log_id.index;
        let mut file = [&b"KRJL\x01\0\0\0"[..], &DATA.0.to_le_bytes()].concat();
        file.extend([first, first - 1, kept].into_iter().flat_map(u64::to_le_bytes));
        file.extend(crc32c::crc32c(&file).to_le_bytes());
        file.resize(4096, 0);
        for entry in entries {
            let (number, batch) = (entry.log_id.index, self.batch(std::slice::from_ref(entry)));
            let mut head = [&b"KRjr"[..], &(batch.data().len() as u32).to_le_bytes()].concat();
            head.extend(
                [number, if is_synced { number - 1 } else { 0 }].into_iter().flat_map(u64::to_le_bytes),
            );
            let crc = crc32c::crc32c(&[&DATA.0.to_le_bytes(), &head[..], batch.data()].concat());
            file.extend([&head[..], &crc.to_le_bytes(), batch.data()].concat());
            file.resize(file.len().next_multiple_of(8), 0);
        }
        file
    }

    fn close(self) -> TempDir {
        self.directory
    }
}

async fn content(directory: &Path) -> Vec<Entry> {
    open_log(directory, options()).unwrap().try_get_log_entries(..).await.unwrap()
}

fn refusal(directory: &Path) -> String {
    open_log(directory, options()).err().unwrap().to_string()
}

#[tokio::test]
async fn a_log_in_the_database_keeps_its_entries_and_state_and_is_converted_once() {
    for format in [1, 2] {
        let old = Old::new(format);
        old.append(&entries(1, 6..=40));
        old.set("vote", &Vote::new(3, 2));
        old.set("committed", &id(1, 30));
        old.set("purged", &id(1, 5));
        let directory = old.close();
        let data = open_log(directory.path(), options()).unwrap().data();
        assert!(format == 1 || data == DATA);
        let mut log = LogStore::open(directory.path(), Options { data: Some(data), ..options() }).unwrap();
        assert_eq!((log.current_vote(), log.committed()), (Some(Vote::new(3, 2)), Some(id(1, 30))));
        assert_eq!(log.get_log_state().await.unwrap().last_purged_log_id, Some(id(1, 5)));
        assert!(log.try_get_log_entries(..).await.unwrap() == entries(1, 6..=40));
        let database = Database::open(&directory.path().join("log")).unwrap();
        assert_eq!((database.meta::<u32>("format"), database.meta("data")), (Ok(Some(4)), Ok(Some(data))));
        assert_eq!(database.has_entries(), Ok(false));
    }
}

#[tokio::test]
async fn segments_continue_the_database_and_override_it() {
    // The segments may have truncated entries of the database, or purged them all.
    for (purged, first) in [(2, 11), (2, 7), (15, 11)] {
        let old = Old::new(4);
        old.append(&entries(1, 0..=10));
        let state = State { end: 11, ..State::default() };
        let mut segments = Segments::create(&old.path(), Arc::default(), DATA, state, &options()).unwrap();
        let newer = entries(2, first..=600);
        let mut expected = [entries(1, 0..=first - 1), newer.clone()].concat();
        let upto = expected.drain(..=purged).next_back().unwrap().log_id;
        let changes = [Change::Truncate(first), Change::Append(&newer), Change::Purge(upto)];
        segments.write(&changes, true).unwrap();
        assert!(content(old.close().path()).await == expected, "{purged} and {first}");
    }
}

#[test]
fn segments_without_the_database_that_held_their_first_entries_are_refused() {
    let old = Old::new(4);
    old.append(&entries(1, 0..=10));
    Segments::create(&old.path(), Arc::default(), DATA, State { end: 11, ..State::default() }, &options())
        .unwrap();
    let directory = old.close();
    fs::remove_file(directory.path().join("log/CURRENT")).unwrap();
    assert!(refusal(directory.path()).contains("its first entries are missing"));
}

#[tokio::test]
async fn the_journal_is_replayed_up_to_a_torn_record_and_refused_at_a_corrupt_one() {
    let with_journal = |is_synced, edit: &dyn Fn(&mut Vec<u8>)| {
        let old = Old::new(3);
        old.append(&entries(1, 0..=3));
        let mut newer = old.journal(3, &entries(1, 7..=10), is_synced);
        edit(&mut newer);
        fs::write(old.path().join("journal-0"), newer).unwrap();
        fs::write(old.path().join("journal-1"), old.journal(0, &entries(1, 1..=6), is_synced)).unwrap();
        old.close()
    };
    assert!(content(with_journal(true, &|_| {}).path()).await == entries(1, 0..=10));
    let flip_second = |file: &mut Vec<u8>| file[4096 + 14_000] ^= 1;
    assert!(content(with_journal(false, &flip_second).path()).await == entries(1, 0..=7));
    let corrupt = with_journal(true, &flip_second);
    assert!(refusal(corrupt.path()).contains("record 0x8 of its journal is damaged"));
    let recovered = open_log(corrupt.path(), Options { accepts_losses: true, ..options() }).unwrap();
    assert_eq!(recovered.last_log_id(), Some(id(1, 7)));
    assert!(
        refusal(with_journal(true, &|file| file[9] ^= 1).path()).contains("header of journal-0 is damaged")
    );
    // A part of a header counts as no file.
    for length in [0, 1, 48, 51] {
        assert!(content(with_journal(true, &|file| file.truncate(length)).path()).await == entries(1, 0..=6));
    }
    assert!(refusal(Old::new(3).close().path()).contains("its journal is missing"));
}

#[test]
fn a_corrupt_entry_is_named_and_the_log_is_left_as_it_is() {
    let old = Old::new(2);
    old.append(&entries(1, 0..=9));
    let family = old.db.cf_handle("entries").unwrap();
    let mut frame = old.db.get_cf(family, 4u64.to_be_bytes()).unwrap().unwrap();
    frame[40] ^= 1;
    old.db.put_cf(family, 4u64.to_be_bytes(), frame).unwrap();
    let directory = old.close();
    assert!(refusal(directory.path()).contains("entry 4: the entry is damaged"));
    assert!(!directory.path().join("log/converting").exists());
    assert_eq!(Database::open(&directory.path().join("log")).unwrap().meta::<u32>("format"), Ok(Some(2)));
}

#[test]
fn a_newer_format_is_not_reported_as_corruption() {
    let directory = Old::new(5).close();
    let error = open_log(directory.path(), options()).err().unwrap();
    assert_eq!(error, OpenError::Format { path: directory.path().join("log"), found: 5, known: 4 });
}

#[test]
fn a_new_log_gets_the_database_that_the_previous_release_needs_and_is_locked() {
    let directory = tempfile::tempdir().unwrap();
    let (log, path) = (open_log(directory.path(), options()).unwrap(), directory.path().join("log"));
    assert_eq!(open_log(directory.path(), options()).err(), Some(OpenError::Locked { path: path.clone() }));
    let database = Database::open(&path).unwrap();
    assert_eq!((database.meta::<u32>("format"), database.meta("data")), (Ok(Some(4)), Ok(Some(log.data()))));
}
