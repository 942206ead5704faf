//! Bounds the entries that a follower holds in memory for its storage.
//!
//! openraft queues every committed entry for the state machine, without a limit. A follower whose storage lags
//! therefore tells openraft of an earlier commit than its leader announces. It still writes and acknowledges the
//! entries, so it counts for the majority, and it reads them from its log when the storage has room.
//!
//! Only log ids that a leader has announced as committed are used, so no uncommitted entry can be applied.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::types::LogId;

/// The approximate limit on the bytes of queued entries.
const MAX_QUEUED_BYTES: u64 = 32 << 20;
/// The minimum log growth between two recorded entries.
const MARK_BYTES: u64 = 1 << 20;

/// A sample of the committed but unapplied entries, in order, each with the total bytes appended to the log by then.
#[derive(Debug, Default)]
pub(super) struct Backlog(Mutex<VecDeque<(LogId, u64)>>);

impl Backlog {
    /// Records a committed entry that the log holds, with the total bytes appended so far.
    pub(super) fn note(&self, entry: LogId, log_bytes: u64) {
        let mut marks = self.lock();
        if marks.back().is_none_or(|(last, bytes)| entry > *last && log_bytes >= bytes + MARK_BYTES) {
            marks.push_back((entry, log_bytes));
        }
    }

    /// The last entry that may be queued for the state machine; `None` for no limit.
    pub(super) fn limit(&self, applied: Option<LogId>, log_bytes: u64) -> Option<LogId> {
        let mut marks = self.lock();
        while marks.pop_front_if(|(entry, _)| Some(*entry) <= applied).is_some() {}
        let most = marks.front()?.1 + MAX_QUEUED_BYTES;
        (log_bytes > most).then(|| marks[marks.partition_point(|(_, bytes)| *bytes <= most) - 1].0)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<(LogId, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[test]
    fn the_limit_stays_a_fixed_size_ahead_of_the_storage() {
        let id = |index| Some(LogId::new(CommittedLeaderId::new(1, 1), index));
        let backlog = Backlog::default();
        assert_eq!(backlog.limit(None, 500 << 20), None);
        (1..=100).filter_map(id).for_each(|entry| backlog.note(entry, entry.index << 20));
        let limits = [0, 10, 66, 67, 100].map(|applied| backlog.limit(id(applied), 100 << 20));
        assert_eq!(limits, [id(33), id(43), id(99), None, None]);
    }

    #[test]
    fn backlogs_around_the_byte_limit_and_the_sampling_distance() {
        let id = |index| LogId::new(CommittedLeaderId::new(1, 1), index);
        let limit = |second, total| {
            let backlog = Backlog::default();
            backlog.note(id(1), 0);
            backlog.note(id(2), second);
            backlog.limit(None, total).map(|entry| entry.index)
        };
        let around = |n: u64| [n - 1, n, n + 1];
        assert_eq!(around(MAX_QUEUED_BYTES).map(|total| limit(MARK_BYTES, total)), [None, None, Some(2)]);
        assert_eq!(around(MAX_QUEUED_BYTES).map(|second| limit(second, u64::MAX)), [2, 2, 1].map(Some));
        assert_eq!(around(MARK_BYTES).map(|second| limit(second, u64::MAX)), [1, 2, 2].map(Some));
    }
}
