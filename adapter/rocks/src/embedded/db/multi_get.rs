//! Look-ups of many rows in key order. Stepping an iterator to a nearby row costs much less than a RocksDB look-up.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow};
use rocksdb::ReadOptions;

use crate::embedded::cold::{Load, OnMiss};
use crate::embedded::db::cursor::Cursor;
use crate::embedded::db::disk;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf, join};
use crate::embedded::db::store::Store;

/// An iterator costs about as much as this many look-ups.
const MIN_ROWS: usize = 4;
/// The maximum bytes of unwanted rows that an iterator skips to reach the next wanted one.
const MAX_GAP_BYTES: usize = 1024;
/// The maximum number of tombstones and overwritten rows that an iterator skips in one step.
const MAX_TOMBSTONES: u64 = 16;
/// A miss loads up to this many of the rows.
const MAX_LOADED_ROWS: usize = 1024;

/// The callback of a multi-get, given each value, or `None` for a missing row.
pub(crate) type ValueVisitor<'v> = dyn FnMut(Option<&[u8]>) -> Outcome<Flow> + 'v;

impl Store {
    /// Visits the values of `keys`, which must ascend. `buffered` gives the value or absence of a row that is known
    /// without RocksDB. No run may be committed meanwhile.
    pub(crate) fn multi_get<'a>(
        &self,
        family: Family,
        keys: &[KeyBuf],
        buffered: impl Fn(&[u8]) -> Option<Option<&'a [u8]>>,
        on_miss: OnMiss<'_>,
        visit: &mut ValueVisitor<'_>,
    ) -> Outcome<()> {
        debug_assert!(keys.is_sorted());
        let Some(last) = keys.last() else { return Ok(()) };
        let buffered: Vec<_> = keys.iter().map(|key| buffered(key)).collect();
        let left = buffered.iter().filter(|value| value.is_none()).count();
        let mut stored = StoredRows { store: self, family, last, left, cursor: None, served: MIN_ROWS };
        for (at, (key, value)) in keys.iter().zip(buffered).enumerate() {
            let with_later_rows = |_| {
                let rows = keys[at..].iter().take(MAX_LOADED_ROWS).map(|key| Load::Row(family, key.clone()));
                on_miss.map_or(Ok(()), |handler| handler.missed(rows.collect()))
            };
            let flow = match value {
                Some(value) => visit(value)?,
                None => stored.visit(key, on_miss.and(Some(&with_later_rows as _)), visit)?,
            };
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// Reads ascending keys from RocksDB: with an iterator while they are close together, otherwise one by one.
struct StoredRows<'a> {
    store: &'a Store,
    family: Family,
    last: &'a [u8],
    /// The number of keys still to be read.
    left: usize,
    cursor: Option<Cursor<'a>>,
    /// The keys that the latest iterator answered. If they were too few, no other is opened.
    served: usize,
}

impl StoredRows<'_> {
    fn visit(&mut self, key: &[u8], on_miss: OnMiss<'_>, visit: &mut ValueVisitor<'_>) -> Outcome<Flow> {
        self.position(key, on_miss.is_some() && self.store.disk.is_slow())?;
        self.left -= 1;
        let Some(cursor) = &self.cursor else {
            let found = self.store.newest(self.family, key, on_miss, |value| visit(Some(value)))?;
            return found.unwrap_or_else(|| visit(None));
        };
        self.served += 1;
        visit(cursor.item().filter(|(found, _)| *found == key).map(|(_, value)| value))
    }

    /// Leaves an iterator at the first row from `key` on, or none if a look-up is cheaper.
    fn position(&mut self, key: &[u8], is_cached_only: bool) -> Outcome<()> {
        if let Some(cursor) = &mut self.cursor
            && step_to(cursor, key)?
        {
            return Ok(());
        }
        self.cursor = None;
        if self.left >= MIN_ROWS && self.served >= MIN_ROWS {
            let mut options = if is_cached_only { disk::cached_only() } else { ReadOptions::default() };
            options.set_max_skippable_internal_keys(MAX_TOMBSTONES);
            let range = KeyRange::new(KeyBuf::from(key), join(&[self.last, &[0]]));
            let cursor = self.store.cursor_with(options, None, self.family, &range, Direction::Forward)?;
            self.cursor = (!cursor.is_incomplete()).then_some(cursor);
            self.served = 0;
        }
        Ok(())
    }
}

