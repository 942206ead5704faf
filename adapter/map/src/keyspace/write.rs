//! The write primitives.

use std::ops::Range;

use adapter_api::error::Outcome;
use adapter_api::events::EventBuffer;
use adapter_api::keyspace::{Direction, End, Following, Keyspace, KeyspaceMut, Kind, Order, Replay};
use adapter_api::usage::{FEW_EDITS, MAX_SHIFT_BYTES, shift_bytes};
use adapter_api::version::WITH_BOUNDED_SHIFTS;
use bytes::Bytes;

use super::MapKeyspace;
use crate::schema::{Element, Record, Table, decode, encode};

impl MapKeyspace<'_> {
    fn relocate(&mut self, from: &[u8], database: u8, to: &[u8]) -> Outcome<()> {
        let Some(record) = self.live(from)? else { return Ok(()) };
        self.replace(self.selected(), from, None)?;
        Ok(self.save_in(database, to, record)?)
    }

    /// Prepares a list for an edit of a few elements that shifts these others. If they are too many to keep in memory, the
    /// list moves to a new owner, whose rows can be spilled. Returns whether it has.
    fn make_room(&mut self, list: &mut Record, shifted: Range<u64>) -> Outcome<bool> {
        let mut bytes = 0;
        for index in shifted {
            bytes += shift_bytes(self.rows.get(&list.part(index))?.map_or(0, |element| element.len() as u64));
            if bytes > MAX_SHIFT_BYTES {
                break;
            }
        }
        if bytes <= MAX_SHIFT_BYTES || self.cluster_version < WITH_BOUNDED_SHIFTS {
            return Ok(false);
        }
        let mut copy = Record { len: list.len, deadline: list.deadline, ..self.new_record(Kind::List) };
        for index in 0..list.len {
            let element = self.rows.get(&list.part(index))?;
            self.set_part(&mut copy, index, element)?;
            self.spill_if_large()?;
        }
        *list = copy;
        Ok(true)
    }

    fn shift(&mut self, list: &mut Record, from: u64, to: u64, may_spill: bool) -> Outcome<()> {
        self.move_part(list, from, to)?;
        if may_spill { Ok(self.spill_if_large()?) } else { Ok(()) }
    }
}

