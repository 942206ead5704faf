//! A missing, swapped or truncated log is not mistaken for a new log or for a torn write.

use super::*;

/// Like `crash`, but also copies the extent file.
fn crash_with_extent(data_dir: &Path) -> tempfile::TempDir {
    let copy = crash(data_dir);
    std::fs::copy(extent::path(data_dir), extent::path(copy.path())).unwrap();
    copy
}

/// Opens a log that must have this data ID.
fn open_named(directory: &Path, data: DataId) -> Result<LogStore, OpenError> {
    LogStore::open(directory, Options { data: Some(data), ..options() })
}

#[tokio::test]
async fn a_truncated_segment_is_not_mistaken_for_a_torn_write() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path());
    for index in 1..=30 {
        append(&mut log, 1, index..=index).await;
    }
    let crashed = crash_with_extent(directory.path());
    assert_eq!(indexes(&mut open_named(crashed.path(), log.data()).unwrap()).await.len(), 30);
    let crashed = crash_with_extent(directory.path());
    let (path, bytes, end) = segment(crashed.path());
    // A file that ends within a block would be reported as damaged.
    std::fs::write(path, &bytes[..end / 4096 * 4096]).unwrap();
    let before = std::fs::read(extent::path(crashed.path())).unwrap();
    for _ in 0..2 {
        let error = open_named(crashed.path(), log.data()).err().unwrap();
        assert!(matches!(error, OpenError::Cut { .. }), "{error}");
        assert!(error.to_string().contains("but this node had index 30 and a vote of term 0"), "{error}");
    }
    assert_eq!(std::fs::read(extent::path(crashed.path())).unwrap(), before);
    // With `accepts_losses` the rest of the log opens, and counts as complete from then on.
    let accepting = Options { accepts_losses: true, data: Some(log.data()), ..options() };
    drop(LogStore::open(crashed.path(), accepting).unwrap());
    open_named(crashed.path(), log.data()).unwrap();
}

#[tokio::test]
async fn a_log_that_lost_its_vote_alone_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path());
    append(&mut log, 1, 1..=3).await;
    let older = crash(directory.path());
    log.save_vote(&Vote::new(7, 2)).await.unwrap();
    std::fs::copy(extent::path(directory.path()), extent::path(older.path())).unwrap();
    let error = open_named(older.path(), log.data()).err().unwrap();
    assert!(matches!(error, OpenError::Cut { .. }), "{error}");
}

#[tokio::test]
async fn a_missing_emptied_or_swapped_log_is_refused_and_not_recreated() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path());
    append(&mut log, 1, 1..=3).await;
    let data = log.data();
    let gone = tempfile::tempdir().unwrap();
    std::fs::copy(extent::path(directory.path()), extent::path(gone.path())).unwrap();
    let path = gone.path().join("log");
    assert_eq!(open_named(gone.path(), data).err().unwrap(), OpenError::Lost { path: path.clone() });
    assert!(!path.exists());
    std::fs::create_dir(&path).unwrap();
    assert_eq!(open_named(gone.path(), data).err().unwrap(), OpenError::Lost { path: path.clone() });
    // Another node's log.
    let other = tempfile::tempdir().unwrap();
    drop(open(other.path()));
    std::fs::remove_dir(&path).unwrap();
    copy_log(other.path(), gone.path());
    let error = open_named(gone.path(), data).err().unwrap();
    assert!(matches!(error, OpenError::Foreign { expected, .. } if expected == data), "{error}");
    // A log without its extent file.
    let crashed = crash(directory.path());
    let error = open_named(crashed.path(), data).err().unwrap();
    assert!(error.to_string().contains("log-extent is missing"), "{error}");
}

#[tokio::test]
async fn a_crash_around_a_truncation_or_a_purge_is_no_loss() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = open(directory.path());
    append(&mut log, 1, 1..=20).await;
    log.truncate(id(1, 11)).await.unwrap();
    let crashed = crash_with_extent(directory.path());
    assert_eq!(open_named(crashed.path(), log.data()).unwrap().last_log_id(), Some(id(1, 10)));
    // The extent has been lowered, but the entries are not truncated yet.
    let reach = log.shared.extent().reach();
    append(&mut log, 2, 11..=15).await;
    log.shared.extent().set(reach).unwrap();
    let crashed = crash_with_extent(directory.path());
    assert_eq!(open_named(crashed.path(), log.data()).unwrap().last_log_id(), Some(id(2, 15)));
    log.purge(id(3, 50)).await.unwrap();
    assert_eq!(log.shared.extent().reach().end, 51);
    let crashed = crash_with_extent(directory.path());
    assert_eq!(open_named(crashed.path(), log.data()).unwrap().last_log_id(), Some(id(3, 50)));
}

#[tokio::test]
async fn the_extent_records_only_synced_entries() {
    let directory = tempfile::tempdir().unwrap();
    let os_cache = Options { durability: Durability::OsCache, ..options() };
    let mut log = LogStore::open(directory.path(), os_cache).unwrap();
    append(&mut log, 1, 1..=5).await;
    assert_eq!(log.shared.extent().reach().end, 0);
    log.save_vote(&Vote::new(3, 2)).await.unwrap();
    assert_eq!(log.shared.extent().reach().end, 6);
}
