//! The data that a [`MemoryKeyspace`](super::MemoryKeyspace) holds: keys in hash order, their values by type,
//! and the index of deadlines.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use adapter_api::keyspace::{Kind, Meta, Order, Point};
use bytes::Bytes;

/// A key, field or member, sorted in hash order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    pub(super) point: Point,
    pub(super) bytes: Bytes,
}

impl Slot {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self { point: Point::of(bytes), bytes: Bytes::copy_from_slice(bytes) }
    }

    /// The smallest slot at or after a point.
    pub(super) fn first_at(point: Point) -> Self {
        Self { point, bytes: Bytes::new() }
    }
}

/// A member of a sorted set in the order of (score, member).
#[derive(Clone, Debug)]
pub(super) struct Ranked {
    pub(super) score: f64,
    pub(super) member: Bytes,
}

impl Ord for Ranked {
    fn cmp(&self, other: &Self) -> Ordering {
        self.score.total_cmp(&other.score).then_with(|| self.member.cmp(&other.member))
    }
}

impl PartialOrd for Ranked {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ranked {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Ranked {}

/// A sorted set: scores by member, and members by score.
#[derive(Clone, Debug, Default)]
pub(super) struct SortedSet {
    pub(super) scores: BTreeMap<Slot, f64>,
    pub(super) ranking: BTreeSet<Ranked>,
}

/// The fields of a hash, and an index of their deadlines.
#[derive(Clone, Debug, Default)]
pub(super) struct Hash {
    fields: BTreeMap<Slot, Field>,
    deadlines: BTreeSet<(u64, Bytes)>,
}

/// The value of a field, and when it expires.
#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) value: Bytes,
    pub(super) deadline: Option<u64>,
}

impl Field {
    fn is_due(&self, now_ms: u64) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now_ms)
    }
}

impl Hash {
    /// A field, even if expired.
    pub(super) fn stored(&self, field: &[u8]) -> Option<&Field> {
        self.fields.get(&Slot::of(field))
    }

    /// A field that has not expired.
    pub(super) fn get(&self, field: &[u8], now_ms: u64) -> Option<&Field> {
        self.stored(field).filter(|field| !field.is_due(now_ms))
    }

    /// The unexpired fields, starting at a point.
    pub(super) fn from(&self, point: Point, now_ms: u64) -> impl Iterator<Item = (&Slot, &Field)> {
        self.fields.range(Slot::first_at(point)..).filter(move |(_, field)| !field.is_due(now_ms))
    }

    /// The expired fields, in deadline order.
    pub(super) fn due(&self, now_ms: u64) -> impl Iterator<Item = &Bytes> {
        self.deadlines.iter().take_while(move |(deadline, _)| *deadline <= now_ms).map(|(_, field)| field)
    }

    pub(super) fn put(&mut self, field: &[u8], new: Field) {
        self.take(field);
        let slot = Slot::of(field);
        if let Some(deadline) = new.deadline {
            self.deadlines.insert((deadline, slot.bytes.clone()));
        }
        self.fields.insert(slot, new);
    }

    pub(super) fn take(&mut self, field: &[u8]) -> Option<Field> {
        let slot = Slot::of(field);
        let taken = self.fields.remove(&slot)?;
        if let Some(deadline) = taken.deadline {
            self.deadlines.remove(&(deadline, slot.bytes));
        }
        Some(taken)
    }

    fn first_deadline(&self) -> Option<u64> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Whether the hash is non-empty and all its fields have expired.
    fn is_due(&self, now_ms: u64) -> bool {
        let last = self.deadlines.last().filter(|_| self.deadlines.len() == self.fields.len());
        last.is_some_and(|(deadline, _)| *deadline <= now_ms)
    }
}

/// A stream or a JSON document: its records by name.
#[derive(Clone, Debug)]
pub(super) struct Stream {
    kind: Kind,
    /// The number of entries.
    pub(super) len: u64,
    pub(super) records: BTreeMap<Bytes, Bytes>,
}

