//! Writing to memory.

use std::sync::Arc;

use adapter_api::error::Outcome;
use adapter_api::events::{Before, Class, EventBuffer};
use adapter_api::keyspace::following::{Following, Replay};
use adapter_api::keyspace::{End, Keyspace, KeyspaceMut, Kind, Order};
use bytes::Bytes;

use super::content::{Content, Field, Hash, Ranked, Slot, StoredValue, Value};
use super::keyspace::MemoryKeyspace;
use super::savepoint::{Databases, Part, Savepoint};

impl MemoryKeyspace {
    fn content_mut(&mut self, key: &[u8]) -> &mut Content {
        self.content_of(self.selected(), key)
    }

    /// A database, in order to change this key of it.
    fn content_of(&mut self, database: u8, key: &[u8]) -> &mut Content {
        if let Some(savepoint) = self.marked.last_mut() {
            savepoint.save_key(&self.databases, database, key);
        }
        Arc::make_mut(self.databases.entry(database).or_default())
    }

    /// Runs a primitive that changes one part of a collection, so that a savepoint need not copy the whole key.
    fn change_part<T>(&mut self, key: &[u8], part: Part<'_>, change: impl FnOnce(&mut Self) -> T) -> T {
        let database = self.selected();
        if let Some(savepoint) = self.marked.last_mut()
            && let Some(stored) = self.databases.get(&database).and_then(|content| content.get(key))
            && !stored.is_due(self.now_ms)
        {
            savepoint.save_part((database, key.to_vec()), stored, part);
        }
        let result = change(self);
        if let Some(savepoint) = self.marked.last_mut() {
            savepoint.is_covered = false;
        }
        result
    }

    /// All databases, in order to swap or remove them.
    fn databases_mut(&mut self) -> &mut Databases {
        if let Some(savepoint) = self.marked.last_mut() {
            savepoint.save_all(&self.databases);
        }
        &mut self.databases
    }

    fn stored(&self, key: &[u8]) -> Option<&StoredValue> {
        self.content()?.get(key)
    }

    /// The value of a key that exists.
    fn existing(&mut self, key: &[u8]) -> Option<&mut Value> {
        let now_ms = self.now_ms;
        if self.stored(key)?.is_due(now_ms) {
            return None;
        }
        self.content_mut(key).value_mut(key)
    }

    /// The value of a key, created empty if the key is missing or expired.
    fn created(&mut self, key: &[u8], kind: Kind) -> Option<&mut Value> {
        if self.existing(key).is_none() {
            self.record_write(key, true);
            let revision = self.revision;
            let mut entry = StoredValue::new(Value::empty(kind), None, revision);
            if matches!(kind, Kind::Hash | Kind::Set) {
                entry.sequence.order = self.order;
            }
            self.content_mut(key).put(key, entry);
        }
        self.existing(key)
    }

    /// Records for the listeners that a key of the selected database is about to be written or removed.
    fn record_write(&mut self, key: &[u8], is_there: bool) {
        self.record_write_in(self.selected(), key, is_there);
    }

    fn record_write_in(&mut self, database: u8, key: &[u8], is_there: bool) {
        let before = match self.databases.get(&database).and_then(|content| content.get(key)) {
            None => Before::Nothing,
            Some(entry) if entry.is_past_deadline(self.now_ms) => Before::Due,
            Some(entry) if entry.is_due(self.now_ms) => Before::DueFields,
            Some(_) => Before::Value,
        };
        self.gathered.written(database, key, before, is_there);
    }

    /// Records a change of the key and updates its revision.
    fn touch(&mut self, key: &[u8]) {
        self.record_write(key, true);
        let revision = self.revision;
        self.content_mut(key).set_revision(key, revision);
    }

    /// Changes an existing hash. `is_left` is false if the change removes its last field.
    fn change_hash(&mut self, key: &[u8], is_left: bool, change: impl FnOnce(&mut Hash)) {
        // Record the event first: after the change, only expired fields may remain.
        self.record_write(key, is_left);
        let revision = self.revision;
        let content = self.content_mut(key);
        if let Some(Value::Hash(hash)) = content.value_mut(key) {
            change(hash);
        }
        if is_left {
            content.set_revision(key, revision);
            content.index_fields(key);
        } else {
            content.take(key);
        }
    }

