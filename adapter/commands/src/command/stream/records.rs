//! How a stream is stored: the names and formats of its records. Numbers are 64 bits, big-endian; an id is two.
//!
//! | name | record |
//! |---|---|
//! | 0 | [`Head`] |
//! | 0, more bytes | see [`idempotence`](super::idempotence) |
//! | 1, id | the fields and values of an entry |
//! | 2, name of a group | [`Group`] |
//! | 3, number of the group, 0, name of a consumer | [`Consumer`] |
//! | 3, number of the group, 1, number of a consumer | its name |
//! | 3, number of the group, 2, id | [`Pending`] |
//! | 3, number of the group, 3, number of a consumer, id | empty: the consumer owns this pending entry |
//!
//! Numbers of groups and consumers are never used again.

use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, STREAM_ENTRY};
use bytes::Bytes;
use smallvec::SmallVec;

use super::Id;
use crate::command::arg::meta_of;
use crate::command::legacy;

/// The name of the metadata record.
const HEAD: &[u8] = &[0];
const ENTRY: u8 = STREAM_ENTRY;
const GROUP: u8 = 2;
const OF_GROUP: u8 = 3;

/// The name of a record. It is on the stack, unless it contains a long name of a group or a consumer.
pub(super) type Name = SmallVec<u8, 48>;

/// The metadata of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The number of entries. Stored in the key's metadata, not in this record.
    pub len: u64,
    /// The first entry; zero if there is none.
    pub(in crate::command) first: Id,
    /// The last generated id.
    pub last: Id,
    /// The greatest id of those that XDEL has removed.
    pub max_deleted: Id,
    /// How many entries were ever added.
    pub added: u64,
    /// The number of groups.
    pub(in crate::command) groups: u64,
    /// The number to assign to the next group.
    pub(in crate::command) next_group: u64,
}

impl Head {
    /// Loads a stream's metadata; `None` if the key is missing.
    pub(in crate::command) fn find(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Option<Self>> {
        let Some(meta) = meta_of(keyspace, key, Kind::Stream)? else { return Ok(None) };
        let stored = keyspace.stream_get(key, HEAD)?.ok_or_else(corrupt)?;
        Self::decode(&stored, meta.len).map(Some)
    }

    pub(super) fn decode(stored: &[u8], len: u64) -> Outcome<Self> {
        let [first_ms, first_seq, last_ms, last_seq, ms, seq, added, groups, next_group] = unpack(stored)?;
        Ok(Self {
            len,
            first: Id { ms: first_ms, seq: first_seq },
            last: Id { ms: last_ms, seq: last_seq },
            max_deleted: Id { ms, seq },
            added,
            groups,
            next_group,
        })
    }

    /// Stores the metadata, creating the stream if the key is missing.
    pub(in crate::command) fn save(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        let Self { len, first, last, max_deleted, added, groups, next_group } = *self;
        keyspace.stream_save(key, len)?;
        let numbers = [
            first.ms,
            first.seq,
            last.ms,
            last.seq,
            max_deleted.ms,
            max_deleted.seq,
            added,
            groups,
            next_group,
        ];
        keyspace.stream_put(key, HEAD, &pack(numbers))
    }
}

/// A consumer group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::command) struct Group {
    pub(in crate::command) number: u64,
    /// The greatest id that was delivered.
    pub(in crate::command) last: Id,
    /// The `entries-read` counter, if known.
    pub(in crate::command) read: Option<u64>,
    pub(in crate::command) consumers: u64,
    /// The number to assign to the next consumer.
    pub(in crate::command) next_consumer: u64,
    /// The number of entries that are pending.
    pub(in crate::command) pending: u64,
    /// No entry before this one is pending.
    pub(in crate::command) first_pending: Id,
    /// How many were ever pending, plus how many were ever released.
    pub(in crate::command) delivered: u64,
}

impl Group {
    /// Loads a group after checking that the key exists and is a stream.
    pub(super) fn of_stream(keyspace: &dyn Keyspace, key: &[u8], name: &[u8]) -> Outcome<Option<Self>> {
        match meta_of(keyspace, key, Kind::Stream)? {
            Some(_) => Self::find(keyspace, key, name),
            None => Ok(None),
        }
    }

    /// Loads a group of a stream that is known to exist.
    pub(in crate::command) fn find(
        keyspace: &dyn Keyspace,
        key: &[u8],
        name: &[u8],
    ) -> Outcome<Option<Self>> {
        keyspace.stream_get(key, &group_name(name))?.map(|stored| Self::decode(&stored)).transpose()
    }

