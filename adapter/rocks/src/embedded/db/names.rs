//! Stored names: a key combined with its database.
//!
//! Database numbers map to internal ids: `SWAPDB` swaps two ids, and flushing a large database assigns it a new one
//! ([`databases`](super::databases)). Under id 0 the name is the key itself. Under any other id it is a reserved prefix
//! followed by the id, the key's hash (its point) and the key. So records, deadlines, the dirty log, placements and
//! Kiwi need no notion of databases. Records with prefixed names are stored at the maximum point, sorted by name. Each
//! id's keys are therefore contiguous and in hash order, and a scan of one database never reads another's keys.

use std::ops::Deref;

use adapter_api::keyspace::Point;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{KeyBuf, join, meta_start, point_bytes, split_point};

/// The prefix of names under every id except 0. Clients cannot write keys with this prefix.
const PREFIX: &[u8] = b"__raft_proxy__:db:";

/// A stored name.
#[derive(Debug)]
pub(crate) enum Name<'k> {
    /// A key under id 0.
    Plain(&'k [u8]),
    /// A key under any other id.
    Prefixed(KeyBuf),
}

impl Deref for Name<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Plain(key) => key,
            Self::Prefixed(name) => name,
        }
    }
}

/// The stored name of a key. A key that has the reserved prefix is prefixed even under id 0, so it cannot alias a key
/// of another database.
pub(crate) fn name_of(id: u32, key: &[u8]) -> Name<'_> {
    if id == 0 && !is_prefixed(key) {
        return Name::Plain(key);
    }
    Name::Prefixed(join(&[PREFIX, &id.to_be_bytes(), &point_bytes(Point::of(key)), key]))
}

/// Whether a name belongs to an id other than 0.
pub(crate) fn is_prefixed(name: &[u8]) -> bool {
    name.starts_with(PREFIX)
}

/// The id and the key of a name.
pub(crate) fn split_name(name: &[u8]) -> (u32, &[u8]) {
    let split = || {
        let (id, rest) = name.strip_prefix(PREFIX)?.split_first_chunk()?;
        let (_, key) = split_point(rest)?;
        Some((u32::from_be_bytes(*id), key))
    };
    split().unwrap_or((0, name))
}

/// The point at which the record of a name is stored.
pub(crate) fn place_point(name: &[u8]) -> Point {
    if is_prefixed(name) { Point::MAX } else { Point::of(name) }
}

/// The key ranges of an id's records, starting at `from`. Id 0 has two ranges, one on each side of the prefixed names.
pub(crate) fn ranges_from(id: u32, from: Point) -> Vec<KeyRange> {
    let last = meta_start(Point::MAX);
    if id == 0 {
        let (others, behind) = (join(&[&last, PREFIX]), join(&[&last, b"__raft_proxy__:db;"]));
        return vec![KeyRange::new(meta_start(from), others), KeyRange::from(behind)];
    }
    let start = join(&[&last, PREFIX, &id.to_be_bytes()]);
    let end = join(&[&last, PREFIX, &id.saturating_add(1).to_be_bytes()]);
    vec![KeyRange::new(join(&[&start, &point_bytes(from)]), end)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::schema::meta_key;

    #[test]
    fn names_round_trip_and_sort_within_their_database_range() {
        for id in [0, 1, 15, 300] {
            for key in [&b""[..], b"k", b"\xff\xff\xff\xff\xff\xff\xff", b"__raft_proxy__:adoption"] {
                let name = name_of(id, key);
                assert_eq!(split_name(&name), (id, key));
                assert_eq!(is_prefixed(&name), id > 0);
                let place = meta_key(&name);
                for other in [0, 1, 15, 300] {
                    let is_in = |range: &KeyRange| {
                        range.lower <= place && range.upper.as_ref().is_none_or(|upper| place < *upper)
                    };
                    assert_eq!(ranges_from(other, Point(0)).iter().any(is_in), other == id);
                }
            }
        }
    }

    #[test]
    fn a_key_with_the_reserved_prefix_does_not_alias_another_database() {
        let stolen = name_of(3, b"k").to_vec();
        assert_ne!(*name_of(0, &stolen), *stolen);
    }
}
