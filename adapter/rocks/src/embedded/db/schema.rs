//! The schema: column families, and the encoding of keys and records. All numbers are big-endian, so that keys sort
//! by their parts. A point is a 48-bit hash, and a version identifies the content of one key.
//!
//! | family | key | value |
//! |---|---|---|
//! | meta | point, [name](super::names) | the [`Record`], followed by the [`Value`] of a short string or the body of a packed collection |
//! | chunks | version, number | the [`Value`] of a chunk of a long string; if shorter than [`CHUNK`], the rest is zeros |
//! | chunks | version, page id | a page of a sorted set's [tree](crate::embedded::keyspace::tree) |
//! | chunks | version, 0 | the [spans](crate::embedded::keyspace::spans) of a spliced list |
//! | fields | version, point, field | the [`Value`], with the field's deadline if it has one |
//! | members | version, point, member | nothing (set); the score (sorted set) |
//! | scores | version, score in order-preserving form, member | nothing; only for members that are not in the tree yet |
//! | scores | version, deadline, field of a hash | nothing |
//! | elements | version, position | the [`Value`] of an element of a list |
//! | elements | version, name | a record of a stream |
//! | deadlines | the first deadline of the key or of one of its fields, name | nothing |
//! | journal | number | the [`DirtySet`](crate::embedded::offload::dirty_log::DirtySet) of a commit, until it is flushed |
//! | placed | point, name | [`Placement`](crate::embedded::offload::placement::Placement): what of its content has been flushed |
//! | default | `state` | the [`State`](crate::embedded::db::state::State) |
//! | default | `staged` | the versions of [staged](crate::embedded::staging) content |
//! | default | `archive`; `v`, point, name, family, row key, length of the name | the state of the [archive](crate::embedded::offload::archive); an archived value |
//!
//! The byte in front of a value tells whether it is inline, or remote and represented by a [`ValuePointer`].
//!
//! [`Value`]: crate::embedded::offload::value_ref::Value
//! [`ValuePointer`]: crate::embedded::offload::value_ref::ValuePointer

use std::ops::Range;

use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::Point;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::names::place_point;
pub(crate) use crate::embedded::db::record::{Record, TimedFields, is_change};
use crate::embedded::error::damaged;

/// The longest string stored inline in its record, bytes.
pub(crate) const INLINE: u64 = 8 * 1024;
/// The size of the chunks of longer strings, bytes.
pub(crate) const CHUNK: u64 = 8 * 1024;
/// The initial position of a list's first element, which leaves room to grow in both directions.
pub(crate) const MIDDLE: u64 = 1 << 63;
/// Bytes of a point in an encoded key.
const POINT: usize = Point::BITS as usize / 8;
/// Bytes of a version in an encoded key.
const VERSION: usize = 8;

/// An encoded key, on the stack if it is short.
pub(crate) type KeyBuf = SmallVec<u8, SHORT>;
const SHORT: usize = 80;

/// A column family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the module's table says it")]
pub(crate) enum Family {
    Meta,
    Chunks,
    Fields,
    Members,
    Scores,
    Elements,
    Deadlines,
    DirtyLog,
    Placements,
    State,
}

impl Family {
    /// All families, in the order of their numbers.
    pub(crate) const ALL: [Self; 10] = [
        Self::Meta,
        Self::Chunks,
        Self::Fields,
        Self::Members,
        Self::Scores,
        Self::Elements,
        Self::Deadlines,
        Self::DirtyLog,
        Self::Placements,
        Self::State,
    ];
    /// The families whose keys begin with a version.
    pub(crate) const VERSIONED: [Self; 5] =
        [Self::Chunks, Self::Fields, Self::Members, Self::Scores, Self::Elements];

    /// Its name in RocksDB.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Meta => "meta",
            Self::Chunks => "chunks",
            Self::Fields => "fields",
            Self::Members => "members",
            Self::Scores => "scores",
            Self::Elements => "elements",
            Self::Deadlines => "deadlines",
            Self::DirtyLog => "journal",
            Self::Placements => "placed",
            // RocksDB insists on a family of this name.
            Self::State => "default",
        }
    }

    /// The version in a key of this family; none if its keys have none.
    pub(crate) fn version_of(self, key: &[u8]) -> Option<u64> {
        if !Self::VERSIONED.contains(&self) {
            return None;
        }
        key.first_chunk().map(|bytes| u64::from_be_bytes(*bytes))
    }
}

