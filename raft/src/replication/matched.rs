//! The followers' match indexes, as acknowledged to this leader.
//!
//! openraft tracks the same indexes, and stops the leader if a follower reports that it lacks entries that it has
//! acknowledged. Such a follower has lost part of its log, for example because an old copy of its data directory was
//! restored. The leader sends the match index with every append ([`wire`](crate::network::wire)), so that the follower
//! detects the loss, and contradicting responses are hidden from openraft.
//!
//! The leader does not purge entries that a follower is still catching up on; see
//! [`retention`](crate::node::retention).

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::time::Instant;

use crate::TypeConfig;
use crate::types::{NodeId, Vote};

/// The vote and index range of an append, whose entries follow `prev` and end at `last`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendRange {
    leader: Vote,
    prev: u64,
    last: u64,
}

impl AppendRange {
    pub(crate) fn by(rpc: &AppendEntriesRequest<TypeConfig>) -> Self {
        let prev = rpc.prev_log_id.map_or(0, |prev| prev.index);
        let last = rpc.entries.last().map_or(prev, |last| last.log_id.index);
        Self { leader: rpc.vote, prev, last }
    }

    /// The follower's match index if it accepts the append.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }
}

/// A follower that has acknowledged nothing for this long is considered down.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The replication progress of each follower.
#[derive(Debug, Default)]
pub(crate) struct Matched(Mutex<BTreeMap<NodeId, Follower>>);

#[derive(Debug)]
struct Follower {
    leader: Vote,
    /// The follower's match index.
    upto: u64,
    /// The time of the follower's last acknowledgement.
    heard: Instant,
    /// The index of the snapshot that is being sent to the follower.
    snapshot: Option<u64>,
    /// A snapshot has been sent or begun, and the follower has not caught up since.
    is_refilling: bool,
}

impl Follower {
    /// The index after which it needs the log, unless it is down or needs a snapshot anyway.
    fn needs(&self, purged: u64) -> Option<u64> {
        let is_there = self.snapshot.is_some() || self.heard.elapsed() < FOLLOWER_TIMEOUT;
        Some(self.snapshot.unwrap_or(self.upto)).filter(|from| is_there && *from >= purged)
    }
}

/// Marks a snapshot transfer as in flight until dropped.
#[must_use]
pub(crate) struct SnapshotTransferGuard<'a> {
    matched: &'a Matched,
    follower: NodeId,
}

impl Drop for SnapshotTransferGuard<'_> {
    fn drop(&mut self) {
        if let Some(follower) = self.matched.followers().get_mut(&self.follower) {
            follower.snapshot = None;
        }
    }
}

impl Matched {
    fn followers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Follower>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the start of the transfer of a snapshot at `index`.
    pub(crate) fn taking(&self, follower: NodeId, leader: Vote, index: u64) -> SnapshotTransferGuard<'_> {
        // An attempt does not show that the follower is alive, and the log must not be retained for one that is down.
        let heard = self.followers().get(&follower).map(|known| known.heard);
        self.note(follower, leader, 0);
        if let Some(known) = self.followers().get_mut(&follower) {
            (known.snapshot, known.heard) = (Some(index), heard.unwrap_or(known.heard));
            known.is_refilling = true;
        }
        SnapshotTransferGuard { matched: self, follower }
    }

    /// The lowest index after which a live follower still needs the log. Followers below `purged` are ignored, because
    /// they need a snapshot anyway.
    pub(crate) fn taken_from(&self, purged: u64) -> Option<u64> {
        self.followers().values().filter_map(|follower| follower.needs(purged)).min()
    }

    /// Like `taken_from`, for the followers that are refilled and not `exempt`. A refill ends at `unneeded`.
    pub(crate) fn refilling_from(&self, purged: u64, unneeded: u64, exempt: &[NodeId]) -> Option<u64> {
        let needs = |(id, follower): (&NodeId, &mut Follower)| {
            follower.is_refilling &= follower.snapshot.is_some() || follower.upto < unneeded;
            follower.needs(purged).filter(|_| follower.is_refilling && !exempt.contains(id))
        };
        self.followers().iter_mut().filter_map(needs).min()
    }

    /// The index up to which a follower's log matches that of the leader with this vote; 0 if nothing is known.
    pub(crate) fn of(&self, follower: NodeId, leader: Vote) -> u64 {
        self.followers().get(&follower).filter(|known| known.leader == leader).map_or(0, |known| known.upto)
    }

    /// Notes that a follower's log matches up to this index.
    pub(crate) fn note(&self, follower: NodeId, leader: Vote, index: u64) {
        let heard = Instant::now();
        let new = || Follower { leader, upto: index, heard, snapshot: None, is_refilling: false };
        let mut followers = self.followers();
        let known = followers.entry(follower).or_insert_with(new);
        if leader > known.leader {
            *known = new();
        } else if leader == known.leader {
            (known.upto, known.heard) = (known.upto.max(index), heard);
        }
    }

    /// Updates the match index from an append response. Fails if the response contradicts an earlier acknowledgement.
    pub(crate) fn check(
        &self,
        follower: NodeId,
        asked: AppendRange,
        answer: &AppendEntriesResponse<NodeId>,
    ) -> Result<(), LogReverted> {
        let matches = match answer {
            AppendEntriesResponse::Success => asked.last,
            AppendEntriesResponse::PartialSuccess(last) => last.map_or(0, |last| last.index),
            AppendEntriesResponse::Conflict => {
                let matched = self.of(follower, asked.leader);
                let takes_back = matched > 0 && matched >= asked.prev;
                return if takes_back { Err(LogReverted { follower, matched }) } else { Ok(()) };
            }
            AppendEntriesResponse::HigherVote(_) => return Ok(()),
        };
        self.note(follower, asked.leader, matches);
        Ok(())
    }
}

