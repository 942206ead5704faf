//! Computes the content digest incrementally.
//!
//! The digest is the wrapping sum of the XXH3-128 of each key's canonical encoding, so it does not depend on key order.
//! Outside database 0, the encoding starts with a reserved tag and the database number. The hashes of fields, members
//! and stream records are summed likewise. List elements and string bytes are hashed in order, as are the fields and
//! members of a collection that keeps its own order.

use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::{ContentSink, DATABASE, Digest, Item, KeyHead};
use crate::error::StorageError;

/// What an item weighs in addition to its bytes.
const ITEM_WEIGHT: u64 = 64;

/// A sink that computes a [`Digest`]. Its methods never fail.
#[derive(Default)]
pub struct DigestBuilder {
    database: u8,
    total: u128,
    key: Xxh3,
    unordered: u128,
    is_ordered: bool,
    items: u64,
    weight: u64,
}

impl DigestBuilder {
    /// The digest of all completed keys.
    pub fn digest(&self) -> Digest {
        Digest(self.total)
    }

    /// A measure of the content so far that is the same on every storage: its bytes, and an overhead for each item.
    pub fn weight(&self) -> u64 {
        self.weight
    }

    fn start_key(&mut self, KeyHead { kind, deadline, revision }: KeyHead, key: &[u8]) {
        self.key.reset();
        if self.database > 0 {
            self.key.update(&[DATABASE, self.database]);
        }
        self.key.update(&[kind.code(), u8::from(deadline.is_some())]);
        self.key.update(&deadline.unwrap_or_default().to_le_bytes());
        self.key.update(&(key.len() as u64).to_le_bytes());
        self.key.update(key);
        // Revision 0 is omitted, so that digests in snapshots without revisions stay valid.
        if revision > 0 {
            self.key.update(&revision.to_le_bytes());
        }
        (self.unordered, self.is_ordered, self.items) = (0, false, 0);
    }

    fn unordered_item(&mut self, hash: u128, bytes: usize) {
        self.weight += ITEM_WEIGHT + bytes as u64;
        if self.is_ordered {
            self.key.update(&hash.to_le_bytes());
        } else {
            self.unordered = self.unordered.wrapping_add(hash);
        }
        self.items += 1;
    }
}

impl ContentSink for DigestBuilder {
    fn put(&mut self, item: Item<'_>) -> Result<(), StorageError> {
        match item {
            Item::Database(database) => self.database = database,
            Item::Key { head, key } => self.start_key(head, key),
            Item::Order(order) => {
                self.key.update(&[order.code()]);
                self.is_ordered = true;
            }
            Item::Chunk(chunk) => {
                self.key.update(chunk);
                self.weight += chunk.len() as u64;
            }
            Item::Element(element) => {
                self.key.update(&(element.len() as u64).to_le_bytes());
                self.key.update(element);
                self.weight += ITEM_WEIGHT + element.len() as u64;
                self.items += 1;
            }
            Item::Member(member) => self.unordered_item(xxh3_128(member), member.len()),
            Item::Scored(member, score) => {
                // Adding zero turns -0.0 into 0.0.
                self.unordered_item(pair(xxh3_128(member), (score + 0.0).to_bits().into()), member.len());
            }
            Item::Field(name, value) | Item::Record(name, value) => {
                self.unordered_item(pair(xxh3_128(name), xxh3_128(value)), name.len() + value.len());
            }
            Item::TimedField(field, value, deadline) => {
                let hash = pair(pair(xxh3_128(field), xxh3_128(value)), deadline.into());
                self.unordered_item(hash, field.len() + value.len());
            }
            Item::EndKey => {
                self.key.update(&self.unordered.to_le_bytes());
                self.key.update(&self.items.to_le_bytes());
                self.total = self.total.wrapping_add(self.key.digest128());
            }
            Item::End(_) => {}
        }
        Ok(())
    }
}

fn pair(left: u128, right: u128) -> u128 {
    let mut both = [0; 32];
    both[..16].copy_from_slice(&left.to_le_bytes());
    both[16..].copy_from_slice(&right.to_le_bytes());
    xxh3_128(&both)
}
