//! Copies the raw rows of a large key directly into RocksDB, bypassing the run's overlay.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Kind};
use rocksdb::WriteBatch;

use super::Overlay;
use crate::embedded::db::schema::{Family, Record, place_range, record_key, split_record_key, version_range};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::spans::Spans;

/// The size of one write, bytes.
const BATCH_BYTES: usize = 4 * 1024 * 1024;

impl Overlay<'_> {
    /// Spills a copy of a record's rows under a new version, and returns that version. The run must not have cleared
    /// the store.
    pub(crate) fn copy_rows(&mut self, record: &Record, from: u64) -> Outcome<u64> {
        let to = self.new_version();
        self.may_spill()?;
        (self.unspilled_from, self.has_spilled) = (self.state.next_version, true);
        let mut batch = WriteBatch::with_capacity_bytes(BATCH_BYTES);
        let mut parts = Vec::from_iter(record.families().iter().map(|family| (*family, version_range(from))));
        if record.kind == Kind::List {
            // Removed elements stay visible to a scan until their range deletion reaches RocksDB.
            parts.retain(|(family, _)| *family != Family::Elements);
            let spans = Spans::read(self, record, from)?;
            parts.extend(spans.all().iter().map(|span| (Family::Elements, place_range(from, span))));
        }
        for (family, rows) in parts {
            let _ = self.scan(family, &rows, Direction::Forward, &mut |key, value| {
                self.store.put(&mut batch, family, &record_key(to, split_record_key(key)?), value)?;
                if batch.size_in_bytes() >= BATCH_BYTES {
                    self.may_spill()?;
                    self.store
                        .write(std::mem::replace(&mut batch, WriteBatch::with_capacity_bytes(BATCH_BYTES)))?;
                }
                Ok(Flow::Continue(()))
            })?;
        }
        self.store.write(batch)?;
        Ok(to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::schema::place_key;
    use crate::embedded::keyspace::txn::Txn;
    use crate::embedded::tests::{around, new_store, put_list};

    #[test]
    fn rows_around_the_batch_size_are_copied() {
        let ((_dir, store), mut batch) = (new_store(), WriteBatch::default());
        store.put(&mut batch, Family::Elements, &place_key(0, 0), &vec![0; BATCH_BYTES]).unwrap();
        for len in around(2 * BATCH_BYTES - batch.size_in_bytes()) {
            // A stored element has a one-byte tag.
            put_list(&store, 2, len - 1);
            let mut txn = Txn::begin(&store, None);
            let (record, version) = txn.existing(b"k").unwrap().unwrap();
            let copy = txn.source.copy_rows(&record, version).unwrap();
            for position in [record.head, record.head + 1] {
                assert_eq!(
                    txn.source.get(Family::Elements, &place_key(copy, position), <[u8]>::len).unwrap(),
                    Some(len)
                );
            }
            txn.commit(store.state().applied.position).unwrap();
        }
    }
}
