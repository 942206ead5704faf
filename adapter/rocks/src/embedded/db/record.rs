//! The record of a key, and its encoding.
//!
//! ```text
//! record   := flags u8 | [deadline u64] | [revision u64] | (short string | plain | extended)
//! plain    := version u64 | length u64 | [head u64] | [timed u64 * 3 | spliced u8]
//! extended := kind and order u8 | version varint | length varint | bytes varint | [head u64] | [ranked varint]
//!             | [timed u64 * 3] | [packed body | spliced u8]
//! ```
//! The low three bits of the flags are the kind, or 7 for an extended record. Only stores in
//! [`FORMAT_EXTENDED`](super::state::FORMAT_EXTENDED) have these; a collection's record is extended by its next write.
//! Records of kind 7 (JSON) and above are always extended. Bits 0 to 2 and 5 to 7 of their first byte hold the kind.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Kind, Meta, Order};

use crate::embedded::db::entries::{put_varint, take_varint};
use crate::embedded::db::schema::{Family, MIDDLE, take_u64};
use crate::embedded::error::damaged;
use crate::embedded::offload::value_ref::{NO_VALUE, Value, ValuePointer};

/// Bytes added to the live data size for each key, besides its name and content.
const KEY_OVERHEAD: u64 = 32;
/// Bytes added to the live data size for each element, besides its own length.
pub(crate) const ELEMENT_OVERHEAD: u64 = 8;

/// The record of a key: everything but its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// The type.
    pub(crate) kind: Kind,
    /// When the key expires, Unix milliseconds.
    pub(crate) deadline: Option<u64>,
    /// The index of the log entry that last changed the key, or 0 if the change predates revision tracking.
    pub(crate) revision: u64,
    /// Bytes of a string, elements of a collection.
    pub(crate) len: u64,
    /// The version under which the content is stored; none for a short string, which follows the record.
    pub(crate) version: Option<u64>,
    /// For a list, the position of the first element. For a stream, [`MIDDLE`] plus a change counter. For a sorted set,
    /// the next page id of its tree.
    pub(crate) head: u64,
    /// Whether a list has several [spans](crate::embedded::keyspace::spans).
    pub(crate) is_spliced: bool,
    /// The deadlines of a hash's fields.
    pub(crate) timed: TimedFields,
    /// Whether the fields below are stored.
    pub(crate) is_extended: bool,
    /// Whether the elements follow the record, and have no rows.
    pub(crate) is_packed: bool,
    /// The iteration order of a hash or set. Unpacked collections always use hash order.
    pub(crate) order: Order,
    /// About how many bytes the elements take. Those from before the record was extended may be missing.
    pub(crate) bytes: u64,
    /// How many of a sorted set's lowest members are in its tree. The others have rows in the scores family.
    pub(crate) ranked: u64,
}

/// A summary of a hash's field deadlines. It shows whether any or all fields have expired without reading them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimedFields {
    /// The number of fields with a deadline.
    pub(crate) count: u64,
    /// The earliest deadline in Unix milliseconds, or 0 if there is none.
    pub(crate) first: u64,
    /// The latest deadline.
    pub(crate) last: u64,
}

const KIND_BITS: u8 = 0b111;
const EXTENDED: u8 = 7;
const DEADLINE_FLAG: u8 = 1 << 3;
/// The content follows the record.
const INLINE_FLAG: u8 = 1 << 4;
const REMOTE_FLAG: u8 = 1 << 5;
const REVISION_FLAG: u8 = 1 << 6;
const TIMED_FLAG: u8 = 1 << 7;
/// Ends the record of a spliced list. Earlier releases refuse this byte, but would ignore a flag.
const SPLICED: u8 = 1;

impl Record {
    /// An empty collection, or a long string, whose content is stored under a version.
    pub(crate) const fn stored(kind: Kind, version: u64) -> Self {
        Self { len: 0, version: Some(version), ..Self::empty(kind) }
    }

    /// A short string.
    pub(crate) const fn inline(len: u64) -> Self {
        Self { len, ..Self::empty(Kind::String) }
    }

