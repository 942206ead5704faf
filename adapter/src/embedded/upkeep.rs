//! The thread that does a store's [chores](super::db::chores): it compacts ranges in which scans meet many tombstones, and
//! moves the scores of older sorted sets into trees.
//!
//! A conversion commits one slice at a time between runs, and every slice leaves a valid set. So a crash loses nothing,
//! and the next command on the set requests the rest.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle, Thread};
use std::time::{Duration, Instant};

use crate::embedded::db::store::Store;
use crate::embedded::error::storage;
use crate::embedded::keyspace::txn::Txn;
use crate::error::StorageError;
use crate::failpoint;

/// Members that are converted at once, while runs wait.
const SLICE: usize = 1024;
/// The pause between two slices.
const PAUSE: Duration = Duration::from_millis(1);

/// What the thread needs of the adapter.
pub(super) trait Host: Send + 'static {
    /// The current generation.
    fn store(&self) -> Arc<Store>;
    /// Runs `work` while no run is applied.
    fn between_runs<T>(&self, work: impl FnOnce() -> T) -> T;
}

/// Dropping it stops the thread.
pub(super) struct Upkeep {
    thread: Option<JoinHandle<()>>,
    is_stopping: Arc<AtomicBool>,
}

impl Upkeep {
    pub(super) fn start(host: impl Host) -> std::io::Result<Self> {
        let is_stopping = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&is_stopping);
        let thread = thread::Builder::new().name("upkeep".to_owned()).spawn(move || {
            while !stop.load(Ordering::Acquire) {
                if do_one(&host) { thread::sleep(PAUSE) } else { thread::park() }
            }
        })?;
        Ok(Self { thread: Some(thread), is_stopping })
    }

    /// Has the requests of a store wake the thread.
    pub(super) fn serve(&self, store: &Store) {
        self.worker().into_iter().for_each(|worker| store.chores().set_worker(worker));
    }

    fn worker(&self) -> Option<&Thread> {
        self.thread.as_ref().map(JoinHandle::thread)
    }
}

impl Drop for Upkeep {
    fn drop(&mut self) {
        self.is_stopping.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            // It has logged its own errors.
            let _ = thread.join();
        }
    }
}

/// Does a part of what is requested. Returns whether anything was.
fn do_one(host: &impl Host) -> bool {
    let store = host.store();
    let chores = store.chores();
    if let Some(name) = chores.conversion() {
        let has_more = host.between_runs(|| convert_slice(&store, &name, SLICE)).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot convert a sorted set; its next command retries");
            false
        });
        if !has_more {
            chores.converted(&name);
        }
        return true;
    }
    let Some((family, range)) = chores.compaction() else { return false };
    let began = Instant::now();
    if let Err(error) = store.compact(family, &range) {
        tracing::warn!(%error, "cannot compact a range with many tombstones");
    }
    chores.compacted(began.elapsed());
    true
}

/// Converts a slice of a sorted set. Returns whether more is left. Not while a run is applied.
pub(super) fn convert_slice(store: &Store, name: &[u8], members: usize) -> Result<bool, StorageError> {
    let mut txn = Txn::begin(store, None);
    let has_more = storage(txn.convert_scores(name, members))?;
    let position = txn.source.state.applied.position.clone();
    txn.commit(position)?;
    failpoint::reached("scores-converted");
    Ok(has_more)
}
