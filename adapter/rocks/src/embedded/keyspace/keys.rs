//! [`KeyspaceMut`] for a run: whole keys here, contents in [`super::strings`], [`super::fields`],
//! [`super::collections`], [`super::lists`] and [`super::streams`].

use std::sync::Arc;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::{Before, Class, EventBuffer};
use adapter_api::keyspace::following::{Following, Replay};
use adapter_api::keyspace::{
    CLOCK_OFFSET, Direction, End, Flow, Keyspace, KeyspaceMut, Kind, MAX_DATABASES, Order, Point,
};
use adapter_api::shard::Ownership;
use adapter_api::usage::Measured;
use bytes::Bytes;

use crate::embedded::db::databases::Change;
use crate::embedded::db::names::{name_of, ranges_from, split_name};
use crate::embedded::db::schema::{Family, KeyBuf, Record, deadline_key, meta_key, split_meta_key};
use crate::embedded::keyspace::fields::OldDeadline;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::{Overlay, Txn};
use crate::embedded::keyspace::typed::RecordValue;
use crate::embedded::offload::value_ref::{NO_VALUE, Value};

/// `FLUSHDB` deletes up to this many keys synchronously.
const MAX_SYNC_FLUSH_KEYS: u64 = 512;
/// From this many elements on, a collection is copied as raw rows.
const BULK_ELEMENTS: u64 = 2048;
/// From this many bytes on, a string is copied as raw rows.
const BULK_BYTES: u64 = 16 * 1024 * 1024;

