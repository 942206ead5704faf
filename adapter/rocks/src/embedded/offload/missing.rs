//! Finds the pointers to remote values, and restores fetched values inline.

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Direction, Kind};
use bytes::Bytes;
use rocksdb::{Snapshot, WriteBatch};

use super::dirty_log::{DirtyParts, DirtySet};
use super::placement::Placement;
use crate::embedded::db::key_range::{KeyRange, lower_bound};
use crate::embedded::db::schema::{Family, KeyBuf, Record, join, meta_key, split_meta_key, version_start};
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::members::{Row, rows_of};
use crate::embedded::offload::archive::{Additions, Slot};
use crate::embedded::offload::edits::ValueEdits;
use crate::embedded::offload::remote::{ContentId, Part, RemoteValue, ValueId};
use crate::embedded::offload::value_ref::Value;
use crate::planner::{FULL_SCAN_ROWS, Window};

/// The limits on the values of one key that are restored per fetch round.
const ROUND: Window = Window { count: 16 * 1024, bytes: 4 << 20 };
/// Records examined per round of a scan of all remote values.
const PAGE_KEYS: usize = 1024;

/// A pointer found in the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoteEntry {
    /// The key of the row or record that holds the pointer.
    pub(crate) at: Vec<u8>,
    pub(crate) need: RemoteValue,
}

/// The content of an unfinished key, and its last row so far.
pub(crate) type Within = (ContentId, KeyBuf);

/// A position in a scan of all remote values. The default is the beginning.
#[derive(Default)]
pub(crate) struct RemoteCursor {
    within: Option<Within>,
    /// The smallest meta key that has not been begun.
    next: KeyBuf,
}

/// A search for remote values, with the budget it has left.
pub(crate) struct Search {
    entries: Vec<RemoteEntry>,
    left: Window,
    places: usize,
}

impl Search {
    fn new(left: Window, places: usize) -> Self {
        Self { entries: Vec::new(), left, places }
    }

    pub(crate) fn of_one_round() -> Self {
        Self::new(ROUND, usize::MAX)
    }

    /// A search whose count limits the rows that it examines.
    fn among(rows: Window) -> Self {
        Self::new(Window { count: u64::MAX, ..rows }, rows.count as usize + 1)
    }

    fn add(&mut self, entry: RemoteEntry) {
        self.left.spend(entry.need.1.len);
        self.entries.push(entry);
    }

    /// Adds a row's value to the results if it is remote.
    fn offer(&mut self, content: &ContentId, at: &[u8], stored: &[u8]) -> Outcome<()> {
        if let Value::Remote(pointer) = Value::decode(stored)? {
            self.add(RemoteEntry { at: at.to_vec(), need: (content.at(at)?, pointer) });
        }
        Ok(())
    }

    /// Charges one row to the budget and returns whether the search may continue.
    fn goes_on(&mut self) -> bool {
        self.places = self.places.saturating_sub(1);
        !self.is_full()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.places == 0 || self.left.is_spent()
    }

    /// The last value, if it has filled the search and its key may have more.
    fn stopped_within(&self) -> Option<Within> {
        self.entries.last().filter(|_| self.is_full())?.need.0.in_content()
    }

    pub(crate) fn into_values(self) -> Vec<RemoteValue> {
        self.entries.into_iter().map(|entry| entry.need).collect()
    }

    /// Adds the values of a key, or those after `within`. Returns where it has stopped, if the key may have more. The
    /// search must not be full.
    pub(crate) fn add_key(
        &mut self,
        snapshot: &SharedSnapshot,
        key: &[u8],
        within: Option<&Within>,
    ) -> Result<Option<Within>, StorageError> {
        let (store, rows) = (snapshot.store(), snapshot.rows());
        match within {
            Some((content, after)) => store.search(rows, content, Some(after), self)?,
            None => store.search_named(rows, key, self)?,
        }
        Ok(self.stopped_within())
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }
}

