//! The cache of values that were fetched from Kiwi or flushed to it.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::embedded::offload::remote::{Part, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;

/// Approximate overhead of a cache entry, bytes.
const OVERHEAD: usize = 160;
/// The limits on the size and the age of pinned values.
const MAX_PINNED_BYTES: u64 = 32 << 20;
const PIN_TIME: Duration = Duration::from_secs(10);

type Values = HashMap<ValueId, (ValuePointer, Bytes)>;

/// Values that are about to be needed, and that the cache might evict first.
#[derive(Default)]
struct Pinned {
    values: Values,
    /// When each value was pinned, and its weight. Oldest first.
    queue: VecDeque<(Instant, ValueId, u64)>,
    bytes: u64,
}

impl Pinned {
    fn trim(&mut self) {
        while let Some((_, id, weight)) =
            self.queue.pop_front_if(|(at, ..)| self.bytes > MAX_PINNED_BYTES || at.elapsed() > PIN_TIME)
        {
            self.values.remove(&id);
            self.bytes -= weight;
        }
    }
}
/// Recently used values by id. A hit counts only if the cached pointer is the one looked for.
pub(super) struct ValueCache {
    values: Option<Cache<ValueId, (ValuePointer, Bytes), Weight>>,
    pinned: Mutex<Pinned>,
    hits: AtomicU64,
    misses: AtomicU64,
}

#[derive(Clone)]
struct Weight;

impl Weighter<ValueId, (ValuePointer, Bytes)> for Weight {
    fn weight(&self, id: &ValueId, (_, value): &(ValuePointer, Bytes)) -> u64 {
        let field = if let Part::Field(_, field) = &id.part { field.len() } else { 0 };
        (id.key.len() + field + value.len() + OVERHEAD) as u64
    }
}

impl ValueCache {
    /// A cache of this capacity; zero disables it.
    pub(super) fn new(bytes: usize) -> Self {
        let values = (bytes > 0).then(|| Cache::with_weighter(bytes / 256, bytes as u64, Weight));
        Self { values, pinned: Mutex::default(), hits: AtomicU64::new(0), misses: AtomicU64::new(0) }
    }

    pub(super) fn get(&self, id: &ValueId, pointer: ValuePointer) -> Option<Bytes> {
        let found = self.peek(id, pointer);
        let counter = if found.is_some() { &self.hits } else { &self.misses };
        counter.fetch_add(self.values.is_some().into(), Ordering::Relaxed);
        found
    }

    /// As [`Self::get`], without counting a hit or a miss.
    pub(super) fn peek(&self, id: &ValueId, pointer: ValuePointer) -> Option<Bytes> {
        let matching = |(known, value): (ValuePointer, Bytes)| (known == pointer).then_some(value);
        let cached = self.values.as_ref().and_then(|values| values.get(id)).and_then(matching);
        cached.or_else(|| self.pinned.lock().values.get(id).cloned().and_then(matching))
    }

    /// Keeps values for a few seconds, even if the cache is full or disabled.
    pub(super) fn pin(&self, values: Values) {
        let (mut pinned, now) = (self.pinned.lock(), Instant::now());
        for (id, (pointer, value)) in values {
            // Copied: a slice would keep the whole reply in memory.
            let value = (pointer, Bytes::copy_from_slice(&value));
            let weight = Weight.weight(&id, &value);
            pinned.bytes += weight;
            pinned.queue.push_back((now, id.clone(), weight));
            pinned.values.insert(id, value);
            pinned.trim();
        }
    }

    /// Frees the values that have been pinned for too long.
    pub(super) fn unpin_expired(&self) {
        self.pinned.lock().trim();
    }

    pub(super) fn capacity(&self) -> u64 {
        self.values.as_ref().map_or(0, Cache::capacity)
    }

    /// Whether more than a quarter of the capacity is free.
    pub(super) fn has_room(&self) -> bool {
        self.values.as_ref().is_some_and(|values| values.weight() < values.capacity() / 4 * 3)
    }

    pub(super) fn put(&self, id: ValueId, pointer: ValuePointer, value: Bytes) {
        if let Some(values) = &self.values {
            values.insert(id, (pointer, value));
        }
    }

    /// Hits, misses and bytes.
    pub(super) fn counts(&self) -> (u64, u64, u64) {
        let bytes = self.values.as_ref().map_or(0, Cache::weight);
        (self.hits.load(Ordering::Relaxed), self.misses.load(Ordering::Relaxed), bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_disabled_cache_pins_values_up_to_the_limit() {
        let is_kept = |weight: u64| {
            let (cache, value) = (ValueCache::new(0), Bytes::from(vec![0; weight as usize - OVERHEAD]));
            let (id, pointer) =
                (ValueId { key: Bytes::new(), part: Part::String }, ValuePointer { len: 1, hash: 1 });
            cache.pin(Values::from([(id.clone(), (pointer, value))]));
            assert!(cache.peek(&id, ValuePointer { hash: 2, ..pointer }).is_none());
            cache.peek(&id, pointer).is_some()
        };
        assert_eq!(around(MAX_PINNED_BYTES).map(is_kept), [true, true, false]);
    }
}
