//! Keeps entries on disk until they are archived, by postponing purges.
//!
//! openraft considers the entries purged and never reads them again. After a restart it finds them, and asks again.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::types::LogId;

/// How far the log is archived.
pub struct LogHold {
    archived: AtomicU64,
    /// The index of the last purge that was postponed.
    wanted: AtomicU64,
    max_bytes: u64,
}

impl LogHold {
    /// Holds a log for up to `max_bytes` beyond its usual size.
    pub fn new(max_bytes: u64) -> Arc<Self> {
        Arc::new(Self { archived: AtomicU64::new(0), wanted: AtomicU64::new(0), max_bytes })
    }

    /// Whether a purge waits for the archive.
    pub fn delays_purge(&self) -> bool {
        self.wanted.load(Ordering::Relaxed) > self.archived.load(Ordering::Relaxed)
    }

    /// The entries up to this index are no longer needed.
    pub fn release(&self, index: u64) {
        self.archived.store(index, Ordering::Relaxed);
    }
}

/// The purges that wait for a [`LogHold`].
pub(super) struct Postponed {
    hold: Arc<LogHold>,
    /// Oldest first, each with the appended-bytes count at which it is forced.
    purges: Mutex<VecDeque<(LogId, u64)>>,
}

impl Postponed {
    pub(super) fn new(hold: Arc<LogHold>) -> Arc<Self> {
        Arc::new(Self { hold, purges: Mutex::default() })
    }

    /// Postpones a purge. The log may grow by half of the free disk space meanwhile, at most.
    pub(super) fn push(&self, upto: LogId, appended: u64, free_disk: u64) {
        self.hold.wanted.store(upto.index, Ordering::Relaxed);
        self.purges().push_back((upto, appended.saturating_add(self.hold.max_bytes.min(free_disk / 2))));
    }

    /// Removes the purges that are due, and returns the last of them.
    pub(super) fn take_due(&self, appended: u64) -> Option<LogId> {
        let (archived, mut purges) = (self.hold.archived.load(Ordering::Relaxed), self.purges());
        let due = purges.iter().rposition(|(upto, limit)| upto.index <= archived || *limit <= appended)?;
        purges.drain(..=due).next_back().map(|(upto, _)| upto)
    }

    /// Drops all postponed purges, after a snapshot has replaced the log.
    pub(super) fn clear(&self) {
        self.purges().clear();
    }

    fn purges(&self) -> MutexGuard<'_, VecDeque<(LogId, u64)>> {
        self.purges.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purge_waits_for_the_archive_up_to_the_limit_and_half_of_the_free_disk() {
        let (hold, id) = (LogHold::new(1000), |index| LogId { index, ..LogId::default() });
        let postponed = Postponed::new(Arc::clone(&hold));
        [10, 20, 30].into_iter().for_each(|index| postponed.push(id(index), index, u64::MAX));
        assert_eq!(postponed.take_due(1009), None);
        assert_eq!(postponed.take_due(1010), Some(id(10)));
        hold.release(29);
        assert_eq!([postponed.take_due(1010), postponed.take_due(1010)], [Some(id(20)), None]);
        postponed.push(id(40), 1010, 20);
        assert_eq!([postponed.take_due(1019), postponed.take_due(1020)], [None, Some(id(40))]);
        assert_eq!(postponed.take_due(u64::MAX), None);
    }
}
