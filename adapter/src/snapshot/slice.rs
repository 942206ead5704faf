//! The digests of a bounded range of keys, to compare replicas a slice at a time.
//!
//! Keys are taken by database and in hash order. Where a slice ends depends only on the content, so equal replicas give
//! equal slices.

use serde::{Deserialize, Serialize};

use super::transfer::{check_clock, step, storage, walk_key};
use super::{ContentSink, DigestBuilder};
use crate::error::StorageError;
use crate::keyspace::{Flow, Keyspace, Point};

/// A slice ends once it has this many keys, or this weight. A key is never split.
const MAX_KEYS: usize = 1 << 15;
const MAX_WEIGHT: u64 = 16 << 20;
/// Longer keys are reported truncated.
const MAX_NAME_BYTES: usize = 100;

/// A position in the order of all keys. The default is the beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SliceStart {
    /// The number of the database.
    pub database: u8,
    /// A [`Point`] in it.
    pub point: u64,
}

/// The digest of one key, with its value, expiry time and revision.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyDigest {
    /// The key's position.
    pub at: SliceStart,
    /// The key, truncated if it is long.
    pub name: Vec<u8>,
    /// The digest.
    pub digest: u64,
}

/// The digests of consecutive keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slice {
    /// The keys, in order.
    pub keys: Vec<KeyDigest>,
    /// Where the next slice starts. `None` after the last one.
    pub next: Option<SliceStart>,
}

impl Slice {
    /// Reads the slice that starts at `from`. The keyspace's clock must be 0.
    pub fn of(keyspace: &dyn Keyspace, from: SliceStart) -> Result<Self, StorageError> {
        check_clock(keyspace)?;
        let (mut slice, mut builder) = (Self::default(), DigestBuilder::default());
        for database in from.database..=u8::MAX {
            keyspace.select(database);
            builder.begin_database(database)?;
            let (first, mut failed) = (if database == from.database { from.point } else { 0 }, Ok(()));
            let visited = keyspace.visit_keys(Point(first), &mut |Point(point), key, meta| {
                let at = SliceStart { database, point };
                let is_full = slice.keys.len() >= MAX_KEYS || builder.weight() >= MAX_WEIGHT;
                if is_full && slice.keys.last().is_some_and(|last| last.at != at) {
                    slice.next = Some(at);
                    return Flow::Break(());
                }
                let before = builder.digest().0;
                let walked = walk_key(keyspace, key, meta, &mut builder);
                let digest = builder.digest().0.wrapping_sub(before) as u64;
                slice.keys.push(KeyDigest {
                    at,
                    name: key[..key.len().min(MAX_NAME_BYTES)].to_vec(),
                    digest,
                });
                step(&mut failed, walked)
            });
            visited.map_err(storage).and(failed)?;
            if slice.next.is_some() {
                break;
            }
        }
        Ok(slice)
    }

    /// The digest of all its keys.
    pub fn digest(&self) -> u64 {
        self.keys.iter().fold(0, |sum, key| sum.wrapping_add(key.digest))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::*;
    use crate::keyspace::KeyspaceMut;
    use crate::memory::MemoryKeyspace;
    use crate::snapshot::digest_keyspace;

    /// The number of keys in each slice, after checking that the slices add up to the whole content.
    fn lengths(keys: usize, value_bytes: u64) -> Vec<usize> {
        let mut keyspace = MemoryKeyspace::new(0);
        for key in 0..keys {
            keyspace.select([0, 3, u8::MAX][key % 3]);
            keyspace.string_put(&key.to_le_bytes(), &vec![1; value_bytes as usize], None).unwrap();
        }
        let read = |from| Slice::of(&keyspace, from).unwrap();
        let slices: Vec<_> =
            std::iter::successors(Some(read(SliceStart::default())), |last| last.next.map(read)).collect();
        let sum = slices.iter().map(Slice::digest).fold(0, u64::wrapping_add);
        assert_eq!(sum, digest_keyspace(&keyspace).unwrap().0 as u64);
        slices.iter().map(|slice| slice.keys.len()).collect()
    }

    #[test]
    fn slices_cover_every_key_once_on_both_sides_of_their_limits() {
        assert_eq!(lengths(0, 0), [0]);
        assert_eq!(lengths(MAX_KEYS - 1, 1), [MAX_KEYS - 1]);
        assert_eq!(lengths(MAX_KEYS, 1), [MAX_KEYS]);
        assert_eq!(lengths(MAX_KEYS + 1, 1), [MAX_KEYS, 1]);
        assert_eq!(lengths(2, MAX_WEIGHT - 1), [2]);
        assert_eq!(lengths(2, MAX_WEIGHT), [1, 1]);
        assert_eq!(lengths(2, MAX_WEIGHT + 1), [1, 1]);
    }
}
