//! One RocksDB instance: opening, reading, writing, flushing.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, RwLock, Weak};

use adapter_api::blocking;
use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Direction, Following};
use adapter_api::name_index::NameIndex;
use adapter_api::reserved::ADOPTION;
use conf::Storage;
use parking_lot::Mutex;
use rocksdb::{
    Cache, ColumnFamily, ColumnFamilyDescriptor, DB, ErrorKind, FlushOptions, ReadOptions, Snapshot,
    WriteBatch, WriteOptions,
};

use super::disk::{self, Disk};
use super::faults::Faults;
use super::geometry::Geometry;
use crate::embedded::cold::OnMiss;
use crate::embedded::db::chores::MaintenanceQueue;
use crate::embedded::db::cursor::Cursor;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::options;
use crate::embedded::db::ownership::CommittedOwnership;
use crate::embedded::db::record_cache::RecordCache;
use crate::embedded::db::removal::Removal;
use crate::embedded::db::row_cache::RowCache;
use crate::embedded::db::rows::Layers;
use crate::embedded::db::scan_cache::ScanCache;
use crate::embedded::db::schema::{Family, KeyBuf, meta_key, take_u64, version_start};
use crate::embedded::db::state::{FORMAT_EXTENDED, STATE_KEY, State};
use crate::embedded::db::tombstones::Tombstones;
use crate::embedded::db::write_set::WriteSets;
use crate::embedded::error::OpenError;
use crate::embedded::offload::archive::Archive;
use crate::embedded::offload::dirty_log::{DirtyLog, DirtySet};
use crate::legacy::state::{FORMAT_OF_DATABASES, FORMAT_OF_ONE};

/// An upper bound for the keys of every family, except keys that start with these bytes, which a client can construct.
const END: [u8; 9] = [0xff; 9];

/// The largest generation of rows, bytes. A commit that bypasses the buffer waits until it is written.
const MAX_BUFFERED_ROW_BYTES: usize = 32 * 1024 * 1024;

/// One generation of the data.
pub(crate) struct Store {
    pub(super) db: DB,
    pub(super) reads: ReadOptions,
    pub(super) cached_reads: ReadOptions,
    pub(crate) disk: Disk,
    pub(crate) block_cache_bytes: usize,
    /// Set by [`Store::share`].
    this: Weak<Self>,
    writes: WriteOptions,
    pub(super) log: Log,
    /// The changes not yet flushed, if values are offloaded to another storage.
    pub(super) dirty_log: Option<DirtyLog>,
    pub(crate) archive: Archive,
    /// The state as of the last commit.
    pub(super) state: Mutex<State>,
    now_ms: AtomicU64,
    /// Whether data is being adopted.
    loading: AtomicBool,
    /// The code of [`Following`].
    following: AtomicU8,
    /// Whether every database's id equals its number.
    own_ids: AtomicBool,
    pub(crate) ownership: CommittedOwnership,
    /// Counts the commits that may have changed a database's id, or the ownership record.
    id_changes: AtomicU64,
    /// Runs become visible under this lock. Lock order: `commits` before `writing` before `records`.
    pub(super) commits: parking_lot::RwLock<()>,
    /// Buffered and cached records, which take precedence over RocksDB.
    pub(super) records: RwLock<RecordCache>,
    /// The buffered rows, which also take precedence.
    pub(super) layers: Mutex<Layers>,
    /// The size at which the active generation should be sealed, bytes.
    pub(super) seal_rows_at: usize,
    pub(crate) row_cache: RowCache,
    pub(crate) scan_cache: ScanCache,
    pub(crate) name_index: NameIndex,
    pub(super) write_sets: WriteSets,
    /// The work that commands have requested.
    pub(crate) chores: MaintenanceQueue,
    pub(super) is_compacting: AtomicBool,
    /// Held while the buffer is sealed, and while what is sealed is written.
    pub(super) writing: Mutex<()>,
    pub(crate) tombstones: Tombstones,
    pub(super) faults: Faults,
    pub(super) geometry: Geometry,
    /// Declared after `db`, so that the directory is removed once the database is closed.
    removal: Removal,
}

