//! The Raft log on a simulated disk. A change can be read at once, and is durable when a later sync completes.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use raft::boxed::Boxed;
use raft::codec::{decode_entry, encode_entry};
use raft::data_id::DataId;
use raft::log_store::OpenError;
use raft::log_store::device::{Change, Device, DiskError, DiskResult, Recovered};
use raft::types::{Entry, LogId, Vote};
use tokio::time::sleep;

use super::disk::{Disk, create_directory};
use crate::lock;

/// The unit that a crash keeps or loses.
#[derive(Clone)]
enum Record {
    Entry(LogId, Bytes),
    Vote(Vote),
    Committed(LogId),
    Truncate(u64),
    Purge(LogId),
}

#[derive(Clone, Default)]
struct Content {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, (LogId, Bytes)>,
}

impl Content {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Entry(id, bytes) => drop(self.entries.insert(id.index, (id, bytes))),
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Committed(id) => self.committed = Some(id),
            Record::Truncate(since) => drop(self.entries.split_off(&since)),
            Record::Purge(id) => {
                (self.entries, self.purged) = (self.entries.split_off(&(id.index + 1)), Some(id))
            }
        }
    }
}

/// The in-memory image of one log.
#[derive(Clone, Default)]
pub(crate) struct Image {
    data: Option<DataId>,
    durable: Content,
    unsynced: VecDeque<Record>,
    /// The durable content plus the unsynced records.
    cached: Content,
    /// Whether a write has failed since the log was opened.
    has_failed: bool,
    is_syncing: bool,
}

impl Image {
    pub(super) fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    /// The term of the last vote that was written, synced or not.
    pub(crate) fn term(&self) -> u64 {
        self.cached.vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// The last entry that was written or purged, synced or not.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.cached.entries.values().next_back().map(|(id, _)| *id).or(self.cached.purged)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Simulates a crash that keeps the first `kept` unsynced records.
    pub(super) fn crash(&mut self, kept: usize) {
        self.unsynced.truncate(kept);
        self.persist();
        (self.cached, self.has_failed) = (self.durable.clone(), false);
    }

    /// Whether the log has entries that survive any crash.
    pub(crate) fn has_entries(&self) -> bool {
        self.durable.entries.keys().any(|index| self.cached.entries.contains_key(index))
    }

    /// Removes the last third of the entries of a closed log.
    pub(crate) fn cut(&mut self) {
        (0..self.durable.entries.len().div_ceil(3)).for_each(|_| drop(self.durable.entries.pop_last()));
        self.crash(0);
    }

    /// Flips a bit in the last entry of a closed log.
    pub(crate) fn flip_bit(&mut self) {
        if let Some((_, bytes)) = self.durable.entries.values_mut().next_back() {
            let mut flipped = bytes.to_vec();
            flipped[bytes.len() / 2] ^= 1;
            *bytes = flipped.into();
        }
        self.crash(0);
    }

    fn write(&mut self, record: Record) {
        self.cached.apply(record.clone());
        self.unsynced.push_back(record);
    }

    fn persist(&mut self) {
        self.unsynced.drain(..).for_each(|record| self.durable.apply(record));
        self.is_syncing = false;
    }
}

struct Log {
    path: PathBuf,
    disk: Arc<Disk>,
    image: Arc<Mutex<Image>>,
}

pub(super) fn open(disk: &Arc<Disk>, path: &Path) -> Result<(Box<dyn Device>, Recovered), OpenError> {
    let unusable =
        |error: std::io::Error| OpenError::Other { path: path.to_owned(), reason: error.to_string() };
    if create_directory(path).map_err(unusable)? {
        *lock(&disk.log) = Arc::default();
    }
    let log = Log { path: path.to_owned(), disk: Arc::clone(disk), image: Arc::clone(&lock(&disk.log)) };
    let recovered = disk.with_log(|image| {
        let Content { vote, committed, purged, ref entries } = image.cached;
        let bytes = entries.values().map(|(_, bytes)| bytes.len() as u64).sum();
        Recovered { data: image.data, vote, committed, purged, last: image.last(), bytes }
    });
    // Verify the last entry, as the real log does on open.
    let end = recovered.last.map_or(0, |last| last.index);
    let damaged = |error: DiskError| OpenError::Damaged { path: path.to_owned(), reason: error.to_string() };
    log.read(end..end + 1, usize::MAX).map_err(damaged)?;
    Ok((Box::new(log), recovered))
}

impl Device for Log {
    fn path(&self) -> &Path {
        &self.path
    }