/// A follower lacks entries that it has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {follower} lacks log entries that it has acknowledged, up to index {matched}: its data directory \
     is an older copy, or was truncated. Replication to it has stopped"
)]
pub(crate) struct LogReverted {
    follower: NodeId,
    matched: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(term: u64, prev: u64) -> AppendRange {
        AppendRange { leader: Vote::new_committed(term, 1), prev, last: prev }
    }

    #[test]
    fn retention_follows_the_snapshot_during_its_transfer_and_the_match_index_afterwards() {
        let (matched, leader) = (Matched::default(), Vote::new_committed(3, 1));
        assert_eq!(matched.taken_from(0), None);
        matched.note(2, leader, 90);
        let taking = matched.taking(3, leader, 50);
        matched.note(3, leader, 0);
        assert_eq!(matched.taken_from(40), Some(50));
        assert_eq!(matched.taken_from(60), Some(90), "it will need another snapshot");
        matched.note(3, leader, 50);
        drop(taking);
        assert_eq!(matched.taken_from(40), Some(50));
        matched.note(3, leader, 70);
        assert_eq!(matched.taken_from(40), Some(70));
        assert_eq!(matched.refilling_from(40, 71, &[3]), None);
        assert_eq!(
            [71, 70, 71].map(|unneeded| matched.refilling_from(40, unneeded, &[])),
            [Some(70), None, None]
        );
    }

    #[test]
    fn failed_snapshot_transfers_do_not_keep_the_log_for_a_follower_that_is_down() {
        let (matched, leader) = (Matched::default(), Vote::new_committed(3, 1));
        matched.note(2, leader, 3);
        matched.followers().values_mut().for_each(|follower| follower.heard -= FOLLOWER_TIMEOUT);
        drop(matched.taking(2, leader, 25));
        assert_eq!(matched.taken_from(3), None);
    }

    #[test]
    fn a_follower_cannot_retract_an_acknowledgement_within_a_term() {
        let matched = Matched::default();
        let check = |term, prev, answer| matched.check(2, asked(term, prev), &answer);
        assert_eq!(check(3, 9, AppendEntriesResponse::Conflict), Ok(()), "nothing was acknowledged yet");
        assert_eq!(check(3, 7, AppendEntriesResponse::Success), Ok(()));
        assert_eq!(matched.of(2, Vote::new_committed(3, 1)), 7);
        // A late response does not lower the match index, and a conflict above it is legitimate.
        assert_eq!(check(3, 5, AppendEntriesResponse::Success), Ok(()));
        assert_eq!(check(3, 8, AppendEntriesResponse::Conflict), Ok(()));
        assert_eq!(
            check(3, 7, AppendEntriesResponse::Conflict),
            Err(LogReverted { follower: 2, matched: 7 })
        );
        assert_eq!(
            matched.check(3, asked(3, 7), &AppendEntriesResponse::Conflict),
            Ok(()),
            "another follower"
        );
        // A new term resets the match index, and responses from the old term are ignored.
        assert_eq!(check(4, 6, AppendEntriesResponse::Conflict), Ok(()));
        assert_eq!(check(4, 6, AppendEntriesResponse::Success), Ok(()));
        assert_eq!(check(3, 20, AppendEntriesResponse::Success), Ok(()));
        assert_eq!(matched.of(2, Vote::new_committed(4, 1)), 6);
    }
}
