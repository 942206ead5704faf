//! The [hashes of the effects](adapter::effect_hash) of recent log entries, and their comparison.
//!
//! A node keeps running sums of the hashes, so two nodes compare all entries that both remember with one number. Only if
//! that differs do they exchange the hash of each entry.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use adapter::effect_hash::BatchHash;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::verdict::Verdict;
use super::witnesses::Witnesses;
use crate::network::wire;
use crate::types::NodeId;

/// The entries whose hashes are remembered. With the sum before them, they fill 1 MiB.
const MAX_ENTRIES: usize = (1 << 17) - 1;
/// The memory for the hashes and names of single commands.
const MAX_COMMAND_BYTES: usize = 4 << 20;

/// A question about the entries of a range that the receiver remembers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Query {
    /// Answered by [`EffectLog::sum`].
    Sum(Range<u64>),
    /// Answered by [`EffectLog::hashes`].
    Hashes(Range<u64>),
    /// Answered by [`BatchHash::commands`] of the entry at this index.
    Commands(u64),
}

/// The hashes of consecutive entries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hashes {
    first: u64,
    hashes: Vec<u64>,
}

impl Hashes {
    fn at(&self, index: u64) -> Option<u64> {
        self.hashes.get(usize::try_from(index.checked_sub(self.first)?).ok()?).copied()
    }

    fn first_difference(&self, other: &Self) -> Option<u64> {
        let mut own = (self.first..=u64::MAX).zip(&self.hashes);
        own.find(|(index, hash)| other.at(*index).is_some_and(|theirs| theirs != **hash))
            .map(|(index, _)| index)
    }
}

/// The hashes of the last applied entries.
#[derive(Debug, Default)]
pub(crate) struct EffectLog(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    first: u64,
    /// The running sum before each entry from `first` on, and after the last.
    sums: VecDeque<u64>,
    batches: VecDeque<(u64, BatchHash)>,
    batch_bytes: usize,
}

impl Recent {
    fn range(&self) -> Range<u64> {
        self.first..self.first + self.sums.len().saturating_sub(1) as u64
    }

    fn overlap(&self, wanted: Range<u64>) -> Range<u64> {
        wanted.start.max(self.first)..wanted.end.min(self.range().end)
    }

    fn sum(&self, range: Range<u64>) -> u64 {
        let before = |index: u64| self.sums[(index - self.first) as usize];
        if range.is_empty() { 0 } else { before(range.end).wrapping_sub(before(range.start)) }
    }

    fn forget_before(&mut self, index: u64) {
        let count = index.min(self.range().end).saturating_sub(self.first);
        self.sums.drain(..count as usize);
        self.first += count;
    }

    fn batch(&self, index: u64) -> Option<&BatchHash> {
        self.batches.binary_search_by_key(&index, |(at, _)| *at).ok().map(|at| &self.batches[at].1)
    }
}

impl EffectLog {
    /// Adds a run that ends at `last`. `has_batch` has an item for each entry, and `batches` for each that is true.
    pub(crate) fn note(&self, last: u64, has_batch: &[bool], batches: Vec<BatchHash>) {
        let first = (last + 1).saturating_sub(has_batch.len() as u64);
        let (mut recent, mut batches) = (self.lock(), batches.into_iter());
        if recent.range().end != first || recent.sums.is_empty() {
            *recent = Recent { first, sums: VecDeque::from([0]), ..Recent::default() };
        }
        for (index, has_batch) in (first..).zip(has_batch) {
            let mut sum = recent.sums.back().copied().unwrap_or_default();
            if *has_batch && let Some(batch) = batches.next() {
                sum = sum.wrapping_add(xxh3_64_with_seed(&batch.hash.to_le_bytes(), index));
                recent.batch_bytes += batch.bytes();
                recent.batches.push_back((index, batch));
            }
            recent.forget_before((index + 1).saturating_sub(MAX_ENTRIES as u64));
            recent.sums.push_back(sum);
        }
        while recent.batch_bytes > MAX_COMMAND_BYTES
            && let Some((_, oldest)) = recent.batches.pop_front()
        {
            recent.batch_bytes -= oldest.bytes();
        }
    }

    /// Forgets the entries up to `index`, whose effects no longer say anything about the content.
    pub(crate) fn forget_upto(&self, index: u64) {
        self.lock().forget_before(index.saturating_add(1));
    }

    /// The entries that are remembered.
    pub(crate) fn range(&self) -> Range<u64> {
        self.lock().range()
    }

    /// The remembered part of a range, and one hash for all its entries.
    pub(crate) fn sum(&self, wanted: Range<u64>) -> (Range<u64>, u64) {
        let recent = self.lock();
        let range = recent.overlap(wanted);
        (range.clone(), recent.sum(range))
    }

    /// The hash of each remembered entry of a range.
    pub(crate) fn hashes(&self, wanted: Range<u64>) -> Hashes {
        let recent = self.lock();
        let range = recent.overlap(wanted);
        Hashes { first: range.start, hashes: range.map(|index| recent.sum(index..index + 1)).collect() }
    }