impl Txn<'_> {
    /// The record of a key, even if expired.
    pub(crate) fn stored_record(&self, key: &[u8]) -> Outcome<Option<Record>> {
        match self.last_record(key) {
            Some(record) => Ok(record),
            None => self.source.record(&meta_key(key)),
        }
    }

    /// Writes or removes the record of a key, keeping the counts and the deadline index exact, and gives it the
    /// present revision. `old` is the stored record, even if expired; `value` is that of a short string.
    pub(crate) fn save(
        &mut self,
        key: &[u8],
        old: Option<Record>,
        new: Option<Record>,
        value: Value<'_>,
    ) -> Outcome<()> {
        let Some(new) = new else {
            self.note_change(key, old, None)?;
            return self.source.delete(Family::Meta, meta_key(key));
        };
        let saved = self.save_record(key, old, new, value)?;
        if saved.version.is_some() && !saved.is_packed {
            self.remember_saved(key, saved, None);
        }
        Ok(())
    }

    /// Writes a record as [`Self::save`] does, and returns it as it is stored.
    pub(super) fn save_record(
        &mut self,
        key: &[u8],
        old: Option<Record>,
        new: Record,
        value: Value<'_>,
    ) -> Outcome<Record> {
        let is_extended = self.source.state.is_extended && new.kind != Kind::String;
        let bytes = if is_extended { new.bytes } else { 0 };
        let new = Record { revision: self.source.revision, is_extended, bytes, ..new };
        self.note_change(key, old, Some(new))?;
        let encoded = new.encode_in(value, |capacity| self.source.buffer(capacity));
        self.source.write(Family::Meta, &meta_key(key), encoded, old.is_none())?;
        Ok(new)
    }

    /// Counts the change of a record in the size of the live data.
    pub(super) fn count_weight(&mut self, key: &[u8], old: Option<&Record>, new: Option<&Record>) {
        let weight = |record: Option<&Record>| record.map_or(0, |record| record.weight(key));
        let state = &mut self.source.state;
        if state.is_extended {
            state.live_bytes = (state.live_bytes + weight(new)).saturating_sub(weight(old));
        }
    }

    /// Everything that follows from the change of a record: events, counts, and the deadline index.
    fn note_change(&mut self, key: &[u8], old: Option<Record>, new: Option<Record>) -> Outcome<()> {
        self.forget_last();
        if key.ends_with(CLOCK_OFFSET) {
            self.clock_offset.take();
        }
        self.record_write(key, old, new.is_some());
        self.count_weight(key, old.as_ref(), new.as_ref());
        let (before, after) = (old.and_then(|old| old.deadline), new.and_then(|new| new.deadline));
        let (id, _) = split_name(key);
        self.source.state.databases.count(
            id,
            Change { before: old.is_some(), after: new.is_some() },
            Change { before: before.is_some(), after: after.is_some() },
        );
        let (before, after) = (old.and_then(|old| old.due_at()), new.and_then(|new| new.due_at()));
        if before != after {
            if let Some(before) = before {
                self.source.delete(Family::Deadlines, deadline_key(before, key))?;
            }
            if let Some(after) = after {
                self.source.insert(Family::Deadlines, deadline_key(after, key), Vec::new())?;
            }
        }
        Ok(())
    }

    /// Records a key change for the event listeners.
    fn record_write(&mut self, name: &[u8], old: Option<Record>, is_there: bool) {
        let Overlay { gathered, state, .. } = &mut self.source;
        let before = match old {
            None => Before::Nothing,
            Some(old) if old.is_past_deadline(self.now_ms) => Before::Due,
            Some(old) if old.is_due(self.now_ms) => Before::DueFields,
            Some(_) => Before::Value,
        };
        let (id, key) = split_name(name);
        match state.databases.number(id) {
            Some(database) => gathered.written(database, key, before, is_there),
            None => gathered.miss(),
        }
    }

    /// Emits `hexpired` for a write that found an expired field.
    pub(crate) fn notify_field_expired(&mut self, name: &[u8]) {
        let (id, key) = split_name(name);
        if let Some(database) = self.source.state.databases.number(id) {
            self.source.gathered.notified(Class::Hash, "hexpired", database, key);
        }
    }

    /// Removes a stored key with its content.
    fn take(&mut self, key: &[u8], record: Record) -> Outcome<()> {
        self.source.drop_content(&record)?;
        self.save(key, Some(record), None, NO_VALUE)
    }

    /// The stored record of a collection, if any, and the record to update: a new one if the key is missing or
    /// expired.
    pub(crate) fn collection(&mut self, key: &[u8], kind: Kind) -> Outcome<(Option<Record>, Record)> {
        let old = self.remember(key)?;
        match old {
            Some(record) if !record.is_due(self.now_ms) => {
                self.note_owner(key, &record);
                return Ok((old, record));
            }
            Some(expired) => self.source.drop_content(&expired)?,
            None => {}
        }
        Ok((old, Record::stored(kind, self.source.new_version())))
    }

    /// The record of an existing collection.
    pub(crate) fn existing(&mut self, key: &[u8]) -> Outcome<Option<(Record, u64)>> {
        let record = self.remember(key)?.filter(|record| !record.is_due(self.now_ms));
        if let Some(record) = &record {
            self.note_owner(key, record);
        }
        Ok(record.and_then(|record| record.version.map(|version| (record, version))))
    }

    /// Records which key owns the content that is about to change, for the dirty log. Streams and JSON are never
    /// offloaded.
    pub(crate) fn note_owner(&mut self, key: &[u8], record: &Record) {
        if let Some(version) = record.version.filter(|_| !record.kind.has_records()) {
            self.source.note_owner(version, key);
        }
    }

    /// Writes a collection's record, or removes the key if nothing is left in it.
    pub(crate) fn save_or_drop(&mut self, key: &[u8], old: Record, new: Record) -> Outcome<()> {
        self.save(key, Some(old), (new.len > 0).then_some(new), NO_VALUE)
    }

    /// Moves the value and the deadline of `from` to `to`.
    fn take_over(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        let Some(record) = self.record(from)? else { return Ok(()) };
        if from == to {
            return Ok(());
        }
        self.require_all(from, &record)?;
        let value = match record.version {
            None => RecordValue::Inline(self.inline_value(from)?),
            Some(_) => self.value_of_record(from)?,
        };
        let replaced = self.stored_record(to)?;
        if let Some(replaced) = replaced {
            self.source.drop_content(&replaced)?;
        }
        self.save(from, Some(record), None, NO_VALUE)?;
        if record.version.is_some() {
            self.source.note_moved(to);
        }
        self.save(to, replaced, Some(record), value.as_value())
    }

    /// Deletes up to `most` keys under an id, starting at the meta key `from`. Returns the key to resume at, or `None`
    /// when finished.
    pub(crate) fn remove_some(&mut self, id: u32, from: KeyBuf, most: usize) -> Outcome<Option<KeyBuf>> {
        let (mut found, mut next) = (Vec::new(), None);
        for mut range in ranges_from(id, Point(0)) {
            if next.is_some() {
                break;
            }
            range.lower = range.lower.max(from.clone());
            let _ = self.source.scan(Family::Meta, &range, Direction::Forward, &mut |place, bytes| {
                if found.len() == most {
                    next = Some(KeyBuf::from(place));
                    return Ok(Flow::Break(()));
                }
                found.push((split_meta_key(place)?.1.to_vec(), Record::decode(bytes)?.0));
                Ok(Flow::Continue(()))
            })?;
        }
        for (name, record) in found {
            self.take(&name, record)?;
        }
        Ok(next)
    }
}

