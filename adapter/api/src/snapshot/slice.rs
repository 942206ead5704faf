//! The digests of a bounded range of keys, to compare replicas a slice at a time.
//!
//! Keys are taken by database and in hash order. Where a slice ends depends only on the content, so equal replicas give
//! equal slices.

use serde::{Deserialize, Serialize};

use super::transfer::{check_clock, step, walk_key};
use super::{ContentSink, DigestBuilder, Item};
use crate::error::StorageError;
use crate::keyspace::{Flow, Keyspace, Point};

/// A slice ends once it has this many keys.
pub const MAX_SLICE_KEYS: usize = 1 << 15;
/// A slice also ends once its content has about this many bytes. A key is never split.
pub const MAX_SLICE_WEIGHT: u64 = 16 << 20;
/// Longer keys are reported truncated.
pub const MAX_NAME_BYTES: usize = 100;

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
            builder.put(Item::Database(database))?;
            let (first, mut failed) = (if database == from.database { from.point } else { 0 }, Ok(()));
            let visited = keyspace.visit_keys(Point(first), &mut |Point(point), key, meta| {
                let at = SliceStart { database, point };
                let is_full = slice.keys.len() >= MAX_SLICE_KEYS || builder.weight() >= MAX_SLICE_WEIGHT;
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
            visited?;
            failed?;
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
