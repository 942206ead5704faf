//! Compacts the store to reclaim disk space while a limit rejects writes, or after many values have moved to Kiwi.
//! RocksDB's own compactions wait for further writes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use adapter_api::disk::{free_and_total, is_short};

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

/// Runs full compactions on a background thread, on demand.
#[derive(Default)]
pub(crate) struct Reclaimer {
    thread: Background,
    last: Arc<Mutex<LastCompaction>>,
}

/// The state of the latest compaction.
#[derive(Default)]
struct LastCompaction {
    is_running: bool,
    /// The applied index at its start, unless it has failed. Compacting again at the same index would gain nothing.
    index: Option<u64>,
    /// The earliest start of the next compaction.
    rests_until: Option<Instant>,
    /// The bytes of the values that were replaced by pointers since its start.
    evicted: u64,
}

impl Reclaimer {
    pub(crate) fn count_evicted(&self, bytes: u64) {
        lock(&self.last).evicted += bytes;
    }

    /// Whether evicted values may take half of a store of this size.
    pub(crate) fn has_much_evicted(&self, stored: impl FnOnce() -> u64) -> bool {
        let evicted = lock(&self.last).evicted;
        evicted >= MIN_EVICTED && evicted >= stored() / 2
    }

    /// Starts a compaction, unless one is running, the pause has not elapsed, or nothing has changed since the last
    /// one.
    pub(crate) fn start(&self, store: Arc<Store>) {
        let index = store.state().applied.position.index;
        {
            let mut last = lock(&self.last);
            let rests = last.rests_until.is_some_and(|until| Instant::now() < until);
            if last.is_running || rests || last.index == Some(index) && last.evicted == 0 {
                return;
            }
            *last = LastCompaction { is_running: true, index: Some(index), rests_until: None, evicted: 0 };
        }
        let last = Arc::clone(&self.last);
        let work = move |is_stopping: &AtomicBool| {
            let (began, mut waited, mut free) = (Instant::now(), Duration::ZERO, free_bytes(&store));
            let compacted = store.compact_all(|| {
                waited += wait_for_release(&store, free, is_stopping);
                free = free_bytes(&store);
                is_stopping.load(Ordering::Acquire)
            });
            let mut pause =
                began.elapsed().saturating_sub(waited).max(Duration::from_millis(1)) * PAUSE_FACTOR;
            if let Err(error) = &compacted {
                tracing::warn!(%error, "cannot reclaim the space of deleted data for now");
            } else if is_short(free_bytes(&store), store.compaction_bytes()) {
                pause = Duration::ZERO;
            }
            let mut last = lock(&last);
            last.index = compacted.is_ok().then_some(index);
            (last.is_running, last.rests_until) = (false, Instant::now().checked_add(pause));
        };
        if let Err(error) = self.thread.run("reclaim", work) {
            tracing::warn!(%error, "cannot start the thread that reclaims disk space");
            *lock(&self.last) = LastCompaction::default();
        }
    }
}

fn free_bytes(store: &Store) -> u64 {
    free_and_total(store.db().path()).map_or(u64::MAX, |[free, _]| free)
}

/// On a short disk, waits until about as many bytes are free as `before`. Returns how long that took.
fn wait_for_release(store: &Store, before: u64, is_stopping: &AtomicBool) -> Duration {
    let began = Instant::now();
    let is_held =
        |free| before.saturating_sub(free) > MIN_RELEASED && is_short(free, store.compaction_bytes());
    while is_held(free_bytes(store))
        && began.elapsed() < RELEASE_TIMEOUT
        && !is_stopping.load(Ordering::Acquire)
    {
        std::thread::sleep(RELEASE_POLL);
    }
    began.elapsed()
}

fn lock(last: &Mutex<LastCompaction>) -> MutexGuard<'_, LastCompaction> {
    last.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, new_store};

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
