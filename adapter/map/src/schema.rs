//! The keys and values in the map. This is a stored format.
//!
//! The key of a row is `owner (8 bytes) | table (1 byte) | name`, with big-endian numbers. Structures are encoded with
//! postcard. Each database and each Redis value is an owner with an id that is never reused, so renaming, swapping or
//! removing one writes a constant number of rows.

use std::collections::BTreeMap;
use std::ops::Range;

use adapter_api::StorageError;
use adapter_api::keyspace::{Kind, Meta, Order, Point};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::Result;

pub(crate) const FORMAT: u32 = 1;
/// The owner of the rows that describe the whole map.
pub(crate) const SYSTEM: u64 = 0;
/// The length of a row's key before its name.
pub(crate) const PREFIX_BYTES: usize = 9;
/// Strings are stored in chunks of this size. Bytes that no chunk holds are zero.
pub(crate) const CHUNK_BYTES: u64 = 8000;
/// The approximate size of a key's rows without its name and its content.
const KEY_OVERHEAD: u64 = 48;

#[derive(Clone, Copy)]
pub(crate) enum Table {
    /// Owned by [`SYSTEM`]: the format number.
    Format = 0,
    /// Owned by [`SYSTEM`]: the [`Catalog`].
    Catalog = 1,
    /// Owned by [`SYSTEM`]: the applied log position.
    Position = 2,
    /// Owned by [`SYSTEM`]: start → end of a range of owners whose rows are to be deleted.
    Garbage = 3,
    /// Owned by a database: point, key → [`Record`].
    Keys = 4,
    /// Owned by a database or a hash: expiry time, key or field → nothing.
    Expiry = 5,
    /// Owned by a hash, a set or a sorted set: point, field or member → [`Element`].
    Elements = 6,
    /// Owned by a sorted set: score, member → nothing.
    Scores = 7,
    /// Owned by a string, a list, a stream or a JSON document: chunk number, slot or record name → bytes.
    Parts = 8,
}

impl Table {
    pub(crate) fn row(self, owner: u64, name: &[u8]) -> Vec<u8> {
        [&owner.to_be_bytes()[..], &[self as u8], name].concat()
    }

    /// The key of a row that is ordered by a number first.
    pub(crate) fn numbered(self, owner: u64, number: u64, name: &[u8]) -> Vec<u8> {
        [&owner.to_be_bytes()[..], &[self as u8], &number.to_be_bytes(), name].concat()
    }

    /// The key of a row that is in the order of `SCAN`.
    pub(crate) fn hashed(self, owner: u64, name: &[u8]) -> Vec<u8> {
        self.numbered(owner, Point::of(name).0, name)
    }

    /// The rows of an owner whose number is at least `first`.
    pub(crate) fn starting_at(self, owner: u64, first: u64) -> Range<Vec<u8>> {
        self.numbered(owner, first, b"")..[&owner.to_be_bytes()[..], &[self as u8 + 1]].concat()
    }
}

/// All rows of a range of owners.
pub(crate) fn owned_by(owners: Range<u64>) -> Range<Vec<u8>> {
    owners.start.to_be_bytes().into()..owners.end.to_be_bytes().into()
}

/// The number and the name in a key from [`Table::numbered`].
pub(crate) fn split(row: &[u8]) -> Result<(u64, &[u8])> {
    let parts = row.get(PREFIX_BYTES..).and_then(<[u8]>::split_first_chunk);
    let (number, name) = parts.ok_or_else(|| StorageError::Corrupt("a row's key is too short".to_owned()))?;
    Ok((u64::from_be_bytes(*number), name))
}

/// The id of the database and the key, if this is a row of [`Table::Keys`].
pub(crate) fn split_key_row(row: &[u8]) -> Option<(u64, &[u8])> {
    let (owner, rest) = row.split_first_chunk()?;
    (rest.first() == Some(&(Table::Keys as u8))).then_some((u64::from_be_bytes(*owner), split(row).ok()?.1))
}

/// Maps scores to numbers in the same order. -0.0 becomes 0.0.
pub(crate) fn score_to_number(score: f64) -> u64 {
    let bits = (score + 0.0).to_bits();
    if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }
}

