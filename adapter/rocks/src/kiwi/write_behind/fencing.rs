//! The worker's response to Kiwi's ownership markers: use it, reclaim it, refill it or refuse it.

use super::Worker;
use super::error::FlushError;
use crate::embedded::db::store::Store;
use crate::embedded::offload::worker_state::{Refill, WorkerState};
use crate::kiwi::compatibility;
use crate::kiwi::lineage::Lineage;
use crate::kiwi::ownership::{self, Ownership, UNMARKED};
use crate::legacy::evicted_values::has_evicted_values;

impl Worker {
    /// Verifies that Kiwi is this node's and has lost nothing. True if it holds adopted data that is to be taken over.
    pub(super) fn verify_ownership(&self) -> Result<bool, FlushError> {
        let store = self.index.store();
        let mut state = store.worker_state()?;
        if state.extra.is_detached {
            return Err(self.detached(&store));
        }
        if state.owner == 0 {
            state.owner = rand::random();
            store.set_worker_state(&state)?;
        }
        self.runtime.block_on(compatibility::refuse_raft_mode(&self.client))?;
        let will_be_emptied = state.awaits_refill();
        let (found, mut lineage) =
            self.runtime.block_on(ownership::read(&self.client, &state)).map_err(FlushError::Check)?;
        let is_inherited = state.sequence == 0 && self.inherits(lineage.as_ref());
        let is_foreign = match found {
            Ownership::Foreign(_) => !is_inherited,
            Ownership::Ahead(_) => !will_be_emptied,
            _ => false,
        };
        let found = self.relay.classify(found, is_foreign);
        let is_adopted = will_be_emptied && matches!(found, Ownership::Adopted | Ownership::HalfAdopted);
        // No value on Kiwi is needed after a clear. A crash may still lose the clear, so the markers stay behind
        // until Kiwi is emptied.
        let is_cleared = !state.lost && store.dirty_log().is_some_and(|log| log.queue().is_cleared());
        match found {
            Ownership::Foreign(_) if is_inherited => self.reclaim(&store)?,
            Ownership::Foreign(reason) => return Err(self.refuse(&store, will_be_emptied, reason)),
            Ownership::Unmarked => return Err(self.refuse(&store, will_be_emptied, UNMARKED.to_owned())),
            Ownership::Empty if will_be_emptied || is_cleared => {
                self.runtime.block_on(ownership::claim(&self.client, &state))?;
            }
            _ if will_be_emptied => {}
            Ownership::HalfAdopted => {
                self.runtime.block_on(ownership::clear_adopted(&self.client))?;
                return self.verify_ownership();
            }
            Ownership::Ahead(reason) => return Err(FlushError::Refused(reason)),
            Ownership::Adopted => return Err(FlushError::Refused(UNMARKED.to_owned())),
            Ownership::Behind(_) if is_cleared => {}
            Ownership::Behind(reason) => return Err(self.record_loss(&store, reason)),
            Ownership::Ours | Ownership::Empty if state.lost => {
                return Err(self.record_loss(&store, self.emptied_reason()));
            }
            Ownership::Ours => self.update_lineage(&state, &mut lineage)?,
            Ownership::Empty if state.sequence > 0 => {
                return Err(self.record_loss(&store, self.emptied_reason()));
            }
            Ownership::Empty => self.runtime.block_on(ownership::set(&self.client, &state))?,
        }
        store.set_tracking(true)?;
        Ok(is_adopted)
    }

    /// Whether this node may reclaim a Kiwi with this lineage.
    fn inherits(&self, lineage: Option<&Lineage>) -> bool {
        lineage
            .zip(self.control.cluster())
            .is_some_and(|(lineage, cluster)| lineage.passes_to(cluster.own(), &cluster.members()))
    }

    /// Marks a predecessor's Kiwi as this node's. It is emptied and refilled once no request of the predecessor can
    /// still take effect.
    fn reclaim(&self, store: &Store) -> Result<(), FlushError> {
        tracing::warn!(
            address = self.client.address(),
            "reclaiming the Kiwi of a lost index or a replaced member"
        );
        let state = WorkerState { refill: Some(Refill::default()), in_flight: true, ..store.worker_state()? };
        store.set_worker_state(&state)?;
        self.control.pause(Some(self.settle_time));
        Ok(self.runtime.block_on(ownership::claim(&self.client, &state))?)
    }

    /// Writes the lineage unless it equals `stored`, and updates `stored`.
    pub(super) fn update_lineage(
        &self,
        state: &WorkerState,
        stored: &mut Option<Lineage>,
    ) -> Result<(), FlushError> {
        let current = self
            .control
            .cluster()
            .and_then(|cluster| Lineage::of(state.owner, cluster.own(), &cluster.members()));
        if let Some(current) = current.filter(|current| Some(current) != stored.as_ref()) {
            self.runtime
                .block_on(ownership::set_lineage(&self.client, &current))
                .map_err(FlushError::Check)?;
            *stored = Some(current);
        }
        Ok(())
    }

    pub(super) fn emptied_reason(&self) -> String {
        format!("{} was emptied, or no longer holds this node's data", self.client.address())
    }

    /// Records durably that Kiwi has lost data, until a snapshot is installed. A standalone node refills it instead.
    pub(super) fn record_loss(&self, store: &Store, reason: String) -> FlushError {
        let lost = store.worker_state().and_then(|state| {
            let next = if self.is_standalone && (state.extra.has_all_values || !has_evicted_values(store)?) {
                WorkerState { lost: false, refill: Some(Refill::default()), ..state.clone() }
            } else {
                WorkerState { lost: true, ..state.clone() }
            };
            if next == state { Ok(()) } else { store.set_worker_state(&next) }
        });
        lost.map_or_else(FlushError::from, |()| FlushError::Lost(reason))
    }

    /// Returns a `Refused` error. If a refill is pending anyway, disables the dirty log so that it does not grow until
    /// an operator intervenes.
    pub(super) fn refuse(&self, store: &Store, will_be_emptied: bool, reason: String) -> FlushError {
        let noted = if will_be_emptied { store.set_tracking(false) } else { Ok(()) };
        noted.map_or_else(FlushError::from, |()| FlushError::Refused(reason))
    }
}