impl Store {
    /// The content of a key and its length, if its values may be remote.
    pub(crate) fn content_of(&self, key: &[u8]) -> Outcome<Option<(ContentId, u64)>> {
        let decode = |bytes: &[u8]| Record::decode(bytes).map(|(record, _)| record);
        let record = self.get(None, Family::Meta, &meta_key(key), decode)?.transpose()?;
        Ok(record.and_then(|Record { kind, version, len, .. }| {
            let content = ContentId { key: Bytes::copy_from_slice(key), kind, version: version? };
            content.family().map(|_| (content, len))
        }))
    }

    /// The remote values of a key after the row key `after`, limited to one fetch round.
    pub(crate) fn remote_values_in(
        &self,
        content: &ContentId,
        after: Option<&[u8]>,
    ) -> Result<Vec<RemoteEntry>, StorageError> {
        let mut found = Search::of_one_round();
        self.search(&self.snapshot()?.0, content, after, &mut found)?;
        Ok(found.entries)
    }

    /// All remote values of a key of any type, one fetch round at a time.
    pub(crate) fn remote_pages(
        &self,
        key: &[u8],
    ) -> impl Iterator<Item = Result<Vec<RemoteValue>, StorageError>> {
        let mut after = None::<Vec<u8>>;
        let mut next = move || {
            let Some((content, _)) = self.content_of(key)? else {
                if after.replace(Vec::new()).is_some() {
                    return Ok(Vec::new());
                }
                self.lock_and_drain()?;
                return self.first_remote_values(&[key.to_vec()], Window { count: 1, bytes: u64::MAX });
            };
            let entries = self.remote_values_in(&content, after.as_deref().filter(|at| content.holds(at)))?;
            after = entries.last().map(|last| last.at.clone());
            Ok(entries.into_iter().map(|entry| entry.need).collect())
        };
        std::iter::from_fn(move || Some(next()).filter(|page| !page.as_ref().is_ok_and(Vec::is_empty)))
    }

    /// Queues a key to be replaced as a whole on the remote storage. Returns false if it still has a remote value. The
    /// caller must exclude runs.
    pub(crate) fn flush_again(&self, key: &[u8]) -> Result<bool, StorageError> {
        if self.remote_pages(key).next().transpose()?.is_some() {
            return Ok(false);
        }
        // No content has version 0, so the next flush deletes whatever is there first.
        let unknown =
            Placement { version: 0, kind: Kind::String, head: 0, len: 0, upto: None, pending_op: None };
        let dirty =
            DirtySet { cleared: false, keys: [(key.to_vec(), DirtyParts::new())].into_iter().collect() };
        let commits = self.lock_commits();
        self.drain_buffer(&commits)?;
        self.write_tracked(WriteBatch::default(), dirty)?;
        self.set_placements(&[(key.to_vec(), Some(unknown))])?;
        Ok(true)
    }

    /// The remote values among a key's rows after `after`, which moves to the last of them. It ignores buffered changes,
    /// so it is only for read-ahead.
    pub(crate) fn remote_values_near(
        &self,
        content: &ContentId,
        after: &mut Option<Vec<u8>>,
        rows: Window,
    ) -> Result<Vec<RemoteValue>, StorageError> {
        let mut found = Search::among(rows);
        self.search(&self.raw_snapshot(), content, after.as_deref(), &mut found)?;
        *after = found.entries.last().map(|last| last.at.clone()).or(after.take());
        Ok(found.into_values())
    }

    /// The remote values among the first rows of each key. The keys share the bytes. It ignores buffered changes.
    pub(crate) fn first_remote_values(
        &self,
        keys: &[Vec<u8>],
        rows: Window,
    ) -> Result<Vec<RemoteValue>, StorageError> {
        let (snapshot, mut found) = (self.raw_snapshot(), Search::among(rows));
        for key in keys {
            found.places = rows.count as usize + 2;
            if !found.goes_on() {
                break;
            }
            self.search_named(&snapshot, key, &mut found)?;
        }
        Ok(found.into_values())
    }

    /// The next remote values of all keys, limited to one fetch round, and where the scan goes on.
    pub(crate) fn remote_values_from(
        &self,
        from: &RemoteCursor,
    ) -> Result<(Vec<RemoteValue>, Option<RemoteCursor>), StorageError> {
        self.remote_values_at(&self.snapshot()?.0, from)
    }

