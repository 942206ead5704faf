//! Typed access to the records and values of any [`Reader`] (a run's overlay or a read view) at a fixed time.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::following::ReplayClock;
use adapter_api::keyspace::{DatabaseKey, Direction, Flow, Lookups, MAX_DATABASES, Point, gather};
use adapter_api::name_index::CommitCount;
use bytes::Bytes;
use smallvec::SmallVec;

use crate::embedded::db::names::{Name, name_of, split_name};
use crate::embedded::db::schema::{
    self, Family, KeyBuf, Record, meta_key, place_key, place_range, split_place_key, version_range,
};
use crate::embedded::keyspace::members::Collection;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::spans::{Span, Spans};
use crate::embedded::offload::remote::{ContentId, Part, RemoteValues, ValueId};
use crate::embedded::offload::value_ref::{Value, ValuePointer};

/// Reading a value up to this size allocates only its reply.
const SHORT_VALUE_BYTES: usize = 128;

/// The maximum number of expired keys that one command reports. A scan of a large keyspace can find many.
const MAX_EXPIRED: usize = 1024;
/// A range in up to this many chunks is read through the row cache. A HyperLogLog has two.
pub(crate) const MAX_CHUNK_LOOKUPS: u64 = 2;

/// How a command reads a string.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Whole,
    /// As bitmaps and HyperLogLogs are read, often in the same place again.
    Range,
}

/// Stored bytes, read as typed values at a point in time.
pub(crate) struct TypedKeyspace<S> {
    pub(crate) source: S,
    pub(crate) now_ms: u64,
    pub(super) hold: ReplayClock,
    pub(super) database: Cell<u8>,
    /// Commands read a key's record and then its content, so the last record is cached.
    last: RefCell<LastRecord>,
    expired: RefCell<Vec<DatabaseKey>>,
    lookups: Cell<Lookups>,
    /// Cached because every `XADD` reads it.
    pub(super) clock_offset: Cell<Option<i64>>,
    /// The commits that the view includes, if it may use the name index.
    pub(super) commits: Option<CommitCount>,
}

/// The record read last, with the value of a short string.
#[derive(Default)]
struct LastRecord {
    known: bool,
    key: KeyBuf,
    record: Option<Record>,
    value: SmallVec<u8, SHORT_VALUE_BYTES>,
    /// The pointer, if the value is remote.
    pointer: Option<ValuePointer>,
    /// The body, if the record is packed. It is shared with scans, whose visitors may read other keys.
    body: Option<Rc<Vec<u8>>>,
}

impl LastRecord {
    /// Decodes a stored record and caches the value, pointer or packed body that follows it.
    fn read(&mut self, bytes: &[u8]) -> Outcome<Record> {
        let (record, inline) = Record::decode(bytes)?;
        match inline {
            Value::Inline(body) if record.is_packed => match self.body.as_mut().and_then(Rc::get_mut) {
                Some(reused) => body.clone_into(reused),
                None => self.body = Some(Rc::new(body.to_vec())),
            },
            Value::Inline(inline) => self.value.extend_from_slice_copy(inline),
            Value::Remote(found) => self.pointer = Some(found),
        }
        Ok(record)
    }

    /// The value, pointer or packed body that follows the record.
    fn value(&self) -> Value<'_> {
        let body = self.body.as_deref().filter(|_| self.record.is_some_and(|record| record.is_packed));
        self.pointer.map_or(Value::Inline(body.map_or(&self.value[..], Vec::as_slice)), Value::Remote)
    }

    fn forget(&mut self) {
        self.known = false;
        self.value.clear();
        self.pointer = None;
    }

    fn is_of(&mut self, key: &[u8], record: Option<Record>) {
        self.record = record;
        self.key.clear();
        self.key.extend_from_slice_copy(key);
        self.known = true;
    }
}

/// The value that follows a record.
pub(crate) enum RecordValue {
    Inline(Vec<u8>),
    /// A pointer to a remote value.
    Remote(ValuePointer),
}

impl RecordValue {
    pub(crate) fn as_value(&self) -> Value<'_> {
        match self {
            Self::Inline(value) => Value::Inline(value),
            Self::Remote(pointer) => Value::Remote(*pointer),
        }
    }
}

impl<S> TypedKeyspace<S> {
    pub(crate) fn over(source: S, now_ms: u64) -> Self {
        Self {
            source,
            now_ms,
            hold: ReplayClock::default(),
            database: Cell::new(0),
            last: RefCell::default(),
            expired: RefCell::default(),
            lookups: Cell::default(),
            clock_offset: Cell::default(),
            commits: None,
        }
    }

