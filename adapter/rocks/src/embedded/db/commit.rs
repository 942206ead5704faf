//! Committing: effects that are buffered first, batches that bypass the buffer, and when both become visible.

use std::sync::Arc;

use adapter_api::error::StorageError;
use parking_lot::{RwLockReadGuard, RwLockWriteGuard};
use rocksdb::{Snapshot, WriteBatch};

use crate::embedded::db::effects::Effect;
use crate::embedded::db::locks;
use crate::embedded::db::row_cache::RowCache;
use crate::embedded::db::rows::{AllEffects, Layers, RangeDeletion, pairs};
use crate::embedded::db::schema::{Family, is_change, split_deadline, split_meta_key};
use crate::embedded::db::state::{STATE_KEY, State};
use crate::embedded::db::store::{Log, Store};
use crate::embedded::error::unless_disk_full;
use crate::embedded::offload::dirty_log::{DirtyLog, DirtySet};

/// From this many buffered bytes on, the buffer is written before the commit lock is taken, so that readers are not
/// blocked.
const LARGE_BUFFER_BYTES: usize = 64 * 1024;
/// The buffer is written synchronously once its size, in whole multiples of the seal size, exceeds this.
const MAX_FILL: usize = 4;

/// Held during a commit. Functions that require the commit lock take a reference to this guard.
pub(crate) type CommitGuard<'s> = RwLockWriteGuard<'s, ()>;
/// Held briefly by a reader. It blocks commits, so several look-ups see one state.
pub(crate) type CommitPin<'s> = RwLockReadGuard<'s, ()>;

/// Everything that a run changes.
pub(crate) struct Commit {
    /// Whether all content is removed first.
    pub(crate) is_cleared: bool,
    /// Applied before `effects`.
    pub(crate) ranges: Vec<RangeDeletion>,
    pub(crate) effects: AllEffects,
    /// The dirty parts of content, and the keys whose content came from another key.
    pub(crate) dirty: DirtySet,
    /// The state after the run.
    pub(crate) state: State,
}

impl Store {
    /// Writes a batch together with a dirty log entry for what it changes.
    pub(crate) fn write_tracked(
        &self,
        mut batch: WriteBatch,
        mut dirty: DirtySet,
    ) -> Result<(), StorageError> {
        if let Some(dirty_log) = &self.dirty_log {
            // A flush takes its segment under the commit lock, after a drain, so its snapshot will include this batch.
            dirty_log.queue().remove_waiting(&mut dirty);
        }
        let is_tracked = |dirty_log: &&DirtyLog| !dirty.is_empty() && !dirty_log.is_paused();
        let Some(dirty_log) = self.dirty_log.as_ref().filter(is_tracked) else { return self.write(batch) };
        let number = dirty_log.end();
        self.put(&mut batch, Family::DirtyLog, &number.to_be_bytes(), &dirty.encode()?)?;
        self.write(batch)?;
        // Advanced only after the write succeeds, so that the number of a failed entry is reused.
        dirty_log.set_end(number + 1);
        dirty_log.queue().add(dirty, number);
        Ok(())
    }

