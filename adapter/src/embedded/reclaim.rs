//! Giving back the room of removed data while a limit refuses writes. Otherwise RocksDB does so in its own time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::embedded::background::Background;
use crate::embedded::db::store::Store;

/// After it has taken so long, it rests for this many times as long.
const REST: u32 = 10;

/// The thread that does it, while there is something to do.
#[derive(Default)]
pub(crate) struct Reclaimer {
    thread: Background,
    last: Arc<Mutex<Last>>,
}

/// The last time.
#[derive(Default)]
struct Last {
    is_running: bool,
    /// What the data was that it began with: nothing is to be gained from the same again.
    index: Option<u64>,
    /// It does not begin again before.
    rests_until: Option<Instant>,
}

impl Reclaimer {
    /// Begins, unless it has, or would gain nothing, or is to rest.
    pub(crate) fn start(&self, store: Arc<Store>) {
        let index = store.state().applied.position.index;
        {
            let mut last = lock(&self.last);
            let rests = last.rests_until.is_some_and(|until| Instant::now() < until);
            if last.is_running || rests || last.index == Some(index) {
                return;
            }
            *last = Last { is_running: true, index: Some(index), rests_until: None };
        }
        let last = Arc::clone(&self.last);
        let work = move |is_stopping: &AtomicBool| {
            let began = Instant::now();
            if let Err(error) = store.merge_files(|| is_stopping.load(Ordering::Acquire)) {
                tracing::warn!(%error, "cannot reclaim the space of deleted data for now");
            }
            let took = began.elapsed().max(Duration::from_millis(1));
            let mut last = lock(&last);
            (last.is_running, last.rests_until) = (false, Instant::now().checked_add(took * REST));
        };
        if let Err(error) = self.thread.run("reclaim", work) {
            tracing::warn!(%error, "cannot start the thread that reclaims disk space");
            *lock(&self.last) = Last::default();
        }
    }
}

fn lock(last: &Mutex<Last>) -> MutexGuard<'_, Last> {
    last.lock().unwrap_or_else(PoisonError::into_inner)
}