    pub(super) fn decode(stored: &[u8]) -> Outcome<Self> {
        let [number, last_ms, last_seq, read, consumers, next_consumer, pending, ms, seq, delivered] =
            unpack(stored)?;
        Ok(Self {
            number,
            last: Id { ms: last_ms, seq: last_seq },
            read: Some(read).filter(|read| *read != NONE),
            consumers,
            next_consumer,
            pending,
            first_pending: Id { ms, seq },
            delivered,
        })
    }

    pub(in crate::command) fn save(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        name: &[u8],
    ) -> Outcome<()> {
        let Self { number, last, read, consumers, next_consumer, pending, first_pending, delivered } = *self;
        let numbers = [
            number,
            last.ms,
            last.seq,
            read.unwrap_or(NONE),
            consumers,
            next_consumer,
            pending,
            first_pending.ms,
            first_pending.seq,
            delivered,
        ];
        keyspace.stream_put(key, &group_name(name), &pack(numbers))
    }

    /// Removes the group's own record. Its other records are in the range [`all_of_group`].
    pub(super) fn forget(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8], name: &[u8]) -> Outcome<()> {
        keyspace.stream_remove(key, &group_name(name))
    }
}

/// A consumer of a group. Times are Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) struct Consumer {
    pub(in crate::command) number: u64,
    /// The time of the last attempted read or claim.
    pub(in crate::command) seen: u64,
    /// The time of the last successful read or claim.
    pub(in crate::command) active: Option<u64>,
    /// The number of pending entries that the consumer owns.
    pub(in crate::command) pending: u64,
}

impl Consumer {
    pub(in crate::command) fn decode(stored: &[u8]) -> Outcome<Self> {
        let [number, seen, active, pending] = unpack(stored)?;
        Ok(Self { number, seen, active: Some(active).filter(|active| *active != NONE), pending })
    }

    pub(in crate::command) fn encode(&self) -> Vec<u8> {
        pack([self.number, self.seen, self.active.unwrap_or(NONE), self.pending])
    }
}

/// An entry that was delivered but not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) struct Pending {
    /// The number of the consumer; see [`Pending::owner`].
    pub(in crate::command) consumer: u64,
    /// When it was delivered last, Unix milliseconds.
    pub(in crate::command) delivered: u64,
    /// The delivery count.
    pub(in crate::command) count: u64,
}

/// Marks the consumer number of an entry that XNACK has released. The other bits order the group's releases.
const RELEASED: u64 = 1 << 63;

impl Pending {
    /// The highest delivery count. `XNACK … FATAL` sets it.
    pub(super) const MAX_DELIVERIES: u64 = i64::MAX as u64;

    /// An entry without a consumer. Entries with a lower `order` are claimed first.
    pub(super) fn released(order: u64, count: u64) -> Self {
        Self { consumer: RELEASED | order, delivered: 0, count }
    }

    /// The number of its consumer; none if XNACK has released it.
    pub(in crate::command) fn owner(&self) -> Option<u64> {
        Some(self.consumer).filter(|number| number & RELEASED == 0)
    }

    /// A delivery count after one more delivery.
    pub(super) fn count_after(keyspace: &dyn Keyspace, count: u64) -> u64 {
        let most = if legacy::predates_redis_8(keyspace) { u64::MAX } else { Self::MAX_DELIVERIES };
        count.saturating_add(1).min(most)
    }

    pub(in crate::command) fn decode(stored: &[u8]) -> Outcome<Self> {
        let [consumer, delivered, count] = unpack(stored)?;
        Ok(Self { consumer, delivered, count })
    }

    pub(in crate::command) fn encode(&self) -> Vec<u8> {
        pack([self.consumer, self.delivered, self.count])
    }

    /// The idle time in milliseconds; `u64::MAX` for a released entry.
    pub(super) fn idle(&self, now_ms: u64) -> u64 {
        self.owner().map_or(u64::MAX, |_| now_ms.saturating_sub(self.delivered))
    }
}

/// The stored encoding of `None`.
const NONE: u64 = u64::MAX;

pub(super) fn pack<const N: usize>(numbers: [u64; N]) -> Vec<u8> {
    numbers.map(u64::to_be_bytes).as_flattened().to_vec()
}

