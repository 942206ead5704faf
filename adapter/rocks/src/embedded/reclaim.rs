//! Compacts the store to reclaim disk space: after large deletions, while a limit rejects writes, after many values have
//! moved to Kiwi, and on request.
//! RocksDB's own compactions wait for further writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use adapter_api::disk::is_short;
use parking_lot::Mutex;

use crate::embedded::background::Background;
use crate::embedded::db::store::Store;

/// The pause after a compaction, as a multiple of its duration. There is none after a success on a short disk.
const PAUSE_FACTOR: u32 = 10;
/// A checkpoint keeps the files that a compaction has replaced. On a short disk, the next range waits this long for its
/// renewal.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the free space is measured meanwhile.
const RELEASE_POLL: Duration = Duration::from_millis(50);
/// A checkpoint that keeps less may not be renewed.
const MIN_RELEASED: u64 = 6 << 20;
/// Fewer evicted bytes are not worth a compaction.
const MIN_EVICTED: u64 = 64 << 20;
/// Nor are fewer deleted bytes.
const MIN_DELETED: u64 = 64 << 20;
/// A compaction rewrites all data, so the data must also have shrunk by one part in this many.
const DELETED_DIVISOR: u64 = 10;
/// It must have stayed that small for this long, which a queue that fills again does not.
const DELETED_FOR: Duration = Duration::from_secs(15);
/// How often a request checks for the end of a compaction.
const REQUEST_POLL: Duration = Duration::from_millis(50);

/// Runs full compactions on a background thread, on demand.
#[derive(Default)]
pub(crate) struct Reclaimer {
    thread: Background,
    last: Arc<Mutex<LastCompaction>>,
    /// The largest size of the live data since the last compaction began.
    peak: Arc<AtomicU64>,
    completed: Arc<AtomicU64>,
}

/// The state of the latest compaction.
#[derive(Default)]
struct LastCompaction {
    is_running: bool,
    /// The applied index at its start, unless it has failed. Compacting again at the same index would gain nothing.
    index: Option<u64>,
    /// The earliest start of the next compaction.
    rests_until: Option<Instant>,
    /// The bytes of the values that were replaced by pointers, or removed from the archive, since its start.
    evicted: u64,
    /// Since when enough data has been deleted for the next one.
    shrunk_at: Option<Instant>,
}

impl Reclaimer {
    pub(crate) fn count_evicted(&self, bytes: u64) {
        self.last.lock().evicted += bytes;
    }

    /// Whether evicted values may take half of a store of this size.
    pub(crate) fn has_much_evicted(&self, stored: impl FnOnce() -> u64) -> bool {
        let evicted = self.last.lock().evicted;
        evicted >= MIN_EVICTED && evicted >= stored() / 2
    }

    /// Records the size of the live data.
    pub(crate) fn note_live(&self, bytes: u64) {
        self.peak.fetch_max(bytes, Ordering::Relaxed);
    }

    /// Starts a compaction if much data has been deleted. Call it periodically.
    pub(crate) fn start_after_deletions(&self, store: Arc<Store>) {
        if self.has_shrunk(store.state().live_bytes, Instant::now()) {
            // The keys of a flushed database are deleted without a log entry.
            self.last.lock().index = None;
            self.start(store);
        }
    }

    fn has_shrunk(&self, live: u64, now: Instant) -> bool {
        let (peak, mut last) = (self.peak.load(Ordering::Relaxed), self.last.lock());
        let is_small = peak.saturating_sub(live) >= MIN_DELETED.max(peak / DELETED_DIVISOR);
        last.shrunk_at = last.shrunk_at.or(Some(now)).filter(|_| is_small);
        last.shrunk_at.is_some_and(|since| now - since >= adapter_api::failpoint::long_timer(DELETED_FOR))
    }

    /// Compacts without regard to the pause, after any compaction that is running.
    pub(crate) async fn compact(&self, store: Arc<Store>) -> Result<(), String> {
        self.idle().await;
        let before = self.completed();
        {
            let mut last = self.last.lock();
            (last.index, last.rests_until) = (None, None);
        }
        store.archive.needs_compaction.store(true, Ordering::Relaxed);
        self.start(store);
        self.idle().await;
        (self.completed() > before)
            .then_some(())
            .ok_or_else(|| "it has failed; see the node's log".to_owned())
    }