/// Advances to the first row from `key` on. Returns false if that is too far.
fn step_to(cursor: &mut Cursor<'_>, key: &[u8]) -> Outcome<bool> {
    let size_if_before = |cursor: &Cursor<'_>| {
        cursor.item().filter(|(found, _)| *found < key).map(|(found, value)| found.len() + value.len())
    };
    let mut gap = 0;
    while size_if_before(cursor).is_some() {
        cursor.advance()?;
        gap += size_if_before(cursor).unwrap_or(0);
        if gap > MAX_GAP_BYTES {
            return Ok(false);
        }
    }
    Ok(!cursor.is_incomplete())
}

#[cfg(test)]
mod tests {
    use rocksdb::WriteBatch;
    use rocksdb::perf::{PerfContext, PerfMetric};

    use super::*;
    use crate::embedded::tests::{around, effects, new_store};

    const FAMILY: Family = Family::Elements;

    /// Stores the `live` rows with values of `len` bytes, and a tombstone for every other row below `deleted`.
    /// Checks the values of `wanted`, and returns how many of them took a look-up.
    fn lookups(live: &[u64], len: usize, deleted: usize, wanted: &[u64]) -> u64 {
        let ((_dir, store), mut batch) = (new_store(), WriteBatch::default());
        let mut tombstones = effects(FAMILY, deleted, None);
        for row in live {
            let value = vec![*row as u8; len];
            match tombstones[FAMILY as usize].get_mut(&row.to_be_bytes()) {
                Some(effect) => effect.value = Some(value.into()),
                None => store.put(&mut batch, FAMILY, &row.to_be_bytes(), &value).unwrap(),
            }
        }
        store.put_effects(&mut batch, &[], &tombstones).unwrap();
        store.write(batch).unwrap();
        let keys: Vec<_> = wanted.iter().map(|row| KeyBuf::from(&row.to_be_bytes())).collect();
        let (mut context, mut found) = (PerfContext::default(), Vec::new());
        context.reset();
        let visit = &mut |value: Option<&[u8]>| {
            found.push(value.map(<[u8]>::to_vec));
            Ok(Flow::Continue(()))
        };
        store.multi_get(FAMILY, &keys, |_| None, None, visit).unwrap();
        let expected = wanted.iter().map(|row| live.contains(row).then(|| vec![*row as u8; len]));
        assert_eq!(found, expected.collect::<Vec<_>>());
        context.metric(PerfMetric::GetFromMemtableCount)
    }

    #[test]
    fn an_iterator_is_opened_only_for_enough_rows() {
        let counts = around(MIN_ROWS as u64).map(|count| {
            let rows: Vec<_> = (0..count).collect();
            lookups(&rows, 2 * MAX_GAP_BYTES, 0, &rows)
        });
        assert_eq!(counts, [MIN_ROWS as u64 - 1, 0, 0]);
    }

    #[test]
    fn an_iterator_is_abandoned_beyond_the_gap_limit() {
        let counts = around(MAX_GAP_BYTES).map(|gap| lookups(&[0, 1, 2, 3, 4], gap - 8, 0, &[0, 2, 3, 4]));
        assert_eq!(counts, [0, 0, 3]);
    }

    #[test]
    fn an_iterator_is_abandoned_beyond_the_tombstone_limit() {
        for count in around(MAX_TOMBSTONES) {
            let rows = [0, count + 1, count + 2, count + 3];
            assert_eq!(lookups(&rows, 1, 100, &rows) > 0, count > MAX_TOMBSTONES, "stepping over {count}");
            let rows = [0, count, count + 1, count + 2];
            assert_eq!(
                lookups(&rows[1..], 1, 100, &rows) > 0,
                count > MAX_TOMBSTONES,
                "seeking over {count}"
            );
        }
    }

    #[test]
    fn another_iterator_is_opened_only_if_the_last_served_enough_rows() {
        let live: Vec<_> = (0..100).collect();
        let counts = around(MIN_ROWS as u64)
            .map(|count| lookups(&live, 100, 0, &(0..count).chain(90..100).collect::<Vec<_>>()));
        assert_eq!(counts, [10, 0, 0]);
    }

    #[test]
    fn an_iterator_reports_missing_and_repeated_rows() {
        assert_eq!(lookups(&[1, 4, 5, 9], 1, 3, &[0, 1, 1, 2, 3, 5, 6, 7]), 0);
    }
}
