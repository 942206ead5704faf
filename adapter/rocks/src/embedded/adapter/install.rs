//! Replaces all content: builds the next generation from a stream or a checkpoint, and switches to it.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use adapter_api::error::StorageError;
use adapter_api::keyspace::following;
use adapter_api::shard::Ownership;
use adapter_api::snapshot::{SnapshotReader, Version, load_into};
use adapter_api::{Applied, failpoint};

use super::EmbeddedAdapter;
use crate::embedded::data_dir::Generation;
use crate::embedded::db::state::State;
use crate::embedded::db::store::Store;
use crate::embedded::error::OpenError;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::{View, ViewBudget};
use crate::embedded::offload::worker_state::{Refill, WorkerState};
use crate::embedded::writer::Writer;

impl EmbeddedAdapter {
    pub(crate) fn install_stream(&self, stream: impl Read) -> Result<Applied, StorageError> {
        let mut writer = self.lock_writer();
        let next = writer
            .data_dir
            .create_next(writer.generation)
            .map_err(OpenError::during("install a snapshot"))?;
        fill(&next.store, stream).inspect_err(|_| next.store.remove_when_closed())?;
        if next.store.dirty_log().is_some() {
            let refill = Some(Refill::default());
            let before = match self.store.load().worker_state() {
                // Without its state, the worker reclaims the remote storage.
                Err(StorageError::Corrupt(_)) => WorkerState::default(),
                before => before?,
            };
            next.store.set_worker_state(&WorkerState { in_flight: true, lost: false, refill, ..before })?;
        }
        self.switch_to(&mut writer, next)
    }

    pub(super) fn install_files(&self, checkpoint: &Path) -> Result<Applied, StorageError> {
        let mut writer = self.lock_writer();
        let next = writer.data_dir.restore_next(writer.generation, checkpoint);
        let next = next.map_err(OpenError::during("install a snapshot"))?;
        load_shared_state(&next.store)?;
        self.switch_to(&mut writer, next)
    }

    fn switch_to(&self, writer: &mut Writer, next: Generation) -> Result<Applied, StorageError> {
        let applied = next.store.state().applied;
        failpoint::reached("install-filled");
        writer.data_dir.switch_to(next.number).map_err(OpenError::during("install a snapshot"))?;
        failpoint::reached("install-switched");
        writer.switch_to(next.number);
        self.upkeep.serve(&next.store);
        let old = self.store.swap(next.store.share());
        old.remove_when_closed();
        self.resume_sweeping();
        self.listeners.replaced(applied.position.index);
        Ok(applied)
    }
}

/// Caches the shared state that every command checks, for a store that has just been opened.
pub(super) fn load_shared_state(store: &Store) -> Result<(), StorageError> {
    let following = following::stored(&View::short(store, 0, ViewBudget::Unhurried))?;
    store.set_following(following);
    let ownership = Ownership::stored(&View::short(store, 0, ViewBudget::Unhurried))?.map(Arc::new);
    store.set_state(State { ownership, ..store.state() });
    Ok(())
}

/// Loads a snapshot stream into an empty store and flushes it.
fn fill(store: &Store, stream: impl Read) -> Result<(), StorageError> {
    let mut reader = SnapshotReader::new(stream)?;
    let applied = reader.header().applied.clone();
    let mut txn = Txn::load(store);
    if reader.header().version >= Version::WithOrder {
        txn.source.extend_format();
    }
    load_into(&mut txn, &mut reader)?;
    failpoint::reached("install-loaded");
    txn.source.following = following::stored(&txn)?;
    txn.source.state.ownership = Ownership::stored(&txn)?.map(Arc::new);
    txn.advance(applied.now_ms);
    txn.commit(applied.position)?;
    store.flush()
}