    /// Sets a field, deriving its deadline from the old field. Returns whether the field is new.
    fn put_field(
        &mut self,
        key: &[u8],
        field: &[u8],
        value: &[u8],
        deadline: fn(&Field) -> Option<u64>,
    ) -> Outcome<bool> {
        let now_ms = self.now_ms;
        let Some(Value::Hash(hash)) = self.created(key, Kind::Hash) else { return Ok(false) };
        let old = hash.get(field, now_ms);
        let (is_new, deadline) = (old.is_none(), old.and_then(deadline));
        if is_new && hash.stored(field).is_some() {
            self.notify(Class::Hash, "hexpired", key);
        }
        self.content_mut(key).resequence(key, |sequence| sequence.put(Kind::Hash, field, value));
        let value = Bytes::copy_from_slice(value);
        self.change_hash(key, true, |hash| hash.put(field, Field { value, deadline }));
        Ok(is_new)
    }

    /// Records a change of a collection, and deletes the key if it is now empty.
    fn touch_or_drop(&mut self, key: &[u8]) {
        if self.stored(key).is_some_and(|entry| entry.value.len() == 0) {
            self.record_write(key, false);
            self.content_mut(key).take(key);
        } else {
            self.touch(key);
        }
    }
}

impl KeyspaceMut for MemoryKeyspace {
    fn set_revision(&mut self, revision: u64) {
        self.revision = revision;
    }

    fn set_cluster_version(&mut self, version: u16) {
        self.cluster_version = Some(version);
    }

    fn set_order(&mut self, order: Order) {
        self.order = order;
    }

    fn keeps_revisions(&self) -> bool {
        self.revision > 0
    }

    fn gathered(&mut self) -> &mut EventBuffer {
        &mut self.gathered
    }

    fn note_following(&mut self, _following: Following) {}

    fn set_replay(&mut self, replay: Option<Replay>) {
        self.hold.set(&mut self.now_ms, replay);
    }

    fn mark(&mut self) {
        self.gathered.mark();
        self.marked.push(Savepoint::default());
    }

    fn keep(&mut self) {
        self.gathered.keep();
        if let Some((inner, outer)) = self.marked.pop().zip(self.marked.last_mut()) {
            outer.absorb(inner);
        }
    }

    fn undo(&mut self) {
        self.gathered.undo();
        if let Some(savepoint) = self.marked.pop() {
            savepoint.restore(&mut self.databases);
        }
    }

    fn remove(&mut self, key: &[u8]) -> Outcome<bool> {
        let there = self.existing(key).is_some();
        if self.stored(key).is_some() {
            self.record_write(key, false);
            self.content_mut(key).take(key);
        }
        Ok(there)
    }

    fn reap(&mut self, key: &[u8]) -> Outcome<bool> {
        let due = self.stored(key).is_some_and(|entry| entry.is_due(self.now_ms));
        if due {
            self.record_write(key, false);
            self.content_mut(key).take(key);
        }
        Ok(due)
    }

    fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) -> Outcome<()> {
        if self.existing(key).is_some() {
            self.touch(key);
            self.content_mut(key).set_deadline(key, deadline);
        }
        Ok(())
    }

    fn rename(&mut self, from: &[u8], to: &[u8]) -> Outcome<()> {
        if self.existing(from).is_some() {
            self.record_write(from, false);
            if let Some(entry) = self.content_mut(from).take(from) {
                self.record_write(to, true);
                let revision = self.revision;
                self.content_mut(to).put(to, StoredValue { revision, ..entry });
            }
        }
        Ok(())
    }

    fn move_to(&mut self, key: &[u8], database: u8) -> Outcome<()> {
        if self.existing(key).is_some() {
            self.record_write(key, false);
            if let Some(entry) = self.content_mut(key).take(key) {
                self.record_write_in(database, key, true);
                let revision = self.revision;
                self.content_of(database, key).put(key, StoredValue { revision, ..entry });
            }
        }
        Ok(())
    }

    fn swap(&mut self, one: u8, other: u8) -> Outcome<()> {
        for database in [one, other] {
            self.gathered.changed_all(Some(database));
        }
        let (of_one, of_other) = (self.databases_mut().remove(&one), self.databases.remove(&other));
        self.databases.extend(of_one.map(|content| (other, content)));
        self.databases.extend(of_other.map(|content| (one, content)));
        Ok(())
    }

    fn clear_database(&mut self) -> Outcome<()> {
        self.gathered.changed_all(Some(self.selected()));
        let database = self.selected();
        self.databases_mut().remove(&database);
        Ok(())
    }

    fn clear(&mut self) -> Outcome<()> {
        self.gathered.changed_all(None);
        self.databases_mut().clear();
        Ok(())
    }

    fn string_put(&mut self, key: &[u8], value: &[u8], deadline: Option<u64>) -> Outcome<()> {
        self.record_write(key, true);
        let revision = self.revision;
        let value = Value::String(value.to_vec());
        self.content_mut(key).put(key, StoredValue::new(value, deadline, revision));
        Ok(())
    }

    fn string_write(&mut self, key: &[u8], offset: u64, bytes: &[u8]) -> Outcome<()> {
        let Some(Value::String(value)) = self.created(key, Kind::String) else { return Ok(()) };
        let offset = offset as usize;
        let end = offset + bytes.len();
        if value.len() < end {
            value.resize(end, 0);
        }
        value[offset..end].copy_from_slice(bytes);
        self.touch(key);
        Ok(())
    }

    fn hash_put(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        self.change_part(key, Part::Named(field), |this| this.put_field(key, field, value, |_| None))
    }

    fn hash_write(&mut self, key: &[u8], field: &[u8], value: &[u8]) -> Outcome<bool> {
        self.change_part(key, Part::Named(field), |this| {
            this.put_field(key, field, value, |old| old.deadline)
        })
    }

    fn hash_set_deadline(&mut self, key: &[u8], field: &[u8], deadline: Option<u64>) -> Outcome<()> {
        self.change_part(key, Part::Named(field), |this| {
            let now_ms = this.now_ms;
            let Some(Value::Hash(hash)) = this.existing(key) else { return Ok(()) };
            if let Some(Field { value, .. }) = hash.get(field, now_ms).cloned() {
                this.change_hash(key, true, |hash| hash.put(field, Field { value, deadline }));
            }
            Ok(())
        })
    }

    fn hash_reap(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        let now_ms = self.now_ms;
        let Some(Value::Hash(hash)) = self.existing(key) else { return Ok(0) };
        let due: Vec<_> = hash.due(now_ms).take(limit as usize).cloned().collect();
        let database = self.selected();
        due.iter().for_each(|field| self.gathered.field_reaped(database, key, field));
        if !due.is_empty() {
            self.content_mut(key)
                .resequence(key, |sequence| due.iter().for_each(|field| sequence.remove(field)));
            self.change_hash(key, true, |hash| due.iter().for_each(|field| drop(hash.take(field))));
        }
        Ok(due.len() as u64)
    }

    fn hash_remove(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        self.change_part(key, Part::Named(field), |this| {
            let now_ms = this.now_ms;
            let Some(Value::Hash(hash)) = this.existing(key) else { return Ok(false) };
            if hash.get(field, now_ms).is_none() {
                return Ok(false);
            }
            let has_others = this.stored(key).is_some_and(|entry| entry.value.len() > 1);
            this.content_mut(key).resequence(key, |sequence| sequence.remove(field));
            this.change_hash(key, has_others, |hash| drop(hash.take(field)));
            Ok(true)
        })
    }

    fn set_put(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        self.change_part(key, Part::Named(member), |this| {
            let Some(Value::Set(members)) = this.created(key, Kind::Set) else { return Ok(false) };
            let is_new = members.insert(Slot::of(member));
            if is_new {
                this.content_mut(key).resequence(key, |sequence| sequence.put(Kind::Set, member, b""));
                this.touch(key);
            }
            Ok(is_new)
        })
    }

    fn set_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        self.change_part(key, Part::Named(member), |this| {
            let Some(Value::Set(members)) = this.existing(key) else { return Ok(false) };
            let removed = members.remove(&Slot::of(member));
            if removed {
                this.content_mut(key).resequence(key, |sequence| sequence.remove(member));
                this.touch_or_drop(key);
            }
            Ok(removed)
        })
    }

    fn zset_put(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>> {
        self.change_part(key, Part::Named(member), |this| {
            debug_assert!(!score.is_nan(), "a score must be a number");
            let Some(Value::SortedSet(set)) = this.created(key, Kind::SortedSet) else { return Ok(None) };
            // Adding zero turns -0.0 into 0.0.
            let (slot, score) = (Slot::of(member), score + 0.0);
            let member = slot.bytes.clone();
            let old = set.scores.insert(slot, score);
            if let Some(old) = old {
                set.ranking.remove(&Ranked { score: old, member: member.clone() });
            }
            set.ranking.insert(Ranked { score, member });
            if old != Some(score) {
                this.touch(key);
            }
            Ok(old)
        })
    }

    fn zset_remove(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        self.change_part(key, Part::Named(member), |this| {
            let Some(Value::SortedSet(set)) = this.existing(key) else { return Ok(None) };
            let slot = Slot::of(member);
            let old = set.scores.remove(&slot);
            if let Some(score) = old {
                set.ranking.remove(&Ranked { score, member: slot.bytes });
                this.touch_or_drop(key);
            }
            Ok(old)
        })
    }

    fn list_push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        self.change_part(key, Part::Pushed(end), |this| {
            let Some(Value::List(elements)) = this.created(key, Kind::List) else { return Ok(()) };
            match end {
                End::Head => elements.push_front(Bytes::copy_from_slice(element)),
                End::Tail => elements.push_back(Bytes::copy_from_slice(element)),
            }
            this.touch(key);
            Ok(())
        })
    }

    fn list_pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        self.change_part(key, Part::Popped(end), |this| {
            let Some(Value::List(elements)) = this.existing(key) else { return Ok(None) };
            let element = match end {
                End::Head => elements.pop_front(),
                End::Tail => elements.pop_back(),
            };
            this.touch_or_drop(key);
            Ok(element)
        })
    }

    fn list_set(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let Some(Value::List(elements)) = self.existing(key) else { return Ok(()) };
        debug_assert!(index < elements.len() as u64, "the index must exist");
        if let Some(place) = elements.get_mut(index as usize) {
            *place = Bytes::copy_from_slice(element);
            self.touch(key);
        }
        Ok(())
    }

    fn list_insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let Some(Value::List(elements)) = self.created(key, Kind::List) else { return Ok(()) };
        debug_assert!(index <= elements.len() as u64, "the index must be at most the length");
        let index = (index as usize).min(elements.len());
        elements.insert(index, Bytes::copy_from_slice(element));
        self.touch(key);
        Ok(())
    }

    fn list_remove(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()> {
        debug_assert!(indices.is_sorted_by(|left, right| left < right), "the indices must ascend");
        let Some(Value::List(elements)) = self.existing(key) else { return Ok(()) };
        let before = elements.len();
        let (mut index, mut removed) = (0, indices.iter().peekable());
        elements.retain(|_| {
            let goes = removed.next_if_eq(&&index).is_some();
            index += 1;
            !goes
        });
        if elements.len() < before {
            self.touch_or_drop(key);
        }
        Ok(())
    }

    fn list_trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()> {
        let Some(Value::List(elements)) = self.existing(key) else { return Ok(()) };
        let end = end.min(elements.len() as u64) as usize;
        elements.truncate(end);
        elements.drain(..(start as usize).min(end));
        self.touch_or_drop(key);
        Ok(())
    }

    fn records_save(&mut self, key: &[u8], kind: Kind, len: u64) -> Outcome<()> {
        self.change_part(key, Part::Named(b""), |this| {
            if let Some(Value::Stream(stream)) = this.created(key, kind) {
                stream.len = len;
                this.touch(key);
            }
            Ok(())
        })
    }

    fn stream_put(&mut self, key: &[u8], name: &[u8], record: &[u8]) -> Outcome<()> {
        self.change_part(key, Part::Named(name), |this| {
            if let Some(Value::Stream(stream)) = this.existing(key) {
                stream.records.insert(Bytes::copy_from_slice(name), Bytes::copy_from_slice(record));
            }
            Ok(())
        })
    }

    fn stream_remove(&mut self, key: &[u8], name: &[u8]) -> Outcome<()> {
        self.change_part(key, Part::Named(name), |this| {
            if let Some(Value::Stream(stream)) = this.existing(key) {
                stream.records.remove(name);
            }
            Ok(())
        })
    }

    fn stream_remove_range(&mut self, key: &[u8], from: &[u8], to: &[u8], _count: u64) -> Outcome<()> {
        if let Some(Value::Stream(stream)) = self.existing(key).filter(|_| from < to) {
            let inside = Bytes::copy_from_slice(from)..Bytes::copy_from_slice(to);
            stream.records.extract_if(inside, |_, _| true).for_each(drop);
        }
        Ok(())
    }
}
