//! Latency metrics for log appends, commits and syncs.

use adapter::delays::{self, Cause};
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use metrics::Histogram;
use tokio::time::Instant;

/// The maximum number of uncommitted appends that are tracked, far more than are normally in flight.
const MAX_WAITING: usize = 4096;

/// The latency histograms of one log.
pub(super) struct Timing {
    append: Histogram,
    commit: Histogram,
    fsync: Histogram,
    /// The last index and start time of each uncommitted append.
    waiting: Mutex<VecDeque<(u64, Instant)>>,
}

impl Timing {
    pub(super) fn new() -> Self {
        Self {
            append: metrics::histogram!("raft_proxy_append_log_duration_seconds"),
            commit: metrics::histogram!("raft_proxy_commit_log_duration_seconds"),
            fsync: metrics::histogram!("raft_proxy_disk_wal_fsync_duration_seconds"),
            waiting: Mutex::default(),
        }
    }

    /// Starts timing the commit of an append whose last index is `last`.
    pub(super) fn appending(&self, last: u64) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.len() == MAX_WAITING {
            waiting.pop_front();
        }
        waiting.push_back((last, Instant::now()));
    }

    /// Records the latency of a completed append.
    pub(super) fn appended(&self, began: Instant) {
        self.append.record(began.elapsed());
    }

    /// Records the commit latency of the appends up to `upto`.
    pub(super) fn committed(&self, upto: u64) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        while let Some((_, began)) = waiting.pop_front_if(|(last, _)| *last <= upto) {
            self.commit.record(began.elapsed());
        }
    }

    /// Stops tracking the appends that reach `since` or beyond.
    pub(super) fn truncated(&self, since: u64) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.retain(|(last, _)| *last < since);
    }

    /// Records the latency of a sync.
    pub(super) fn synced(&self, took: Duration) {
        self.fsync.record(took);
        delays::note(took, || Cause::Disk);
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_oldest_append_is_dropped_only_above_the_limit() {
        let (timing, limit) = (Timing::new(), MAX_WAITING as u64);
        for index in 1..=limit + 1 {
            timing.appending(index);
            assert_eq!(timing.waiting.lock().unwrap()[0].0, if index > limit { 2 } else { 1 });
        }
    }
}