    /// The entries to compare. The oldest are left out if they may be forgotten before the answer arrives.
    pub(crate) fn to_compare(&self) -> Range<u64> {
        let Range { start, end } = self.range();
        start.max(end.saturating_sub(MAX_ENTRIES as u64 * 3 / 4))..end
    }

    /// The name of the first command of an entry whose hash differs from a peer's.
    pub(crate) fn differing_command(&self, index: u64, theirs: &[u16]) -> Option<&'static str> {
        self.lock().batch(index)?.first_difference(theirs)
    }

    pub(crate) fn answer(&self, query: Query) -> Vec<u8> {
        match query {
            Query::Sum(range) => wire::encode(&self.sum(range)),
            Query::Hashes(range) => wire::encode(&self.hashes(range)),
            Query::Commands(index) => {
                wire::encode(&self.lock().batch(index).map_or(&[][..], |batch| &batch.commands))
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Recent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The verdict on `node`. A majority counts only if its members agree on every entry that they share. A node that is
/// part of a majority is [`Verdict::Equal`]: the other one reports itself.
pub(crate) fn judge(node: NodeId, all: &BTreeMap<NodeId, Hashes>, witnesses: &Witnesses) -> Verdict {
    let Some(own) = all.get(&node) else { return Verdict::Equal };
    let agreeing = |with: &Hashes, index: u64| -> Vec<NodeId> {
        let agrees = |other: &Hashes| other.at(index).is_some() && with.first_difference(other).is_none();
        all.iter().filter(|(_, other)| agrees(other)).map(|(id, _)| *id).collect()
    };
    let (mut first, mut with) = (u64::MAX, Vec::new());
    for (peer, theirs) in all {
        let Some(index) = own.first_difference(theirs) else { continue };
        let by = agreeing(theirs, index);
        if witnesses.are_majority(&by) {
            return Verdict::Outvoted { index, by };
        }
        if !witnesses.are_majority(&agreeing(own, index)) {
            first = first.min(index);
            with.push(*peer);
        }
    }
    if with.is_empty() { Verdict::Equal } else { Verdict::Disputed { index: first, with } }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of the entries in `range`, of which `wrong` have other effects.
    fn log(range: Range<u64>, wrong: &[u64]) -> EffectLog {
        let log = EffectLog::default();
        for index in range {
            let mut batch = BatchHash::default();
            batch.hash = wrong.contains(&index).into();
            log.note(index, &[true], vec![batch]);
        }
        log
    }

    /// The verdict on the first of three voters.
    fn judged(logs: &[EffectLog]) -> Verdict {
        let all = (1..).zip(logs).map(|(id, log)| (id, log.hashes(0..u64::MAX))).collect();
        judge(1, &all, &Witnesses::except(3, &[]))
    }

    #[test]
    fn sums_compare_the_entries_that_both_remember() {
        let (range, sum) = log(5..30, &[25]).sum(0..20);
        assert_eq!(log(0..20, &[4]).sum(range.clone()), (5..20, sum));
        for wrong in [5, 19] {
            assert_ne!(log(0..20, &[wrong]).sum(range.clone()).1, sum);
        }
        assert!(log(30..40, &[]).sum(0..20).0.is_empty());
    }

    #[test]
    fn only_a_majority_that_agrees_throughout_outvotes_a_node() {
        let sound = || log(0..20, &[]);
        let outvoted = Verdict::Outvoted { index: 7, by: vec![2, 3] };
        assert_eq!(judged(&[log(0..20, &[7, 9]), sound(), log(7..8, &[])]), outvoted);
        assert_eq!(judged(&[sound(), log(0..20, &[7]), sound()]), Verdict::Equal);
        let disputed = |with: &[NodeId]| Verdict::Disputed { index: 7, with: with.to_vec() };
        assert_eq!(judged(&[log(0..20, &[7]), sound()]), disputed(&[2]));
        assert_eq!(judged(&[log(0..20, &[7]), sound(), log(8..20, &[])]), disputed(&[2]));
        assert_eq!(judged(&[7, 8, 9].map(|wrong| log(0..20, &[wrong]))), disputed(&[2, 3]));
    }

    #[test]
    fn both_sides_report_a_dispute_if_the_majority_needs_a_copy() {
        let all = (1..).zip([7, 8, 8]).map(|(id, wrong)| (id, log(0..9, &[wrong]).hashes(0..9))).collect();
        for (node, with) in [(1, vec![2, 3]), (2, vec![1]), (3, vec![1])] {
            assert_eq!(judge(node, &all, &Witnesses::except(3, &[3])), Verdict::Disputed { index: 7, with });
        }
    }

    #[test]
    fn the_memory_is_bounded_and_a_gap_starts_over() {
        let most = MAX_ENTRIES as u64;
        for (entries, first) in [(most - 1, 0), (most, 0), (most + 1, 1)] {
            let log = log(0..entries, &[]);
            assert_eq!(log.range(), first..entries);
            assert!(log.lock().batch_bytes <= MAX_COMMAND_BYTES);
            log.note(entries + 2, &[false; 2], Vec::new());
            assert_eq!(log.range(), entries + 1..entries + 3);
        }
    }
}
