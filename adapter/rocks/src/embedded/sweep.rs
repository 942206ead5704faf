//! Deletes the keys of flushed databases in the background.
//!
//! `FLUSHDB` on a large database only assigns it a new id. The keys under the old id are then invisible to commands,
//! digests, snapshots and key counts. A thread deletes them in batches between runs, and resumes after a restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use adapter_api::error::StorageError;

use crate::embedded::background::Background;
use crate::embedded::db::schema::KeyBuf;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::upkeep::Host;

/// Keys deleted per batch. A batch blocks runs.
const BATCH_KEYS: usize = 512;
/// The pause between batches.
const PAUSE: Duration = Duration::from_millis(1);
/// The sweep pauses while the dirty log holds more names than this.
const MAX_DIRTY_NAMES: usize = 1_000_000;
/// The pause before the dirty log is checked again.
const LONG_PAUSE: Duration = Duration::from_millis(100);

/// Owns the sweep thread, which runs only while there are keys to delete.
#[derive(Default)]
pub(crate) struct Sweeper {
    thread: Background,
    is_running: Arc<AtomicBool>,
}

impl Sweeper {
    /// Starts the thread unless it is running. The caller must exclude concurrent runs.
    pub(crate) fn start(&self, host: Host) {
        if self.is_running.swap(true, Ordering::AcqRel) {
            return;
        }
        let is_running = Arc::clone(&self.is_running);
        let work = move |is_stopping: &AtomicBool| {
            let mut progress = Progress::default();
            while !is_stopping.load(Ordering::Acquire) {
                let status = host.between_runs(|| {
                    let status = sweep_some(&host.store(), &mut progress);
                    if matches!(status, Ok(SweepStatus::Last)) {
                        // Cleared under the writer lock, before another run can flush a database.
                        is_running.store(false, Ordering::Release);
                    }
                    status
                });
                match status {
                    Ok(SweepStatus::Last) => return,
                    Ok(SweepStatus::More) => thread::sleep(PAUSE),
                    Ok(SweepStatus::Later) => thread::sleep(LONG_PAUSE),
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

/// The result of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SweepStatus {
    /// There is more to remove.
    More,
    /// The dirty log is too long. Retry later.
    Later,
    /// The sweep is complete.
    Last,
}

/// The database id and meta key at which the next batch starts.
#[derive(Default)]
struct Progress {
    id: u32,
    from: KeyBuf,
}

/// Deletes one batch of keys. The caller must hold the writer lock.
fn sweep_some(store: &Store, progress: &mut Progress) -> Result<SweepStatus, StorageError> {
    if store.dirty_names() > MAX_DIRTY_NAMES {
        return Ok(SweepStatus::Later);
    }
    let mut txn = Txn::begin(store, None);
    let Some(id) = txn.source.state.databases.dropped().first().copied() else {
        txn.abandon()?;
        return Ok(SweepStatus::Last);
    };
    if progress.id != id {
        *progress = Progress { id, from: KeyBuf::new() };
    }
    let from = std::mem::take(&mut progress.from);
    let is_whole = from.is_empty();
    match txn.remove_some(id, from, BATCH_KEYS)? {
        Some(next) => progress.from = next,
        // Only a scan from the start proves that no key is left: the id may have been reused and dropped again.
        None if is_whole => txn.source.state.databases.forget_dropped(id),
        None => {}
    }
    let is_last = txn.source.state.databases.dropped().is_empty();
    let position = txn.source.state.applied.position.clone();
    txn.commit(position)?;
    Ok(if is_last { SweepStatus::Last } else { SweepStatus::More })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::EmbeddedAdapter;
    use crate::embedded::offload::dirty_log::SegmentQueue;
    use crate::embedded::tests::around;

    #[test]
    fn the_sweep_pauses_only_above_the_backlog_limit() {
        let dir = tempfile::tempdir().unwrap();
        let index = EmbeddedAdapter::open_tracked(dir.path(), &conf::Storage::default(), false).unwrap();
        let status = |names| {
            let store = index.store();
            *store.dirty_log().unwrap().queue() = SegmentQueue::of_size(names);
            sweep_some(&store, &mut Progress::default()).unwrap()
        };
        assert_eq!(
            around(MAX_DIRTY_NAMES).map(status),
            [SweepStatus::Last, SweepStatus::Last, SweepStatus::Later]
        );
    }
}
