//! The in-memory tail of the log, which serves replication and apply without disk reads.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use openraft::EntryPayload;

use super::device::Recovered;
use crate::codec;
use crate::types::{Entry, LogId};

/// Entries that no one is expected to read are dropped while the window is larger than this. Their memory is then reused
/// while it is in the CPU's caches.
pub(super) const SPARE_BYTES: usize = 2 << 20;

/// The index from which a reader will go on reading.
pub(super) type Cursor = Arc<AtomicU64>;

/// An entry does not follow the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("entry {entry} does not follow the last entry {last:?}")]
pub(super) struct Gap {
    entry: LogId,
    last: Option<LogId>,
}

/// The log's bounds and a contiguous cache of its most recent entries.
///
/// An entry that is not yet durable is kept regardless of the size limit, because it cannot be read from disk.
#[derive(Debug)]
pub(super) struct Window {
    /// The last entry of the log, or [`Self::purged`] if there is none.
    pub(super) last: Option<LogId>,
    /// The last entry that was purged.
    pub(super) purged: Option<LogId>,
    /// The last entry that is known to be committed.
    pub(super) committed: Option<LogId>,
    /// Whether the writer will check `committed` again without being notified.
    attended: bool,
    items: VecDeque<Item>,
    bytes: usize,
    max_bytes: usize,
    /// The number of appends so far: the newest one's ticket.
    appended: u64,
    /// Appends up to this ticket are on disk.
    durable: u64,
    /// The first index that is not applied.
    unapplied: u64,
    cursors: Vec<Weak<AtomicU64>>,
}

#[derive(Debug)]
struct Item {
    entry: Entry,
    bytes: usize,
    /// The append that added the entry. Unlike indexes, tickets are never reused, so a flush that completes after its
    /// entries were truncated does not mark their replacements as durable.
    ticket: u64,
}

/// The one with the higher index.
fn later(one: Option<LogId>, other: Option<LogId>) -> Option<LogId> {
    let index = |id: &Option<LogId>| id.map(|id| id.index);
    if index(&other) > index(&one) { other } else { one }
}

/// The approximate size of an entry in memory and on disk.
pub(super) fn size(entry: &Entry) -> usize {
    // Memberships are rare and small.
    const OTHER: usize = 512;
    codec::OVERHEAD
        + match &entry.payload {
            EntryPayload::Normal(batch) => batch.raw().len(),
            EntryPayload::Blank => 0,
            EntryPayload::Membership(_) => OTHER,
        }
}

impl Window {
    pub(super) fn new(max_bytes: usize, recovered: &Recovered) -> Self {
        let Recovered { last, purged, .. } = *recovered;
        // With `os-cache`, a power failure can lose unsynced entries but keep a committed log ID that refers to them.
        let beyond = |committed: &LogId| last.is_none_or(|last| committed.index > last.index);
        let committed =
            if recovered.committed.as_ref().is_some_and(beyond) { last } else { recovered.committed };
        let (items, bytes, appended, durable) = (VecDeque::new(), 0, 0, 0);
        let (attended, unapplied, cursors) = (false, 0, Vec::new());
        Self {
            last,
            purged,
            committed,
            attended,
            items,
            bytes,
            max_bytes,
            appended,
            durable,
            unapplied,
            cursors,
        }
    }

    /// Returns a cursor. While it exists, the entries from its index on are kept up to the size limit.
    pub(super) fn add_cursor(&mut self) -> Cursor {
        let cursor = Arc::new(AtomicU64::new(u64::MAX));
        self.cursors.retain(|cursor| cursor.strong_count() > 0);
        self.cursors.push(Arc::downgrade(&cursor));
        cursor
    }

    /// Notes that the entries up to `index` are applied.
    pub(super) fn set_applied(&mut self, index: u64) {
        self.unapplied = index + 1;
        self.evict();
    }

    /// Appends entries and returns the append's ticket and size. If they would leave a gap, fails and adds nothing.
    pub(super) fn append(&mut self, entries: &[Entry]) -> Result<(u64, usize), Gap> {
        let mut last = self.last;
        for entry in entries {
            if last.is_some_and(|last| entry.log_id.index != last.index + 1) {
                return Err(Gap { entry: entry.log_id, last });
            }
            last = Some(entry.log_id);
        }
        self.appended += 1;
        let mut added = 0;
        for entry in entries {
            let bytes = size(entry);
            self.items.push_back(Item { entry: entry.clone(), bytes, ticket: self.appended });
            added += bytes;
        }
        self.last = last;
        self.bytes += added;
        self.evict();
        Ok((self.appended, added))
    }