pub(crate) fn number_to_score(number: u64) -> f64 {
    f64::from_bits(if number >> 63 == 1 { number ^ 1 << 63 } else { !number })
}

pub(crate) fn encode(value: &impl Serialize) -> Result<Bytes> {
    postcard::to_vec(value).map(Bytes::from).map_err(StorageError::engine("encode a row"))
}

pub(crate) fn decode<'a, T: Deserialize<'a>>(value: &'a [u8]) -> Result<T> {
    postcard::from_bytes(value)
        .map_err(|error| StorageError::Corrupt(format!("a row cannot be decoded: {error}")))
}

pub(crate) fn has_passed(deadline: Option<u64>, now_ms: u64) -> bool {
    deadline.is_some_and(|deadline| deadline <= now_ms)
}

/// The root from which all live rows are reached.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// The time of the last applied batch.
    pub(crate) now_ms: u64,
    /// The highest owner so far. Rows of higher ones are left over from an unfinished snapshot install.
    pub(crate) last_id: u64,
    pub(crate) databases: BTreeMap<u8, Database>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Database {
    pub(crate) id: u64,
    pub(crate) keys: u64,
    pub(crate) expiring_keys: u64,
    /// The sum of the keys' footprints.
    pub(crate) bytes: u64,
}

/// The metadata of a Redis key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) kind: Kind,
    pub(crate) len: u64,
    pub(crate) deadline: Option<u64>,
    pub(crate) revision: u64,
    pub(crate) id: u64,
    /// The size of the rows that the value owns.
    pub(crate) row_bytes: u64,
    /// The code of a hash's or a set's [`Order`].
    pub(crate) order: u8,
    /// The slot of a list's first element, or the last insertion number of a hash or a set.
    pub(crate) cursor: u64,
    /// The number of a hash's fields that have an expiry time.
    pub(crate) expiring_fields: u64,
    pub(crate) first_field_deadline: Option<u64>,
    pub(crate) last_field_deadline: Option<u64>,
    /// The first chunk of a string.
    pub(crate) inline: Bytes,
}

impl Record {
    pub(crate) fn new(kind: Kind, id: u64, order: Order) -> Self {
        Self {
            kind,
            len: 0,
            deadline: None,
            revision: 0,
            id,
            row_bytes: 0,
            order: if matches!(kind, Kind::Hash | Kind::Set) { order } else { Order::Hash }.code(),
            // A list grows in both directions.
            cursor: if kind == Kind::List { 1 << 63 } else { 0 },
            expiring_fields: 0,
            first_field_deadline: None,
            last_field_deadline: None,
            inline: Bytes::new(),
        }
    }

    pub(crate) fn meta(&self) -> Meta {
        Meta { kind: self.kind, len: self.len, deadline: self.deadline, revision: self.revision }
    }

    pub(crate) fn order(&self) -> Order {
        Order::from_code(self.order).unwrap_or_default()
    }

    pub(crate) fn footprint(&self, key: &[u8]) -> u64 {
        KEY_OVERHEAD + (key.len() + self.inline.len()) as u64 + self.row_bytes
    }

    /// Whether the key has expired, or every field of the hash has.
    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        has_passed(self.deadline, now_ms)
            || self.expiring_fields == self.len && has_passed(self.last_field_deadline, now_ms)
    }

    /// The earliest expiry time of the key and its fields.
    pub(crate) fn next_expiry(&self) -> Option<u64> {
        self.deadline.into_iter().chain(self.first_field_deadline).min()
    }

    /// The row of a list's element or of a string's chunk.
    pub(crate) fn part(&self, index: u64) -> Vec<u8> {
        Table::Parts.numbered(self.id, self.cursor + index, b"")
    }
}

/// A field of a hash, or a member of a set or a sorted set.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Element {
    /// The sort key in a small hash or set: the insertion number, or 0 and the value for a member of an intset.
    pub(crate) rank: (u64, i64),
    pub(crate) deadline: Option<u64>,
    /// A field's value, or the encoded score.
    pub(crate) value: Bytes,
}