impl KeyspaceMut for MapKeyspace<'_> {
    fn set_revision(&mut self, revision: u64) {
        self.revision = revision;
    }

    fn keeps_revisions(&self) -> bool {
        self.revision > 0
    }

    fn set_order(&mut self, order: Order) {
        self.order = order;
    }

    fn set_cluster_version(&mut self, version: u16) {
        self.cluster_version = version;
    }

    fn gathered(&mut self) -> &mut EventBuffer {
        &mut self.events
    }

    fn note_following(&mut self, _following: Following) {}

    fn set_replay(&mut self, replay: Option<Replay>) {
        self.replay.set(&mut self.now_ms, replay);
    }

    fn mark(&mut self) {
        self.events.mark();
        self.rows.set_savepoint();
        self.savepoints.push((self.catalog.clone(), false));
    }

    fn keep(&mut self) {
        self.events.keep();
        self.rows.release_savepoint();
        self.savepoints.pop();
    }

    fn undo(&mut self) {
        self.events.undo();
        self.rows.roll_back();
        if let Some((catalog, has_spilled)) = self.savepoints.pop() {
            let undone = std::mem::replace(&mut self.catalog, catalog);
            if has_spilled {
                // Two more owners, because the sweeper would take a single one for a flushed database, and remove the
                // values that were moved to it.
                let first = std::mem::replace(&mut self.catalog.last_id, undone.last_id + 2) + 1;
                // Encoding a number does not fail.
                let _ = self.discard(first..self.catalog.last_id + 1);
            }
        }
    }

    fn spill(&mut self) -> Outcome<()> {
        if self.spilled_at_depth > self.savepoints.len() { Ok(self.spill_rows()?) } else { Ok(()) }
    }

    fn remove(&mut self, key: &[u8]) -> Outcome<bool> {
        let Some(record) = self.stored(self.selected(), key)? else { return Ok(false) };
        self.replace(self.selected(), key, None)?;
        self.discard_value(&record)?;
        Ok(!record.is_expired(self.now_ms))
    }

    fn reap(&mut self, key: &[u8]) -> Outcome<bool> {
        let is_expired =
            self.stored(self.selected(), key)?.is_some_and(|record| record.is_expired(self.now_ms));
        if is_expired {
            self.remove(key)?;
        }
        Ok(is_expired)
    }

    fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let Some(record) = self.live(key)? else { return Ok(()) };
        Ok(self.save(key, Record { deadline, ..record })?)
    }

    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        self.relocate(from, self.selected(), to)
    }

    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()> {
        self.relocate(key, database, key)
    }

    fn swap(&mut self, one: u8, other: u8) -> Outcome<()> {
        let swapped = [(one, other), (other, one)].map(|(from, to)| {
            self.events.changed_all(Some(from));
            self.catalog.databases.remove(&from).map(|database| (to, database))
        });
        self.catalog.databases.extend(swapped.into_iter().flatten());
        Ok(())
    }

    fn clear_database(&mut self) -> Outcome<()> {
        self.events.changed_all(Some(self.selected()));
        let Some(database) = self.catalog.databases.remove(&self.selected()) else { return Ok(()) };
        Ok(self.discard(database.id..database.id + 1)?)
    }

    fn clear(&mut self) -> Outcome<()> {
        self.events.changed_all(None);
        self.catalog.databases.clear();
        Ok(self.discard(1..self.catalog.last_id + 1)?)
    }

    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let mut string = Record { deadline, ..self.new_record(Kind::String) };
        self.write_string(&mut string, 0, value)?;
        Ok(self.save(key, string)?)
    }

    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
        let mut string = self.typed_or_new(key, Kind::String)?;
        self.write_string(&mut string, offset, bytes)?;
        Ok(self.save(key, string)?)
    }

    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        Ok(self.put_element(key, Kind::Hash, field, value, false)?)
    }

    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        Ok(self.put_element(key, Kind::Hash, field, value, true)?)
    }

    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let Some((mut hash, element)) = self.element(key, Kind::Hash, field)? else { return Ok(()) };
        self.set_element(&mut hash, field, Some(&Element { deadline, ..element }))?;
        Ok(self.save_collection(key, hash)?)
    }

    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        let Some(mut hash) = self.typed(key, Kind::Hash)? else { return Ok(0) };
        let fields = self.expired_names(hash.id, self.now_ms, limit as usize)?;
        for field in &fields {
            self.events.field_reaped(self.selected(), key, field);
            self.set_element(&mut hash, field, None)?;
        }
        if !fields.is_empty() {
            self.save_collection(key, hash)?;
        }
        Ok(fields.len() as u64)
    }

    fn hash_remove(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        Ok(self.remove_element(key, Kind::Hash, field)?.is_some())
    }

    fn set_put(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        Ok(self.put_element(key, Kind::Set, member, b"", false)?)
    }

    fn set_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        Ok(self.remove_element(key, Kind::Set, member)?.is_some())
    }

    fn zset_put(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>> {
        let mut set = self.typed_or_new(key, Kind::SortedSet)?;
        let old = self.stored_element(&set, member)?.map(|old| decode(&old.value)).transpose()?;
        if old != Some(score) {
            // Adding zero turns -0.0 into 0.0.
            let element = Element { value: encode(&(score + 0.0))?, ..Element::default() };
            self.set_element(&mut set, member, Some(&element))?;
            self.save(key, set)?;
        }
        Ok(old)
    }

    fn zset_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        Ok(self.remove_element(key, Kind::SortedSet, member)?.map(|old| decode(&old.value)).transpose()?)
    }

    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        self.list_insert(key, if end == End::Head { 0 } else { u64::MAX }, element)
    }

    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        let Some(mut list) = self.typed(key, Kind::List)? else { return Ok(None) };
        list.len -= 1;
        let index = if end == End::Head { 0 } else { list.len };
        let element = self.take_part(&mut list, index)?;
        list.cursor += u64::from(end == End::Head);
        self.save(key, list)?;
        Ok(Some(element))
    }

    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let Some(mut list) = self.typed(key, Kind::List)?.filter(|list| index < list.len) else {
            return Ok(());
        };
        self.set_part(&mut list, index, Some(Bytes::copy_from_slice(element)))?;
        Ok(self.save(key, list)?)
    }

    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let mut list = self.typed_or_new(key, Kind::List)?;
        let index = index.min(list.len);
        let moves_head = index < list.len - index;
        let shifted = if moves_head { 0..index } else { index..list.len };
        let is_new = self.make_room(&mut list, shifted.clone())?;
        if moves_head {
            list.cursor -= 1;
            shifted.into_iter().try_for_each(|to| self.shift(&mut list, to + 1, to, is_new))?;
        } else {
            shifted.rev().try_for_each(|from| self.shift(&mut list, from, from + 1, is_new))?;
        }
        self.set_part(&mut list, index, Some(Bytes::copy_from_slice(element)))?;
        list.len += 1;
        Ok(self.save(key, list)?)
    }

    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()> {
        let Some(mut list) = self.typed(key, Kind::List)? else { return Ok(()) };
        let (Some(&first), Some(&last)) = (indices.first(), indices.last()) else { return Ok(()) };
        // The elements on the shorter side close the gaps.
        let moves_head = last < list.len - first;
        let (direction, affected) = if moves_head {
            (Direction::Backward, 0..last + 1)
        } else {
            (Direction::Forward, first..list.len)
        };
        let is_new = indices.len() <= FEW_EDITS && self.make_room(&mut list, affected.clone())?;
        let mut removed = 0;
        for index in direction.iterate(affected) {
            if indices.binary_search(&index).is_ok() {
                self.take_part(&mut list, index)?;
                removed += 1;
            } else {
                let to = if moves_head { index + removed } else { index - removed };
                self.shift(&mut list, index, to, is_new)?;
            }
        }
        list.cursor += if moves_head { removed } else { 0 };
        list.len -= removed;
        Ok(self.save(key, list)?)
    }

    fn list_trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()> {
        let Some(mut list) = self.typed(key, Kind::List)? else { return Ok(()) };
        let end = end.min(list.len);
        if start >= end {
            return self.remove(key).map(drop);
        }
        for index in (0..start).chain(end..list.len) {
            self.take_part(&mut list, index)?;
        }
        Ok(self.save(key, Record { cursor: list.cursor + start, len: end - start, ..list })?)
    }

    fn records_save(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()> {
        let record = self.typed_or_new(key, kind)?;
        Ok(self.save(key, Record { len, ..record })?)
    }

    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        Ok(self.edit_records(key, |this, stream| {
            this.set_row(stream, Table::Parts.row(stream.id, name), Some(Bytes::copy_from_slice(record)))
                .map(drop)
        })?)
    }

    fn stream_remove(&mut self, key: &[u8], name: &[u8]) -> Outcome<()> {
        Ok(self.edit_records(key, |this, stream| {
            this.set_row(stream, Table::Parts.row(stream.id, name), None).map(drop)
        })?)
    }

    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], _count: u64) -> Outcome<()> {
        Ok(self.edit_records(key, |this, stream| {
            let range = Table::Parts.row(stream.id, from)..Table::Parts.row(stream.id, to);
            let rows = this.rows.keys(range, Direction::Forward, usize::MAX)?;
            rows.into_iter().try_for_each(|row| this.set_row(stream, row, None).map(drop))
        })?)
    }
}