    /// Records the committed log ID. Returns whether the writer must be notified.
    pub(super) fn commit(&mut self, committed: Option<LogId>) -> bool {
        self.committed = committed;
        !std::mem::replace(&mut self.attended, true)
    }

    /// Returns the committed log ID to the writer, which must check it again later.
    pub(super) fn attend(&mut self) -> Option<LogId> {
        self.attended = true;
        self.committed
    }

    /// Whether `written` is the current committed log ID. If so, the writer stops checking until it is notified.
    pub(super) fn is_attended_to(&mut self, written: Option<LogId>) -> bool {
        self.attended = self.committed != written;
        !self.attended
    }

    /// Notes that an append and all before it are on disk.
    pub(super) fn set_durable(&mut self, ticket: u64) {
        self.durable = self.durable.max(ticket);
        self.evict();
    }

    /// The index up to which entries are on disk; 0 for none.
    pub(super) fn durable_upto(&self) -> u64 {
        // Entries that are not durable are always cached, at the tail.
        let waiting = self.items.iter().rev().take_while(|item| item.ticket > self.durable).last();
        match waiting {
            Some(first) => first.entry.log_id.index.saturating_sub(1),
            None => self.last.map_or(0, |last| last.index),
        }
    }

    /// Removes the entries from `since` on. `before` is the last remaining entry.
    pub(super) fn truncate(&mut self, since: u64, before: Option<LogId>) {
        while self.items.back().is_some_and(|item| item.entry.log_id.index >= since) {
            self.bytes -= self.items.pop_back().map_or(0, |item| item.bytes);
        }
        self.last = before;
    }

    /// Removes the entries up to and including `upto`, durable or not.
    pub(super) fn purge(&mut self, upto: LogId) {
        while self.items.front().is_some_and(|item| item.entry.log_id.index <= upto.index) {
            self.pop_front();
        }
        // Compare indexes, not log IDs: an uncommitted local entry can have a higher term but a lower index than
        // `upto`.
        self.purged = later(self.purged, Some(upto));
        self.last = later(self.last, self.purged);
    }

    /// Returns the index below which entries must be read from disk, and the cached entries in `indexes`.
    pub(super) fn read(
        &self,
        indexes: Range<u64>,
        mut keep_on: impl FnMut(usize) -> bool,
    ) -> (u64, Vec<Entry>) {
        let Some(first) = self.items.front().map(|item| item.entry.log_id.index) else {
            return (indexes.end, Vec::new());
        };
        let skip = usize::try_from(indexes.start.saturating_sub(first)).unwrap_or(usize::MAX);
        let items = self.items.iter().skip(skip);
        let cached = items
            .take_while(|item| item.entry.log_id.index < indexes.end && keep_on(item.bytes))
            .map(|item| item.entry.clone())
            .collect();
        (first.clamp(indexes.start, indexes.end.max(indexes.start)), cached)
    }

    /// The log ID of a cached entry.
    pub(super) fn log_id(&self, index: u64) -> Option<LogId> {
        let first = self.items.front()?.entry.log_id.index;
        let at = usize::try_from(index.checked_sub(first)?).ok()?;
        self.items.get(at).map(|item| item.entry.log_id)
    }

    /// The number and total size of the cached entries.
    pub(super) fn usage(&self) -> (usize, usize) {
        (self.items.len(), self.bytes)
    }

    fn evict(&mut self) {
        let cursors =
            self.cursors.iter().filter_map(|cursor| Some(cursor.upgrade()?.load(Ordering::Relaxed)));
        let needed_from = cursors.fold(self.unapplied, u64::min);
        while let Some(Item { entry, ticket, .. }) = self.items.front()
            && *ticket <= self.durable
            && (self.bytes > self.max_bytes || self.bytes > SPARE_BYTES && entry.log_id.index < needed_from)
        {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        self.bytes -= self.items.pop_front().map_or(0, |item| item.bytes);
    }
}
