//! The Redis data types on an overlay. This module keeps the records, and the counts and indexes that depend on them.

mod content;
mod read;
mod write;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;

use adapter_api::byte_map::ByteMap;
use adapter_api::events::{Before, EventBuffer};
use adapter_api::keyspace::following::ReplayClock;
use adapter_api::keyspace::{Kind, Order};
use adapter_api::name_index::{CommitCount, NameIndex};
use adapter_api::{Applied, DatabaseKey, Lookups, Position, ReadOutcome, Reply};
use bytes::Bytes;

use crate::Result;
use crate::overlay::Overlay;
use crate::schema::{Catalog, Database, Record, SYSTEM, Table, encode, has_passed};

/// New rows are written to the map whenever the writes reach this size.
pub(crate) const SPILL_BYTES: usize = 4 << 20;

/// A consistent view of the map, and a transaction on it.
pub(crate) struct MapKeyspace<'m> {
    pub(crate) rows: Overlay,
    pub(crate) catalog: Catalog,
    pub(crate) events: EventBuffer,
    /// The time that decides expiry. At 0, nothing has expired.
    pub(crate) now_ms: u64,
    /// Whether the transaction has left rows for the sweeper.
    pub(crate) has_garbage: bool,
    /// The map, and the first owner whose rows may be written before the commit, because no reader can find them.
    pub(crate) spill_to: Option<(&'m dyn ByteMap, u64)>,
    /// For a client's read: the name index, and the commits that the view includes.
    pub(crate) name_index: Option<(&'m NameIndex, CommitCount)>,
    /// The number of savepoints at the last spill.
    spilled_at_depth: usize,
    /// For each savepoint, outermost first: the catalog, and whether rows have been spilled since.
    savepoints: Vec<(Catalog, bool)>,
    replay: ReplayClock,
    revision: u64,
    order: Order,
    cluster_version: u16,
    selected: Cell<u8>,
    lookups: Cell<Lookups>,
    /// The expired keys that reads have skipped.
    expired: RefCell<BTreeSet<DatabaseKey>>,
}

impl MapKeyspace<'_> {
    /// The current content of the map, with the clock at 0.
    pub(crate) fn of(map: &dyn ByteMap) -> Result<Self> {
        let rows = Overlay::new(map.view()?);
        Ok(Self {
            catalog: rows.decoded(&Table::Catalog.row(SYSTEM, b""))?.unwrap_or_default(),
            rows,
            events: EventBuffer::default(),
            now_ms: 0,
            has_garbage: false,
            spill_to: None,
            name_index: None,
            spilled_at_depth: 0,
            savepoints: Vec::new(),
            replay: ReplayClock::default(),
            revision: 0,
            order: Order::Hash,
            cluster_version: u16::MAX,
            selected: Cell::default(),
            lookups: Cell::default(),
            expired: RefCell::default(),
        })
    }

    /// Sets the clock, but never before the time of the last applied batch.
    pub(crate) fn advance(&mut self, now_ms: u64) {
        self.now_ms = self.catalog.now_ms.max(now_ms);
        self.catalog.now_ms = self.now_ms;
    }

    pub(crate) fn applied(&self) -> Result<Applied> {
        let (index, mark) = self.rows.decoded(&Table::Position.row(SYSTEM, b""))?.unwrap_or_default();
        Ok(Applied { position: Position { index, mark }, now_ms: self.catalog.now_ms })
    }

    /// Adds the catalog and the position to the changes.
    pub(crate) fn seal(&mut self, position: &Position) -> Result<()> {
        self.rows.set(Table::Catalog.row(SYSTEM, b""), Some(encode(&self.catalog)?));
        self.rows.set(Table::Position.row(SYSTEM, b""), Some(encode(&(position.index, &position.mark))?));
        Ok(())
    }

    /// Completes a read's reply with the keys that it has looked up.
    pub(crate) fn outcome(&self, reply: Reply) -> ReadOutcome {
        ReadOutcome {
            reply,
            expired: self.expired.take().into_iter().collect(),
            lookups: self.lookups.take(),
        }
    }

    /// Leaves the rows of these owners to the sweeper.
    pub(crate) fn discard(&mut self, owners: Range<u64>) -> Result<()> {
        self.rows.set(Table::Garbage.numbered(SYSTEM, owners.start, b""), Some(encode(&owners.end)?));
        self.has_garbage = true;
        Ok(())
    }

    /// Leaves the rows of a removed value to the sweeper.
    pub(crate) fn discard_value(&mut self, record: &Record) -> Result<()> {
        if record.row_bytes > 0 { self.discard(record.id..record.id + 1) } else { Ok(()) }
    }

    /// The record of a key, even if it has expired.
    fn stored(&self, database: u8, key: &[u8]) -> Result<Option<Record>> {
        let Some(database) = self.catalog.databases.get(&database) else { return Ok(None) };
        self.rows.decoded(&Table::Keys.hashed(database.id, key))
    }

    fn live(&self, key: &[u8]) -> Result<Option<Record>> {
        Ok(self.stored(self.selected.get(), key)?.filter(|record| self.is_visible(key, record)))
    }

    fn typed(&self, key: &[u8], kind: Kind) -> Result<Option<Record>> {
        Ok(self
            .live(key)?
            .filter(|record| record.kind == kind || record.kind.has_records() && kind.has_records()))
    }

    /// Whether a key has not expired. Records it otherwise.
    fn is_visible(&self, key: &[u8], record: &Record) -> bool {
        let is_expired = record.is_expired(self.now_ms);
        if is_expired {
            let key = DatabaseKey { database: self.selected.get(), key: Bytes::copy_from_slice(key) };
            self.expired.borrow_mut().insert(key);
        }
        !is_expired
    }

    fn new_record(&mut self, kind: Kind) -> Record {
        self.catalog.last_id += 1;
        Record::new(kind, self.catalog.last_id, self.order)
    }

    fn typed_or_new(&mut self, key: &[u8], kind: Kind) -> Result<Record> {
        Ok(self.typed(key, kind)?.unwrap_or_else(|| self.new_record(kind)))
    }

    /// Stores a changed key of the selected database. A collection without elements is removed instead.
    fn save(&mut self, key: &[u8], record: Record) -> Result<()> {
        if record.len == 0 && record.kind != Kind::String && !record.kind.has_records() {
            self.replace(self.selected.get(), key, None)?;
            return self.discard_value(&record);
        }
        self.save_in(self.selected.get(), key, record)
    }

    /// Stores a changed key at the current revision, and discards the value that it replaces.
    fn save_in(&mut self, database: u8, key: &[u8], mut record: Record) -> Result<()> {
        record.revision = self.revision;
        match self.replace(database, key, Some(&record))? {
            Some(old) if old.id != record.id => self.discard_value(&old),
            _ => Ok(()),
        }
    }

    /// As [`Self::set_record`], and emits the change's events.
    fn replace(&mut self, database: u8, key: &[u8], new: Option<&Record>) -> Result<Option<Record>> {
        let old = self.set_record(database, key, new)?;
        let before = match &old {
            None => Before::Nothing,
            Some(old) if has_passed(old.deadline, self.now_ms) => Before::Due,
            Some(old) if old.is_expired(self.now_ms) => Before::DueFields,
            Some(_) => Before::Value,
        };
        self.events.written(database, key, before, new.is_some());
        Ok(old)
    }

    /// Writes or deletes a record, and updates its database's counts and expiry index. Returns the old record.
    fn set_record(&mut self, database: u8, key: &[u8], new: Option<&Record>) -> Result<Option<Record>> {
        let old = self.stored(database, key)?;
        let database = self.catalog.databases.entry(database).or_insert_with(|| {
            self.catalog.last_id += 1;
            Database { id: self.catalog.last_id, ..Database::default() }
        });
        for (record, sign) in [(old.as_ref(), -1), (new, 1)] {
            let Some(record) = record else { continue };
            let adjust =
                |total: &mut u64, amount: u64| *total = total.saturating_add_signed(sign * amount as i64);
            adjust(&mut database.keys, 1);
            adjust(&mut database.expiring_keys, record.deadline.is_some().into());
            adjust(&mut database.bytes, record.footprint(key));
            if let Some(deadline) = record.next_expiry() {
                self.rows
                    .set(Table::Expiry.numbered(database.id, deadline, key), (sign > 0).then(Bytes::new));
            }
        }
        self.rows.set(Table::Keys.hashed(database.id, key), new.map(encode).transpose()?);
        self.spill_if_large()?;
        Ok(old)
    }

    fn spill_if_large(&mut self) -> Result<()> {
        if self.rows.written_bytes >= SPILL_BYTES { self.spill_rows() } else { Ok(()) }
    }

    /// Spills the rows of new owners, except those that a rollback may have to restore.
    fn spill_rows(&mut self) -> Result<()> {
        let Some((map, first)) = self.spill_to else { return Ok(()) };
        let after_savepoint = self.savepoints.last().map(|(catalog, _)| catalog.last_id + 1);
        let has_written = self.rows.spill(map, after_savepoint.unwrap_or(first))?;
        self.savepoints.iter_mut().for_each(|(_, has_spilled)| *has_spilled |= has_written);
        self.spilled_at_depth = self.savepoints.len();
        Ok(())
    }
}