/// How a database is opened.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The sizes of buffers and caches.
    pub(crate) storage: Storage,
    pub(crate) log: Log,
    /// Whether commits are tracked in a dirty log, for offloading to another storage, which must never be ahead of
    /// this one.
    pub(crate) dirty_log: bool,
}

/// How RocksDB's write-ahead log (WAL) is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Log {
    /// Off: the Raft log replaces it.
    Off,
    /// Synced on every commit: for use without a Raft log.
    EveryRun,
    /// Written on every commit, synced by [`Store::sync`].
    OnDemand,
}

/// The mode in which a database is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Create,
    Write,
    /// Nothing is repaired or written: for checkpoints.
    Read,
}

impl Store {
    /// Creates an empty database.
    pub(crate) fn create(dir: &Path, setup: &Setup) -> Result<Self, OpenError> {
        let store = Self::open_db(dir, setup, Access::Create)?;
        let mut batch = WriteBatch::default();
        let state = State { next_version: 1, ..State::default() };
        store.put(&mut batch, Family::State, STATE_KEY, &state.encode())?;
        store.write(batch)?;
        store.flush()?;
        store.set_state(state);
        Ok(store)
    }

    /// Opens an existing database.
    pub(crate) fn open(dir: &Path, setup: &Setup) -> Result<Self, OpenError> {
        Self::open_for(dir, setup, Access::Write)
    }

    /// Opens an existing database for writing or for reading.
    pub(crate) fn open_for(dir: &Path, setup: &Setup, access: Access) -> Result<Self, OpenError> {
        let damaged = |reason: &str| OpenError::Damaged { dir: dir.to_owned(), reason: reason.to_owned() };
        // RocksDB would report this as an invalid argument.
        if access == Access::Write && dir.join("CURRENT").try_exists().is_ok_and(|exists| !exists) {
            return Err(damaged("its file CURRENT does not exist"));
        }
        let store = Self::open_db(dir, setup, access)?;
        let stored =
            store.db.get(STATE_KEY).map_err(|error| crate::rocksdb_failure::open_error(dir, &error))?;
        let stored = stored.ok_or_else(|| damaged("it has no state record"))?;
        match State::format(&stored) {
            Some(FORMAT_OF_ONE | FORMAT_OF_DATABASES | FORMAT_EXTENDED) => {}
            Some(found) => {
                return Err(OpenError::Format { dir: dir.to_owned(), found, known: FORMAT_EXTENDED });
            }
            None => return Err(damaged("its state record is truncated")),
        }
        let state = State::decode(&stored).ok_or_else(|| damaged("its state record is truncated"))?;
        store.load_archive()?;
        if access == Access::Read {
            store.set_state(state);
            return Ok(store);
        }
        store.drop_unfinished(state.next_version)?;
        store.set_state(state);
        let staged = store.find_staged()?;
        if !staged.is_empty() {
            store.drop_staged(&staged)?;
        }
        let adoption =
            store.get(None, Family::Meta, &meta_key(ADOPTION), |_| ()).map_err(StorageError::from)?;
        store.set_loading(adoption.is_some());
        store.load_dirty_log()?;
        Ok(store)
    }

