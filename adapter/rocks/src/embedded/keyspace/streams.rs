//! Writing streams: records in the order of their names.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Kind, is_stream_entry};

use crate::embedded::db::record::ELEMENT_OVERHEAD;
use crate::embedded::db::schema::{Family, Record, meta_key, record_key};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::offload::value_ref::NO_VALUE;

impl Txn<'_> {
    /// Saves the record of a key that has records, and creates it if it is missing.
    pub(crate) fn save_records(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()> {
        // Only an extended record has room for this type's code.
        if kind != Kind::Stream {
            self.source.extend_format();
        }
        let (old, record) = self.collection(key, kind)?;
        let new = Record { len, head: record.head.saturating_add(1), ..record };
        self.save(key, old, Some(new), NO_VALUE)
    }

    /// Sets a record of a stream, or removes it. `is_new`: it is known not to exist.
    pub(crate) fn put_record(
        &mut self,
        key: &[u8],
        name: &[u8],
        value: Option<&[u8]>,
        is_new: bool,
    ) -> Outcome<()> {
        let Some((old, version)) = self.existing(key)? else { return Ok(()) };
        let (place, size) = (record_key(version, name), |value: &[u8]| (name.len() + value.len()) as u64);
        let before = if is_new { None } else { self.source.get(Family::Elements, &place, size)? };
        match value {
            Some(value) => self.source.write(Family::Elements, &place, value.to_vec(), before.is_none())?,
            None if before.is_some() => self.source.delete(Family::Elements, place)?,
            None => {}
        }
        let mut new = old;
        new.count_bytes(before, value.map(size));
        self.resize(key, old, new.bytes)
    }

    /// Removes the records of a stream with names in `from..to`.
    pub(crate) fn remove_records(
        &mut self,
        key: &[u8],
        (from, to): (&[u8], &[u8]),
        count: u64,
    ) -> Outcome<()> {
        let Some((old, version)) = self.existing(key)? else { return Ok(()) };
        if from >= to {
            return Ok(());
        }
        let (lower, upper) = (record_key(version, from), record_key(version, to));
        let removed = match self.source.delete_live_range(Family::Elements, lower, upper, count)? {
            Some(bytes) => bytes,
            None if is_stream_entry(from) => old.average_bytes(count),
            None => count.saturating_mul(from.len() as u64 + ELEMENT_OVERHEAD),
        };
        self.resize(key, old, old.bytes.saturating_sub(removed))
    }

    /// Updates a stream's size without a new revision or event. The command saves the stream itself.
    fn resize(&mut self, key: &[u8], old: Record, bytes: u64) -> Outcome<()> {
        if !old.is_extended || bytes == old.bytes {
            return Ok(());
        }
        let new = Record { bytes, ..old };
        self.count_weight(key, Some(&old), Some(&new));
        self.remember_saved(key, new, None);
        self.source.put(Family::Meta, meta_key(key), new.encode(NO_VALUE))
    }
}
