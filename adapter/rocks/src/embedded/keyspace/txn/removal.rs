//! Removing content in a run: few rows one by one, many by a range deletion.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Kind};

use super::Overlay;
use super::mark::Removed;
use crate::embedded::db::databases::Databases;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::record::ELEMENT_OVERHEAD;
use crate::embedded::db::schema::{
    CHUNK, Family, KeyBuf, MIDDLE, Record, place_key, spans_key, version_start,
};
use crate::embedded::keyspace::reader::Reader;

/// Up to this many rows are deleted individually. Range tombstones slow down reads, so about every hundredth forces a
/// memtable flush ([`tombstones`](crate::embedded::db::tombstones)). They pay off only for many rows.
pub(crate) const MAX_POINT_DELETES: u64 = 512;
/// After this many point deletes in a run, they would take too much memory: a short command can name many keys.
const MAX_POINT_DELETES_OF_RUN: u64 = 1 << 20;
/// Up to this many point deletes take no more memory than a range deletion.
const FEW_POINT_DELETES: u64 = 4;
/// The key of a row includes its field or member. This many bytes of keys count as one more point delete.
const KEY_BYTES_PER_DELETE: u64 = 128;
/// The keys of point deletes may be this long on average.
const LONG_KEY_BYTES: u64 = 2048;