    fn open_db(dir: &Path, setup: &Setup, access: Access) -> Result<Self, OpenError> {
        let create = access == Access::Create;
        let geometry = Geometry::of(dir, &setup.storage);
        let mut database = options::database(&setup.storage, geometry);
        database.create_if_missing(create);
        database.create_missing_column_families(create);
        let cache = Cache::new_lru_cache(setup.storage.block_cache_bytes);
        let describe = |family: &Family| {
            let options = options::family(geometry, *family, &cache)?;
            Ok(ColumnFamilyDescriptor::new(family.name(), options))
        };
        let families = Family::ALL.iter().map(describe).collect::<Result<Vec<_>, _>>();
        let db = families
            .and_then(|families| match access {
                Access::Read => DB::open_cf_descriptors_read_only(&database, dir, families, false),
                Access::Create | Access::Write => DB::open_cf_descriptors(&database, dir, families),
            })
            .map_err(|error| crate::rocksdb_failure::open_error(dir, &error))?;
        let mut writes = WriteOptions::default();
        writes.disable_wal(setup.log == Log::Off);
        writes.set_sync(setup.log == Log::EveryRun);
        // Half for records, an eighth for each of two generations of rows, a quarter for rows that were read.
        let memory = setup.storage.record_cache_bytes;
        Ok(Self {
            db,
            reads: ReadOptions::default(),
            cached_reads: disk::cached_only(),
            disk: Disk::default(),
            block_cache_bytes: setup.storage.block_cache_bytes,
            this: Weak::new(),
            writes,
            log: setup.log,
            dirty_log: setup.dirty_log.then(DirtyLog::default),
            archive: Archive::default(),
            state: Mutex::default(),
            now_ms: AtomicU64::new(0),
            loading: AtomicBool::new(false),
            following: AtomicU8::new(Following::No as u8),
            own_ids: AtomicBool::new(true),
            ownership: CommittedOwnership::default(),
            id_changes: AtomicU64::new(0),
            commits: parking_lot::RwLock::default(),
            records: RwLock::new(RecordCache::new(memory / 2)),
            layers: Mutex::default(),
            seal_rows_at: (memory / 8).min(MAX_BUFFERED_ROW_BYTES),
            row_cache: RowCache::new(memory / 4),
            scan_cache: ScanCache::new(cache, setup.storage.block_cache_bytes),
            name_index: NameIndex::new(&setup.storage),
            write_sets: WriteSets::default(),
            chores: MaintenanceQueue::default(),
            is_compacting: AtomicBool::new(false),
            writing: Mutex::default(),
            tombstones: Tombstones::default(),
            faults: Faults::default(),
            geometry,
            removal: Removal::of(dir),
        })
    }

    /// Lets reader threads use the store.
    pub(crate) fn share(self) -> Arc<Self> {
        Arc::new_cyclic(|this| Self { this: Weak::clone(this), ..self })
    }

    /// `None` unless the store is [shared](Self::share).
    pub(crate) fn handle(&self) -> Option<Arc<Self>> {
        self.this.upgrade()
    }