    const fn empty(kind: Kind) -> Self {
        Self {
            kind,
            deadline: None,
            revision: 0,
            len: 0,
            version: None,
            head: MIDDLE,
            is_spliced: false,
            timed: TimedFields { count: 0, first: 0, last: 0 },
            is_extended: false,
            is_packed: false,
            order: Order::Hash,
            bytes: 0,
            ranked: 0,
        }
    }

    /// The part that commands see.
    pub(crate) const fn meta(&self) -> Meta {
        Meta { kind: self.kind, len: self.len, deadline: self.deadline, revision: self.revision }
    }

    /// The key's contribution to the live data size, in bytes.
    pub(crate) fn weight(&self, name: &[u8]) -> u64 {
        KEY_OVERHEAD + name.len() as u64 + if self.kind == Kind::String { self.len } else { self.bytes }
    }

    /// Accounts for a change in an element's size. `None` means that the element does not exist.
    pub(crate) fn count_bytes(&mut self, before: Option<u64>, after: Option<u64>) {
        let weight = |size: Option<u64>| size.map_or(0, |size| size + ELEMENT_OVERHEAD);
        self.bytes = (self.bytes + weight(after)).saturating_sub(weight(before));
    }

    /// The share of `count` elements in [`Self::bytes`], for a removal that does not read them.
    pub(crate) fn average_bytes(&self, count: u64) -> u64 {
        let share = u128::from(self.bytes) * u128::from(count.min(self.len)) / u128::from(self.len.max(1));
        share as u64
    }