pub(super) fn unpack<const N: usize>(stored: &[u8]) -> Outcome<[u64; N]> {
    let (numbers, rest) = stored.as_chunks::<8>();
    let numbers: [[u8; 8]; N] = numbers.try_into().map_err(|_| corrupt())?;
    if rest.is_empty() { Ok(numbers.map(u64::from_be_bytes)) } else { Err(corrupt()) }
}

pub(in crate::command) fn corrupt() -> Stop {
    Stop::Storage(StorageError::Corrupt("a stream record has an unknown format".to_owned()))
}

#[inline]
fn join(parts: &[&[u8]]) -> Name {
    let mut name = Name::new();
    parts.iter().for_each(|part| name.extend_from_slice_copy(part));
    name
}

/// The record name of an entry.
pub(super) fn entry_name(id: Id) -> Name {
    join(&[&[ENTRY], &id.to_bytes()])
}

/// The id at the end of a name.
pub(super) fn id_of(name: &[u8]) -> Outcome<Id> {
    name.last_chunk().map(|bytes| Id::from_bytes(*bytes)).ok_or_else(corrupt)
}

/// The record name of a group.
fn group_name(name: &[u8]) -> Name {
    join(&[&[GROUP], name])
}

/// The half-open range of the record names of all groups.
pub(in crate::command) const GROUPS: (&[u8], &[u8]) = (&[GROUP], &[OF_GROUP]);

/// Extracts the group name from its record name.
pub(super) fn name_of_group(name: &[u8]) -> Bytes {
    Bytes::copy_from_slice(name.get(1..).unwrap_or_default())
}

/// The records that belong to a group, other than its own.
#[derive(Clone, Copy, Debug)]
pub(super) enum Part<'a> {
    /// A consumer, by its name.
    Consumer(&'a [u8]),
    /// The name of a consumer, by its number.
    Name(u64),
    /// An entry that is pending.
    Pending(Id),
    /// An entry that is pending for a consumer.
    Owned(u64, Id),
}

impl Part<'_> {
    /// The name of the record.
    pub(super) fn name(self, group: u64) -> Name {
        let group = &group.to_be_bytes();
        match self {
            Self::Consumer(name) => join(&[&[OF_GROUP], group, &[0], name]),
            Self::Name(consumer) => join(&[&[OF_GROUP], group, &[1], &consumer.to_be_bytes()]),
            Self::Pending(id) => join(&[&[OF_GROUP], group, &[2], &id.to_bytes()]),
            Self::Owned(consumer, id) => {
                join(&[&[OF_GROUP], group, &[3], &consumer.to_be_bytes(), &id.to_bytes()])
            }
        }
    }
}

/// Where the name of a consumer begins in the name of its record.
const CONSUMER_NAME: usize = 1 + 8 + 1;

/// Extracts the consumer name from its record name.
pub(super) fn name_of_consumer(name: &[u8]) -> Bytes {
    Bytes::copy_from_slice(name.get(CONSUMER_NAME..).unwrap_or_default())
}

/// The range of record names that belong to a group, other than its own record.
pub(super) fn all_of_group(group: u64) -> (Name, Name) {
    let start = |group: u64| join(&[&[OF_GROUP], &group.to_be_bytes()]);
    (start(group), start(group.saturating_add(1)))
}

/// The range of record names of a group's consumers.
pub(super) fn consumers(group: u64) -> (Name, Name) {
    (Part::Consumer(b"").name(group), Part::Name(0).name(group))
}

/// The immediate successor of `name` in byte order.
pub(super) fn successor(name: impl Into<Name>) -> Name {
    let mut name = name.into();
    name.push(0);
    name
}

/// Stores fields and values as one record.
pub(super) fn pack_fields(fields: &[&[u8]]) -> Vec<u8> {
    let mut packed = Vec::with_capacity(fields.iter().map(|field| 4 + field.len()).sum());
    for field in fields {
        packed.extend_from_slice(&(field.len() as u32).to_be_bytes());
        packed.extend_from_slice(field);
    }
    packed
}

/// The fields and values of an entry's record.
pub(in crate::command) fn unpack_fields(record: &Bytes) -> Outcome<Vec<Bytes>> {
    let (mut rest, mut fields) = (&record[..], Vec::new());
    while !rest.is_empty() {
        let (len, tail) = rest.split_first_chunk().ok_or_else(corrupt)?;
        let field;
        (field, rest) = tail.split_at_checked(u32::from_be_bytes(*len) as usize).ok_or_else(corrupt)?;
        fields.push(record.slice_ref(field));
    }
    Ok(fields)
}