    /// Adds the keys of changed records to a dirty set.
    fn with_dirty_records<'p>(
        &self,
        mut dirty: DirtySet,
        records: impl Iterator<Item = (&'p [u8], Option<&'p [u8]>)>,
    ) -> DirtySet {
        if self.dirty_log.is_some() {
            dirty.keys.reserve(records.size_hint().0);
            for (place, _) in records.filter(|(_, record)| is_change(*record)) {
                if let Ok((_, key)) = split_meta_key(place) {
                    dirty.keys.entry(key.to_vec()).or_default();
                }
            }
        }
        dirty
    }

    /// Adds range deletions to a batch, and then the effects that followed them.
    pub(crate) fn put_effects(
        &self,
        batch: &mut WriteBatch,
        ranges: &[RangeDeletion],
        effects: &AllEffects,
    ) -> Result<(), StorageError> {
        for (family, from, to) in ranges {
            self.delete_range(batch, *family, from, to)?;
        }
        let changed = Family::ALL.into_iter().zip(effects).filter(|(_, effects)| !effects.is_empty());
        changed.into_iter().try_for_each(|(family, effects)| self.put_all(batch, family, pairs(effects)))
    }

    /// Updates the row cache with rows that were written to RocksDB. `keeps`: their values are likely to be read soon.
    fn update_cache(&self, effects: &AllEffects, keeps: bool) {
        for family in Family::VERSIONED {
            let cached =
                effects[family as usize].unordered().filter(|(key, _)| RowCache::covers(family, key.bytes()));
            // A set's members are the rows without a value. Most are never looked up, so a new one waits for its first read.
            let is_wanted = |effect: &Effect| keeps && effect.value.as_deref() != Some(&[]);
            for (key, effect) in cached.filter(|(_, effect)| !effect.is_new || is_wanted(effect)) {
                self.row_cache.written(family, key.bytes(), effect.value.as_deref().filter(|_| keeps));
            }
        }
    }

    /// Replaces records and rows in RocksDB with logically equivalent ones. None of them may be buffered.
    pub(crate) fn rewrite(
        &self,
        _commits: &CommitGuard<'_>,
        rows: &[(Family, Vec<u8>, Vec<u8>)],
    ) -> Result<(), StorageError> {
        if rows.is_empty() {
            return Ok(());
        }
        self.row_cache.announce_write(&self.db);
        let mut batch = WriteBatch::default();
        for (family, place, value) in rows {
            self.put(&mut batch, *family, place, value)?;
            self.row_cache.written(*family, place, None);
        }
        let records = rows.iter().filter(|(family, ..)| *family == Family::Meta);
        let records = records.map(|(_, place, record)| (place.as_slice(), Some(record.as_slice())));
        self.replace_records(false, records, || self.write(batch))?;
        self.scan_cache.rewritten(rows);
        Ok(())
    }

    /// Notes the earliest deadline that a run adds.
    fn note_deadlines(&self, _commits: &CommitGuard<'_>, effects: &AllEffects) -> Result<(), StorageError> {
        let added =
            effects[Family::Deadlines as usize].unordered().filter(|(_, effect)| effect.value.is_some());
        if let Some(first) = added.map(|(key, _)| key).min() {
            self.tombstones.add_deadline(split_deadline(first.bytes())?);
        }
        Ok(())
    }

    /// Commits a run to RocksDB, after everything that is buffered. `is_tracked`: its changes enter the dirty log.
    pub(crate) fn commit(&self, commit: Commit, is_tracked: bool) -> Result<(), StorageError> {
        let Commit { is_cleared, ranges, effects, dirty, state } = commit;
        // A batch that grows would hold a large run twice while it is moved.
        let rows = effects.iter().flat_map(|effects| effects.unordered());
        let mut batch =
            WriteBatch::with_capacity_bytes(rows.map(|(key, effect)| effect.size(key.bytes())).sum());
        if is_cleared {
            // Drain first, so that `delete_all` knows which families hold data.
            self.lock_and_drain()?;
            for family in Family::ALL.into_iter().filter(|family| *family != Family::State) {
                self.delete_all(&mut batch, family)?;
            }
        }
        self.put_effects(&mut batch, &ranges, &effects)?;
        self.put(&mut batch, Family::State, STATE_KEY, &state.encode())?;
        let records = pairs(&effects[Family::Meta as usize]);
        let dirty = match is_tracked {
            true => self.with_dirty_records(DirtySet { cleared: is_cleared, ..dirty }, records.clone()),
            false => DirtySet::default(),
        };
        self.write_ahead()?;
        {
            let commits = self.lock_commits();
            self.drain_buffer(&commits)?;
            self.announce(&state);
            self.note_deadlines(&commits, &effects)?;
            self.write_sets.add(is_cleared, &ranges, &effects);
            self.row_cache.announce_write(&self.db);
            ranges.iter().for_each(|range| self.row_cache.deleted(range));
            self.update_cache(&effects, false);
            self.replace_records(is_cleared, records, || self.write_tracked(batch, dirty))?;
            self.scan_cache.add(is_cleared, &ranges, &effects);
            self.set_state(state);
        }
        // Flush outside the commit lock, which blocks readers.
        if self.tombstones.is_due() { unless_disk_full(self.flush_buffers(false)) } else { Ok(()) }
    }

    /// Whether a run of this size may be buffered: not if it must be durable at once.
    pub(crate) fn may_buffer(&self, bytes: usize) -> bool {
        self.log != Log::EveryRun && bytes <= self.seal_rows_at
    }

    /// Commits a run to memory only.
    pub(crate) fn buffer(&self, commit: Commit) -> Result<(), StorageError> {
        let Commit { is_cleared, ranges, mut effects, dirty, state } = commit;
        debug_assert!(!is_cleared, "a removal of everything bypasses the buffer");
        let records = std::mem::take(&mut effects[Family::Meta as usize]);
        let commits = self.lock_commits();
        self.announce(&state);
        self.note_deadlines(&commits, &effects)?;
        self.write_sets.add(is_cleared, &ranges, &effects);
        self.scan_cache.add(is_cleared, &ranges, &effects);
        let record_fill = {
            let mut buffer = self.records_mut();
            let records = records.unordered();
            buffer.buffer(
                records.map(|(place, effect)| (place.bytes(), effect.value.as_deref(), effect.is_new)),
            );
            buffer.end_run();
            buffer.fill()
        };
        let row_fill = {
            let mut layers = self.layers.lock();
            // Measured before adding this run: an adopted speculative result may exceed the limit, but is still written
            // in the background.
            let fill = layers.active.bytes / self.seal_rows_at;
            Arc::make_mut(&mut layers.active).add(ranges, effects, dirty);
            fill
        };
        self.set_state(state);
        // The buffer is far over its limit and has not been sealed, so write it synchronously.
        if record_fill.max(row_fill) > MAX_FILL {
            unless_disk_full(self.drain_buffer(&commits))
        } else {
            Ok(())
        }
    }

    /// Fails if the disk is full and the buffer has no room for another run either.
    pub(crate) fn check_room(&self) -> Result<(), StorageError> {
        self.check_space().or_else(|error| {
            let record_fill = self.records().fill();
            let row_fill = self.layers.lock().active.bytes / self.seal_rows_at;
            if record_fill.max(row_fill) > MAX_FILL { Err(error) } else { Ok(()) }
        })
    }

    /// The buffered rows as of the last commit.
    pub(crate) fn layers(&self) -> Layers {
        self.layers.lock().clone()
    }

    /// About how many bytes the buffered records and rows take.
    pub(crate) fn buffered_bytes(&self) -> usize {
        let records = self.records().buffered_bytes();
        records + self.layers.lock().bytes()
    }

    /// Whether enough is buffered to be sealed and written.
    pub(crate) fn should_seal(&self) -> bool {
        let has_enough_records = self.records().should_seal();
        has_enough_records || self.layers.lock().active.bytes >= self.seal_rows_at
    }

    /// Requests that the buffer is sealed and then flushed, unless the WAL already makes every run durable.
    pub(crate) fn request_flush(&self) {
        if self.log != Log::EveryRun {
            self.records_mut().request_flush();
        }
    }

    /// Sets the size at which buffered records should be sealed.
    #[cfg(test)]
    pub(crate) fn seal_at(&self, bytes: usize) {
        self.records_mut().set_seal_at(bytes);
    }

    /// Seals what is buffered, for [`Store::write_sealed`].
    pub(crate) fn seal_records(&self) -> Result<(), StorageError> {
        // Readers do not wait while an earlier generation is written.
        self.write_sealed()?;
        self.seal(&self.lock_commits())
    }

    fn seal(&self, _commits: &CommitGuard<'_>) -> Result<(), StorageError> {
        self.write_sealed()?;
        let _writing = locks::lock(&self.writing);
        let is_sealed = {
            let mut records = self.records_mut();
            records.seal(self.state());
            records.sealed().is_some()
        };
        if is_sealed {
            self.layers.lock().seal();
        }
        Ok(())
    }

    /// Writes what is sealed to the database. Readers see the same content before, during and after.
    pub(crate) fn write_sealed(&self) -> Result<(), StorageError> {
        let _writing = locks::lock(&self.writing);
        let Some(sealed) = self.records().sealed() else { return Ok(()) };
        self.check_space()?;
        let rows = self.layers.lock().sealed.clone().unwrap_or_default();
        let (batch, dirty) = {
            let mut batch = WriteBatch::with_capacity_bytes(sealed.bytes() + rows.bytes);
            let records = sealed.in_order();
            self.put_all(&mut batch, Family::Meta, records.iter().copied())?;
            self.put_effects(&mut batch, &rows.ranges, &rows.effects)?;
            self.put(&mut batch, Family::State, STATE_KEY, &sealed.state.encode())?;
            (batch, self.with_dirty_records(rows.dirty.clone(), records.into_iter()))
        };
        let is_flush_due = sealed.is_flush_due;
        // Release the reference, so that the cache can reuse the pages for later reads.
        drop(sealed);
        self.row_cache.announce_write(&self.db);
        self.write_tracked(batch, dirty)?;
        self.update_cache(&rows.effects, true);
        self.layers.lock().sealed = None;
        self.records_mut().set_written();
        if self.tombstones.is_due() || is_flush_due {
            self.flush_buffers(false)?;
        }
        // One page per lock acquisition, because the lock blocks readers.
        while self.records_mut().shrink() {}
        Ok(())
    }

    /// Writes everything buffered.
    pub(crate) fn drain_buffer(&self, commits: &CommitGuard<'_>) -> Result<(), StorageError> {
        self.seal(commits)?;
        self.write_sealed()
    }

    /// Writes a large buffer without blocking readers, so that a subsequent drain under the commit lock is short.
    pub(crate) fn write_ahead(&self) -> Result<(), StorageError> {
        if self.buffered_bytes() < LARGE_BUFFER_BYTES {
            return Ok(());
        }
        self.seal_records()?;
        self.write_sealed()
    }

    /// Writes everything buffered, taking the commit lock.
    pub(crate) fn lock_and_drain(&self) -> Result<(), StorageError> {
        self.write_ahead()?;
        let commits = self.lock_commits();
        self.drain_buffer(&commits)
    }

    /// Takes the commit lock, once all readers have released it.
    pub(crate) fn lock_commits(&self) -> CommitGuard<'_> {
        locks::write(&self.commits)
    }

    /// Whether a record or a row is buffered.
    pub(crate) fn is_buffered(&self, family: Family, place: &[u8]) -> bool {
        match family {
            Family::Meta => self.records().is_buffered(place),
            _ => self.layers.lock().get(family, place).is_some(),
        }
    }

    /// Whether anything is buffered.
    pub(crate) fn has_buffered(&self) -> bool {
        let has_records = self.records().has_buffered();
        has_records || self.layers.lock().bytes() > 0
    }

    /// About how many names the next seal adds to the dirty log.
    pub(crate) fn buffered_names(&self) -> usize {
        if self.dirty_log.as_ref().is_none_or(DirtyLog::is_paused) {
            return 0;
        }
        let records = self.records().unsealed();
        records + self.layers.lock().active.dirty.keys.values().map(|parts| parts.len()).sum::<usize>()
    }

    /// A RocksDB snapshot that does not include buffered records.
    pub(crate) fn raw_snapshot(&self) -> Snapshot<'_> {
        self.db.snapshot()
    }

    /// Keeps runs from becoming visible, so that several look-ups see one state. Hold it briefly.
    pub(crate) fn pin_commits(&self) -> CommitPin<'_> {
        locks::read(&self.commits)
    }

    /// Like `pin_commits`, but returns `None` if a commit is in progress.
    pub(crate) fn try_pin_commits(&self) -> Option<CommitPin<'_>> {
        self.commits.try_read()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, effects, new_store};

    /// Leaves one record or row in the buffer, accounted as exactly `bytes`.
    fn fill(store: &Store, family: Family, bytes: usize) {
        let buffer = |len| {
            store.lock_and_drain().unwrap();
            let (effects, dirty) = (effects(family, 1, Some(len)), DirtySet::default());
            store
                .buffer(Commit {
                    is_cleared: false,
                    ranges: Vec::new(),
                    effects,
                    dirty,
                    state: store.state(),
                })
                .unwrap();
        };
        buffer(100);
        let len = bytes + 100 - store.buffered_bytes();
        buffer(len);
        assert_eq!(store.row(&store.layers(), family, &[0; 8], None, <[u8]>::len).unwrap(), Some(len));
    }

    #[test]
    fn the_buffer_is_sealed_and_written_from_its_thresholds() {
        let (_dir, mut store) = new_store();
        for bytes in around(LARGE_BUFFER_BYTES) {
            fill(&store, Family::Meta, bytes);
            store.write_ahead().unwrap();
            assert_eq!(store.has_buffered(), bytes < LARGE_BUFFER_BYTES);
        }
        store.seal_rows_at = 1000;
        for bytes in around(1000) {
            fill(&store, Family::Fields, bytes);
            assert_eq!((store.may_buffer(bytes), store.should_seal()), (bytes <= 1000, bytes >= 1000));
        }
        store.seal_at(1000);
        let limit = (MAX_FILL + 1) * 1000;
        for bytes in around(limit) {
            fill(&store, Family::Meta, bytes);
            assert_eq!(store.has_buffered(), bytes < limit);
        }
    }
}