    /// Takes the keys that were skipped because they have expired.
    pub(crate) fn take_expired(&self) -> Vec<DatabaseKey> {
        self.expired.take()
    }

    /// Returns and resets the keyspace hit and miss counts.
    pub(crate) fn take_lookups(&self) -> Lookups {
        self.lookups.take()
    }

    /// Must be called whenever a record is written.
    pub(crate) fn forget_last(&mut self) {
        self.last.get_mut().known = false;
    }

    /// Caches a collection that was just written as the last record.
    pub(super) fn remember_saved(&mut self, name: &[u8], record: Record, body: Option<Rc<Vec<u8>>>) {
        let last = self.last.get_mut();
        last.forget();
        last.is_of(name, Some(record));
        if body.is_some() {
            last.body = body;
        }
    }

    /// Lends the value of the record that was read last to `save`, and caches the record that it has saved with it.
    pub(super) fn resave_last(
        &mut self,
        save: impl FnOnce(&mut Self, Value<'_>) -> Outcome<Record>,
    ) -> Outcome<()> {
        let last = self.last.take();
        let record = Some(save(self, last.value())?);
        *self.last.get_mut() = LastRecord { record, ..last };
        Ok(())
    }

    /// The body of the record that was read last, if it is packed.
    pub(super) fn body(&self, record: &Record) -> Option<Rc<Vec<u8>>> {
        if record.is_packed { self.last.borrow().body.clone() } else { None }
    }

    /// Makes a packed body mutable. The cached reference is dropped first to avoid a copy.
    pub(super) fn body_mut<'b>(&mut self, body: &'b mut Rc<Vec<u8>>) -> &'b mut Vec<u8> {
        let last = self.last.get_mut();
        (last.known, last.body) = (false, None);
        Rc::make_mut(body)
    }

    /// The record of a key if it is the one that was read last.
    pub(crate) fn last_record(&self, key: &[u8]) -> Option<Option<Record>> {
        let last = self.last.borrow();
        (last.known && *last.key == *key).then_some(last.record)
    }

    /// Decodes a stored record and caches it as the last record.
    pub(super) fn remember_stored(&self, name: &[u8], bytes: &[u8]) -> Outcome<Record> {
        let mut last = self.last.borrow_mut();
        last.forget();
        let record = last.read(bytes)?;
        last.is_of(name, Some(record));
        Ok(record)
    }

    /// Notes that a key of the selected database has expired.
    pub(super) fn note_expired(&self, name: &[u8]) {
        let (_, key) = split_name(name);
        let database = self.database.get();
        let mut expired = self.expired.borrow_mut();
        let is_known = |known: &DatabaseKey| known.database == database && known.key == key;
        if expired.len() < MAX_EXPIRED && !expired.iter().any(is_known) {
            expired.push(DatabaseKey { database, key: Bytes::copy_from_slice(key) });
        }
    }
}

