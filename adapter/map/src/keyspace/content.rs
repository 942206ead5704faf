//! The rows that a value owns. Each write updates the value's record in memory; the caller saves it.

use adapter_api::StorageError;
use adapter_api::events::Class;
use adapter_api::keyspace::order::parse_i64;
use adapter_api::keyspace::{Direction, Flow, KeyspaceMut, Kind, Order, Point};
use bytes::Bytes;

use super::MapKeyspace;
use crate::Result;
use crate::schema::{
    CHUNK_BYTES, Element, Record, Table, decode, encode, has_passed, score_to_number, split,
};

type ElementVisitor<'v> = dyn FnMut(Point, &[u8], Element) -> Result<Flow> + 'v;

impl MapKeyspace<'_> {
    /// Writes or deletes a row, and returns its old value.
    pub(super) fn set_row(
        &mut self,
        record: &mut Record,
        row: Vec<u8>,
        new: Option<Bytes>,
    ) -> Result<Option<Bytes>> {
        let old = self.rows.get(&row)?;
        let size = |value: &Option<Bytes>| value.as_ref().map_or(0, |value| row.len() + value.len()) as u64;
        record.row_bytes = (record.row_bytes + size(&new)).saturating_sub(size(&old));
        self.rows.set(row, new);
        Ok(old)
    }

    pub(super) fn set_part(
        &mut self,
        record: &mut Record,
        index: u64,
        new: Option<Bytes>,
    ) -> Result<Option<Bytes>> {
        self.set_row(record, record.part(index), new)
    }

    /// Deletes and returns a list element that must exist.
    pub(super) fn take_part(&mut self, record: &mut Record, index: u64) -> Result<Bytes> {
        self.set_part(record, index, None)?
            .ok_or_else(|| StorageError::Corrupt("a list element is missing".to_owned()))
    }

    pub(super) fn move_part(&mut self, record: &mut Record, from: u64, to: u64) -> Result<()> {
        let element = self.take_part(record, from)?;
        self.set_part(record, to, Some(element)).map(drop)
    }

    fn chunk(&self, record: &Record, index: u64) -> Result<Bytes> {
        if index == 0 {
            Ok(record.inline.clone())
        } else {
            Ok(self.rows.get(&record.part(index))?.unwrap_or_default())
        }
    }

    pub(super) fn read_string(&self, record: &Record, start: u64, len: u64) -> Result<Bytes> {
        let end = start.saturating_add(len).min(record.len);
        let mut bytes = vec![0; end.saturating_sub(start) as usize];
        for index in start / CHUNK_BYTES..end.div_ceil(CHUNK_BYTES) {
            let (chunk, base) = (self.chunk(record, index)?, index * CHUNK_BYTES);
            let (from, to) = (start.max(base), end.min(base + chunk.len() as u64));
            if from < to {
                let within = |origin: u64| (from - origin) as usize..(to - origin) as usize;
                bytes[within(start)].copy_from_slice(&chunk[within(base)]);
            }
        }
        Ok(bytes.into())
    }

    pub(super) fn write_string(
        &mut self,
        record: &mut Record,
        mut offset: u64,
        mut bytes: &[u8],
    ) -> Result<()> {
        record.len = record.len.max(offset + bytes.len() as u64);
        while !bytes.is_empty() {
            let (index, start) = (offset / CHUNK_BYTES, (offset % CHUNK_BYTES) as usize);
            let (part, rest) = bytes.split_at(bytes.len().min(CHUNK_BYTES as usize - start));
            let mut chunk = Vec::from(self.chunk(record, index)?);
            chunk.resize(chunk.len().max(start + part.len()), 0);
            chunk[start..start + part.len()].copy_from_slice(part);
            if index == 0 {
                record.inline = chunk.into();
            } else {
                self.set_part(record, index, Some(chunk.into()))?;
            }
            (offset, bytes) = (offset + part.len() as u64, rest);
        }
        Ok(())
    }

    /// A field or member, even if it has expired.
    pub(super) fn stored_element(&self, record: &Record, name: &[u8]) -> Result<Option<Element>> {
        self.rows.decoded(&Table::Elements.hashed(record.id, name))
    }

    /// A field or member that has not expired, with its key's record.
    pub(super) fn element(&self, key: &[u8], kind: Kind, name: &[u8]) -> Result<Option<(Record, Element)>> {
        let Some(record) = self.typed(key, kind)? else { return Ok(None) };
        let element =
            self.stored_element(&record, name)?.filter(|element| !has_passed(element.deadline, self.now_ms));
        Ok(element.map(|element| (record, element)))
    }

    /// Visits the elements that have not expired, in hash order.
    pub(super) fn visit_elements(
        &self,
        key: &[u8],
        kind: Kind,
        from: Point,
        visit: &mut ElementVisitor<'_>,
    ) -> Result<()> {
        let Some(record) = self.typed(key, kind)? else { return Ok(()) };
        self.rows.scan(
            Table::Elements.starting_at(record.id, from.0),
            Direction::Forward,
            &mut |row, value| {
                let ((point, name), element) = (split(row)?, decode::<Element>(value)?);
                if has_passed(element.deadline, self.now_ms) {
                    Ok(Flow::Continue(()))
                } else {
                    visit(Point(point), name, element)
                }
            },
        )
    }

    /// Visits the elements in the collection's own order. Only small collections have one, so they are sorted in memory.
    pub(super) fn visit_in_order(
        &self,
        key: &[u8],
        kind: Kind,
        visit: &mut dyn FnMut(&[u8], Element) -> Flow,
    ) -> Result<()> {
        if self.live(key)?.is_none_or(|record| record.order() == Order::Hash) {
            return self
                .visit_elements(key, kind, Point(0), &mut |_, name, element| Ok(visit(name, element)));
        }
        let mut elements = Vec::new();
        self.visit_elements(key, kind, Point(0), &mut |_, name, element| {
            elements.push((name.to_vec(), element));
            Ok(Flow::Continue(()))
        })?;
        elements.sort_unstable_by_key(|(_, element)| element.rank);
        let _ = elements.into_iter().try_for_each(|(name, element)| visit(&name, element));
        Ok(())
    }

    /// The first `limit` keys of a database, or fields of a hash, that are indexed to expire by `now_ms`.
    pub(super) fn expired_names(&self, owner: u64, now_ms: u64, limit: usize) -> Result<Vec<Bytes>> {
        let mut rows = Table::Expiry.starting_at(owner, 0);
        if let Some(later) = now_ms.checked_add(1) {
            rows.end = Table::Expiry.numbered(owner, later, b"");
        }
        let rows = self.rows.keys(rows, Direction::Forward, limit)?;
        rows.iter().map(|row| Ok(Bytes::copy_from_slice(split(row)?.1))).collect()
    }

    /// Writes or deletes an element, and updates the length and the indexes of its collection.
    pub(super) fn set_element(
        &mut self,
        record: &mut Record,
        name: &[u8],
        new: Option<&Element>,
    ) -> Result<()> {
        let old =
            self.set_row(record, Table::Elements.hashed(record.id, name), new.map(encode).transpose()?)?;
        let old: Option<Element> = old.map(|old| decode(&old)).transpose()?;
        for (element, sign) in [(old.as_ref(), -1), (new, 1)] {
            let Some(element) = element else { continue };
            let value = (sign > 0).then(Bytes::new);
            record.len = record.len.saturating_add_signed(sign);
            if record.kind == Kind::SortedSet {
                let score = score_to_number(decode(&element.value)?);
                self.set_row(record, Table::Scores.numbered(record.id, score, name), value)?;
            } else if let Some(deadline) = element.deadline {
                record.expiring_fields = record.expiring_fields.saturating_add_signed(sign);
                self.set_row(record, Table::Expiry.numbered(record.id, deadline, name), value)?;
            }
        }
        Ok(())
    }

    /// Saves a hash, a set or a sorted set, with the earliest and the latest expiry time of its elements.
    pub(super) fn save_collection(&mut self, key: &[u8], mut record: Record) -> Result<()> {
        let edge = |direction| -> Result<Option<u64>> {
            if record.expiring_fields == 0 {
                return Ok(None);
            }
            let rows = self.rows.keys(Table::Expiry.starting_at(record.id, 0), direction, 1)?;
            rows.first().map(|row| Ok(split(row)?.0)).transpose()
        };
        (record.first_field_deadline, record.last_field_deadline) =
            (edge(Direction::Forward)?, edge(Direction::Backward)?);
        self.save(key, record)
    }

    /// Sets a hash's field or adds a set's member. Returns whether it is new.
    pub(super) fn put_element(
        &mut self,
        key: &[u8],
        kind: Kind,
        name: &[u8],
        value: &[u8],
        keep_deadline: bool,
    ) -> Result<bool> {
        let mut record = self.typed_or_new(key, kind)?;
        let old = self.stored_element(&record, name)?;
        let is_new = old.as_ref().is_none_or(|old| has_passed(old.deadline, self.now_ms));
        if kind == Kind::Set && !is_new {
            return Ok(false);
        }
        if is_new && old.is_some() {
            self.notify(Class::Hash, "hexpired", key);
        }
        let order = record.order().after(kind, record.len + u64::from(old.is_none()), name, value);
        record.order = order.code();
        let rank = match (&old, order) {
            (Some(old), _) => old.rank,
            (None, Order::Hash) => (0, 0),
            (None, Order::Natural) => (0, parse_i64(name).unwrap_or_default()),
            (None, Order::Insertion) => {
                record.cursor += 1;
                (record.cursor, 0)
            }
        };
        let deadline = old.and_then(|old| old.deadline).filter(|_| keep_deadline && !is_new);
        self.set_element(
            &mut record,
            name,
            Some(&Element { rank, deadline, value: Bytes::copy_from_slice(value) }),
        )?;
        self.save_collection(key, record)?;
        Ok(is_new)
    }

    pub(super) fn remove_element(&mut self, key: &[u8], kind: Kind, name: &[u8]) -> Result<Option<Element>> {
        let Some((mut record, element)) = self.element(key, kind, name)? else { return Ok(None) };
        self.set_element(&mut record, name, None)?;
        self.save_collection(key, record)?;
        Ok(Some(element))
    }

    /// Changes the rows of a stream or a JSON document. The command reports the change separately, with `records_save`.
    pub(super) fn edit_records(
        &mut self,
        key: &[u8],
        edit: impl FnOnce(&mut Self, &mut Record) -> Result<()>,
    ) -> Result<()> {
        let Some(mut record) = self.typed(key, Kind::Stream)? else { return Ok(()) };
        edit(self, &mut record)?;
        self.set_record(self.selected.get(), key, Some(&record)).map(drop)
    }
}