/// The value of a key.
#[derive(Clone, Debug)]
pub(super) enum Value {
    String(Vec<u8>),
    List(VecDeque<Bytes>),
    Set(BTreeSet<Slot>),
    SortedSet(SortedSet),
    Hash(Hash),
    Stream(Stream),
}

impl Value {
    pub(super) fn empty(kind: Kind) -> Self {
        match kind {
            Kind::String => Self::String(Vec::new()),
            Kind::List => Self::List(VecDeque::new()),
            Kind::Set => Self::Set(BTreeSet::new()),
            Kind::SortedSet => Self::SortedSet(SortedSet::default()),
            Kind::Hash => Self::Hash(Hash::default()),
            Kind::Stream | Kind::Json | Kind::VectorSet | Kind::RedisBloom | Kind::ValkeyBloom => {
                Self::Stream(Stream { kind, len: 0, records: BTreeMap::new() })
            }
        }
    }

    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::String(_) => Kind::String,
            Self::List(_) => Kind::List,
            Self::Set(_) => Kind::Set,
            Self::SortedSet(_) => Kind::SortedSet,
            Self::Hash(_) => Kind::Hash,
            Self::Stream(stream) => stream.kind,
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::String(bytes) => bytes.len(),
            Self::List(elements) => elements.len(),
            Self::Set(members) => members.len(),
            Self::SortedSet(set) => set.scores.len(),
            Self::Hash(hash) => hash.fields.len(),
            Self::Stream(stream) => stream.len as usize,
        }
    }
}

/// The order of a hash or a set, and its names in that order unless it is [`Order::Hash`].
#[derive(Clone, Debug, Default)]
pub(super) struct Sequence {
    pub(super) order: Order,
    pub(super) names: Vec<Bytes>,
}

impl Sequence {
    /// Updates the order and the names after an element is written.
    pub(super) fn put(&mut self, kind: Kind, name: &[u8], value: &[u8]) {
        let is_new = !self.names.iter().any(|known| known == name);
        self.order = self.order.after(kind, self.names.len() as u64 + u64::from(is_new), name, value);
        if self.order == Order::Hash {
            self.names.clear();
        } else if is_new {
            let at = self.names.partition_point(|known| !self.order.goes_before(name, known));
            self.names.insert(at, Bytes::copy_from_slice(name));
        }
    }

    pub(super) fn remove(&mut self, name: &[u8]) {
        self.names.retain(|known| known != name);
    }
}

/// A key's value and deadline.
#[derive(Clone, Debug)]
pub(super) struct StoredValue {
    pub(super) value: Value,
    pub(super) deadline: Option<u64>,
    pub(super) revision: u64,
    /// The earliest field deadline, as currently indexed.
    pub(super) indexed: Option<u64>,
    pub(super) sequence: Sequence,
}

impl StoredValue {
    pub(super) fn new(value: Value, deadline: Option<u64>, revision: u64) -> Self {
        Self { value, deadline, revision, indexed: None, sequence: Sequence::default() }
    }

    fn first_of_fields(&self) -> Option<u64> {
        match &self.value {
            Value::Hash(hash) => hash.first_deadline(),
            _ => None,
        }
    }

    pub(super) fn meta(&self) -> Meta {
        let (kind, len) = (self.value.kind(), self.value.len() as u64);
        Meta { kind, len, deadline: self.deadline, revision: self.revision }
    }

    /// Whether the key has expired, or all fields of the hash have.
    pub(super) fn is_due(&self, now_ms: u64) -> bool {
        self.is_past_deadline(now_ms) || matches!(&self.value, Value::Hash(hash) if hash.is_due(now_ms))
    }

    pub(super) fn is_past_deadline(&self, now_ms: u64) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now_ms)
    }
}

