//! How much is read ahead.

/// A limit on a number of keys, rows or values, and on their bytes.
#[derive(Clone, Copy)]
pub(crate) struct Window {
    pub(crate) count: u64,
    pub(crate) bytes: u64,
}

/// The keys or values that are read ahead at first, and their growth per round.
pub(crate) const FIRST_WINDOW: u64 = 16;
pub(super) const GROWTH: u64 = 8;
/// Values that are read ahead across commands take at most one part in this many of the cache, which would otherwise
/// evict them before their first use.
pub(crate) const CACHE_PARTS: u64 = 64;
/// The block cache that each hint needs, so that its block stays there until it is used.
pub(crate) const CACHE_PER_HINT: usize = 8 * 1024;

impl Window {
    /// The values of one round of fetches from Kiwi.
    pub(crate) const ROUND: Self = Self { count: 16 * 1024, bytes: 16 << 20 };
    /// The keys of a series within a command or run.
    pub(crate) const SERIES: Self = Self { count: 4096, ..Self::ROUND };
    /// The same across commands. It is small because a single reply waits for it.
    pub(crate) const CLIENT_SERIES: Self = Self { count: 256, bytes: 512 << 10 };
    /// One fetch that warms the value cache. Clients' fetches wait for one of these at most.
    pub(crate) const WARM_UP: Self = Self { count: 1024, bytes: 512 << 10 };
    /// The values that follow a missing one in a full scan.
    pub(crate) const FULL_SCAN: Self = Self { count: 4096, bytes: 4 << 20 };
    /// The hints that one miss on a slow disk loads, and the memory of one list of hints.
    pub(crate) const HINTS: Self = Self { count: 1024, bytes: 16 << 20 };
    /// One load of a range from a slow disk.
    pub(crate) const RANGE: Self = Self { count: u64::MAX, bytes: 256 << 10 };
    /// One scan of a list that a run drains.
    pub(crate) const POPS: Self = Self { count: 256, bytes: 64 << 10 };

    /// [`Self::CLIENT_SERIES`] for a value cache of this size.
    pub(crate) fn client_series(cache_bytes: u64) -> Self {
        Self { bytes: Self::CLIENT_SERIES.bytes.min(cache_bytes / CACHE_PARTS), ..Self::CLIENT_SERIES }
    }

    /// The hints that one miss loads into a block cache of this size.
    pub(crate) fn hints(cache_bytes: usize) -> usize {
        (cache_bytes / CACHE_PER_HINT).min(Self::HINTS.count as usize)
    }

    pub(crate) fn at_most(self, count: u64) -> Self {
        Self { count: self.count.min(count), ..self }
    }

    /// The share of one of `keys` keys, whose values have about `len` bytes each.
    pub(crate) fn share(self, keys: usize, len: u64) -> Self {
        let bytes = self.bytes / keys as u64;
        Self { bytes, ..self }.at_most(bytes / len.max(1))
    }

    /// How many of the first values with these lengths fit. The first always does.
    pub(crate) fn fitting(self, lens: impl Iterator<Item = u64>) -> usize {
        let left = |left: &mut u64, len| left.checked_sub(len).map(|rest| *left = rest);
        lens.take(self.count as usize).scan(self.bytes, left).count().max(1)
    }

    /// Deducts a row or value that has been read.
    pub(crate) fn spend(&mut self, len: u64) {
        *self = Self { count: self.count.saturating_sub(1), bytes: self.bytes.saturating_sub(len) };
    }

    pub(crate) fn is_spent(self) -> bool {
        self.count == 0 || self.bytes == 0
    }
}
