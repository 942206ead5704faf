//! The running hash of all applied log entries.
//!
//! Nodes with the same hash at an index have applied the same entries up to it. Log ids cannot show that: a node that
//! is started from an older copy may lead the same term twice. An entry's random seed stands for its commands.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use openraft::EntryPayload;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::types::Entry;

/// The maximum number of hashes kept.
const MAX_HASHES: usize = 1 << 16;
/// How many entries before its last one a node compares, for peers that lag.
const BACK: [u64; 6] = [32_768, 4096, 256, 16, 2, 0];

/// A hash that distinguishes an entry from any other.
pub(crate) fn fingerprint(entry: &Entry) -> u64 {
    chain(0, entry)
}

/// The hash after `entry`, from the one before it.
pub(crate) fn chain(before: u64, entry: &Entry) -> u64 {
    let (time, seed) = match &entry.payload {
        EntryPayload::Normal(batch) => (batch.now_ms(), batch.seed()),
        EntryPayload::Blank | EntryPayload::Membership(_) => (0, 0),
    };
    let id = entry.log_id;
    let fields = [id.index, id.leader_id.term, id.leader_id.node_id, time, seed].map(u64::to_le_bytes);
    xxh3_64_with_seed(fields.as_flattened(), before)
}

/// The hashes after the last applied entries.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    /// The index after that of the last hash.
    end: u64,
    hashes: VecDeque<u64>,
}

impl History {
    /// Notes the hashes of consecutive entries, the last of which has this index.
    pub(crate) fn note(&self, last: u64, hashes: &[u64]) {
        let mut recent = self.lock();
        if recent.end + hashes.len() as u64 != last + 1 {
            recent.hashes.clear();
        }
        recent.hashes.extend(hashes);
        recent.end = last + 1;
        let excess = recent.hashes.len().saturating_sub(MAX_HASHES);
        recent.hashes.drain(..excess);
    }

    /// The hash after an entry, if it is remembered.
    pub(crate) fn after(&self, index: u64) -> Option<u64> {
        let recent = self.lock();
        let back = usize::try_from(recent.end.checked_sub(index)?).ok()?;
        recent.hashes.get(recent.hashes.len().checked_sub(back)?).copied()
    }

    /// The indexes to compare at, ascending.
    pub(crate) fn to_compare(&self) -> Vec<u64> {
        let end = self.lock().end;
        BACK.iter().filter_map(|back| end.checked_sub(back + 1)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Recent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_found_by_index_and_forgotten_at_a_gap() {
        let history = History::default();
        history.note(11, &[100, 110]);
        history.note(12, &[120]);
        assert_eq!(
            [9, 10, 12, 13, 99].map(|index| history.after(index)),
            [None, Some(100), Some(120), None, None]
        );
        assert_eq!(history.to_compare(), [10, 12]);
        history.note(50, &[500]);
        assert_eq!([12, 49, 50].map(|index| history.after(index)), [None, None, Some(500)]);
    }

    #[test]
    fn the_oldest_hash_is_dropped_only_above_the_limit() {
        let (history, limit) = (History::default(), MAX_HASHES as u64);
        for index in 1..=limit + 1 {
            history.note(index, &[index]);
            assert_eq!(
                (history.after(1), history.after(index)),
                ((index <= limit).then_some(1), Some(index))
            );
        }
    }
}