/// Takes a number off the front.
pub(crate) fn take_u64(rest: &mut &[u8]) -> Option<u64> {
    let (bytes, tail) = rest.split_first_chunk()?;
    *rest = tail;
    Some(u64::from_be_bytes(*bytes))
}

/// Inlining turns the copies of the parts with a fixed length into plain stores.
#[inline(always)]
pub(crate) fn join(parts: &[&[u8]]) -> KeyBuf {
    let length = parts.iter().map(|part| part.len()).sum();
    let mut short = [0; SHORT];
    if length > SHORT {
        return KeyBuf::from(parts.concat());
    }
    let mut rest = &mut short[..];
    for part in parts {
        let (place, behind) = rest.split_at_mut(part.len());
        place.copy_from_slice(part);
        rest = behind;
    }
    KeyBuf::inline_with_length(short, length)
}

pub(crate) fn point_bytes(point: Point) -> [u8; POINT] {
    let [_, _, bytes @ ..] = point.0.to_be_bytes();
    bytes
}

pub(crate) fn split_point(bytes: &[u8]) -> Option<(Point, &[u8])> {
    let (point, rest) = bytes.split_first_chunk::<POINT>()?;
    let mut wide = [0; 8];
    wide[8 - POINT..].copy_from_slice(point);
    Some((Point(u64::from_be_bytes(wide)), rest))
}

/// The key of the record of a name.
pub(crate) fn meta_key(name: &[u8]) -> KeyBuf {
    join(&[&point_bytes(place_point(name)), name])
}

/// The smallest key of a record at or after a point.
pub(crate) fn meta_start(from: Point) -> KeyBuf {
    join(&[&point_bytes(from)])
}

/// The point and the name in a record's key.
pub(crate) fn split_meta_key(key: &[u8]) -> Outcome<(Point, &[u8])> {
    split_point(key).ok_or_else(|| damaged("the place of a key"))
}

/// The key of a field or a member.
pub(crate) fn member_key(version: u64, member: &[u8]) -> KeyBuf {
    join(&[&version.to_be_bytes(), &point_bytes(Point::of(member)), member])
}

/// The smallest key of a field or member at or after a point.
pub(crate) fn member_start(version: u64, from: Point) -> KeyBuf {
    join(&[&version.to_be_bytes(), &point_bytes(from)])
}

/// The point and the field or member in an encoded key.
pub(crate) fn split_member_key(key: &[u8]) -> Outcome<(Point, &[u8])> {
    key.get(VERSION..).and_then(split_point).ok_or_else(|| damaged("the place of a field or member"))
}

/// The key of a chunk of a long string, or of a list element.
pub(crate) fn place_key(version: u64, place: u64) -> KeyBuf {
    join(&[&version.to_be_bytes(), &place.to_be_bytes()])
}

/// The keys of a range of chunks or list elements.
pub(crate) fn place_range(version: u64, places: &Range<u64>) -> KeyRange {
    KeyRange::new(place_key(version, places.start), place_key(version, places.end))
}

/// The key of the spans of a spliced list.
pub(crate) fn spans_key(version: u64) -> KeyBuf {
    place_key(version, 0)
}

/// The key of a record of a stream, or of a [`score_entry`].
pub(crate) fn record_key(version: u64, name: &[u8]) -> KeyBuf {
    join(&[&version.to_be_bytes(), name])
}

/// The name in a key made by [`record_key`].
pub(crate) fn split_record_key(key: &[u8]) -> Outcome<&[u8]> {
    key.get(VERSION..).ok_or_else(|| damaged("the place of a stream's record"))
}

/// The position in a key made by [`place_key`].
pub(crate) fn split_place_key(key: &[u8]) -> Outcome<u64> {
    let mut rest = key.get(VERSION..).unwrap_or_default();
    take_u64(&mut rest).filter(|_| rest.is_empty()).ok_or_else(|| damaged("the place of an element or piece"))
}