impl<S: Reader> TypedKeyspace<S> {
    /// The stored name of a key in the selected database. Only [`Keyspace`](adapter_api::Keyspace) and
    /// [`KeyspaceMut`](adapter_api::KeyspaceMut) methods take client keys. All lower layers take stored names.
    pub(crate) fn name<'k>(&self, key: &'k [u8]) -> Outcome<Name<'k>> {
        Ok(name_of(self.source.database_id(self.database.get())?, key))
    }

    /// The record of a key that exists and has not expired. It is cached, with the value of a short string.
    pub(crate) fn record(&self, key: &[u8]) -> Outcome<Option<Record>> {
        let Some(record) = self.remember(key)? else { return Ok(None) };
        if record.is_due(self.now_ms) {
            if self.source.reports_expired() {
                self.note_expired(key);
            }
            return Ok(None);
        }
        self.source.check_record(&record)?;
        Ok(Some(record))
    }

    /// The record of a key, even if expired. It is cached.
    pub(super) fn remember(&self, key: &[u8]) -> Outcome<Option<Record>> {
        let mut last = self.last.borrow_mut();
        let last = &mut *last;
        if last.known && *last.key == *key {
            return Ok(last.record);
        }
        last.forget();
        let record = self.source.get(Family::Meta, &meta_key(key), |bytes| last.read(bytes))?.transpose()?;
        last.is_of(key, record);
        if self.database.get() < MAX_DATABASES {
            let is_there = last.record.is_some_and(|record| !record.is_due(self.now_ms));
            let mut lookups = self.lookups.get();
            *(if is_there { &mut lookups.hits } else { &mut lookups.misses }) += 1;
            self.lookups.set(lookups);
        }
        Ok(last.record)
    }

    /// The value of a short string.
    pub(crate) fn inline_value(&self, key: &[u8]) -> Outcome<Vec<u8>> {
        self.remember(key)?;
        let pointer = self.last.borrow().pointer;
        match pointer {
            None => Ok(self.last.borrow().value.to_vec()),
            Some(pointer) => self.remote_value(key, Part::String, pointer).map(Into::into),
        }
    }

    /// The value that follows the record of a key.
    pub(crate) fn value_of_record(&self, key: &[u8]) -> Outcome<RecordValue> {
        self.remember(key)?;
        Ok(match self.last.borrow().value() {
            Value::Inline(value) => RecordValue::Inline(value.to_vec()),
            Value::Remote(pointer) => RecordValue::Remote(pointer),
        })
    }

    fn remote_value(&self, key: &[u8], part: Part, pointer: ValuePointer) -> Outcome<Bytes> {
        self.source.remote_value(ValueId { key: Bytes::copy_from_slice(key), part }, pointer)
    }

    /// A stored value, fetched if it is remote; none if it has expired.
    pub(super) fn resolve(
        &self,
        key: &[u8],
        stored: &[u8],
        part: impl FnOnce() -> Part,
    ) -> Outcome<Option<Bytes>> {
        match Value::decode_timed(stored)? {
            (Some(deadline), _) if deadline <= self.now_ms => Ok(None),
            (_, Value::Inline(bytes)) => Ok(Some(Bytes::copy_from_slice(bytes))),
            (_, Value::Remote(pointer)) => self.remote_value(key, part(), pointer).map(Some),
        }
    }

    /// The length of a stored value, without fetching it; none if it has expired.
    pub(super) fn live_len(&self, stored: &[u8]) -> Outcome<Option<u64>> {
        Ok(match Value::decode_timed(stored)? {
            (Some(deadline), _) if deadline <= self.now_ms => None,
            (_, Value::Inline(bytes)) => Some(bytes.len() as u64),
            (_, Value::Remote(pointer)) => Some(pointer.len),
        })
    }

    /// Looks up a value in a key's content.
    pub(crate) fn value(
        &self,
        key: &[u8],
        family: Family,
        place: &[u8],
        part: impl FnOnce() -> Part,
    ) -> Outcome<Option<Bytes>> {
        self.source.get(family, place, |stored| self.resolve(key, stored, part))?.unwrap_or(Ok(None))
    }

    /// Begins a scan of a key's values.
    pub(super) fn values<'k>(&'k self, key: &'k [u8]) -> ValueScan<'k, S> {
        ValueScan { keyspace: self, key, is_missing: false }
    }

    /// Visits the elements of a list, one span after another.
    pub(super) fn scan_elements(
        &self,
        key: &[u8],
        version: u64,
        spans: impl Iterator<Item = Span>,
        direction: Direction,
        visit: &mut impl FnMut(&[u8]) -> Flow,
    ) -> Outcome<()> {
        let mut values = self.values(key);
        for span in spans {
            let range = place_range(version, &span);
            let flow = self.source.scan(Family::Elements, &range, direction, &mut |place, stored| {
                let part = || Ok(Part::Element(version, split_place_key(place)?));
                values.offer(stored, part, |element, _| Ok(visit(element)))
            })?;
            if flow.is_break() {
                break;
            }
        }
        values.finish()
    }

    /// The version and the spans of the list at a key.
    pub(crate) fn list(&self, key: &[u8]) -> Outcome<Option<(u64, Spans)>> {
        let Some((record, version)) = self.content(key)? else { return Ok(None) };
        Ok(Some((version, Spans::read(&self.source, &record, version)?)))
    }

    /// Returns [`Stop::Pending`] unless all values of a key's content are inline. Required before content is moved
    /// or copied.
    pub(crate) fn require_all(&self, key: &[u8], record: &Record) -> Outcome<()> {
        let (Some(version), Some(remote)) = (record.version, self.source.remote()) else {
            return Ok(());
        };
        let Some(family) = Record::values(record.kind) else { return Ok(()) };
        let find_remote = |stored: &[u8]| match Value::decode(stored)? {
            Value::Remote(_) => Ok(Flow::Break(())),
            Value::Inline(_) => Ok(Flow::Continue(())),
        };
        let flow = match self.members(key)?.filter(|_| record.is_packed) {
            Some(hash) => self.scan_members(&hash, Point(0), &mut |_, _, stored| find_remote(stored))?,
            None => {
                let range = version_range(version);
                self.source.scan(family, &range, Direction::Forward, &mut |_, stored| find_remote(stored))?
            }
        };
        let content = || ContentId { key: Bytes::copy_from_slice(key), kind: record.kind, version };
        if flow.is_break() { Err(remote.fetch_all(content())) } else { Ok(()) }
    }

    /// The record of a key whose content is stored under a version.
    pub(super) fn content(&self, key: &[u8]) -> Outcome<Option<(Record, u64)>> {
        Ok(self.record(key)?.and_then(|record| record.version.map(|version| (record, version))))
    }

    /// The hash, the set or the sorted set at a key.
    pub(super) fn members(&self, key: &[u8]) -> Outcome<Option<Collection>> {
        Ok(self.content(key)?.map(|(record, version)| Collection {
            record,
            version,
            packed: self.body(&record),
        }))
    }

    /// Bytes `start..end` of a long string, within its length.
    pub(super) fn read_chunks(
        &self,
        key: &[u8],
        version: u64,
        bytes: Range<u64>,
        access: Access,
    ) -> Outcome<Vec<u8>> {
        let Range { start, end } = bytes;
        self.source.check_bytes(end.saturating_sub(start))?;
        adapter_api::read_memory::prepare(end.saturating_sub(start))?;
        let mut out = vec![0; end.saturating_sub(start) as usize];
        let numbers = start / schema::CHUNK..end.div_ceil(schema::CHUNK);
        let mut values = self.values(key);
        let mut offer = |number: u64, stored: &[u8]| {
            let copy = |chunk: &[u8], _| {
                let at = number * schema::CHUNK;
                let (from, to) = (start.max(at), end.min(at + chunk.len() as u64));
                if from < to {
                    let target = &mut out[(from - start) as usize..(to - start) as usize];
                    target.copy_from_slice(&chunk[(from - at) as usize..(to - at) as usize]);
                }
                Ok(Flow::Continue(()))
            };
            values.offer(stored, || Ok(Part::Piece(version, number)), copy)
        };
        if access == Access::Range && numbers.end <= numbers.start + MAX_CHUNK_LOOKUPS {
            let found = gather(numbers.map(|number| {
                self.source.get(Family::Chunks, &place_key(version, number), |stored| offer(number, stored))
            }))?;
            found.into_iter().flatten().try_for_each(|offered| offered.map(drop))?;
        } else {
            let visit = &mut |place: &[u8], stored: &[u8]| offer(split_place_key(place)?, stored);
            let _ = self.source.scan(
                Family::Chunks,
                &place_range(version, &numbers),
                Direction::Forward,
                visit,
            )?;
        }
        values.finish().map(|()| out)
    }
}

