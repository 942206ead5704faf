//! A RocksDB snapshot that owns its store, so that several threads can keep it.

use std::sync::Arc;

use adapter_api::error::StorageError;
use rocksdb::Snapshot;

use super::state::State;
use super::store::Store;

type Pinned<'s> = (Snapshot<'s>, State);

self_cell::self_cell!(
    struct Owned {
        owner: Arc<Store>,
        #[covariant]
        dependent: Pinned,
    }
);

/// All content at one position. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SharedSnapshot(Arc<Owned>);

impl SharedSnapshot {
    pub(crate) fn take(store: Arc<Store>) -> Result<Self, StorageError> {
        Ok(Self(Arc::new(Owned::try_new(store, |store| store.snapshot())?)))
    }

    pub(crate) fn store(&self) -> &Store {
        self.0.borrow_owner()
    }

    pub(crate) fn rows(&self) -> &Snapshot<'_> {
        &self.0.borrow_dependent().0
    }

    pub(crate) fn state(&self) -> &State {
        &self.0.borrow_dependent().1
    }
}