    /// Whether the key has expired at `now_ms`, or all of its fields.
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        self.is_past_deadline(now_ms) || self.has_only_due_fields(now_ms)
    }

    /// Whether the key's own deadline has passed.
    pub(crate) fn is_past_deadline(&self, now_ms: u64) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now_ms)
    }

    fn has_only_due_fields(&self, now_ms: u64) -> bool {
        self.timed.count > 0 && self.timed.count == self.len && self.timed.last <= now_ms
    }

    /// Whether a field may have expired.
    pub(crate) fn has_due_fields(&self, now_ms: u64) -> bool {
        self.timed.count > 0 && self.timed.first <= now_ms
    }

    /// The earliest time at which the key or one of its fields expires.
    pub(crate) fn due_at(&self) -> Option<u64> {
        let fields = (self.timed.count > 0).then_some(self.timed.first);
        self.deadline.into_iter().chain(fields).min()
    }

    /// Whether a sorted set has members that are neither packed nor in its tree.
    pub(crate) fn has_score_rows(&self) -> bool {
        self.kind == Kind::SortedSet && !self.is_packed && self.ranked < self.len
    }

    /// The families that hold the content.
    pub(crate) const fn families(&self) -> &'static [Family] {
        match self.kind {
            _ if self.is_packed => &[],
            Kind::String => &[Family::Chunks],
            Kind::List if self.is_spliced => &[Family::Elements, Family::Chunks],
            Kind::List
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom => &[Family::Elements],
            Kind::Set => &[Family::Members],
            Kind::SortedSet if self.ranked == 0 => &[Family::Members, Family::Scores],
            Kind::SortedSet if self.ranked == self.len => &[Family::Members, Family::Chunks],
            Kind::SortedSet => &[Family::Members, Family::Chunks, Family::Scores],
            Kind::Hash if self.timed.count > 0 => &[Family::Fields, Family::Scores],
            Kind::Hash => &[Family::Fields],
        }
    }

    /// The family that holds values, which may be remote; sets, sorted sets, streams and JSON have none.
    pub(crate) const fn values(kind: Kind) -> Option<Family> {
        match kind {
            Kind::String => Some(Family::Chunks),
            Kind::List => Some(Family::Elements),
            Kind::Hash => Some(Family::Fields),
            Kind::Set
            | Kind::SortedSet
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom => None,
        }
    }

    /// Whether an extended record describes a tree.
    fn has_tree(&self) -> bool {
        self.is_extended && self.kind == Kind::SortedSet && !self.is_packed
    }

    /// Whether [`Record::head`] is stored.
    fn has_head(&self) -> bool {
        self.kind == Kind::List || self.kind.has_records() || self.has_tree()
    }

    /// The encoding, followed by the value of a short string or the body of a packed collection.
    pub(crate) fn encode(&self, value: Value<'_>) -> Vec<u8> {
        self.encode_in(value, Vec::with_capacity)
    }

    /// Like `encode`, in the empty buffer that `buffer` returns for a capacity.
    pub(crate) fn encode_in(&self, value: Value<'_>, buffer: impl FnOnce(usize) -> Vec<u8>) -> Vec<u8> {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let is_inline = self.version.is_none() || self.is_packed;
        let mut out = buffer(48 + value.len() as usize);
        out.push(
            if self.is_extended { EXTENDED } else { self.kind.code() }
                | flag(self.deadline.is_some(), DEADLINE_FLAG)
                | flag(self.revision > 0, REVISION_FLAG)
                | flag(is_inline, INLINE_FLAG)
                | flag(is_inline && matches!(value, Value::Remote(_)), REMOTE_FLAG)
                | flag(self.timed.count > 0, TIMED_FLAG),
        );
        if let Some(deadline) = self.deadline {
            out.extend_from_slice(&deadline.to_be_bytes());
        }
        if self.revision > 0 {
            out.extend_from_slice(&self.revision.to_be_bytes());
        }
        if let Some(version) = self.version {
            self.encode_content(version, &mut out);
        }
        match value {
            Value::Inline(value) if is_inline => out.extend_from_slice(value),
            Value::Remote(pointer) if is_inline => out.extend_from_slice(&pointer.encode()),
            _ => {}
        }
        out
    }

    fn encode_content(&self, version: u64, out: &mut Vec<u8>) {
        if self.is_extended {
            out.push(self.kind.code() & KIND_BITS | self.order.code() << 3 | self.kind.code() >> 3 << 5);
            [version, self.len, self.bytes].into_iter().for_each(|number| put_varint(out, number));
        } else {
            out.extend_from_slice(&version.to_be_bytes());
            out.extend_from_slice(&self.len.to_be_bytes());
        }
        if self.has_head() {
            out.extend_from_slice(&self.head.to_be_bytes());
        }
        if self.has_tree() {
            put_varint(out, self.ranked);
        }
        if self.timed.count > 0 {
            let TimedFields { count, first, last } = self.timed;
            [count, first, last].iter().for_each(|number| out.extend_from_slice(&number.to_be_bytes()));
        }
        if self.is_spliced {
            out.push(SPLICED);
        }
    }

    /// Decodes a record; the rest is the value of a short string or the body of a packed collection.
    pub(crate) fn decode(bytes: &[u8]) -> Outcome<(Self, Value<'_>)> {
        Self::try_decode(bytes).ok_or_else(|| damaged("the record of a key"))
    }

    fn try_decode(bytes: &[u8]) -> Option<(Self, Value<'_>)> {
        let (&flags, mut rest) = bytes.split_first()?;
        let deadline = if flags & DEADLINE_FLAG != 0 { Some(take_u64(&mut rest)?) } else { None };
        let revision = if flags & REVISION_FLAG != 0 { take_u64(&mut rest)? } else { 0 };
        let is_inline = flags & INLINE_FLAG != 0;
        let content = match flags & KIND_BITS {
            EXTENDED => Self { is_packed: is_inline, ..Self::decode_extended(&mut rest)? },
            code if is_inline => {
                Kind::from_code(code)?;
                let is_remote = flags & REMOTE_FLAG != 0;
                let value =
                    if is_remote { Value::Remote(ValuePointer::decode(rest)?) } else { Value::Inline(rest) };
                return Some((Self { deadline, revision, ..Self::inline(value.len()) }, value));
            }
            code => {
                let stored = Self::stored(Kind::from_code(code)?, take_u64(&mut rest)?);
                Self { len: take_u64(&mut rest)?, ..stored }
            }
        };
        let mut record = Self { deadline, revision, ..content };
        if record.has_head() {
            record.head = take_u64(&mut rest)?;
        }
        if record.has_tree() {
            record.ranked = take_varint(&mut rest)?;
        }
        if flags & TIMED_FLAG != 0 {
            let (count, first, last) = (take_u64(&mut rest)?, take_u64(&mut rest)?, take_u64(&mut rest)?);
            record.timed = TimedFields { count, first, last };
        }
        if record.is_packed {
            return Some((record, Value::Inline(rest)));
        }
        record.is_spliced = record.kind == Kind::List && rest == [SPLICED];
        (rest.is_empty() || record.is_spliced).then_some((record, NO_VALUE))
    }

    fn decode_extended(rest: &mut &[u8]) -> Option<Self> {
        let (&codes, tail) = rest.split_first()?;
        *rest = tail;
        let kind = Kind::from_code(codes & KIND_BITS | codes >> 5 << 3)?;
        let order = Order::from_code(codes >> 3 & 0b11)?;
        let stored = Self::stored(kind, take_varint(rest)?);
        Some(Self { is_extended: true, order, len: take_varint(rest)?, bytes: take_varint(rest)?, ..stored })
    }
}