/// The keys of one database. `deadlines` indexes every key deadline, and `fields` the earliest field deadline of each
/// hash.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    keys: BTreeMap<Slot, StoredValue>,
    deadlines: BTreeSet<(u64, Bytes)>,
    fields: BTreeSet<(u64, Bytes)>,
}

impl Content {
    pub(super) fn get(&self, key: &[u8]) -> Option<&StoredValue> {
        self.keys.get(&Slot::of(key))
    }

    /// Mutable access to a key's value. Use [`Content::set_deadline`] for its deadline, and call
    /// [`Content::index_fields`] after changing a hash.
    pub(super) fn value_mut(&mut self, key: &[u8]) -> Option<&mut Value> {
        self.keys.get_mut(&Slot::of(key)).map(|entry| &mut entry.value)
    }

    /// Changes the sequence of a key, if it exists.
    pub(super) fn resequence(&mut self, key: &[u8], change: impl FnOnce(&mut Sequence)) {
        if let Some(entry) = self.keys.get_mut(&Slot::of(key)) {
            change(&mut entry.sequence);
        }
    }

    pub(super) fn put(&mut self, key: &[u8], entry: StoredValue) {
        self.take(key);
        let slot = Slot::of(key);
        if let Some(deadline) = entry.deadline {
            self.deadlines.insert((deadline, slot.bytes.clone()));
        }
        self.keys.insert(slot, entry);
        self.index_fields(key);
    }

    /// Reindexes a hash's earliest field deadline.
    pub(super) fn index_fields(&mut self, key: &[u8]) {
        let slot = Slot::of(key);
        let Some(entry) = self.keys.get_mut(&slot) else { return };
        let first = entry.first_of_fields();
        if let Some(old) = std::mem::replace(&mut entry.indexed, first) {
            self.fields.remove(&(old, slot.bytes.clone()));
        }
        if let Some(first) = first {
            self.fields.insert((first, slot.bytes));
        }
    }

    pub(super) fn take(&mut self, key: &[u8]) -> Option<StoredValue> {
        let slot = Slot::of(key);
        let mut entry = self.keys.remove(&slot)?;
        if let Some(first) = entry.indexed.take() {
            self.fields.remove(&(first, slot.bytes.clone()));
        }
        if let Some(deadline) = entry.deadline {
            self.deadlines.remove(&(deadline, slot.bytes));
        }
        Some(entry)
    }

    pub(super) fn set_deadline(&mut self, key: &[u8], deadline: Option<u64>) {
        let slot = Slot::of(key);
        let Some(entry) = self.keys.get_mut(&slot) else { return };
        if let Some(old) = std::mem::replace(&mut entry.deadline, deadline) {
            self.deadlines.remove(&(old, slot.bytes.clone()));
        }
        if let Some(new) = deadline {
            self.deadlines.insert((new, slot.bytes));
        }
    }

    pub(super) fn set_revision(&mut self, key: &[u8], revision: u64) {
        if let Some(entry) = self.keys.get_mut(&Slot::of(key)) {
            entry.revision = revision;
        }
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn deadline_count(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn from(&self, point: Point) -> impl Iterator<Item = (&Slot, &StoredValue)> {
        self.keys.range(Slot::first_at(point)..)
    }

    /// The keys that have expired or have an expired field, earliest first.
    pub(super) fn due(&self, now_ms: u64) -> impl Iterator<Item = &Bytes> {
        let is_due = |(deadline, _): &&(u64, Bytes)| *deadline <= now_ms;
        let (keys, fields) =
            (self.deadlines.iter().take_while(is_due), self.fields.iter().take_while(is_due));
        let mut first: BTreeMap<&Bytes, u64> = BTreeMap::new();
        for (deadline, key) in keys.chain(fields) {
            let known = first.entry(key).or_insert(*deadline);
            *known = (*known).min(*deadline);
        }
        let in_order: BTreeSet<(u64, &Bytes)> = first.into_iter().map(|(key, first)| (first, key)).collect();
        in_order.into_iter().map(|(_, key)| key)
    }
}