    async fn idle(&self) {
        while self.last.lock().is_running {
            tokio::time::sleep(REQUEST_POLL).await;
        }
    }

    /// The number of compactions that have succeeded.
    pub(crate) fn completed(&self) -> u64 {
        self.completed.load(Ordering::Relaxed)
    }

    /// Starts a compaction, unless one is running, the pause has not elapsed, or nothing has changed since the last
    /// one.
    pub(crate) fn start(&self, store: Arc<Store>) {
        let index = store.state().applied.position.index;
        {
            let mut last = self.last.lock();
            let rests = last.rests_until.is_some_and(|until| Instant::now() < until);
            if last.is_running || rests || last.index == Some(index) && last.evicted == 0 {
                return;
            }
            *last = LastCompaction { is_running: true, index: Some(index), ..LastCompaction::default() };
        }
        let (before, peak) =
            (self.peak.swap(store.state().live_bytes, Ordering::Relaxed), Arc::clone(&self.peak));
        let (last, completed) = (Arc::clone(&self.last), Arc::clone(&self.completed));
        let work = move |is_stopping: &AtomicBool| {
            let (began, mut waited, mut free) = (Instant::now(), Duration::ZERO, store.free_bytes());
            let compacted = store.compact_all(|| {
                waited += wait_for_release(&store, free, is_stopping);
                free = store.free_bytes();
                is_stopping.load(Ordering::Acquire)
            });
            let mut pause =
                began.elapsed().saturating_sub(waited).max(Duration::from_millis(1)) * PAUSE_FACTOR;
            if let Err(error) = &compacted {
                peak.fetch_max(before, Ordering::Relaxed);
                tracing::warn!(%error, "cannot reclaim the space of deleted data for now");
            } else if is_short(store.free_bytes(), store.compaction_bytes()) {
                pause = Duration::ZERO;
            }
            let mut last = last.lock();
            completed.fetch_add(compacted.is_ok().into(), Ordering::Relaxed);
            last.index = compacted.is_ok().then_some(index);
            (last.is_running, last.rests_until) = (false, Instant::now().checked_add(pause));
        };
        if let Err(error) = self.thread.run("reclaim", work) {
            tracing::warn!(%error, "cannot start the thread that reclaims disk space");
            *self.last.lock() = LastCompaction::default();
        }
    }
}

/// On a short disk, waits until about as many bytes are free as `before`. Returns how long that took.
fn wait_for_release(store: &Store, before: u64, is_stopping: &AtomicBool) -> Duration {
    let began = Instant::now();
    let is_held =
        |free| before.saturating_sub(free) > MIN_RELEASED && is_short(free, store.compaction_bytes());
    while is_held(store.free_bytes())
        && began.elapsed() < RELEASE_TIMEOUT
        && !is_stopping.load(Ordering::Acquire)
    {
        std::thread::sleep(RELEASE_POLL);
    }
    began.elapsed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn deletions_ask_for_a_compaction_when_they_are_large_and_have_lasted() {
        let (start, tick) = (Instant::now(), Duration::from_millis(1));
        for (peak, threshold) in [(2 * MIN_DELETED, MIN_DELETED), (DELETED_DIVISOR << 30, 1 << 30)] {
            for deleted in around(threshold) {
                let reclaimer = Reclaimer::default();
                reclaimer.note_live(peak);
                let is_due = |after| reclaimer.has_shrunk(peak - deleted, start + after);
                let answers = [Duration::ZERO, DELETED_FOR - tick, DELETED_FOR].map(is_due);
                assert_eq!(answers, [false, false, deleted >= threshold]);
                assert!(!reclaimer.has_shrunk(peak, start + DELETED_FOR) && !is_due(DELETED_FOR));
            }
        }
    }

    #[test]
    fn evicted_bytes_ask_for_one_compaction_from_either_threshold() {
        let (_dir, store) = new_store();
        let store: Arc<Store> = store.into();
        for (stored, threshold) in [(0, MIN_EVICTED), (4 * MIN_EVICTED, 2 * MIN_EVICTED)] {
            for evicted in around(threshold) {
                let reclaimer = Reclaimer::default();
                reclaimer.count_evicted(evicted);
                assert_eq!(reclaimer.has_much_evicted(|| stored), evicted >= threshold);
                reclaimer.start(Arc::clone(&store));
                assert!(!reclaimer.has_much_evicted(|| stored));
            }
        }
    }
}
