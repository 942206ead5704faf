//! What a rollback restores.

use std::collections::BTreeMap;
use std::sync::Arc;

use adapter_api::keyspace::{End, Order};
use bytes::Bytes;

use super::content::{Content, Field, Ranked, Slot, StoredValue, Value};

pub(super) type Databases = BTreeMap<u8, Arc<Content>>;
type Key = (u8, Vec<u8>);

/// The only part of a collection that a primitive changes.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    /// A field, a member, or a record and the length of its stream.
    Named(&'a [u8]),
    Pushed(End),
    Popped(End),
}

/// The former state of a [`Part`].
#[derive(Debug)]
enum Saved {
    Field(Bytes, Option<Field>),
    Member(Slot, bool),
    Score(Slot, Option<f64>),
    Record(Bytes, Option<Bytes>, u64),
    Pushed(End),
    Popped(End, Bytes),
}

impl Saved {
    fn of(value: &Value, part: Part<'_>) -> Option<Self> {
        Some(match (value, part) {
            (Value::Hash(hash), Part::Named(name)) => {
                Self::Field(Bytes::copy_from_slice(name), hash.stored(name).cloned())
            }
            (Value::Set(set), Part::Named(name)) => {
                Self::Member(Slot::of(name), set.contains(&Slot::of(name)))
            }
            (Value::SortedSet(set), Part::Named(name)) => {
                Self::Score(Slot::of(name), set.scores.get(&Slot::of(name)).copied())
            }
            (Value::Stream(stream), Part::Named(name)) => {
                Self::Record(Bytes::copy_from_slice(name), stream.records.get(name).cloned(), stream.len)
            }
            (Value::List(_), Part::Pushed(end)) => Self::Pushed(end),
            (Value::List(list), Part::Popped(End::Head)) => Self::Popped(End::Head, list.front()?.clone()),
            (Value::List(list), Part::Popped(End::Tail)) => Self::Popped(End::Tail, list.back()?.clone()),
            _ => return None,
        })
    }

    fn restore(self, value: &mut Value) {
        match (value, self) {
            (Value::Hash(hash), Self::Field(name, Some(field))) => hash.put(&name, field),
            (Value::Hash(hash), Self::Field(name, None)) => _ = hash.take(&name),
            (Value::Set(set), Self::Member(slot, true)) => _ = set.insert(slot),
            (Value::Set(set), Self::Member(slot, false)) => _ = set.remove(&slot),
            (Value::SortedSet(set), Self::Score(slot, old)) => {
                if let Some(score) = set.scores.remove(&slot) {
                    set.ranking.remove(&Ranked { score, member: slot.bytes.clone() });
                }
                if let Some(score) = old {
                    set.ranking.insert(Ranked { score, member: slot.bytes.clone() });
                    set.scores.insert(slot, score);
                }
            }
            (Value::Stream(stream), Self::Record(name, record, len)) => {
                stream.len = len;
                stream.records.remove(&name);
                stream.records.extend(record.map(|record| (name, record)));
            }
            (Value::List(list), Self::Pushed(End::Head)) => _ = list.pop_front(),
            (Value::List(list), Self::Pushed(End::Tail)) => _ = list.pop_back(),
            (Value::List(list), Self::Popped(End::Head, element)) => list.push_front(element),
            (Value::List(list), Self::Popped(End::Tail, element)) => list.push_back(element),
            _ => debug_assert!(false, "a key changes its type only after it is saved whole"),
        }
    }
}

/// Copies of whatever has changed since the savepoint. A larger copy covers all later changes inside it.
#[derive(Debug, Default)]
pub(super) struct Savepoint {
    /// Parts with the revisions of their keys, oldest first.
    parts: Vec<(Key, u64, Saved)>,
    /// The running primitive has saved the part that it changes.
    pub(super) is_covered: bool,
    keys: BTreeMap<Key, Option<StoredValue>>,
    /// The databases before the first flush or swap.
    databases: Option<Databases>,
}

impl Savepoint {
    /// Saves a part of a live key, unless its change could remove the key or affect its order.
    pub(super) fn save_part(&mut self, key: Key, stored: &StoredValue, part: Part<'_>) {
        let is_saved = self.databases.is_some() || self.keys.contains_key(&key);
        if !is_saved
            && stored.value.len() > 1
            && stored.sequence.order == Order::Hash
            && let Some(saved) = Saved::of(&stored.value, part)
        {
            self.parts.push((key, stored.revision, saved));
            self.is_covered = true;
        }
    }

    pub(super) fn save_key(&mut self, databases: &Databases, database: u8, key: &[u8]) {
        if !self.is_covered && self.databases.is_none() {
            self.keys
                .entry((database, key.to_vec()))
                .or_insert_with(|| databases.get(&database)?.get(key).cloned());
        }
    }

    pub(super) fn save_all(&mut self, databases: &Databases) {
        self.databases.get_or_insert_with(|| databases.clone());
    }

    /// Takes over what a savepoint inside this one has saved.
    pub(super) fn absorb(&mut self, inner: Self) {
        if self.databases.is_some() {
            return;
        }
        self.parts.extend(inner.parts.into_iter().filter(|(key, ..)| !self.keys.contains_key(key)));
        for (key, stored) in inner.keys {
            self.keys.entry(key).or_insert(stored);
        }
        self.databases = inner.databases;
    }

    pub(super) fn restore(self, databases: &mut Databases) {
        if let Some(saved) = self.databases {
            *databases = saved;
        }
        for ((database, key), stored) in self.keys {
            let content = Arc::make_mut(databases.entry(database).or_default());
            match stored {
                Some(stored) => content.put(&key, stored),
                None => drop(content.take(&key)),
            }
        }
        for ((database, key), revision, saved) in self.parts.into_iter().rev() {
            let content = Arc::make_mut(databases.entry(database).or_default());
            if let Some(value) = content.value_mut(&key) {
                saved.restore(value);
            }
            content.set_revision(&key, revision);
            content.index_fields(&key);
        }
    }
}
