//! Tracks the faults that RocksDB reports: corrupt files, or a full disk.
//!
//! After a failed flush RocksDB refuses all writes. If the disk was full, it resumes by itself once a write buffer fits.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use adapter_api::error::StorageError;
use rocksdb::{ErrorKind, WriteBatch, WriteOptions};

use super::store::Store;

/// The faults of one store.
#[derive(Default)]
pub(crate) struct Faults {
    corruption: OnceLock<String>,
    is_disk_full: AtomicBool,
    /// The count of background errors when RocksDB was last found to accept writes.
    recovered_errors: AtomicU64,
}

impl Faults {
    /// Returns a converter for `map_err` that also records the fault.
    pub(super) fn record(&self, what: &'static str) -> impl FnOnce(rocksdb::Error) -> StorageError {
        move |error| {
            let error = crate::rocksdb_failure::during(what)(error);
            match &error {
                StorageError::Corrupt(reason) => drop(self.corruption.set(reason.clone())),
                StorageError::DiskFull(_) => self.is_disk_full.store(true, Ordering::Relaxed),
                _ => {}
            }
            error
        }
    }
}

impl Store {
    /// The first corruption that RocksDB has reported.
    pub(crate) fn corruption(&self) -> Option<String> {
        self.faults.corruption.get().cloned()
    }

    /// Fails if RocksDB has stopped on a full disk and has not resumed yet.
    pub(crate) fn check_space(&self) -> Result<(), StorageError> {
        if self.faults.is_disk_full.load(Ordering::Relaxed) {
            self.probe()?;
            self.faults.is_disk_full.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Fails if RocksDB refuses writes after a failed flush or compaction.
    pub(crate) fn check_background(&self) -> Result<(), StorageError> {
        let errors = self.property("rocksdb.background-errors");
        if errors != self.faults.recovered_errors.load(Ordering::Relaxed) {
            self.probe()?;
            self.faults.recovered_errors.store(errors, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Writes an empty batch.
    fn probe(&self) -> Result<(), StorageError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(true);
        match self.db.write_opt(WriteBatch::default(), &options) {
            Err(stall) if stall.kind() == ErrorKind::Incomplete => Ok(()),
            written => written.map_err(self.faults.record("write a batch")),
        }
    }
}
