//! Maintains the [archive](crate::embedded::offload::archive) between flushes: begins it, adds the values that were
//! evicted before, and prunes it.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use adapter_api::error::StorageError;

use super::worker::Worker;
use crate::embedded::db::store::Store;
use crate::embedded::offload::missing::RemoteCursor;

/// The progress of the work.
#[derive(Default)]
pub(super) struct Archiving {
    /// The generation that `cursor` belongs to.
    store: Weak<Store>,
    cursor: RemoteCursor,
    /// The next turn takes as long as the flush before it, so that the work keeps pace with any load.
    pub(super) turn: Duration,
    /// The last fetch has failed, and that was logged.
    is_failing: bool,
}

impl Worker {
    /// Takes one turn. Returns whether more can be done at once.
    pub(super) fn maintain_archive(
        &self,
        store: &Arc<Store>,
        work: &mut Archiving,
    ) -> Result<bool, StorageError> {
        if store.archive.state().is_none() {
            if !self.control.wants_archive.load(Ordering::Relaxed) {
                return Ok(false);
            }
            self.index.between_runs(|| store.begin_archive())?;
        }
        if !work.store.ptr_eq(&Arc::downgrade(store)) {
            (work.store, work.cursor) = (Arc::downgrade(store), RemoteCursor::default());
        }
        let until = Instant::now() + std::mem::take(&mut work.turn);
        loop {
            let goes_on = if store.archive.is_complete() {
                self.index.prune_archive(store)?
            } else {
                self.fill_archive(store, work)?
            };
            if !goes_on || Instant::now() >= until || self.is_draining() || self.is_stopping() {
                return Ok(goes_on);
            }
        }
    }

    /// Copies some values from Kiwi. Returns false if one is missing, which the next turn tries again.
    fn fill_archive(&self, store: &Store, work: &mut Archiving) -> Result<bool, StorageError> {
        let (remote, next) = store.remote_values_from(&work.cursor)?;
        let mut needs = Vec::new();
        for need in remote {
            if store.archived(None, &need)?.is_none() {
                needs.push(need);
            }
        }
        let (count, mut values) = (needs.len(), Vec::new());
        // A value that cannot be fetched must not stop the flushes.
        let found = self.runtime.block_on(self.fetcher.unhurried().fetch_uncached(needs));
        if let (false, Err(error)) = (std::mem::replace(&mut work.is_failing, found.is_err()), &found) {
            tracing::warn!(%error, "cannot archive some values for now, so snapshots remain full dumps");
        }
        for (need, value) in found.unwrap_or_default() {
            match value {
                Some(value) => values.push((need, value)),
                None => self.control.losses.note(&need.0),
            }
        }
        store.add_to_archive(&values)?;
        if values.len() < count {
            return Ok(false);
        }
        if let Some(next) = next {
            work.cursor = next;
        } else {
            store.complete_archive()?;
            tracing::info!("all values are archived, so snapshots are incremental from now on");
        }
        Ok(true)
    }
}