/// Whether a record write has to be flushed to the remote storage: yes, unless its value is already remote.
pub(crate) fn is_change(record: Option<&[u8]>) -> bool {
    let value = record.and_then(Record::try_decode).map(|(_, value)| value);
    !matches!(value, Some(Value::Remote(_)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]
mod tests {
    use super::*;

    #[test]
    fn records_round_trip() {
        for kind in [Kind::String, Kind::List, Kind::Set, Kind::SortedSet, Kind::Hash, Kind::Stream] {
            for (deadline, revision) in [(None, 0), (Some(0), 1), (Some(u64::MAX), u64::MAX), (None, 5)] {
                let mut record = Record { deadline, revision, len: 7, ..Record::stored(kind, 9) };
                if record.has_head() {
                    record.head = 3;
                }
                assert_eq!(Record::decode(&record.encode(NO_VALUE)).unwrap(), (record, NO_VALUE));
            }
        }
        let timed = TimedFields { count: 2, first: 3, last: u64::MAX };
        let hash = Record { timed, len: 7, ..Record::stored(Kind::Hash, 9) };
        assert_eq!(Record::decode(&hash.encode(NO_VALUE)).unwrap(), (hash, NO_VALUE));
        let short = Record { deadline: Some(5), revision: 6, ..Record::inline(3) };
        for value in [Value::Inline(b"abc"), Value::Remote(ValuePointer::of(b"abc"))] {
            assert_eq!(Record::decode(&short.encode(value)).unwrap(), (short, value));
            assert_eq!(Value::decode(&value.encode()).unwrap(), value);
            let timed = value.encode_until(Some(7));
            assert_eq!(Value::decode_timed(&timed).unwrap(), (Some(7), value));
        }
    }

    #[test]
    fn a_corrupt_record_is_an_error() {
        let whole = Record { revision: 3, ..Record::stored(Kind::List, 1) }.encode(NO_VALUE);
        for length in 0..whole.len() {
            assert!(Record::decode(&whole[..length]).is_err(), "cut at {length}");
        }
        assert!(Record::decode(&[&whole[..], b"x"].concat()).is_err());
        assert!(Record::decode(&[0x07]).is_err());
        let away = Value::Remote(ValuePointer::of(b"abc")).encode();
        for length in 0..away.len() {
            assert!(Value::decode(&away[..length]).is_err(), "cut at {length}");
        }
        assert!(Value::decode(&[2]).is_err());
        assert!(Value::decode(&[4]).is_err());
    }

    #[test]
    fn extended_records_round_trip_and_truncation_is_an_error() {
        let extended = |kind| Record {
            is_extended: true,
            deadline: Some(5),
            revision: 6,
            len: 300,
            bytes: u64::MAX,
            ..Record::stored(kind, 1 << 40)
        };
        let timed = TimedFields { count: 2, first: 3, last: 4 };
        let tree = Record { head: MIDDLE + 9, ranked: 200, ..extended(Kind::SortedSet) };
        for record in
            [tree, Record { head: 3, ..extended(Kind::List) }, Record { timed, ..extended(Kind::Hash) }]
        {
            let whole = record.encode(NO_VALUE);
            assert_eq!(Record::decode(&whole).unwrap(), (record, NO_VALUE));
            assert!((0..whole.len()).all(|length| Record::decode(&whole[..length]).is_err()));
        }
        let packed = Record { is_packed: true, order: Order::Insertion, timed, ..extended(Kind::Hash) };
        let body = Value::Inline(b"body");
        assert_eq!(Record::decode(&packed.encode(body)).unwrap(), (packed, body));
    }
}
