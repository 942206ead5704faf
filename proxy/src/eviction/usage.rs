//! Tracks the recency and frequency of key accesses, by hash, in bounded memory.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Instant;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The capacity of the ring buffer of accesses between two reports.
const RECENT: usize = 16 * 1024;
/// The number of keys per generation. A full table has 2^19 slots of 25 bytes.
const GENERATION: usize = 450_000;
/// The half-life of access counts, in seconds.
const HALF_LIFE: u64 = 300;

pub(super) fn hash(database: u8, key: &[u8]) -> u64 {
    xxh3_64_with_seed(key, database.into())
}

/// The expected value of Redis's probabilistic counter after `count` accesses, with `lfu-log-factor 10`. It starts at 5,
/// and step `n` takes `10 n + 1` accesses.
pub(super) fn logarithmic(count: u32) -> u8 {
    u8::try_from(5 + (4 + (16 + 20 * u64::from(count)).isqrt()) / 10).unwrap_or(u8::MAX)
}

/// Local key accesses since the last report. Lock-free; an access that races with a report may be lost.
#[derive(Default)]
pub(super) struct Recent {
    hashes: OnceLock<Box<[AtomicU64]>>,
    count: AtomicUsize,
}

impl Recent {
    pub(super) fn push(&self, hash: u64) {
        let hashes = self.hashes.get_or_init(|| (0..RECENT).map(|_| AtomicU64::new(0)).collect());
        hashes[self.count.fetch_add(1, Relaxed) % RECENT].store(hash, Relaxed);
    }

    /// Drains the buffer into a report of eight bytes per hash.
    pub(super) fn take(&self) -> Vec<u8> {
        let used = self.hashes.get().into_iter().flatten().take(self.count.swap(0, Relaxed));
        used.map(|hash| hash.swap(0, Relaxed)).filter(|hash| *hash != 0).flat_map(u64::to_le_bytes).collect()
    }
}

#[derive(Clone, Copy, Default)]
struct Entry {
    /// The log index at the last use, which compares with revisions.
    index: u64,
    count: u32,
    /// The half-life period of the last access.
    period: u32,
}

impl Entry {
    fn count_in(&self, period: u32) -> u32 {
        self.count.checked_shr(period.saturating_sub(self.period)).unwrap_or(0)
    }
}

/// The uses on all nodes. When the newer generation is full, the older one is forgotten.
pub(super) struct Usage {
    newer: HashMap<u64, Entry>,
    older: HashMap<u64, Entry>,
    began: Instant,
}

impl Default for Usage {
    fn default() -> Self {
        Self { newer: HashMap::new(), older: HashMap::new(), began: Instant::now() }
    }
}

impl Usage {
    fn period(&self) -> u32 {
        (self.began.elapsed().as_secs() / HALF_LIFE) as u32
    }

    /// How many entries there are. A key may be in both generations.
    pub(super) fn entries(&self) -> usize {
        self.newer.len() + self.older.len()
    }

    /// Counts the uses of a [report](Recent::take), which arrives at a log index.
    pub(super) fn record(&mut self, hashes: &[u8], index: u64) {
        let period = self.period();
        for hash in hashes.as_chunks().0.iter().copied().map(u64::from_le_bytes) {
            if self.newer.len() >= GENERATION {
                std::mem::swap(&mut self.newer, &mut self.older);
                self.newer.clear();
            }
            let entry =
                self.newer.entry(hash).or_insert_with(|| self.older.get(&hash).copied().unwrap_or_default());
            *entry = Entry { index, count: entry.count_in(period).saturating_add(1), period };
        }
    }

    /// The log index at a key's last use, and the decayed count of its uses; zeros if it is not remembered.
    pub(super) fn of(&self, hash: u64) -> (u64, u32) {
        let entry = self.newer.get(&hash).or_else(|| self.older.get(&hash));
        entry.map_or((0, 0), |entry| (entry.index, entry.count_in(self.period())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded_and_keys_in_use_are_remembered() {
        let (recent, mut usage) = (Recent::default(), Usage::default());
        recent.push(1);
        let mut next = 10;
        for index in 1..=60 {
            recent.push(2);
            usage.record(&recent.take(), index);
            (next..next + 20_000).for_each(|hash| recent.push(hash));
            next += 20_000;
            let report = recent.take();
            assert_eq!(report.len(), 8 * RECENT);
            usage.record(&report, index);
        }
        assert_eq!((usage.of(1), usage.of(2)), ((0, 0), (60, 60)));
        assert!(usage.newer.capacity() < 1 << 19 && usage.older.capacity() < 1 << 19);
    }

    #[test]
    fn frequency_has_the_scale_of_redis() {
        assert_eq!([0, 1, 11, 12, 1000, 100_000, u32::MAX].map(logarithmic), [5, 6, 6, 7, 19, 146, 255]);
    }

    #[test]
    fn counts_are_halved_in_each_period() {
        let entry = Entry { index: 0, count: 100, period: 3 };
        assert_eq!([3, 4, 6, 99].map(|period| entry.count_in(period)), [100, 50, 12, 0]);
    }

    #[test]
    fn full_ring_buffer_overwrites_the_oldest_access() {
        for n in RECENT - 1..=RECENT + 1 {
            let recent = Recent::default();
            (1..=n as u64).for_each(|hash| recent.push(hash));
            let report = recent.take();
            assert_eq!(report.len(), 8 * n.min(RECENT));
            assert_eq!(report.starts_with(&1_u64.to_le_bytes()), n <= RECENT, "{n}");
        }
    }

    #[test]
    fn full_generation_is_rotated_without_losing_keys() {
        let mut usage = Usage::default();
        usage.record(&(1..GENERATION as u64 - 1).flat_map(u64::to_le_bytes).collect::<Vec<_>>(), 7);
        for n in GENERATION - 1..=GENERATION + 1 {
            usage.record(&(n as u64).to_le_bytes(), 7);
            assert_eq!((usage.entries(), usage.older.is_empty()), (n, n <= GENERATION));
            assert_eq!((usage.of(1).0, usage.of(n as u64).0), (7, 7));
        }
    }
}
