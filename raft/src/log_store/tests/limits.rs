//! The log just below, at and just above its size and count limits.

use super::*;
use crate::log_store::blocks::BLOCK;
use crate::log_store::reader::{ENTRIES_AT_ONCE, VERIFIED_ENTRIES};
use crate::log_store::segments::KEEP_BYTES;
use crate::log_store::writer::MAX_BATCH_BYTES;

fn blank(index: u64) -> Entry {
    Entry { log_id: id(1, index), payload: EntryPayload::Blank }
}

/// An entry whose frame has exactly `bytes` bytes.
fn sized(index: u64, bytes: usize) -> Entry {
    let with = |bytes| {
        let batch = adapter::Batch::piece(1, 1 << 30, 0, &vec![index as u8; bytes]);
        Entry { payload: EntryPayload::Normal(batch), ..blank(index) }
    };
    let entry = with(bytes - window::size(&with(0)));
    assert_eq!(window::size(&entry), bytes);
    entry
}

fn open_unsynced(directory: &Path, options: Options) -> LogStore {
    LogStore::open(directory, Options { durability: Durability::OsCache, ..options }).unwrap()
}

#[tokio::test]
async fn a_read_and_the_cache_hold_entries_up_to_their_limits() {
    let limit = options().max_append_bytes;
    for cache_bytes in [0, limit, 2 * limit] {
        for total in limit - 1..=limit + 1 {
            let directory = tempfile::tempdir().unwrap();
            let mut log = open_unsynced(directory.path(), Options { cache_bytes, ..options() });
            let entries = [sized(1, 400), sized(2, total - 400)];
            log.blocking_append(entries.clone()).await.unwrap();
            assert_eq!(log.cached().0 == 2, total <= cache_bytes);
            let expected = &entries[..if total <= limit { 2 } else { 1 }];
            assert_eq!(log.limited_get_log_entries(1, 3).await.unwrap(), expected, "{total} bytes");
            assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries);
        }
    }
}

#[tokio::test]
async fn a_membership_is_found_around_the_limit_of_one_read() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path());
    let members = openraft::Membership::new(vec![BTreeSet::from([1])], ());
    let change = Entry { payload: EntryPayload::Membership(members.clone()), ..blank(1) };
    log.blocking_append([change].into_iter().chain((2..=ENTRIES_AT_ONCE + 1).map(blank))).await.unwrap();
    for last in ENTRIES_AT_ONCE - 1..=ENTRIES_AT_ONCE + 1 {
        assert_eq!(log.reader().last_membership(0..last + 1).await.unwrap().as_ref(), Some(&members));
    }
}

#[tokio::test]
async fn a_corrupt_entry_is_found_around_the_limit_of_one_read() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open_unsynced(directory.path(), options());
    // Verification starts at index 0 even though the log starts later, and so in its second segment.
    let path = directory.path().join("log/segment-00000002");
    let mut last_bytes = Vec::new();
    for index in VERIFIED_ENTRIES - 3..VERIFIED_ENTRIES + 3 {
        log.blocking_append([blank(index)]).await.unwrap();
        last_bytes.push((index, std::fs::read(&path).unwrap().iter().rposition(|byte| *byte != 0).unwrap()));
    }
    assert!(log.reader().first_corrupt(|_| {}).is_none());
    for (index, offset) in last_bytes.drain(2..5).rev() {
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[offset] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(log.reader().first_corrupt(|_| {}).unwrap().0, index);
    }
}

#[tokio::test]
async fn entries_around_the_batch_and_buffer_limits_survive_a_restart() {
    for size in [KEEP_BYTES, MAX_BATCH_BYTES].into_iter().flat_map(|limit| limit - 1..=limit + 1) {
        let directory = tempfile::tempdir().unwrap();
        let mut log = open_unsynced(directory.path(), options());
        let (mut other, entries) = (log.clone(), [sized(1, size), blank(2)]);
        let [large, small] = entries.clone();
        tokio::try_join!(log.blocking_append([large]), other.blocking_append([small])).unwrap();
        drop((log, other));
        assert!(open(directory.path()).try_get_log_entries(..).await.unwrap() == entries, "{size} bytes");
    }
}

#[tokio::test]
async fn records_that_end_around_the_file_size_limit_survive_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open_unsynced(directory.path(), Options { write_buffer_bytes: 2 * BLOCK, ..options() });
    // A file has one block for records. The sweep covers any overhead up to 128 bytes per pair.
    let sizes = (BLOCK / 2 - 128..=BLOCK / 2)
        .step_by(append_file::ALIGNMENT)
        .flat_map(|second| [BLOCK, BLOCK / 2, second]);
    let entries: Vec<_> = (1..).zip(sizes).map(|(index, size)| sized(index, size)).collect();
    for entry in &entries {
        log.blocking_append([entry.clone()]).await.unwrap();
    }
    drop(log);
    assert!(open(directory.path()).try_get_log_entries(..).await.unwrap() == entries);
}
