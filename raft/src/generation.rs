//! A *generation* is the history of the log since a [takeover](crate::site::takeover). Raft's rules hold within one.
//!
//! Each has its own range of terms, so votes and entries name their generation. It begins at a *fork*: the last entry
//! that it shares with the one before.

use adapter::Position;

use crate::applied_metadata::AppliedMetadata;
use crate::types::{LogId, Vote};

/// At ten elections per second, these last for three years.
const TERMS: u64 = 1_000_000_000;
/// Each takeover skips this many numbers, so that each site has one of its own.
const STRIDE: u64 = 100;

pub(crate) fn of_vote(vote: Vote) -> u64 {
    vote.leader_id.term / TERMS
}

pub(crate) fn of_entry(entry: impl Into<Option<LogId>>) -> u64 {
    entry.into().map_or(0, |entry| entry.leader_id.term / TERMS)
}

/// The generation of the last entry that a storage has applied.
pub fn of_position(position: &Position) -> u64 {
    AppliedMetadata::of(position).map_or(0, |mark| of_entry(mark.applied))
}

/// The generation after `newest` for the site with this rank among all sites.
pub(crate) fn next(newest: u64, rank: usize) -> u64 {
    (newest / STRIDE + 1) * STRIDE + rank as u64
}

/// The lowest vote of a generation. It is for no node.
pub(crate) fn first_vote(generation: u64) -> Vote {
    Vote::new(generation * TERMS, 0)
}

/// Where a history with these forks leaves a log that ends in an earlier generation, at `last`.
pub(crate) fn fork_from(forks: &[LogId], last: LogId) -> Option<LogId> {
    forks.iter().copied().rfind(|fork| of_entry(*fork) <= of_entry(last))
}

/// Whether a history that leaves a log at `fork` lacks this entry of it.
pub(crate) fn is_beyond(entry: LogId, fork: LogId) -> bool {
    entry > fork || entry.index > fork.index
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    fn entry(generation: u64, term: u64, index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(generation * TERMS + term, 1), index)
    }

    #[test]
    fn two_sites_never_choose_the_same_generation() {
        assert_eq!([next(0, 0), next(0, 1), next(100, 1), next(101, 0)], [100, 101, 201, 200]);
        assert_eq!([of_entry(entry(0, TERMS - 1, 9)), of_entry(entry(1, 0, 9))], [0, 1]);
    }

    #[test]
    fn a_log_is_compared_with_the_fork_of_its_own_generation() {
        let forks = [entry(0, 3, 50), entry(100, 2, 80)];
        let lacks = |last| is_beyond(last, fork_from(&forks, last).unwrap());
        assert!(!lacks(entry(0, 3, 50)) && !lacks(entry(100, 1, 60)) && !lacks(entry(100, 2, 80)));
        assert!(lacks(entry(0, 3, 51)) && lacks(entry(0, 4, 40)) && lacks(entry(100, 2, 81)));
        assert!(lacks(entry(101, 0, 51)), "the history never had this generation");
    }
}
