//! The state that the storage's single writer keeps between runs.

use std::ops::Range;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use adapter_api::error::StorageError;
use rocksdb::WriteBatch;

use crate::embedded::data_dir::DataDir;
use crate::embedded::db::state::State;
use crate::embedded::db::store::Store;
use crate::embedded::speculation::Speculator;
use crate::embedded::staging::Staging;

/// The state of the single writer.
pub(super) struct Writer {
    pub(super) data_dir: DataDir,
    pub(super) generation: u64,
    /// Writes the sealed records while further runs are applied.
    background_write: Option<JoinHandle<Result<(), StorageError>>>,
    pub(super) staging: Staging,
    /// Writes under versions reserved by `staging`, so it must be stopped before they are deleted.
    pub(super) speculator: Option<Speculator>,
    /// Time spent on runs since a flush was last requested.
    pub(super) applying: Duration,
    /// The versions under which a failed run may have spilled content.
    abandoned: Option<Range<u64>>,
}

impl Writer {
    pub(super) fn new(data_dir: DataDir, generation: u64) -> Self {
        Self {
            data_dir,
            generation,
            background_write: None,
            staging: Staging::default(),
            speculator: None,
            applying: Duration::ZERO,
            abandoned: None,
        }
    }

    /// Forgets the work and the errors of the generation that this one replaces.
    pub(super) fn switch_to(&mut self, generation: u64) {
        let _ = self.finish_background_write();
        (self.speculator, self.staging, self.abandoned) = (None, Staging::default(), None);
        self.generation = generation;
    }

    /// Records that a run has failed after it had taken the versions below `next_version`. They are not used again.
    pub(super) fn abandon(&mut self, store: &Store, next_version: u64) {
        let state = store.state();
        self.abandoned = Some(state.next_version..next_version);
        store.set_state(State { next_version, ..state });
    }

    /// Deletes content that a failed run spilled. Fails if the store has no room for another run.
    pub(super) fn prepare_run(&mut self, store: &Store) -> Result<(), StorageError> {
        if let Some(versions) = self.abandoned.clone() {
            let mut batch = WriteBatch::default();
            store.delete_versions(&mut batch, versions)?;
            store.write(batch)?;
            self.abandoned = None;
        }
        store.check_room()
    }

    /// Cancels speculation and deletes the upload's staged data.
    pub(super) fn drop_staging(&mut self, store: &Store) -> Result<(), StorageError> {
        self.speculator = None;
        self.staging.drop_all(store)
    }

    /// The staging area of an upload.
    pub(super) fn staging_of(&mut self, upload: u64) -> &mut Staging {
        if !self.staging.is_of(Some(upload)) {
            self.speculator = None;
        }
        &mut self.staging
    }

    /// Waits until the sealed records are written.
    pub(super) fn finish_background_write(&mut self) -> Result<(), StorageError> {
        let Some(thread) = self.background_write.take() else { return Ok(()) };
        // The wait is long while RocksDB stalls writes.
        let joined =
            if thread.is_finished() { thread.join() } else { adapter_api::blocking(|| thread.join()) };
        joined.unwrap_or_else(|_| {
            Err(StorageError::Engine { what: "write records", reason: "its thread exited early".to_owned() })
        })
    }

    /// Seals the buffer and writes it on another thread.
    pub(super) fn start_background_write(&mut self, store: &Arc<Store>) -> Result<(), StorageError> {
        self.finish_background_write()?;
        store.seal_records()?;
        let store = Arc::clone(store);
        let thread = thread::Builder::new().name("records".to_owned()).spawn(move || store.write_sealed());
        self.background_write = Some(thread.map_err(StorageError::engine("start a thread"))?);
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // Stop the threads before the directory is unlocked.
        self.speculator = None;
        // What could not be written is replayed from the log.
        let _ = self.finish_background_write();
    }
}
