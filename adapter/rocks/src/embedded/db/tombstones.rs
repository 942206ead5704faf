//! Bounds the cost that tombstones add to later operations.
//!
//! RocksDB deletes by writing tombstones. Reads must skip them, and the entries that they cover, until a flush or
//! compaction drops both. In a memtable that never fills they accumulate without bound: a thousand `FLUSHALL`s on a few
//! keys would leave a thousand range tombstones for every read to check. Therefore:
//!
//! - A family that has not been written since it was cleared is not cleared again ([`Tombstones::occupied`]).
//! - A clear uses fixed bounds and needs no scan. RocksDB stores range tombstones with equal bounds as one fragment
//!   with several sequence numbers, but splits overlapping ones at every bound.
//! - The memtables are flushed when they hold too many range tombstones or covered entries ([`Tombstones::is_due`]).
//!   Range tombstones are used only for many entries, so the flushes are amortized over the earlier writes.
//! - The scan for expired keys starts at a lower bound on the live deadlines, after the deleted ones
//!   ([`Tombstones::first_deadline`]).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::embedded::db::schema::Family;

/// Range tombstones in the write buffer of a family at which the buffers are flushed.
const MAX_RANGE_TOMBSTONES: u64 = 128;
/// Clearing a family with this many memtable entries triggers a flush by itself.
const MAX_COVERED_ENTRIES: u64 = 64 * 1024;

/// The tombstone bookkeeping of a store.
pub(crate) struct Tombstones {
    /// Whether a family may have content. Valid only for families that are written solely by the apply path.
    occupied: [AtomicBool; Family::ALL.len()],
    /// The weighted number of range tombstones in each family since the last flush.
    ranges: [AtomicU64; Family::ALL.len()],
    /// A lower bound on all deadlines. Changed only under the commit lock, shared or exclusive.
    first_deadline: AtomicU64,
}

impl Default for Tombstones {
    /// Assumes nothing about the store's content.
    fn default() -> Self {
        Self {
            occupied: std::array::from_fn(|_| AtomicBool::new(true)),
            ranges: std::array::from_fn(|_| AtomicU64::new(0)),
            first_deadline: AtomicU64::new(0),
        }
    }
}

impl Tombstones {
    /// Records a put into a family.
    pub(crate) fn occupy(&self, family: Family) {
        self.occupied[family as usize].store(true, Ordering::Release);
    }

    /// Records that a family is cleared. Returns whether it may have had content.
    pub(crate) fn vacate(&self, family: Family) -> bool {
        self.occupied[family as usize].swap(false, Ordering::AcqRel)
    }

    /// Marks every family as occupied, because a failed write leaves occupancy unknown.
    pub(crate) fn forget(&self) {
        Family::ALL.into_iter().for_each(|family| self.occupy(family));
    }

    /// Counts a range tombstone, weighted by the number of memtable entries that it covers. Pass 0 if they are few.
    pub(crate) fn add_range(&self, family: Family, covered: u64) {
        let weight = 1 + covered * MAX_RANGE_TOMBSTONES / MAX_COVERED_ENTRIES;
        self.ranges[family as usize].fetch_add(weight, Ordering::AcqRel);
    }

    /// Whether the memtables should be flushed. Returning true resets the counts.
    pub(crate) fn is_due(&self) -> bool {
        let is_due = self.ranges.iter().any(|count| count.load(Ordering::Acquire) >= MAX_RANGE_TOMBSTONES);
        if is_due {
            self.flushed();
        }
        is_due
    }

    /// Resets the counts after a flush.
    pub(crate) fn flushed(&self) {
        self.ranges.iter().for_each(|count| count.store(0, Ordering::Release));
    }

    /// An upper bound on the range tombstones in any one memtable.
    #[cfg(test)]
    pub(crate) fn most(&self) -> u64 {
        self.ranges.iter().map(|count| count.load(Ordering::Acquire)).max().unwrap_or(0)
    }

    /// Lowers the bound for a newly committed deadline. The caller must hold the commit lock exclusively.
    pub(crate) fn add_deadline(&self, deadline: u64) {
        self.first_deadline.fetch_min(deadline, Ordering::AcqRel);
    }

    /// A lower bound on all deadlines.
    pub(crate) fn first_deadline(&self) -> u64 {
        self.first_deadline.load(Ordering::Acquire)
    }

    /// Raises the bound after a scan found no earlier deadline. The caller must have held the shared commit lock since
    /// before the scan.
    pub(crate) fn none_before(&self, deadline: u64) {
        self.first_deadline.fetch_max(deadline, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_new_deadline_lowers_the_bound_that_a_scan_raised() {
        let tombstones = Tombstones::default();
        tombstones.none_before(100);
        tombstones.none_before(200);
        assert_eq!(tombstones.first_deadline(), 200);
        tombstones.add_deadline(50);
        assert_eq!(tombstones.first_deadline(), 50);
    }

    #[test]
    fn a_clear_over_many_entries_is_due_for_a_flush_at_once() {
        let tombstones = Tombstones::default();
        tombstones.add_range(Family::Meta, 10);
        assert!(!tombstones.is_due());
        tombstones.add_range(Family::Meta, MAX_COVERED_ENTRIES);
        assert!(tombstones.is_due());
        assert!(!tombstones.is_due(), "once");
    }

    #[test]
    fn a_family_is_cleared_once_until_something_is_put_into_it() {
        let tombstones = Tombstones::default();
        assert!(tombstones.vacate(Family::Fields));
        assert!(!tombstones.vacate(Family::Fields));
        tombstones.occupy(Family::Fields);
        assert!(tombstones.vacate(Family::Fields));
    }

    #[test]
    fn range_tombstones_trigger_a_flush_from_their_thresholds() {
        let is_due = |ranges: u64, covered| {
            let tombstones = Tombstones::default();
            (0..ranges).for_each(|_| tombstones.add_range(Family::Meta, covered));
            tombstones.is_due()
        };
        assert_eq!(around(MAX_RANGE_TOMBSTONES).map(|ranges| is_due(ranges, 0)), [false, true, true]);
        // The tombstone itself has the weight of one range.
        let covered = MAX_COVERED_ENTRIES - MAX_COVERED_ENTRIES / MAX_RANGE_TOMBSTONES;
        assert_eq!(around(covered).map(|covered| is_due(1, covered)), [false, true, true]);
    }
}
