//! Computes the content digest incrementally.
//!
//! The digest is the wrapping sum of the XXH3-128 of each key's canonical encoding, so it does not depend on key order.
//! Outside database 0, the encoding starts with a reserved tag and the database number. The hashes of fields, members
//! and stream records are summed likewise. List elements and string bytes are hashed in order, as are the fields and
//! members of a collection that keeps its own order.

use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::{ContentSink, DATABASE, Digest, KeyHead};
use crate::error::StorageError;
use crate::keyspace::Order;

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
    pub(super) fn weight(&self) -> u64 {
        self.weight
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
    fn begin_database(&mut self, database: u8) -> Result<(), StorageError> {
        self.database = database;
        Ok(())
    }

    fn begin_key(&mut self, head: &KeyHead, key: &[u8]) -> Result<(), StorageError> {
        let KeyHead { kind, deadline, revision } = *head;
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
        Ok(())
    }

    fn keep_order(&mut self, order: Order) -> Result<(), StorageError> {
        self.key.update(&[order.code()]);
        self.is_ordered = true;
        Ok(())
    }

    fn string_chunk(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        self.key.update(piece);
        self.weight += piece.len() as u64;
        Ok(())
    }

    fn element(&mut self, element: &[u8]) -> Result<(), StorageError> {
        self.key.update(&(element.len() as u64).to_le_bytes());
        self.key.update(element);
        self.weight += ITEM_WEIGHT + element.len() as u64;
        self.items += 1;
        Ok(())
    }

    fn member(&mut self, member: &[u8]) -> Result<(), StorageError> {
        self.unordered_item(xxh3_128(member), member.len());
        Ok(())
    }

    fn scored(&mut self, member: &[u8], score: f64) -> Result<(), StorageError> {
        // Adding zero turns -0.0 into 0.0.
        self.unordered_item(pair(xxh3_128(member), (score + 0.0).to_bits().into()), member.len());
        Ok(())
    }

    fn field(&mut self, field: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.unordered_item(pair(xxh3_128(field), xxh3_128(value)), field.len() + value.len());
        Ok(())
    }

    fn timed_field(&mut self, field: &[u8], value: &[u8], deadline: u64) -> Result<(), StorageError> {
        self.unordered_item(
            pair(pair(xxh3_128(field), xxh3_128(value)), deadline.into()),
            field.len() + value.len(),
        );
        Ok(())
    }

    fn record(&mut self, name: &[u8], record: &[u8]) -> Result<(), StorageError> {
        self.field(name, record)
    }

    fn end_key(&mut self) -> Result<(), StorageError> {
        self.key.update(&self.unordered.to_le_bytes());
        self.key.update(&self.items.to_le_bytes());
        self.total = self.total.wrapping_add(self.key.digest128());
        Ok(())
    }
}

fn pair(left: u128, right: u128) -> u128 {
    let mut both = [0; 32];
    both[..16].copy_from_slice(&left.to_le_bytes());
    both[16..].copy_from_slice(&right.to_le_bytes());
    xxh3_128(&both)
}
