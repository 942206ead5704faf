//! Sorted sets from before the extended format, which have one row for each score.
//!
//! [Upkeep](crate::embedded::upkeep) moves the rows into the tree, a slice at a time. Meanwhile a set has its lowest
//! [`ranked`](crate::embedded::db::record::Record::ranked) members in the tree, and the others in rows.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow};

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, record_key, split_record_key, version_range};
use crate::embedded::error::damaged;
use crate::embedded::keyspace::members::Collection;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::typed::TypedKeyspace;

/// A slice of a conversion ends at this many bytes.
const SLICE_BYTES: usize = 1 << 20;

impl<S: Reader> TypedKeyspace<S> {
    /// The greatest entry of the tree, if it has any.
    fn last_ranked(&self, set: &Collection) -> Outcome<Option<Vec<u8>>> {
        set.record.ranked.checked_sub(1).map(|last| self.tree_of(set).select(last)).transpose()
    }

    /// Whether an entry belongs among the rows, which all sort after the tree.
    pub(crate) fn is_score_row(&self, set: &Collection, entry: &[u8], has_rows: bool) -> Outcome<bool> {
        Ok(has_rows && self.last_ranked(set)?.is_none_or(|last| last.as_slice() < entry))
    }

    /// Visits the entries of the rows, forward from `bound` or backward from below it.
    pub(crate) fn scan_score_rows(
        &self,
        set: &Collection,
        bound: Option<&[u8]>,
        direction: Direction,
        visit: &mut dyn FnMut(&[u8]) -> Outcome<Flow>,
    ) -> Outcome<Flow> {
        // Before the rows are only the tombstones of those that moved into the tree.
        let lower = record_key(set.version, &self.last_ranked(set)?.unwrap_or_default());
        let mut range = KeyRange { lower, ..version_range(set.version) };
        match (bound.map(|bound| record_key(set.version, bound)), direction) {
            (Some(bound), Direction::Forward) => range.lower = range.lower.max(bound),
            (Some(bound), Direction::Backward) => range.upper = Some(bound),
            (None, _) => {}
        }
        self.source.scan(Family::Scores, &range, direction, &mut |place, _| visit(split_record_key(place)?))
    }
}

impl Txn<'_> {
    /// Moves the lowest rows into the tree, at most `most`.
    pub(crate) fn move_score_rows(&mut self, set: &mut Collection, most: usize) -> Outcome<()> {
        let (mut slice, mut bytes) = (Vec::new(), 0);
        let _ = self.scan_score_rows(set, None, Direction::Forward, &mut |entry| {
            slice.push(entry.to_vec());
            bytes += size_of_val(&set.version) + entry.len();
            Ok(if slice.len() < most && bytes < SLICE_BYTES { Flow::Continue(()) } else { Flow::Break(()) })
        })?;
        if slice.is_empty() {
            return Err(damaged("the scores of a sorted set"));
        }
        slice.iter().try_for_each(|entry| {
            self.source.delete(Family::Scores, record_key(set.version, entry))?;
            self.tree(set).insert(entry)
        })
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::Keyspace;

    use super::*;
    use crate::embedded::db::schema::score_entry;
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn a_conversion_slice_ends_at_its_member_or_byte_limit() {
        let (_dir, store) = new_store();
        let has_more = |count: u8, row_bytes: usize| {
            let mut txn = Txn::begin(&store, None);
            let member = |n| vec![n; row_bytes - record_key(0, &score_entry(0.0, b"")).len()];
            assert!((0..count).all(|n| txn.put_score(b"k", &member(n), 0.0).is_ok()));
            txn.source.extend_format();
            let has_more = txn.convert(b"k", 200).unwrap();
            assert!((0..count).all(|n| txn.zset_rank(b"k", 0.0, &member(n)).unwrap() == u64::from(n)));
            has_more
        };
        assert_eq!(around(200).map(|count| has_more(count, 20)), [false, false, true]);
        assert_eq!(around(SLICE_BYTES).map(|bytes| has_more(2, bytes)), [false, true, true]);
    }
}