impl Overlay<'_> {
    /// The most rows of one range that are deleted one by one, and the most bytes of their keys.
    fn point_delete_limits(&self) -> (u64, u64) {
        if self.point_deletes < MAX_POINT_DELETES_OF_RUN {
            (MAX_POINT_DELETES, MAX_POINT_DELETES * LONG_KEY_BYTES)
        } else {
            (FEW_POINT_DELETES, FEW_POINT_DELETES * KEY_BYTES_PER_DELETE)
        }
    }

    /// Decides whether to delete this many rows one by one.
    fn admits_point_deletes(&mut self, count: u64) -> bool {
        let (most, _) = self.point_delete_limits();
        self.point_deletes += if count <= most { count } else { 0 };
        count <= most
    }

    /// Deletes the content of a record: row by row if it is small, otherwise with a range tombstone.
    pub(crate) fn drop_content(&mut self, record: &Record) -> Outcome<()> {
        let Some(version) = record.version else { return Ok(()) };
        let ranges = self.ranges.len();
        self.drop_version(record, version)?;
        if self.ranges.len() > ranges {
            self.gathered.frees_later(1);
        }
        Ok(())
    }

    fn drop_version(&mut self, record: &Record, version: u64) -> Outcome<()> {
        let count = match record.kind {
            Kind::String => return self.drop_places(Family::Chunks, version, 0, record.len.div_ceil(CHUNK)),
            Kind::List if record.is_spliced => {
                self.delete_range(Family::Elements, version_start(version), version_start(version + 1));
                return self.delete(Family::Chunks, spans_key(version));
            }
            Kind::List => {
                let end = record.head.saturating_add(record.len);
                return self.drop_places(Family::Elements, version, record.head, end);
            }
            // A stream's row count is unknown, so its change count serves as the estimate.
            Kind::Stream => record.len.max(record.head.saturating_sub(MIDDLE)),
            Kind::VectorSet => 2 * record.len + 1,
            Kind::Set | Kind::SortedSet | Kind::Hash | Kind::Json | Kind::RedisBloom | Kind::ValkeyBloom => {
                record.len
            }
        };
        for family in record.families() {
            self.drop_range(*family, version_start(version), version_start(version + 1), count)?;
        }
        Ok(())
    }

    /// Deletes the positions `from..to` of a version.
    pub(crate) fn drop_places(&mut self, family: Family, version: u64, from: u64, to: u64) -> Outcome<()> {
        if !self.admits_point_deletes(to.saturating_sub(from)) {
            self.delete_range(family, place_key(version, from), place_key(version, to));
            return Ok(());
        }
        (from..to).try_for_each(|place| self.delete(family, place_key(version, place)))
    }

    /// Deletes the roughly `count` rows in `lower..upper` from a key that stays live. Returns their size if they were
    /// few enough to be read.
    pub(crate) fn delete_live_range(
        &mut self,
        family: Family,
        lower: KeyBuf,
        upper: KeyBuf,
        count: u64,
    ) -> Outcome<Option<u64>> {
        let hole = (family, lower.clone(), upper.clone());
        let is_stored = !self.nothing_below(family, &lower);
        let removed = self.drop_range(family, lower, upper, count)?;
        if removed.is_none() && is_stored {
            self.holes.push(hole);
        }
        Ok(removed)
    }

    /// Removes the keys in `lower..upper`, of which there are about `count`. Returns their size if they were few.
    fn drop_range(
        &mut self,
        family: Family,
        lower: KeyBuf,
        upper: KeyBuf,
        count: u64,
    ) -> Outcome<Option<u64>> {
        let (_, most_key_bytes) = self.point_delete_limits();
        if self.admits_point_deletes(count) {
            let (mut found, mut bytes, mut key_bytes) = (Vec::new(), 0, 0);
            let range = KeyRange::new(lower.clone(), upper.clone());
            let flow = self.scan(family, &range, Direction::Forward, &mut |key, value| {
                found.push(KeyBuf::from(key));
                bytes += (key.len() - size_of::<u64>() + value.len()) as u64 + ELEMENT_OVERHEAD;
                key_bytes += key.len() as u64;
                // `count` may be an underestimate.
                let is_many = found.len() as u64 > MAX_POINT_DELETES || key_bytes > most_key_bytes;
                Ok(if is_many { Flow::Break(()) } else { Flow::Continue(()) })
            })?;
            if flow.is_continue() {
                self.point_deletes += key_bytes / KEY_BYTES_PER_DELETE;
                found.into_iter().try_for_each(|key| self.delete(family, key))?;
                return Ok(Some(bytes));
            }
        }
        self.delete_range(family, lower, upper);
        Ok(None)
    }

    fn delete_range(&mut self, family: Family, lower: KeyBuf, upper: KeyBuf) {
        self.pending[family as usize].remove_range(&lower..&upper, |key, effect| {
            self.bytes = self.bytes.saturating_sub(effect.size(key.bytes()));
            self.savepoints.note(family, key.bytes(), Some(effect));
        });
        if !self.nothing_below(family, &lower) {
            self.ranges.push((family, lower, upper));
        }
    }

    /// Clears the store. Spilled content is deleted with everything else at commit.
    pub(crate) fn clear(&mut self) {
        let removed = Removed {
            pending: std::mem::take(&mut self.pending),
            ranges: std::mem::take(&mut self.ranges),
            touched: std::mem::take(&mut self.touched),
            moved: std::mem::take(&mut self.moved),
        };
        self.savepoints.note_clear(removed);
        self.bytes = 0;
        self.cleared = true;
        self.loading = false;
        self.state.databases = Databases::default();
        self.state.live_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::KeyspaceMut;

    use super::*;
    use crate::embedded::keyspace::txn::Txn;
    use crate::embedded::tests::{around, new_store, put_list};

    #[test]
    fn rows_with_long_names_are_deleted_by_a_range() {
        let (_dir, store) = new_store();
        let overhead = crate::embedded::db::schema::member_key(0, b"").len() as u64;
        for bytes in around(MAX_POINT_DELETES * LONG_KEY_BYTES) {
            let member = vec![1; (bytes - overhead) as usize];
            crate::embedded::tests::commit(&store, |txn| txn.set_put(&bytes.to_le_bytes(), &member));
            let mut txn = Txn::begin(&store, None);
            assert!(txn.remove(&bytes.to_le_bytes()).unwrap());
            let is_range = bytes > MAX_POINT_DELETES * LONG_KEY_BYTES;
            assert_eq!(txn.source.effect_counts().1, usize::from(is_range));
            assert_eq!(txn.source.point_deletes, 1 + if is_range { 0 } else { bytes / KEY_BYTES_PER_DELETE });
        }
    }

    #[test]
    fn a_run_with_many_point_deletes_turns_to_ranges() {
        let (_dir, store) = new_store();
        for rows in around(FEW_POINT_DELETES) {
            put_list(&store, rows as usize, 1);
            for earlier in around(MAX_POINT_DELETES_OF_RUN) {
                let mut txn = Txn::begin(&store, None);
                txn.source.point_deletes = earlier;
                assert!(txn.remove(b"k").unwrap());
                let is_range = rows > FEW_POINT_DELETES && earlier >= MAX_POINT_DELETES_OF_RUN;
                assert_eq!(txn.source.effect_counts().1, usize::from(is_range));
            }
        }
    }
}