    /// Removes content that a run spilled but never committed.
    pub(crate) fn drop_unfinished(&self, from: u64) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        self.delete_versions(&mut batch, from..u64::MAX)?;
        if batch.is_empty() { Ok(()) } else { self.write(batch) }
    }

    /// Deletes the content of some versions, with a range tombstone only in the families that have any.
    pub(crate) fn delete_versions(
        &self,
        batch: &mut WriteBatch,
        versions: Range<u64>,
    ) -> Result<(), StorageError> {
        let (lower, upper) = (version_start(versions.start), version_start(versions.end));
        let range = KeyRange::new(lower.clone(), upper.clone());
        for family in Family::VERSIONED {
            if self.cursor(None, family, &range, Direction::Forward)?.item().is_some() {
                self.delete_range(batch, family, &lower, &upper)?;
            }
        }
        Ok(())
    }

    /// The state as of the last commit.
    pub(crate) fn state(&self) -> State {
        self.state.lock().clone()
    }

    pub(crate) fn set_state(&self, state: State) {
        self.now_ms.store(state.applied.now_ms, Ordering::Release);
        self.own_ids.store(state.databases.has_own_ids(), Ordering::Release);
        self.ownership.set(state.ownership.as_ref());
        *self.state.lock() = state;
    }

    /// Whether the last commit is in [`FORMAT_EXTENDED`].
    pub(crate) fn is_extended(&self) -> bool {
        self.state.lock().is_extended
    }

    /// The clock: the time of the last batch.
    pub(crate) fn now_ms(&self) -> u64 {
        self.now_ms.load(Ordering::Acquire)
    }

    /// The id of a database as of the last commit.
    pub(crate) fn database_id(&self, database: u8) -> u32 {
        if self.has_own_ids() {
            return database.into();
        }
        self.state.lock().databases.id(database)
    }

    /// Whether every database's id equals its number.
    pub(crate) fn has_own_ids(&self) -> bool {
        self.own_ids.load(Ordering::Acquire)
    }

    /// A counter that increases whenever database ids may have changed. A lock-free look-up is valid if the counter is
    /// unchanged afterwards.
    pub(crate) fn id_changes(&self) -> u64 {
        self.id_changes.load(Ordering::Acquire)
    }

    /// Called before a commit of `state`. Invalidates lock-free look-ups if database ids or the ownership may change.
    pub(super) fn announce(&self, state: &State) {
        let changes_ownership = self.ownership.announce(state.ownership.as_ref());
        if changes_ownership || !self.has_own_ids() || !state.databases.has_own_ids() {
            self.id_changes.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Whether data is being adopted.
    pub(crate) fn is_loading(&self) -> bool {
        self.loading.load(Ordering::Acquire)
    }

    pub(crate) fn following(&self) -> Following {
        Following::from_code(self.following.load(Ordering::Acquire))
    }

    pub(crate) fn set_following(&self, following: Following) {
        self.following.store(following as u8, Ordering::Release);
    }

    pub(crate) fn set_loading(&self, loading: bool) {
        self.loading.store(loading, Ordering::Release);
    }

    /// The dirty log, if changes are tracked.
    pub(crate) fn dirty_log(&self) -> Option<&DirtyLog> {
        self.dirty_log.as_ref()
    }

    /// Queues the changes that are not known to be flushed.
    fn load_dirty_log(&self) -> Result<(), StorageError> {
        let Some(dirty_log) = &self.dirty_log else { return Ok(()) };
        let mut stored =
            self.cursor(None, Family::DirtyLog, &KeyRange::from(KeyBuf::new()), Direction::Forward)?;
        while let Some((mut number, dirty)) = stored.item() {
            let number = take_u64(&mut number)
                .ok_or_else(|| StorageError::Corrupt("the journal's numbers are truncated".to_owned()))?;
            if dirty_log.end() == 0 {
                dirty_log.set_begin(number);
            }
            dirty_log.queue().add(DirtySet::decode(dirty)?, number);
            dirty_log.set_end(number + 1);
            stored.advance()?;
        }
        Ok(())
    }

    /// Writes effects that no reader can find before a later commit.
    pub(crate) fn write(&self, batch: WriteBatch) -> Result<(), StorageError> {
        let written =
            blocking(|| self.db.write_opt(batch, &self.writes)).map_err(self.faults.record("write a batch"));
        if written.is_err() {
            self.tombstones.forget();
        }
        written
    }

    /// Flushes the commits so far without blocking new ones, so that a subsequent `flush` is short. Does nothing if the
    /// WAL is enabled.
    pub(crate) fn flush_ahead(&self) -> Result<(), StorageError> {
        if self.log != Log::Off {
            return Ok(());
        }
        self.flush_to_files()
    }

    /// Writes the commits so far to SST files, without blocking new ones.
    pub(crate) fn flush_to_files(&self) -> Result<(), StorageError> {
        self.seal_records()?;
        self.write_sealed()?;
        self.flush_buffers(true)
    }

    /// Makes all commits durable, with all families at one position.
    pub(crate) fn flush(&self) -> Result<(), StorageError> {
        if self.log == Log::EveryRun {
            return self.sync();
        }
        self.lock_and_drain()?;
        if self.log == Log::OnDemand {
            return self.sync();
        }
        self.flush_buffers(true)?;
        self.tombstones.flushed();
        Ok(())
    }

    /// Flushes the memtables of all families atomically. Waits for completion if `wait` is set or writes are stopped.
    pub(super) fn flush_buffers(&self, wait: bool) -> Result<(), StorageError> {
        let families = Family::ALL.iter().map(|family| self.cf(*family)).collect::<Result<Vec<_>, _>>()?;
        let families: Vec<&&ColumnFamily> = families.iter().collect();
        let mut options = FlushOptions::default();
        options.set_wait(wait);
        match blocking(|| self.db.flush_cfs_opt(&families, &options)) {
            // During a write stop, RocksDB accepts only a flush that waits.
            Err(stop) if !wait && stop.kind() == ErrorKind::TryAgain => self.flush_buffers(true),
            flushed => flushed.map_err(self.faults.record("flush")),
        }
    }

    /// Syncs the WAL.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        self.db.flush_wal(true).map_err(self.faults.record("sync its log"))
    }

    /// A snapshot of the current content, and the state that belongs to it.
    pub(crate) fn snapshot(&self) -> Result<(Snapshot<'_>, State), StorageError> {
        self.write_ahead()?;
        let commits = self.lock_commits();
        self.drain_buffer(&commits)?;
        Ok((self.db.snapshot(), self.state()))
    }

    /// The database, for creating checkpoints.
    pub(crate) fn db(&self) -> &DB {
        &self.db
    }

    /// Removes the directory once the database is closed.
    pub(crate) fn remove_when_closed(&self) {
        self.removal.arm();
    }

    /// Keeps obsolete files.
    #[cfg(test)]
    pub(crate) fn keep_files(&self) {
        let kept = self.db.disable_file_deletions();
        assert!(kept.is_ok(), "{kept:?}");
    }

    /// An integer property summed over all families; 0 if RocksDB does not know it. See `include/rocksdb/db.h`.
    pub(crate) fn property(&self, name: &str) -> u64 {
        let of = |family: &Family| {
            let cf = self.cf(*family).ok()?;
            self.db.property_int_value_cf(cf, name).ok().flatten()
        };
        Family::ALL.iter().filter_map(of).sum()
    }

    pub(super) fn cf(&self, family: Family) -> Result<&ColumnFamily, StorageError> {
        self.db
            .cf_handle(family.name())
            .ok_or_else(|| StorageError::Corrupt(format!("the column family {} is missing", family.name())))
    }

    /// Looks up a value, at the snapshot if there is one. Buffered rows are not seen: see [`Store::row`].
    pub(crate) fn get<T>(
        &self,
        snapshot: Option<&Snapshot<'_>>,
        family: Family,
        key: &[u8],
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        let Some(snapshot) = snapshot else { return self.newest(family, key, None, decode) };
        let cf = self.cf(family)?;
        let found =
            self.disk.observe(|| snapshot.get_pinned_cf(cf, key)).map_err(self.faults.record("read"))?;
        Ok(found.map(|value| decode(&value)))
    }

    /// Like `get` without a snapshot.
    pub(crate) fn newest<T>(
        &self,
        family: Family,
        key: &[u8],
        on_miss: OnMiss<'_>,
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        if family == Family::Meta {
            return self.get_record(key, on_miss, decode);
        }
        Ok(self.stored(family, key, on_miss)?.map(|value| decode(&value)))
    }

    /// A cursor at the first key of a range, or at the last if backward; at the snapshot if there is one. Without a
    /// snapshot, a scan of records drains the buffer first, which takes the commit lock: do not hold it. Buffered rows are
    /// not seen: see [`Store::scan`].
    pub(crate) fn cursor<'a>(
        &'a self,
        snapshot: Option<&'a Snapshot<'a>>,
        family: Family,
        range: &KeyRange,
        direction: Direction,
    ) -> Result<Cursor<'a>, StorageError> {
        if family == Family::Meta && snapshot.is_none() {
            self.lock_and_drain()?;
        }
        self.cursor_with(ReadOptions::default(), snapshot, family, range, direction)
    }

    /// Like `cursor`, but takes read options and does not drain the buffer.
    pub(super) fn cursor_with<'a>(
        &'a self,
        mut options: ReadOptions,
        snapshot: Option<&'a Snapshot<'a>>,
        family: Family,
        range: &KeyRange,
        direction: Direction,
    ) -> Result<Cursor<'a>, StorageError> {
        let cf = self.cf(family)?;
        options.set_iterate_lower_bound(range.lower.as_slice());
        if let Some(upper) = &range.upper {
            options.set_iterate_upper_bound(upper.as_slice());
        }
        // A full scan would evict the clients' working set from the block cache.
        if matches!(family, Family::Meta | Family::State) && range.upper.is_none() {
            options.fill_cache(false);
        }
        let mut inner = match snapshot {
            Some(snapshot) => snapshot.raw_iterator_cf_opt(cf, options),
            None => self.db.raw_iterator_cf_opt(cf, options),
        };
        self.disk.observe(|| match direction {
            Direction::Forward => inner.seek_to_first(),
            Direction::Backward => inner.seek_to_last(),
        });
        let cursor = Cursor { inner, direction, faults: &self.faults };
        cursor.check()?;
        Ok(cursor)
    }

    pub(crate) fn put(
        &self,
        batch: &mut WriteBatch,
        family: Family,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), StorageError> {
        self.tombstones.occupy(family);
        batch.put_cf(&self.cf(family)?, key, value);
        Ok(())
    }

    /// Puts and deletes of one family.
    pub(crate) fn put_all<'a>(
        &self,
        batch: &mut WriteBatch,
        family: Family,
        effects: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result<(), StorageError> {
        let cf = self.cf(family)?;
        for (key, value) in effects {
            match value {
                Some(value) => {
                    self.tombstones.occupy(family);
                    batch.put_cf(&cf, key, value);
                }
                None => batch.delete_cf(&cf, key),
            }
        }
        Ok(())
    }

    pub(crate) fn delete_range(
        &self,
        batch: &mut WriteBatch,
        family: Family,
        from: &[u8],
        to: &[u8],
    ) -> Result<(), StorageError> {
        self.tombstones.add_range(family, 0);
        batch.delete_range_cf(&self.cf(family)?, from, to);
        Ok(())
    }

    /// Deletes everything in a family without iterating over earlier tombstones.
    pub(crate) fn delete_all(&self, batch: &mut WriteBatch, family: Family) -> Result<(), StorageError> {
        // Occupancy is not tracked for these two families, because the write-behind worker also writes to them.
        let has_more_writers =
            matches!(family, Family::DirtyLog | Family::Placements) && self.dirty_log.is_some();
        if !has_more_writers && !self.tombstones.vacate(family) {
            return Ok(());
        }
        let buffered =
            self.db.property_int_value_cf(self.cf(family)?, "rocksdb.num-entries-active-mem-table");
        self.tombstones.add_range(family, buffered.ok().flatten().unwrap_or(0));
        batch.delete_range_cf(&self.cf(family)?, &b""[..], &END[..]);
        let beyond = KeyRange::from(KeyBuf::from(&END));
        if self.cursor(None, family, &beyond, Direction::Forward)?.item().is_none() {
            return Ok(());
        }
        let last = self.cursor(None, family, &beyond, Direction::Backward)?;
        let Some((last, _)) = last.item() else { return Ok(()) };
        self.delete_range(batch, family, &END, &[last, b"\0"].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{new_store, put_list};

    #[test]
    fn a_background_flush_succeeds_during_a_write_stop() {
        let (_dir, store) = new_store();
        put_list(&store, 10, 10);
        store.lock_and_drain().unwrap();
        // A new store has one file in level 0, which is too few for a compaction to end the stop.
        let state = store.cf(Family::State).unwrap();
        store.db.set_options_cf(state, &[("level0_stop_writes_trigger", "1")]).unwrap();
        let mut no_wait = FlushOptions::default();
        no_wait.set_wait(false);
        assert_eq!(store.db.flush_opt(&no_wait).unwrap_err().kind(), ErrorKind::TryAgain);
        assert_ne!(store.property("rocksdb.num-entries-active-mem-table"), 0);

        store.flush_buffers(false).unwrap();
        assert_eq!(store.property("rocksdb.num-entries-active-mem-table"), 0);
    }
}
