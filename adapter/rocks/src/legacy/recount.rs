//! Making the size of the live data exact, for eviction.
//!
//! Content from before the extended format counts with the size that it had on disk, which removing it does not give
//! back. Eviction would then remove every key and still be above its limit. So the weights of all keys are added up once
//! for each store, in the background, and the running sum is corrected.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Direction, Flow, Point};
use parking_lot::Mutex;

use crate::embedded::background::Background;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, Record, meta_start, split_meta_key};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::View;
use crate::embedded::upkeep::{Host, commit_chore};

/// Runs the recount on a background thread.
#[derive(Default)]
pub(crate) struct Recounter {
    thread: Background,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Default)]
struct Progress {
    is_running: bool,
    /// The store whose sum was found to be exact.
    exact: Weak<Store>,
}

impl Recounter {
    /// The exact live data size, or `None` until a recount has confirmed it. Starts a recount if needed.
    pub(crate) fn live_bytes(&self, host: Host) -> Option<u64> {
        let store = host.store();
        let state = store.state();
        // The keys of a flushed database count until they are swept.
        if !state.is_extended || !state.databases.dropped().is_empty() {
            return None;
        }
        let mut progress = self.progress.lock();
        if progress.exact.ptr_eq(&Arc::downgrade(&store)) {
            return Some(state.live_bytes);
        }
        if !progress.is_running {
            let shared = Arc::clone(&self.progress);
            let work = move |is_stopping: &AtomicBool| {
                // A correction is confirmed by another count: the store may have been emptied during this one.
                let is_exact = correct(&host, &store, is_stopping).unwrap_or_else(|error| {
                    tracing::warn!(%error, "cannot measure the data; eviction waits");
                    false
                });
                let exact = if is_exact { Arc::downgrade(&store) } else { Weak::new() };
                *shared.lock() = Progress { is_running: false, exact };
            };
            let started = self.thread.run("recount", work);
            progress.is_running = started
                .inspect_err(|error| tracing::warn!(%error, "cannot start the thread that measures the data"))
                .is_ok();
        }
        None
    }
}

/// Counts, and corrects the running sum. Returns whether that was exact already.
fn correct(host: &Host, store: &Store, is_stopping: &AtomicBool) -> Result<bool, StorageError> {
    let Some((assumed, counted)) = count(store, is_stopping)? else { return Ok(false) };
    if assumed != counted {
        let adjust = |txn: &mut Txn<'_>| {
            txn.source.state.live_bytes = (txn.source.state.live_bytes + counted).saturating_sub(assumed);
            Ok(())
        };
        host.between_runs(|| commit_chore(store, adjust))?;
    }
    Ok(assumed == counted)
}

/// The running sum and the recounted sum at one snapshot, or `None` if the recount was cancelled.
fn count(store: &Store, is_stopping: &AtomicBool) -> Outcome<Option<(u64, u64)>> {
    let (view, mut counted) = (View::fixed(store, 0), 0);
    let all = KeyRange::from(meta_start(Point(0)));
    let flow = view.source.scan(Family::Meta, &all, Direction::Forward, &mut |place, bytes| {
        counted += Record::decode(bytes)?.0.weight(split_meta_key(place)?.1);
        Ok(if is_stopping.load(Ordering::Acquire) { Flow::Break(()) } else { Flow::Continue(()) })
    })?;
    Ok(flow.is_continue().then_some((view.source.state()?.live_bytes, counted)))
}
