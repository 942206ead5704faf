//! The ownership record of the last commit, for reads that take no lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use adapter_api::shard::Ownership;
use arc_swap::ArcSwapOption;

/// A copy of [`State::ownership`](super::state::State::ownership).
#[derive(Default)]
pub(crate) struct CommittedOwnership {
    /// Spares a store without a record the cost of loading it.
    exists: AtomicBool,
    record: ArcSwapOption<Ownership>,
    is_changing: AtomicBool,
}

impl CommittedOwnership {
    pub(crate) fn get(&self) -> Option<Arc<Ownership>> {
        if self.exists.load(Ordering::Acquire) { self.record.load_full() } else { None }
    }

    /// Whether a commit is replacing the record, so that the data may already be newer.
    pub(crate) fn is_changing(&self) -> bool {
        self.is_changing.load(Ordering::Acquire)
    }

    /// Called before a commit writes anything. Returns whether it replaces the record.
    pub(super) fn announce(&self, next: Option<&Arc<Ownership>>) -> bool {
        let changes = self.differs(next);
        self.is_changing.store(changes, Ordering::Release);
        changes
    }

    /// Called once the commit is visible.
    pub(super) fn set(&self, next: Option<&Arc<Ownership>>) {
        if self.differs(next) {
            self.record.store(next.cloned());
            self.exists.store(next.is_some(), Ordering::Release);
            self.is_changing.store(false, Ordering::Release);
        }
    }

    fn differs(&self, next: Option<&Arc<Ownership>>) -> bool {
        self.get().as_ref().map(Arc::as_ptr) != next.map(Arc::as_ptr)
    }
}