/// A scan of a key's values. Once a value is missing, the scan only goes on to collect further missing values.
pub(super) struct ValueScan<'k, S> {
    keyspace: &'k TypedKeyspace<S>,
    key: &'k [u8],
    is_missing: bool,
}

impl<S: Reader> ValueScan<'_, S> {
    /// Visits a stored value, with its deadline if it has one, unless it has expired.
    pub(super) fn offer(
        &mut self,
        stored: &[u8],
        part: impl FnOnce() -> Outcome<Part>,
        visit: impl FnOnce(&[u8], Option<u64>) -> Outcome<Flow>,
    ) -> Outcome<Flow> {
        let (deadline, value) = Value::decode_timed(stored)?;
        if deadline.is_some_and(|deadline| deadline <= self.keyspace.now_ms) {
            return Ok(Flow::Continue(()));
        }
        let fetched;
        let value = match value {
            Value::Inline(value) => value,
            Value::Remote(pointer) => match self.keyspace.remote_value(self.key, part()?, pointer) {
                Ok(value) => {
                    fetched = value;
                    &fetched[..]
                }
                Err(Stop::Pending) => {
                    self.is_missing = true;
                    &[]
                }
                Err(stop) => return Err(stop),
            },
        };
        if !self.is_missing {
            return visit(value, deadline);
        }
        let keep_looking = self.keyspace.source.remote().is_some_and(RemoteValues::keep_looking);
        Ok(if keep_looking { Flow::Continue(()) } else { Flow::Break(()) })
    }

    /// Returns [`Stop::Pending`] if a value was missing.
    pub(super) fn finish(self) -> Outcome<()> {
        if self.is_missing { Err(Stop::Pending) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn expired_keys_are_reported_up_to_the_limit() {
        for count in around(MAX_EXPIRED) {
            let keyspace = TypedKeyspace::over((), 0);
            (0..count).for_each(|key| keyspace.note_expired(&key.to_be_bytes()));
            assert_eq!(keyspace.take_expired().len(), count.min(MAX_EXPIRED));
        }
    }
}