impl KeyspaceMut for Txn<'_> {
    fn set_revision(&mut self, revision: u64) {
        self.source.revision = revision;
    }

    fn set_cluster_version(&mut self, version: u16) {
        self.source.cluster_version = version;
    }

    fn set_order(&mut self, order: Order) {
        self.source.order = order;
        // Only a packed collection can keep an order.
        if order != Order::Hash {
            self.source.extend_format();
        }
    }

    fn keeps_revisions(&self) -> bool {
        self.source.revision > 0
    }

    fn gathered(&mut self) -> &mut EventBuffer {
        &mut self.source.gathered
    }

    fn adopt_speculated(&mut self, args: &[&[u8]]) -> Outcome<Option<Reply>> {
        if self.source.speculated.is_empty() { Ok(None) } else { self.adopt(args) }
    }

    fn speculated_usage(&self, args: &[&[u8]]) -> Option<Measured> {
        self.usage_of_result(args)
    }

    fn spill(&mut self) -> Outcome<()> {
        self.source.spill_after_savepoint()
    }

    fn note_following(&mut self, following: Following) {
        self.source.following = following;
    }

    fn note_ownership(&mut self, ownership: Option<Arc<Ownership>>) {
        self.source.state.ownership = ownership;
    }

    fn set_replay(&mut self, replay: Option<Replay>) {
        self.hold.set(&mut self.now_ms, replay);
    }

    fn mark(&mut self) {
        self.source.mark();
    }

    fn keep(&mut self) {
        self.source.keep();
    }

    fn undo(&mut self) {
        self.forget_last();
        self.clock_offset.take();
        self.source.undo();
    }

    fn remove(&mut self, key: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        let Some(record) = self.stored_record(key)? else { return Ok(false) };
        self.take(key, record)?;
        Ok(!record.is_due(self.now_ms))
    }

    fn reap(&mut self, key: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        let record = self.stored_record(key)?.filter(|record| record.is_due(self.now_ms));
        let Some(record) = record else { return Ok(false) };
        self.take(key, record)?;
        Ok(true)
    }

    fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let key = &*self.name(key)?;
        let Some(record) = self.record(key)? else { return Ok(()) };
        self.resave_last(|txn, value| {
            txn.save_record(key, Some(record), Record { deadline, ..record }, value)
        })
    }

    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        let (from, to) = (self.name(from)?, self.name(to)?);
        self.take_over(&from, &to)
    }

    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()> {
        let (from, to) = (self.name(key)?, name_of(self.source.state.databases.id(database), key));
        self.take_over(&from, &to)
    }

    fn copy_in_bulk(&mut self, from: &[u8], database: u8, to: &[u8]) -> Outcome<bool> {
        let (from, to) = (self.name(from)?, name_of(self.source.state.databases.id(database), to));
        let Some((record, version)) = self.content(&from)? else { return Ok(false) };
        // A copy of anything smaller may get an order of its own, and a copy has no expired fields.
        let is_large = record.len >= if record.kind == Kind::String { BULK_BYTES } else { BULK_ELEMENTS };
        if !is_large || record.has_due_fields(self.now_ms) || self.source.is_cleared() {
            return Ok(false);
        }
        self.require_all(&from, &record)?;
        if let Some(replaced) = self.stored_record(&to)? {
            self.take(&to, replaced)?;
        }
        let version = Some(self.source.copy_rows(&record, version)?);
        self.save(&to, None, Some(Record { version, ..record }), NO_VALUE)?;
        Ok(true)
    }

    fn swap(&mut self, one: u8, other: u8) -> Outcome<()> {
        self.source.state.databases.swap(one, other);
        for database in [one, other] {
            self.source.gathered.changed_all(Some(database));
        }
        Ok(())
    }

    /// Empties the selected database. If no other database has keys, the whole store is cleared. Otherwise a small
    /// database is deleted key by key, and a large one gets a new id.
    fn clear_database(&mut self) -> Outcome<()> {
        self.forget_last();
        self.clock_offset.take();
        let (number, databases) = (self.selected(), &mut self.source.state.databases);
        let size = databases.size(number);
        self.source.gathered.changed_all(Some(number));
        if databases.keys() == size.keys {
            self.source.gathered.frees_later(size.keys);
            self.source.clear();
        } else if size.keys > MAX_SYNC_FLUSH_KEYS {
            databases.drop_content(number);
            self.source.gathered.frees_later(size.keys);
        } else if size.keys > 0 {
            let id = databases.id(number);
            // Suppress per-key events: the listeners already get one for the whole database.
            let gathered = std::mem::take(&mut self.source.gathered);
            let removed = self.remove_some(id, KeyBuf::new(), usize::MAX);
            self.source.gathered = gathered;
            removed?;
        }
        Ok(())
    }

    fn clear(&mut self) -> Outcome<()> {
        self.forget_last();
        self.clock_offset.take();
        self.source.gathered.changed_all(None);
        let sizes = self.source.state.databases.sizes().into_iter();
        let of_clients = sizes.filter(|size| size.database < MAX_DATABASES).map(|size| size.keys);
        self.source.gathered.frees_later(of_clients.sum());
        self.source.clear();
        Ok(())
    }

    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.put_string(key, value, deadline)
    }

    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.write_string(key, offset, bytes)
    }

    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        self.put_field(key, field, value, OldDeadline::Drop)
    }

    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        self.put_field(key, field, value, OldDeadline::Keep)
    }

    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.set_field_deadline(key, field, deadline)
    }

    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        let key = &*self.name(key)?;
        self.reap_fields(key, limit)
    }

    fn hash_remove(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        self.remove_field(key, field)
    }

    fn set_put(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        self.put_member(key, member)
    }

    fn set_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let key = &*self.name(key)?;
        self.remove_member(key, member)
    }

    fn zset_put(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>> {
        let key = &*self.name(key)?;
        self.put_score(key, member, score)
    }

    fn zset_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        let key = &*self.name(key)?;
        self.remove_score(key, member)
    }

    fn set_remove_all(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.remove_members(key, members)
    }

    fn zset_remove_range(&mut self, key: &[u8], members: &[(Bytes, f64)]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.remove_scores(key, members)
    }

    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.push(key, end, element)
    }

    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        let key = &*self.name(key)?;
        self.pop(key, end)
    }

    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.replace(key, index, element)
    }

    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.insert(key, index, element)
    }

    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.remove_elements(key, indices)
    }

    fn list_trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.trim(key, start, end)
    }
    fn records_save(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.save_records(key, kind, len)
    }

    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.put_record(key, name, Some(record), false)
    }

    fn stream_insert(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.put_record(key, name, Some(record), true)
    }

    fn stream_remove(&mut self, key: &[u8], name: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.put_record(key, name, None, false)
    }

    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], count: u64) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.remove_records(key, (from, to), count)
    }
}