    /// Like `remote_values_from`, in a given snapshot.
    pub(crate) fn remote_values_at(
        &self,
        snapshot: &Snapshot<'_>,
        from: &RemoteCursor,
    ) -> Result<(Vec<RemoteValue>, Option<RemoteCursor>), StorageError> {
        self.search_from(snapshot, from, Search::of_one_round(), PAGE_KEYS)
    }

    /// The remote values that follow `place` in a full scan, bounded by count, size and rows examined.
    pub(crate) fn remote_values_after(
        &self,
        snapshot: &Snapshot<'_>,
        place: &ValueId,
    ) -> Result<Vec<RemoteValue>, StorageError> {
        let from = RemoteCursor { within: place.in_content(), next: join(&[&meta_key(&place.key), &[0]]) };
        Ok(self.search_from(snapshot, &from, Search::new(Window::FULL_SCAN, FULL_SCAN_ROWS), usize::MAX)?.0)
    }

    /// Scans the remote values of all keys until the search is full, or has begun `max_keys` keys.
    fn search_from(
        &self,
        snapshot: &Snapshot<'_>,
        from: &RemoteCursor,
        mut found: Search,
        max_keys: usize,
    ) -> Result<(Vec<RemoteValue>, Option<RemoteCursor>), StorageError> {
        if let Some((content, after)) = &from.within {
            let version = |record: &[u8]| Record::decode(record).ok()?.0.version;
            let version = self.get(Some(snapshot), Family::Meta, &meta_key(&content.key), version);
            // The rows may belong to another key by now.
            if version?.flatten() == Some(content.version) {
                self.search(snapshot, content, Some(after), &mut found)?;
            }
        }
        let mut next = from.next.clone();
        let mut cursor =
            self.cursor(Some(snapshot), Family::Meta, &KeyRange::from(next.clone()), Direction::Forward)?;
        for _ in 0..max_keys {
            let Some((at, record)) = cursor.item().filter(|_| found.goes_on()) else { break };
            self.search_key(snapshot, at, record, &mut found)?;
            next = join(&[at, &[0]]);
            cursor.advance()?;
        }
        let within = found.stopped_within();
        let rest = (within.is_some() || cursor.item().is_some()).then_some(RemoteCursor { within, next });
        Ok((found.into_values(), rest))
    }

    fn search_named(
        &self,
        snapshot: &Snapshot<'_>,
        key: &[u8],
        found: &mut Search,
    ) -> Result<(), StorageError> {
        let place = meta_key(key);
        let record = self.get(Some(snapshot), Family::Meta, &place, <[u8]>::to_vec)?;
        record.map_or(Ok(()), |record| self.search_key(snapshot, &place, &record, found))
    }

    /// Collects the remote values of the key whose record is stored under the meta key `at`.
    fn search_key(
        &self,
        snapshot: &Snapshot<'_>,
        at: &[u8],
        record: &[u8],
        found: &mut Search,
    ) -> Result<(), StorageError> {
        let (_, key) = split_meta_key(at)?;
        let (record, value) = Record::decode(record)?;
        match (value, record.version) {
            (Value::Remote(pointer), _) => {
                let place = ValueId { key: Bytes::copy_from_slice(key), part: Part::String };
                found.add(RemoteEntry { at: at.to_vec(), need: (place, pointer) });
            }
            (Value::Inline(_), Some(version)) if Record::values(record.kind).is_some() => {
                let content = ContentId { key: Bytes::copy_from_slice(key), kind: record.kind, version };
                self.search(snapshot, &content, None, found)?;
            }
            (Value::Inline(_), _) => {}
        }
        Ok(())
    }

    fn search(
        &self,
        snapshot: &Snapshot<'_>,
        content: &ContentId,
        after: Option<&[u8]>,
        found: &mut Search,
    ) -> Result<(), StorageError> {
        let Some(family) = content.family() else { return Ok(()) };
        if let Some(rows) = self.packed_rows(snapshot, content)? {
            let mut later = rows.iter().filter(|(at, _)| Some(at.as_slice()) > after);
            while let Some((at, stored)) = later.next()
                && found.goes_on()
            {
                found.offer(content, at, stored)?;
            }
            return Ok(());
        }
        let range = KeyRange::new(lower_bound(content.version, after), version_start(content.version + 1));
        let mut cursor = self.cursor(Some(snapshot), family, &range, Direction::Forward)?;
        while let Some((at, stored)) = cursor.item()
            && found.goes_on()
        {
            found.offer(content, at, stored)?;
            cursor.advance()?;
        }
        Ok(())
    }

