//! A flush batch: a snapshot of the store, and the oldest changes that are not flushed yet.
//!
//! The write-behind worker takes a batch ([`Store::take_flush_batch`]), reads the changed keys from its snapshot and
//! writes them to the remote storage. It then confirms the batch ([`Store::confirm`]) or requeues it
//! ([`Store::return_batch`]).

use std::ops::Range;

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Direction, Flow, Kind};
use rocksdb::{Snapshot, WriteBatch};

use crate::embedded::db::key_range::{KeyRange, lower_bound};
use crate::embedded::db::schema::{Family, KeyBuf, Record, meta_key, split_meta_key, version_start};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::members::{Row, rows_of};
use crate::embedded::offload::dirty_log::{DirtySet, Segment};
use crate::embedded::offload::value_ref::{StoredValue, Value};
use crate::embedded::offload::worker_state::WorkerState;

/// Keys per page: enough for one batch.
const PAGE_KEYS: usize = 4096;

/// The state of a key in the batch's snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyState {
    /// It does not exist.
    Missing,
    /// A short string.
    Short(StoredValue),
    /// Content under a version.
    Content {
        kind: Kind,
        version: u64,
        /// The position of a list's first element.
        head: u64,
        /// Bytes of a string, elements of a collection.
        len: u64,
        /// The rows that a packed collection stands for, in order.
        packed: Option<Vec<Row>>,
    },
    /// A list whose positions are not consecutive, with the number and the approximate size of its elements.
    Spliced { len: u64, bytes: u64 },
}

/// The callback of a scan, given a row's key and encoded value.
pub(crate) type Visit<'v> = dyn FnMut(&[u8], &[u8]) -> Result<Flow, StorageError> + 'v;

/// Pairs of meta key and name, and the meta key at which the next page starts.
pub(crate) type KeysPage = (Vec<(Vec<u8>, Vec<u8>)>, Option<Vec<u8>>);

/// A snapshot of the store, and a dirty set that it covers.
pub(crate) struct FlushBatch<'s> {
    store: &'s Store,
    snapshot: Snapshot<'s>,
    /// The names to flush, from one segment of the dirty log.
    pub(crate) dirty: DirtySet,
    segment: Option<Segment>,
}

impl<'s> FlushBatch<'s> {
    pub(crate) fn store(&self) -> &'s Store {
        self.store
    }

    /// The state of a key.
    pub(crate) fn key_state(&self, key: &[u8]) -> Result<KeyState, StorageError> {
        let decode = |bytes: &[u8]| {
            let (record, value) = Record::decode(bytes)?;
            key_state(&record, value)
        };
        let found = self.store.get(Some(&self.snapshot), Family::Meta, &meta_key(key), decode);
        Ok(found?.transpose()?.unwrap_or(KeyState::Missing))
    }

    /// Whether a key has an expiry time.
    pub(crate) fn has_deadline(&self, key: &[u8]) -> Result<bool, StorageError> {
        let Some(stored) = self.stored(Family::Meta, &meta_key(key))? else { return Ok(false) };
        Ok(Record::decode(&stored)?.0.deadline.is_some())
    }

    /// A stored value, still encoded.
    pub(crate) fn stored(&self, family: Family, place: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(self.store.get(Some(&self.snapshot), family, place, <[u8]>::to_vec)?)
    }

    /// Visits the rows of a version in order, starting after the row key `after`.
    pub(crate) fn scan(
        &self,
        family: Family,
        version: u64,
        after: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), StorageError> {
        self.walk(family, &KeyRange::new(lower_bound(version, after), version_start(version + 1)), visit)
    }

    /// A page of keys, starting at the meta key `from`.
    pub(crate) fn keys_page(&self, from: &[u8]) -> Result<KeysPage, StorageError> {
        let (mut keys, mut next) = (Vec::new(), None);
        self.walk(Family::Meta, &KeyRange::from(KeyBuf::from(from)), &mut |place, _| {
            if keys.len() >= PAGE_KEYS {
                next = Some(place.to_vec());
                return Ok(Flow::Break(()));
            }
            keys.push((place.to_vec(), split_meta_key(place)?.1.to_vec()));
            Ok(Flow::Continue(()))
        })?;
        Ok((keys, next))
    }

    fn walk(&self, family: Family, range: &KeyRange, visit: &mut Visit<'_>) -> Result<(), StorageError> {
        let mut cursor = self.store.cursor(Some(&self.snapshot), family, range, Direction::Forward)?;
        while let Some((place, stored)) = cursor.item() {
            if visit(place, stored)?.is_break() {
                break;
            }
            cursor.advance()?;
        }
        Ok(())
    }
}

fn key_state(record: &Record, value: Value<'_>) -> Outcome<KeyState> {
    let Some(version) = record.version else { return Ok(KeyState::Short(StoredValue::of(value))) };
    if record.is_spliced {
        return Ok(KeyState::Spliced { len: record.len, bytes: record.bytes });
    }
    let packed = match value {
        Value::Inline(body) if record.is_packed => Some(rows_of(version, body)?),
        _ => None,
    };
    Ok(KeyState::Content { kind: record.kind, version, head: record.head, len: record.len, packed })
}