    fn claim(&self, data: DataId) -> Result<(), OpenError> {
        let mut image = lock(&self.image);
        image.data = Some(data);
        sync(&self.disk, &mut image);
        Ok(())
    }

    fn write(&self, changes: &[Change<'_>], sync: bool) -> DiskResult<()> {
        let mut image = lock(&self.image);
        if self.disk.condition.borrow().is_full {
            image.has_failed = true;
            return Err(DiskError::Segments("No space left on device".to_owned()));
        }
        for change in changes {
            match change {
                Change::Append(entries) => entries.iter().for_each(|entry| image.write(encode(entry))),
                Change::Vote(vote) => image.write(Record::Vote(*vote)),
                Change::Committed(id) => image.write(Record::Committed(*id)),
                Change::Truncate(since) => image.write(Record::Truncate(*since)),
                Change::Purge(upto) => image.write(Record::Purge(*upto)),
            }
        }
        image.is_syncing = sync;
        Ok(())
    }

    fn sync(&self) -> DiskResult<()> {
        lock(&self.image).is_syncing = true;
        Ok(())
    }

    fn completion(&self) -> Option<Boxed<'static, ()>> {
        if !lock(&self.image).is_syncing {
            return None;
        }
        let (delay, access) = (self.disk.condition.borrow().delay, self.disk.access());
        let (disk, image) = (Arc::clone(&self.disk), Arc::clone(&self.image));
        Some(Box::pin(async move {
            sleep(delay).await;
            access.await;
            sync(&disk, &mut lock(&image));
        }))
    }

    fn read(&self, indexes: Range<u64>, max_bytes: usize) -> DiskResult<Vec<Entry>> {
        let (image, mut entries, mut used) = (lock(&self.image), Vec::new(), 0);
        for (index, (_, bytes)) in image.cached.entries.range(indexes.start..indexes.end.max(indexes.start)) {
            used += bytes.len();
            if used > max_bytes && !entries.is_empty() {
                break;
            }
            let entry = decode_entry(&mut bytes.clone());
            entries
                .push(entry.map_err(|error| DiskError::Entry { index: *index, reason: error.to_string() })?);
        }
        Ok(entries)
    }
}

fn sync(disk: &Disk, image: &mut Image) {
    image.persist();
    let last = image.durable.entries.keys().next_back();
    disk.synced_upto.fetch_max(last.copied().unwrap_or(0), Ordering::Relaxed);
}

fn encode(entry: &Entry) -> Record {
    let mut bytes = BytesMut::new();
    encode_entry(entry, &mut bytes);
    Record::Entry(entry.log_id, bytes.freeze())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_crash_keeps_a_vote_only_once_its_sync_has_completed() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Arc::new(Disk::new(directory.path().to_owned(), Duration::from_millis(5), 1));
        let path = directory.path().join("log");
        for (sync, completes, kept) in [(false, true, false), (true, false, false), (true, true, true)] {
            let (log, _) = open(&disk, &path).unwrap();
            log.write(&[Change::Vote(Vote::new(7, 1))], sync).unwrap();
            if let Some(completion) = log.completion().filter(|_| completes) {
                completion.await;
            }
            disk.with_log(|image| image.crash(0));
            assert_eq!(open(&disk, &path).unwrap().1.vote.is_some(), kept);
        }
    }
}