/// All keys of a version.
pub(crate) fn version_range(version: u64) -> KeyRange {
    KeyRange::new(version_start(version), version_start(version + 1))
}

/// The smallest key of a version; that of the next version is its exclusive end.
pub(crate) fn version_start(version: u64) -> KeyBuf {
    join(&[&version.to_be_bytes()])
}

/// The bits of a score in an order-preserving form.
pub(crate) fn score_order(score: f64) -> u64 {
    // Adding zero turns -0.0 into 0.0.
    let bits = (score + 0.0).to_bits();
    if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }
}

fn score_from_order(order: u64) -> f64 {
    f64::from_bits(if order >> 63 == 1 { order & !(1 << 63) } else { !order })
}

/// A member in the order of scores. It is a key of the tree, and with the version in front a key of the scores family.
pub(crate) fn score_entry(score: f64, member: &[u8]) -> KeyBuf {
    join(&[&score_order(score).to_be_bytes(), member])
}

/// The score and the member in a [`score_entry`].
pub(crate) fn split_score_entry(mut entry: &[u8]) -> Outcome<(f64, &[u8])> {
    let order = take_u64(&mut entry).ok_or_else(|| damaged("the place of a score"))?;
    Ok((score_from_order(order), entry))
}

/// Decodes the score stored with a member.
pub(crate) fn decode_score(bytes: &[u8]) -> Outcome<f64> {
    bytes.try_into().map(f64::from_be_bytes).map_err(|_| damaged("a score"))
}

/// The key of a field in the order of deadlines.
pub(crate) fn field_deadline_key(version: u64, deadline: u64, field: &[u8]) -> KeyBuf {
    join(&[&version.to_be_bytes(), &deadline.to_be_bytes(), field])
}

/// The exclusive upper bound of the index keys with this deadline.
pub(crate) fn after_field_deadline(version: u64, deadline: u64) -> KeyBuf {
    match deadline.checked_add(1) {
        Some(later) => field_deadline_key(version, later, b""),
        None => version_start(version + 1),
    }
}

/// The deadline and the field in an encoded key.
pub(crate) fn split_field_deadline_key(key: &[u8]) -> Outcome<(u64, &[u8])> {
    let mut rest = key.get(VERSION..).unwrap_or_default();
    let deadline = take_u64(&mut rest).ok_or_else(|| damaged("the deadline of a field"))?;
    Ok((deadline, rest))
}

/// The key of a deadline.
pub(crate) fn deadline_key(deadline: u64, name: &[u8]) -> KeyBuf {
    join(&[&deadline.to_be_bytes(), name])
}

/// The deadline in a key made by [`deadline_key`].
pub(crate) fn split_deadline(key: &[u8]) -> Result<u64, StorageError> {
    take_u64(&mut &key[..])
        .ok_or_else(|| StorageError::Corrupt("a deadline has an unknown format".to_owned()))
}

/// The name in a deadline's key.
pub(crate) fn split_deadline_key(key: &[u8]) -> Outcome<&[u8]> {
    key.get(8..).ok_or_else(|| damaged("a deadline"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn scores_sort_as_numbers_do() {
        let scores =
            [f64::NEG_INFINITY, -1e300, -1.5, -f64::MIN_POSITIVE, 0.0, 5e-324, 1.0, 1e300, f64::INFINITY];
        for pair in scores.windows(2) {
            assert!(score_order(pair[0]) < score_order(pair[1]), "{pair:?}");
        }
        for score in scores {
            assert_eq!(split_score_entry(&score_entry(score, b"m")).unwrap(), (score, &b"m"[..]));
        }
        assert_eq!(score_order(-0.0), score_order(0.0));
    }

    #[test]
    fn keys_are_joined_around_the_inline_capacity() {
        for len in around(SHORT) {
            let key: Vec<u8> = (1..=len as u8).collect();
            assert_eq!(join(&[&key[..8], &key[8..]]).as_slice(), key);
        }
    }
}