impl Store {
    /// Takes the oldest unflushed changes and makes them durable locally, so that the remote storage cannot be ahead
    /// after a crash.
    pub(crate) fn take_flush_batch(&self) -> Result<FlushBatch<'_>, StorageError> {
        self.load_head_segment()?;
        self.write_ahead()?;
        let mut flush_batch = {
            let commits = self.lock_commits();
            self.drain_buffer(&commits)?;
            let taken = self.dirty_log().and_then(|dirty_log| dirty_log.queue().take());
            let (segment, dirty) = taken.unzip();
            FlushBatch {
                store: self,
                snapshot: self.raw_snapshot(),
                dirty: dirty.unwrap_or_default(),
                segment,
            }
        };
        match self.sync() {
            Ok(()) => Ok(flush_batch),
            Err(error) => {
                self.return_batch(&mut flush_batch);
                Err(error)
            }
        }
    }

    /// Requeues a batch that could not be flushed.
    pub(crate) fn return_batch(&self, flush_batch: &mut FlushBatch<'_>) {
        if let Some((dirty_log, segment)) = self.dirty_log().zip(flush_batch.segment.take()) {
            dirty_log.queue().return_segment(segment, std::mem::take(&mut flush_batch.dirty));
        }
    }

    /// Reads the next segment back from the log, if it is not in memory.
    fn load_head_segment(&self) -> Result<(), StorageError> {
        let Some(dirty_log) = self.dirty_log() else { return Ok(()) };
        let unloaded_head = dirty_log.queue().unloaded_head();
        if let Some(entries) = unloaded_head {
            let dirty = self.read_dirty_log(&entries)?;
            dirty_log.queue().load_head(&entries, dirty);
        }
        Ok(())
    }

    fn read_dirty_log(&self, entries: &Range<u64>) -> Result<DirtySet, StorageError> {
        let place = |number: u64| KeyBuf::from(&number.to_be_bytes());
        let range = KeyRange::new(place(entries.start), place(entries.end));
        let mut stored = self.cursor(None, Family::DirtyLog, &range, Direction::Forward)?;
        let (mut dirty, mut count) = (DirtySet::default(), 0);
        while let Some((_, entry)) = stored.item() {
            dirty.add(DirtySet::decode(entry)?);
            count += 1;
            stored.advance()?;
        }
        if count == entries.end - entries.start {
            Ok(dirty)
        } else {
            Err(StorageError::Corrupt(format!("the journal has {count} of the entries {entries:?}")))
        }
    }

    /// Enables or disables the dirty log. Disabling discards it, which is safe only if a full refill is pending.
    pub(crate) fn set_tracking(&self, wanted: bool) -> Result<(), StorageError> {
        let Some(dirty_log) = self.dirty_log().filter(|dirty_log| dirty_log.is_paused() == wanted) else {
            return Ok(());
        };
        let commits = self.lock_commits();
        self.drain_buffer(&commits)?;
        dirty_log.set_paused(!wanted);
        if wanted {
            return Ok(());
        }
        dirty_log.queue().clear();
        let mut batch = WriteBatch::default();
        self.delete_all(&mut batch, Family::DirtyLog)?;
        dirty_log.set_begin(dirty_log.end());
        if batch.is_empty() { Ok(()) } else { self.write(batch) }
    }

    /// The number of dirty names.
    pub(crate) fn dirty_names(&self) -> usize {
        self.dirty_log().map_or(0, |dirty_log| dirty_log.queue().names())
    }

    /// Whether anything is dirty.
    pub(crate) fn has_dirty(&self) -> bool {
        self.has_buffered() || self.dirty_log().is_some_and(|dirty_log| !dirty_log.queue().is_empty())
    }

    /// Confirms that the batch is flushed, except for `remaining`, which is logged again.
    pub(crate) fn confirm(
        &self,
        flush_batch: &mut FlushBatch<'_>,
        remaining: DirtySet,
        worker_state: &WorkerState,
    ) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        self.write_ahead()?;
        let commits = self.lock_commits();
        // Drained first: writing buffered records appends entries of their own, which must not come between.
        self.drain_buffer(&commits)?;
        let done = self.dirty_log().zip(flush_batch.segment.as_ref().map(|segment| segment.entries.end));
        if let Some((dirty_log, through)) = done {
            // One by one: range tombstones would pile up, flush by flush.
            let numbers = (dirty_log.begin()..through).map(u64::to_be_bytes).collect::<Vec<_>>();
            self.put_all(&mut batch, Family::DirtyLog, numbers.iter().map(|number| (&number[..], None)))?;
        }
        self.put_worker_state(&mut batch, worker_state)?;
        self.write_tracked(batch, remaining)?;
        if let Some((dirty_log, through)) = done {
            dirty_log.set_begin(through);
        }
        flush_batch.segment = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::{around, commit, new_store};

    #[test]
    fn key_pages_cover_every_key_around_the_page_size() {
        let (_dir, store) = new_store();
        for count in around(PAGE_KEYS) {
            commit(&store, |txn| {
                (0..count).try_for_each(|key| txn.put_string(&key.to_be_bytes(), b"", None))
            });
            let batch = store.take_flush_batch().unwrap();
            let (keys, next) = batch.keys_page(b"").unwrap();
            let rest = next.map(|from| batch.keys_page(&from).unwrap().0.len());
            assert_eq!((keys.len(), rest), (count.min(PAGE_KEYS), (count > PAGE_KEYS).then_some(1)));
        }
    }
}