    /// The rows that a packed hash stands for; none if the content is not one.
    fn packed_rows(&self, snapshot: &Snapshot<'_>, content: &ContentId) -> Outcome<Option<Vec<Row>>> {
        let decode = |bytes: &[u8]| match Record::decode(bytes)? {
            (record, Value::Inline(body)) if record.is_packed && record.version == Some(content.version) => {
                Ok(Some(rows_of(content.version, body)?))
            }
            _ => Ok(None),
        };
        self.get(Some(snapshot), Family::Meta, &meta_key(&content.key), decode)?.unwrap_or(Ok(None))
    }

    /// Replaces pointers by their values, where they are still stored.
    pub(crate) fn restore(&self, values: &[(RemoteValue, Bytes)]) -> Result<(), StorageError> {
        let commits = self.lock_commits();
        self.drain_buffer(&commits)?;
        let mut edits = ValueEdits::new(self);
        // The search for older values would skip these, and a run in progress may store their pointers again.
        let is_filling = self.archive.state().is_some_and(|state| !state.is_complete);
        let mut additions = Additions::default();
        for ((id, pointer), value) in values {
            let (family, place) = id.place();
            let is_it = |found: Value<'_>| {
                let is_it = found == Value::Remote(*pointer);
                if is_it && is_filling {
                    additions.add(Slot { name: &id.key, family, row: &place }, value);
                }
                is_it
            };
            edits.replace(&id.key, family, &place, is_it, Value::Inline(value))?;
        }
        additions.write_uncounted(self)?;
        edits.write(&commits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::offload::value_ref::ValuePointer;
    use crate::embedded::tests::{around, commit, new_store, put_remote_list};

    #[test]
    fn fetch_rounds_cover_every_value_around_their_limits() {
        let (_dir, store) = new_store();
        let second_round = |count, len| {
            let content = put_remote_list(&store, count, len);
            let first = store.remote_values_in(&content, None).unwrap();
            let second = store.remote_values_in(&content, Some(&first.last().unwrap().at)).unwrap();
            assert_eq!(first.len() + second.len(), count);
            second.len()
        };
        assert_eq!(around(ROUND.count as usize).map(|count| second_round(count, 1)), [0, 0, 1]);
        assert_eq!(around(ROUND.bytes).map(|len| second_round(2, len)), [0, 1, 1]);
    }

    #[test]
    fn key_pages_cover_every_remote_string_around_the_page_size() {
        let ((_dir, store), value) = (new_store(), Value::Remote(ValuePointer::of(b"v")));
        for count in around(PAGE_KEYS) {
            let record = Record::inline(1).encode(value);
            commit(&store, |txn| {
                (0..count).try_for_each(|key| {
                    txn.source.put(Family::Meta, meta_key(&key.to_be_bytes()), record.clone())
                })
            });
            let (page, next) = store.remote_values_from(&RemoteCursor::default()).unwrap();
            let rest = next.map(|from| store.remote_values_from(&from).unwrap().0.len());
            assert_eq!((page.len(), rest), (count.min(PAGE_KEYS), (count > PAGE_KEYS).then_some(1)));
        }
    }

    #[test]
    fn a_scan_of_all_remote_values_continues_inside_a_key() {
        let (_dir, store) = new_store();
        for (count, rounds) in [(3, &[3][..]), (4, &[4, 0]), (5, &[4, 1]), (9, &[4, 4, 1])] {
            put_remote_list(&store, count, ROUND.bytes / 4);
            let (mut found, mut cursor) = (Vec::new(), Some(RemoteCursor::default()));
            while let Some(from) = cursor {
                let values;
                (values, cursor) = store.remote_values_from(&from).unwrap();
                found.push(values.len());
            }
            assert_eq!(found, rounds);
        }
    }
}
