//! Tracks whether the storage is applying a long run of entries, so that waiting requests can extend their deadlines.
//!
//! A command's size does not predict its duration: `COPY` and `BITOP` of a large string are a few bytes. A timeout
//! while the storage is making progress would report an unknown outcome for a write that is merely slow.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::{Health, Speculating};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::report::status::Busy;

/// A run that takes at least this long extends deadlines. It also counts as the cause of lag for this long afterwards.
const LONG: Duration = Duration::from_millis(500);
/// A run that takes this long no longer extends deadlines, because it may never finish.
pub(crate) const MAX_RUN_WAIT: Duration = Duration::from_secs(600);
/// The maximum time by which another node is expected to finish a long run later than this node.
const MAX_PEER_LAG: Duration = Duration::from_secs(30);
/// The interval at which a waiting request checks again for a long run.
pub(crate) const PAUSE: Duration = Duration::from_millis(250);

/// The run being applied, if any, and the number of chunked writes that the storage is executing speculatively.
#[derive(Debug, Default)]
pub(crate) struct Applying(Mutex<State>, watch::Sender<usize>);

#[derive(Debug, Default)]
struct State {
    began: Option<Instant>,
    /// When the last long run ended.
    ended: Option<Instant>,
    /// How long that run took.
    took: Duration,
}

/// Marks a run as in progress until dropped.
pub(crate) struct Running(Arc<Applying>);

impl Applying {
    /// Records the start of a run. Runs never overlap.
    pub(crate) fn begin(self: &Arc<Self>) -> Running {
        self.lock().began = Some(Instant::now());
        Running(Arc::clone(self))
    }

    /// Counts speculation as long work until it ends.
    pub(crate) fn speculate(self: &Arc<Self>, speculating: Speculating) {
        self.1.send_modify(|count| *count += 1);
        let (applying, began) = (Arc::clone(self), Instant::now());
        crate::spawn(async move {
            let _ = tokio::time::timeout(MAX_RUN_WAIT, speculating).await;
            // The leader may need longer, and the upload's last entry is still to come.
            applying.lock().note_end(began.elapsed());
            applying.1.send_modify(|count| *count -= 1);
        });
    }

    /// Returns when no upload is executed speculatively.
    pub(crate) async fn speculation_ended(&self) {
        // Cannot fail: `self` owns the sender.
        let _ = self.1.subscribe().wait_for(|count| *count == 0).await;
    }

    /// Whether a long run is in progress here, or may still be on the leader, which is allowed twice the local
    /// duration.
    pub(crate) fn is_long(&self) -> bool {
        let State { began, ended, took } = *self.lock();
        let is_long = |began: Instant| (LONG..MAX_RUN_WAIT).contains(&began.elapsed());
        let is_speculating = *self.1.borrow() > 0;
        is_speculating
            || began.is_some_and(is_long)
            || ended.is_some_and(|ended| ended.elapsed() < took.min(MAX_PEER_LAG))
    }

    /// The duration of the current run, if it is long. A failed storage does not count as busy.
    pub(crate) fn busy(&self, storage: &Health) -> Busy {
        let elapsed = self.lock().began.map(|began| began.elapsed());
        let long = elapsed.filter(|elapsed| *elapsed >= LONG && storage.ok).unwrap_or_default();
        Busy::from_millis(u64::try_from(long.as_millis()).unwrap_or(u64::MAX))
    }

    /// Whether a long command is the reason why later entries are not applied yet.
    pub(crate) fn is_cause_of_lag(&self, storage: &Health) -> bool {
        let has_just_ended = self.lock().ended.is_some_and(|ended| ended.elapsed() < LONG);
        self.busy(storage).duration().is_some() || storage.ok && has_just_ended
    }

    /// How long the last long run took, and how long ago it ended.
    pub(crate) fn last_long_run(&self) -> Option<(Duration, Duration)> {
        let State { ended, took, .. } = *self.lock();
        ended.map(|ended| (took, ended.elapsed()))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        if let Some(began) = state.began.take() {
            state.note_end(began.elapsed());
        }
    }
}

impl State {
    fn note_end(&mut self, took: Duration) {
        if took >= LONG {
            (self.ended, self.took) = (Some(Instant::now()), took);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_busy_during_a_long_run_unless_its_storage_has_failed() {
        let storage = |ok| Health { ok, detail: String::new(), bytes: 0 };
        let applying = Arc::<Applying>::default();
        assert_eq!(applying.busy(&storage(true)).duration(), None);
        applying.lock().began = Instant::now().checked_sub(LONG);
        assert!(applying.busy(&storage(true)).duration() >= Some(LONG));
        assert_eq!(applying.busy(&storage(false)).duration(), None);
        assert_eq!([true, false].map(|ok| applying.is_cause_of_lag(&storage(ok))), [true, false]);
    }

    #[test]
    fn only_a_long_run_extends_deadlines() {
        let applying = Arc::<Applying>::default();
        assert!(!applying.is_long());
        let running = applying.begin();
        assert!(!applying.is_long());
        applying.lock().began = Instant::now().checked_sub(LONG);
        assert!(applying.is_long());
        applying.lock().began = Instant::now().checked_sub(MAX_RUN_WAIT);
        assert!(!applying.is_long());
        applying.lock().began = Instant::now().checked_sub(20 * LONG);
        drop(running);
        assert!(applying.is_long(), "those behind it are waited for");
        applying.lock().ended = Instant::now().checked_sub(LONG);
        assert!(applying.is_long(), "a slower leader is waited for");
        applying.lock().ended = Instant::now().checked_sub(MAX_PEER_LAG);
        assert!(!applying.is_long());
    }
}
