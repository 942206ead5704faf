//! Removing what was in databases that were flushed.
//!
//! `FLUSHDB` of a large database gives it a new id, and that is all that anybody waits for. The keys under the old id
//! are nobody's then: no command, no digest, no snapshot and no count has them. A thread of its own removes them,
//! some at a time, between the runs; if the process ends before, the next one goes on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::embedded::background::Background;
use crate::embedded::db::schema::KeyBuf;
use crate::embedded::db::store::Store;
use crate::embedded::error::storage;
use crate::embedded::keyspace::txn::Txn;
use crate::error::StorageError;

/// Keys that are removed at once, while runs wait.
const SOME: usize = 512;
/// Between two times.
const PAUSE: Duration = Duration::from_millis(1);
/// With more names than this to be flushed to another storage, it waits.
const MOST_DIRTY: usize = 1_000_000;
/// So long.
const LONG_PAUSE: Duration = Duration::from_millis(100);

/// The thread, while there is something to remove.
#[derive(Default)]
pub(crate) struct Sweeper {
    thread: Background,
    is_running: Arc<AtomicBool>,
}

impl Sweeper {
    /// Begins, unless it has. Only for who holds off runs. `some` does a part, holding off runs, and says whether
    /// that was all.
    pub(crate) fn start(
        &self,
        some: impl Fn(&mut Progress, &AtomicBool) -> Result<Turn, StorageError> + Send + 'static,
    ) {
        if self.is_running.swap(true, Ordering::AcqRel) {
            return;
        }
        let is_running = Arc::clone(&self.is_running);
        let work = move |is_stopping: &AtomicBool| {
            let mut progress = Progress::default();
            while !is_stopping.load(Ordering::Acquire) {
                match some(&mut progress, &is_running) {
                    Ok(Turn::Last) => return,
                    Ok(Turn::More) => thread::sleep(PAUSE),
                    Ok(Turn::Later) => thread::sleep(LONG_PAUSE),
                    Err(error) => {
                        tracing::warn!(%error, "cannot delete the contents of a flushed database for now");
                        is_running.store(false, Ordering::Release);
                        return;
                    }
                }
            }
        };
        if let Err(error) = self.thread.run("sweep", work) {
            tracing::warn!(%error, "cannot start the thread that deletes flushed databases");
            self.is_running.store(false, Ordering::Release);
        }
    }
}

/// What follows a part of the work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// There is more to remove.
    More,
    /// There is more, but not now.
    Later,
    /// That was all.
    Last,
}

/// Where in which id the next part begins.
#[derive(Default)]
pub(crate) struct Progress {
    id: u32,
    from: KeyBuf,
}

/// Removes some keys. Not while a run is applied.
pub(crate) fn sweep_some(store: &Store, progress: &mut Progress) -> Result<Turn, StorageError> {
    if store.dirty_names() > MOST_DIRTY {
        return Ok(Turn::Later);
    }
    let mut txn = Txn::begin(store, None);
    let Some(id) = txn.source.state.databases.dropped().first().copied() else {
        txn.abandon()?;
        return Ok(Turn::Last);
    };
    if progress.id != id {
        *progress = Progress { id, from: KeyBuf::new() };
    }
    let from = std::mem::take(&mut progress.from);
    let is_whole = from.is_empty();
    match storage(txn.remove_some(id, from, SOME))? {
        Some(next) => progress.from = next,
        // Only who began at the beginning knows that nothing is left: the id may have been filled and dropped again.
        None if is_whole => txn.source.state.databases.forget_dropped(id),
        None => {}
    }
    let is_last = txn.source.state.databases.dropped().is_empty();
    let position = txn.source.state.applied.position.clone();
    txn.commit(position)?;
    Ok(if is_last { Turn::Last } else { Turn::More })
}
