//! Reads entries from the in-memory window, falling back to disk.

use std::fmt::Debug;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::{AnyError, EntryPayload, OptionalSend, RaftLogReader, StorageIOError};
use tokio::sync::watch;

use super::core::Core;
use super::device::DiskError;
use super::window::{self, Cursor};
use crate::disk_space::DiskSpace;
use crate::types::{Entry, LogId, NodeId, Peer, StorageError, StoredMembership};
use crate::{TypeConfig, host};

const UNBOUNDED: usize = usize::MAX;
/// The number of entries per step when searching backwards for a membership.
pub(super) const ENTRIES_AT_ONCE: u64 = 1024;
/// The maximum number of entries per read when verifying the log.
pub(super) const VERIFIED_ENTRIES: u64 = 1 << 16;

type Membership = openraft::Membership<NodeId, Peer>;

/// Reads the log concurrently with its writer. Cheap to clone.
#[derive(Clone)]
pub struct LogReader {
    shared: Arc<Core>,
    cursor: Option<Cursor>,
}

impl LogReader {
    pub(super) fn new(shared: Arc<Core>) -> Self {
        Self { shared, cursor: None }
    }

    /// A reader that follows the end of the log. The entries from its last limited read on stay in memory, if they fit.
    pub(crate) fn following(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), cursor: Some(self.shared.window().add_cursor()) }
    }

    /// The state of the log's disk.
    pub(crate) fn space(&self) -> &DiskSpace {
        &self.shared.space
    }

    pub(crate) fn node_id(&self) -> NodeId {
        self.shared.options.node_id
    }

    /// Records the applied index and the membership at that index.
    pub(crate) fn applied(&self, index: u64, members: &StoredMembership) {
        self.shared.early.applied(index, members);
        self.shared.window().set_applied(index);
    }

    /// Subscribes to appends. An entry can be read as soon as it is announced, before it is durable.
    pub(crate) fn appends(&self) -> watch::Receiver<()> {
        self.shared.appends.subscribe()
    }

    /// All entries after `index`. `None` if they are not all in memory, exceed `max_bytes`, or the log ends earlier.
    pub(crate) fn cached_tail(&self, index: u64, max_bytes: usize) -> Option<Vec<Entry>> {
        let (window, mut total) = (self.shared.window(), 0);
        let count = window.last?.index.checked_sub(index)?;
        let (_, entries) = window.read(index + 1..u64::MAX, |bytes| {
            total += bytes;
            total <= max_bytes
        });
        (entries.len() as u64 == count).then_some(entries)
    }

    /// The first index that is not purged.
    pub(crate) fn first_index(&self) -> u64 {
        self.shared.window().purged.map_or(0, |purged| purged.index + 1)
    }

    /// The log id of the entry at `index`, if there is one.
    pub(crate) async fn log_id(&self, index: u64) -> Result<Option<LogId>, StorageError> {
        let cached = self.shared.window().log_id(index);
        if cached.is_some() {
            return Ok(cached);
        }
        let entries = self.read(index..index + 1, UNBOUNDED).await?;
        Ok(entries.first().map(|entry| entry.log_id))
    }

    /// The fingerprint of the entry at `index`, if it can be read.
    pub(crate) async fn fingerprint(&self, index: u64) -> Option<u64> {
        let entries = self.read(index..index.saturating_add(1), UNBOUNDED).await.ok()?;
        entries.first().map(crate::history::fingerprint)
    }

    /// Reads every entry from disk, and returns the first that is corrupt. Calls `pace` with the size of each read.
    /// Blocking.
    pub(crate) fn first_corrupt(&self, mut pace: impl FnMut(usize)) -> Option<(u64, DiskError)> {
        let end = self.shared.window().durable_upto() + 1;
        let (mut next, mut width) = (0, VERIFIED_ENTRIES);
        while next < end {
            let truncations = self.shared.counters.truncations.load(Ordering::Acquire);
            let first = next.max(self.first_index());
            next = match self
                .shared
                .disk
                .read(first..end.min(first + width), self.shared.options.max_append_bytes)
            {
                Ok(entries) => {
                    pace(entries.iter().map(window::size).sum());
                    entries.last().map_or(first + width, |last| last.log_id.index + 1)
                }
                // The files may have changed under the read.
                Err(_) if truncations != self.shared.counters.truncations.load(Ordering::Acquire) => first,
                Err(error) if width == 1 => return Some((first, error)),
                Err(_) => {
                    width /= 2;
                    first
                }
            };
        }
        None
    }

    /// The last membership entry in a range. `None` if there is none or it has been purged.
    pub(crate) async fn last_membership(
        &self,
        indexes: Range<u64>,
    ) -> Result<Option<Membership>, StorageError> {
        let mut end = indexes.end;
        let first = indexes.start.max(self.first_index());
        while end > first {
            let start = end.saturating_sub(ENTRIES_AT_ONCE).max(first);
            let (mut next, mut found) = (start, None);
            while next < end {
                let entries = self.read(next..end, self.shared.options.max_append_bytes).await?;
                next = entries.last().map_or(end, |last| last.log_id.index + 1);
                for entry in entries {
                    if let EntryPayload::Membership(membership) = entry.payload {
                        found = Some(membership);
                    }
                }
            }
            if found.is_some() {
                return Ok(found);
            }
            end = start;
        }
        Ok(None)
    }

    /// Reads up to `max_bytes` of entries, and always at least one. A bounded read does not combine entries from disk
    /// and memory: the caller requests the rest separately.
    async fn read(&self, indexes: Range<u64>, max_bytes: usize) -> Result<Vec<Entry>, StorageError> {
        if indexes.is_empty() {
            return Ok(Vec::new());
        }
        let (on_disk_before, cached) = self.shared.window().read(indexes.clone(), budget(max_bytes));
        if on_disk_before <= indexes.start {
            return Ok(cached);
        }
        let mut entries = self.read_disk(indexes.start..on_disk_before, max_bytes).await?;
        if max_bytes == UNBOUNDED || entries.is_empty() {
            entries.extend(cached);
        }
        Ok(entries)
    }

    async fn read_disk(&self, indexes: Range<u64>, max_bytes: usize) -> Result<Vec<Entry>, StorageError> {
        let start = indexes.start;
        let failed = |error: AnyError| StorageError::from(StorageIOError::read_log_at_index(start, error));
        let shared = Arc::clone(&self.shared);
        let read = host::spawn_blocking(move || shared.disk.read(indexes, max_bytes)).await;
        let read = read.map_err(|error| failed(AnyError::new(&error)))?;
        read.map_err(|error| {
            self.shared.is_corrupt.fetch_or(error.is_corruption(), Ordering::AcqRel);
            failed(AnyError::error(error))
        })
    }
}

/// Returns a predicate that accepts the first size, and further sizes while their sum is at most `max_bytes`.
pub(super) fn budget(max_bytes: usize) -> impl FnMut(usize) -> bool + Send + 'static {
    let mut used = None::<usize>;
    move |bytes| {
        let sum = used.map_or(bytes, |used| used.saturating_add(bytes));
        let fits = used.is_none() || sum <= max_bytes;
        used = Some(sum);
        fits
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, StorageError>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let last = self.shared.window().last;
        let after_last = last.map_or(0, |last| last.index.saturating_add(1));
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => after_last,
        };
        self.read(start..end.min(after_last), UNBOUNDED).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        if let Some(cursor) = &self.cursor {
            cursor.store(start, Ordering::Relaxed);
        }
        let entries = self.read(start..end, self.shared.options.max_append_bytes).await?;
        // A deposed leader may still be replicating entries that its successor has truncated. An error would be fatal
        // to the node, whereas openraft sends an empty result as a heartbeat and retries.
        if start < end && entries.first().map(|entry| entry.log_id.index) != Some(start) {
            tracing::warn!(index = start, "a log entry to replicate is missing: it was truncated or purged");
            return Ok(Vec::new());
        }
        Ok(entries)
    }
}
