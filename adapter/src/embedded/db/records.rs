//! Finding records: in memory first, then in RocksDB.

use std::sync::{PoisonError, RwLockReadGuard, RwLockWriteGuard};

use crate::batch::Batch;
use crate::embedded::db::record_cache::RecordCache;
use crate::embedded::db::schema::{Family, meta_key};
use crate::embedded::db::store::Store;
use crate::error::{Outcome, StorageError};

/// Fewer commands are not worth a look ahead.
const MANY: u32 = 16;
/// What more commands need does not fit into the processor's caches.
const MOST_AHEAD: u32 = 4096;

impl Store {
    /// Looks up a record, in memory first.
    pub(super) fn get_record<T>(&self, place: &[u8], decode: impl FnOnce(&[u8]) -> T) -> Outcome<Option<T>> {
        let changes = {
            let records = self.records();
            if let Some(record) = records.get(place) {
                return Ok(record.map(decode));
            }
            records.changes()
        };
        let found = self.db.get_pinned_cf_opt(self.cf(Family::Meta)?, place, &self.reads);
        let Some(record) = found.map_err(self.faults.record("read"))? else { return Ok(None) };
        if changes.is_some()
            && let Ok(mut records) = self.records.try_write()
            && records.changes() == changes
        {
            records.keep(place, Some(&record));
        }
        Ok(Some(decode(&record)))
    }

    /// The records in memory.
    pub(super) fn records(&self) -> RwLockReadGuard<'_, RecordCache> {
        self.records.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The same, to change them.
    pub(super) fn records_mut(&self) -> RwLockWriteGuard<'_, RecordCache> {
        self.records.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Has the processor fetch the records that the commands of a batch are about.
    pub(crate) fn fetch_ahead(&self, batch: &Batch) -> Result<(), StorageError> {
        if !(MANY..MOST_AHEAD).contains(&batch.count()) {
            return Ok(());
        }
        let (mut commands, mut args, mut names) = (batch.commands(), Vec::new(), Vec::new());
        while commands.next_into(&mut args)? {
            // Mostly the first key. If it is none, nothing is lost.
            names.extend(args.get(1).copied());
        }
        self.records().fetch_ahead(names.into_iter().map(meta_key));
        Ok(())
    }

    /// Forgets the records in memory, where the database has changed without them. None may be buffered.
    pub(crate) fn forget_records(&self) {
        self.records_mut().clear();
    }

    /// Changes records in the database with `write`, and removes `all` others if it does so. Until it has ended, readers find
    /// them there, as they were or as they are.
    pub(crate) fn replace_records<'p>(
        &self,
        all: bool,
        changed: impl Iterator<Item = (&'p [u8], Option<&'p [u8]>)> + Clone,
        write: impl FnOnce() -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.records_mut().begin_change(all, changed.clone().map(|(place, _)| place));
        let written = write();
        let mut records = self.records_mut();
        records.end_change();
        if written.is_ok() {
            changed.for_each(|(place, record)| records.keep(place, record));
        }
        written
    }
}
