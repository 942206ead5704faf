//! Recent values of the running digest of scripts ([`adapter::running_digest`]) by log index, so that nodes at
//! different applied indexes can compare them.
//!
//! The digest is known at the end of each apply run, and stays constant until the next run with scripts. Run boundaries
//! differ between nodes, but every node ends a run at each multiple of [`DIGEST_INTERVAL`].

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use adapter::{Adapter, running_digest};

/// Every node ends a run at each multiple of this index.
pub(super) const DIGEST_INTERVAL: u64 = 256;
/// The maximum number of spans kept.
const MAX_SPANS: usize = 4096;
/// The spans that nodes compare, counted back from the newest.
const BACK: [usize; 6] = [0, 1, 7, 31, 127, 1023];

/// The recent history of the running digest.
#[derive(Debug, Default)]
pub(crate) struct Digests {
    spans: Mutex<VecDeque<Span>>,
}

/// An inclusive range of indexes with the same digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    first: u64,
    last: u64,
    /// `None` if the storage could not provide it.
    digest: Option<u64>,
}

impl Digests {
    /// The digest after the entry at `index`, if known.
    pub(crate) fn behind(&self, index: u64) -> Option<u64> {
        let spans = self.spans();
        let span = spans.get(spans.partition_point(|span| span.first <= index).checked_sub(1)?)?;
        span.digest.filter(|_| index <= span.last)
    }

    /// The indexes to compare at, ascending: the latest, and earlier ones for lagging nodes.
    pub(crate) fn to_compare(&self) -> Vec<u64> {
        let spans = self.spans();
        let Some(last) = spans.back().map(|span| span.last) else { return Vec::new() };
        let landmark = last - last % DIGEST_INTERVAL;
        let ends = BACK.iter().filter_map(|back| spans.get(spans.len().checked_sub(back + 1)?));
        let ends = ends.flat_map(|span| [span.first, span.last]);
        BTreeSet::from_iter(ends.chain([landmark, landmark.saturating_sub(DIGEST_INTERVAL)]))
            .into_iter()
            .collect()
    }

    /// Clears the history before the storage's content is replaced.
    pub(crate) fn forget(&self) {
        self.spans().clear();
    }

    /// Forgets the digests before `index`, which no longer say anything about the content.
    pub(crate) fn forget_before(&self, index: u64) {
        let mut spans = self.spans();
        spans.retain(|span| span.last >= index);
        spans.iter_mut().for_each(|span| span.first = span.first.max(index));
    }

    /// Whether the current digest is known. It is unknown at startup, after the content was replaced, and if the
    /// storage could not provide it.
    pub(crate) fn is_known(&self) -> bool {
        self.spans().back().is_some_and(|span| span.digest.is_some())
    }

    /// Reads the digest at the applied index from the storage. The caller must hold the apply lock.
    pub(crate) async fn learn(&self, adapter: &dyn Adapter) {
        let last = adapter.applied().position.index;
        let digest = running_digest::of(adapter).await;
        self.add(Span { first: last, last, digest });
    }

    /// Records that the run ending at `last` left the digest unchanged.
    pub(super) fn unchanged(&self, last: u64) {
        if let Some(newest) = self.spans().back_mut() {
            newest.last = last;
        }
    }

    fn add(&self, span: Span) {
        let mut spans = self.spans();
        if spans.len() == MAX_SPANS {
            spans.pop_front();
        }
        spans.push_back(span);
    }

    fn spans(&self) -> MutexGuard<'_, VecDeque<Span>> {
        self.spans.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(digests: &Digests, last: u64, digest: Option<u64>) {
        digests.add(Span { first: last, last, digest });
    }

    #[test]
    fn the_digest_is_known_from_the_end_of_a_run_until_the_next_run_with_scripts() {
        let digests = Digests::default();
        assert_eq!((digests.behind(0), digests.to_compare()), (None, Vec::new()));
        changed(&digests, 5, Some(50));
        digests.unchanged(9);
        // One run with the entries from 10 to 12.
        changed(&digests, 12, Some(120));
        changed(&digests, 13, None);
        digests.unchanged(20);
        changed(&digests, 21, Some(210));
        let known = (4..=22).filter_map(|index| Some((index, digests.behind(index)?)));
        let expected = [(5, 50), (6, 50), (7, 50), (8, 50), (9, 50), (12, 120), (21, 210)];
        assert_eq!(known.collect::<Vec<_>>(), expected);
        digests.forget_before(9);
        assert_eq!([8, 9, 12].map(|index| digests.behind(index)), [None, Some(50), Some(120)]);
        digests.forget();
        assert_eq!(digests.behind(21), None);
    }

    #[test]
    fn nodes_compare_at_a_bounded_number_of_entries_near_and_far() {
        let digests = Digests::default();
        for index in 1..=10_000 {
            changed(&digests, index, Some(index));
        }
        assert_eq!(digests.spans().len(), MAX_SPANS);
        let compared = digests.to_compare();
        assert_eq!(compared, [8977, 9728, 9873, 9969, 9984, 9993, 9999, 10_000]);
        assert!(compared.into_iter().all(|index| digests.behind(index) == Some(index)));
    }

    #[test]
    fn the_oldest_digest_is_dropped_only_above_the_limit() {
        let (digests, limit) = (Digests::default(), MAX_SPANS as u64);
        for index in 1..=limit + 1 {
            changed(&digests, index, Some(index));
            assert_eq!(
                (digests.behind(1), digests.behind(index)),
                ((index <= limit).then_some(1), Some(index))
            );
        }
    }
}
