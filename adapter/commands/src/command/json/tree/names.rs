//! The index from an object's member names to their positions, by linear hashing: growth splits one bucket at a time.
//!
//! Positions are stable, because a new member is appended and the last member takes the place of a removed one.

use adapter_api::error::Outcome;
use serde::{Deserialize, Serialize};

use super::split::string_len;
use super::{decode, encode, item_ranges};
use crate::command::json::records::{Records, id_name};

/// The most members per bucket, on average.
const LOAD: usize = 128;

/// The hash of a name, and the position of its member.
type Entry = (u32, usize);

/// The index of one node. Its methods take the node's id. An empty bucket has no record.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Names {
    buckets: u32,
}

/// The hash of the quoted name at the start of an item.
fn hash(item: &[u8]) -> u32 {
    xxhash_rust::xxh3::xxh3_64(&item[..string_len(item)]) as u32
}

fn bucket_name(id: u64, bucket: u32) -> Vec<u8> {
    [&id_name(id)[..], &bucket.to_be_bytes()].concat()
}

/// Removes a bucket and returns its entries.
fn take(records: &mut Records<'_>, id: u64, bucket: u32) -> Outcome<Vec<Entry>> {
    records.remove(bucket_name(id, bucket))?.map_or(Ok(Vec::new()), |record| decode(&record))
}

fn put(records: &mut Records<'_>, id: u64, bucket: u32, entries: &[Entry]) {
    if !entries.is_empty() {
        records.put(bucket_name(id, bucket), encode(&entries));
    }
}

impl Names {
    /// An empty index with room for these items.
    pub(super) fn for_items(items: &[u8]) -> Self {
        Self { buckets: item_ranges(items).count().div_ceil(LOAD).max(1) as u32 }
    }

    /// Stores the index of a new node.
    pub(super) fn fill(self, records: &mut Records<'_>, id: u64, items: &[u8]) {
        let mut buckets = vec![Vec::new(); self.buckets as usize];
        for (position, item) in item_ranges(items).enumerate() {
            let hash = hash(&items[item]);
            buckets[self.bucket(hash) as usize].push((hash, position));
        }
        (0..).zip(&buckets).for_each(|(bucket, entries)| put(records, id, bucket, entries));
    }

    pub(super) fn clear(self, records: &mut Records<'_>, id: u64) -> Outcome<()> {
        (0..self.buckets).try_for_each(|bucket| take(records, id, bucket).map(drop))
    }

    /// The positions at which the member with a quoted name may be.
    pub(super) fn candidates(self, records: &mut Records<'_>, id: u64, name: &[u8]) -> Outcome<Vec<usize>> {
        let hash = hash(name);
        let Some(record) = records.get(&bucket_name(id, self.bucket(hash)))? else { return Ok(Vec::new()) };
        let entries: Vec<Entry> = decode(&record)?;
        Ok(entries.into_iter().filter(|entry| entry.0 == hash).map(|entry| entry.1).collect())
    }

    /// Records that an item has moved. No position means that it is new, or has been removed.
    pub(super) fn update(
        &mut self,
        records: &mut Records<'_>,
        id: u64,
        item: &[u8],
        (from, to): (Option<usize>, Option<usize>),
    ) -> Outcome<()> {
        let hash = hash(item);
        let mut entries = take(records, id, self.bucket(hash))?;
        entries.retain(|entry| Some(entry.1) != from);
        entries.extend(to.map(|position| (hash, position)));
        put(records, id, self.bucket(hash), &entries);
        if to.is_some_and(|position| position >= self.buckets as usize * LOAD) {
            self.grow(records, id)?;
        }
        Ok(())
    }

    fn grow(&mut self, records: &mut Records<'_>, id: u64) -> Outcome<()> {
        let (old, new) = (self.bucket(self.buckets), self.buckets);
        self.buckets += 1;
        let (moved, kept): (Vec<Entry>, Vec<Entry>) =
            take(records, id, old)?.into_iter().partition(|entry| self.bucket(entry.0) == new);
        put(records, id, old, &kept);
        put(records, id, new, &moved);
        Ok(())
    }

    fn bucket(self, hash: u32) -> u32 {
        let mask = self.buckets.next_power_of_two() - 1;
        if hash & mask < self.buckets { hash & mask } else { hash & (mask >> 1) }
    }
}
