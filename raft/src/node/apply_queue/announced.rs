//! When the storage learns of an entry. Near the commit index that is when it is appended, so that its data is loaded
//! while it is replicated. A follower that catches up may append far ahead, and so announces the others when they commit.

use crate::types::Entry;

const MAX_AHEAD: u64 = 8;

/// Selects the entries to announce: each once, in log order.
#[derive(Default)]
pub(super) struct Announced {
    /// The index after the last committed entry.
    uncommitted: u64,
    /// The index after the last announced entry.
    next: u64,
}

impl Announced {
    pub(super) fn append<'e>(&mut self, entries: &'e [Entry]) -> &'e [Entry] {
        self.take(
            &entries[..entries.partition_point(|entry| entry.log_id.index < self.uncommitted + MAX_AHEAD)],
        )
    }

    pub(super) fn commit<'e>(&mut self, entries: &'e [Entry]) -> &'e [Entry] {
        self.uncommitted = entries.last().map_or(self.uncommitted, |last| last.log_id.index + 1);
        self.take(entries)
    }

    pub(super) fn truncate(&mut self, from: u64) {
        self.next = self.next.min(from);
    }

    fn take<'e>(&mut self, entries: &'e [Entry]) -> &'e [Entry] {
        let new = &entries[entries.partition_point(|entry| entry.log_id.index < self.next)..];
        self.next = new.last().map_or(self.next, |last| last.log_id.index + 1);
        new
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::node::apply_queue::placeholder;
    use crate::types::LogId;

    fn entries(indexes: Range<u64>) -> Vec<Entry> {
        indexes.map(|index| placeholder(LogId { index, ..LogId::default() })).collect()
    }

    fn indexes(entries: &[Entry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.log_id.index).collect()
    }

    #[test]
    fn entries_far_beyond_the_commit_index_are_announced_when_they_commit() {
        for count in [MAX_AHEAD - 1, MAX_AHEAD, MAX_AHEAD + 1] {
            let (mut announced, later) = (Announced::default(), entries(100..100 + count));
            assert_eq!(announced.commit(&entries(90..100)).len(), 10);
            let near = 100 + count.min(MAX_AHEAD);
            assert_eq!(indexes(announced.append(&later)), Vec::from_iter(100..near));
            assert_eq!(indexes(announced.commit(&later)), Vec::from_iter(near..100 + count));
        }
    }

    #[test]
    fn an_entry_that_replaces_a_truncated_one_is_announced() {
        let mut announced = Announced::default();
        announced.append(&entries(0..4));
        announced.truncate(2);
        assert_eq!(indexes(announced.append(&entries(2..5))), [2, 3, 4]);
    }
}
