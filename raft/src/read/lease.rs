//! The leader lease: the period in which no other leader can have been elected.
//!
//! A follower that accepts an AppendEntries promises not to vote for any node, itself included, for
//! an election timeout, and its reply states that duration. openraft honours the promise in vote requests, even
//! after a restart, and [`crate::election::state`] does so for the node's own candidacy. With promises from a quorum,
//! no other leader can be elected until the earliest expires: an election needs one of those voters or this leader. The
//! leader persists a vote before granting it, so a lease read checks the persisted vote last.
//!
//! **Clocks.** The leader does not know when a request arrives, so it measures a promise from just before it *sent* the
//! request. It relies on only `1 − raft.max_clock_drift` of the duration, because the follower's clock may run faster.
//! The leader uses [`crate::time::boot_clock`], which includes time spent suspended.
//!
//! **Transfer.** A leadership transfer cancels the promises. So the lease is revoked for the rest of the term
//! ([`Lease::revoke`]) before the target is asked to campaign, even if the transfer then fails.
//!
//! openraft's `millis_since_quorum_ack` is not a lease, because it is measured from the arrival of replies.
//!
//! The same replies tell a leader that it may be partitioned ([`Lease::hears_quorum`]). Writes accepted in that state
//! cannot commit, but might take effect when the partition heals, long after their clients were told that the outcome
//! is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::host::{self, Bug, has_bug};
use crate::time::boot_clock::{self, Moment};
use crate::types::{NodeId, Vote};

/// Tracks the followers' vote promises and their latest replies.
pub(crate) struct Lease {
    own: NodeId,
    /// The percentage of a promise that the leader relies on; 0 if lease reads are off.
    counted_percent: u32,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The leader's vote that the promises were given to.
    vote: Vote,
    /// When `vote` was first seen.
    since: Moment,
    /// The followers that have answered under that vote.
    followers: BTreeMap<NodeId, Follower>,
    /// The lease is revoked for this vote and all earlier ones.
    revoked: Option<Vote>,
}

#[derive(Default)]
struct Follower {
    /// When the follower's promise expires, by this node's clock.
    until: Moment,
    /// The send time of the latest append that the follower acknowledged.
    sent: Moment,
    /// The round-trip time of the last acknowledged append.
    took: Duration,
}

impl Lease {
    pub(crate) fn new(own: NodeId, raft: &conf::Raft) -> Self {
        let counted_percent = if raft.lease_reads { 100_u32.saturating_sub(raft.max_clock_drift) } else { 0 };
        Self { own, counted_percent, state: Mutex::default() }
    }

    /// The clock that leases are measured by.
    pub(crate) fn now() -> Option<Moment> {
        if has_bug(Bug::LeaseKeptOverPause) {
            Some(host::process().began.elapsed())
        } else {
            boot_clock::now()
        }
    }

    /// Records a follower's promise in its reply to an AppendEntries, which was sent under `vote` no earlier than
    /// `sent`.
    pub(crate) fn promised(&self, vote: Vote, follower: NodeId, sent: Moment, promise: Duration) {
        if !vote.committed {
            return;
        }
        let until = sent + promise * self.counted_percent / 100;
        let mut state = self.state();
        state.see(vote, sent);
        if vote == state.vote {
            let known = state.followers.entry(follower).or_default();
            known.until = until.max(known.until);
            known.sent = sent.max(known.sent);
            known.took = Self::now().unwrap_or(sent).saturating_sub(sent);
        }
    }

    /// The last append round-trip time of each follower that acknowledged an append sent at most `within` ago.
    pub(crate) fn round_trips(&self, vote: Vote, now: Moment, within: Duration) -> Vec<(NodeId, Duration)> {
        let state = self.state();
        let recent = state
            .followers
            .iter()
            .filter(|(_, known)| vote == state.vote && now.saturating_sub(known.sent) <= within);
        recent.map(|(follower, known)| (*follower, known.took)).collect()
    }

    /// Whether a quorum has acknowledged appends sent at most `within` ago. Always true for that long after the
    /// election.
    pub(crate) fn hears_quorum(
        &self,
        vote: Vote,
        configs: &[BTreeSet<NodeId>],
        now: Moment,
        within: Duration,
    ) -> bool {
        let mut state = self.state();
        state.see(vote, now);
        if vote != state.vote {
            return false;
        }
        let is_late = |moment: Moment| now.saturating_sub(moment) > within;
        let hears = |voter: &&NodeId| {
            **voter == self.own || state.followers.get(*voter).is_some_and(|known| !is_late(known.sent))
        };
        !is_late(state.since)
            || configs.iter().all(|config| config.iter().filter(hears).count() * 2 > config.len())
    }

    /// Whether the lease is valid at `now`. `configs` holds one voter set, or two in a joint configuration. The caller
    /// must check afterwards that the node's vote is unchanged.
    pub(crate) fn holds(&self, vote: Vote, configs: &[BTreeSet<NodeId>], now: Moment) -> bool {
        let state = self.state();
        // `state.vote` may differ until the first promise arrives, but a sole voter needs none.
        let is_lone = || configs.iter().all(|config| config.iter().all(|voter| *voter == self.own));
        if self.counted_percent == 0
            || configs.is_empty()
            || state.revoked.is_some_and(|revoked| vote <= revoked)
            || (vote != state.vote && !is_lone())
        {
            return false;
        }
        let keeps = |voter: &&NodeId| {
            **voter == self.own || state.followers.get(*voter).is_some_and(|known| now < known.until)
        };
        configs.iter().all(|config| config.iter().filter(keeps).count() * 2 > config.len())
    }

    /// Permanently revokes the lease of `vote`. Must be called before another node is asked to take over.
    pub(crate) fn revoke(&self, vote: Vote) {
        let mut state = self.state();
        if state.revoked.is_none_or(|revoked| vote > revoked) {
            state.revoked = Some(vote);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Advances to a newer vote and discards the promises made to earlier ones.
    fn see(&mut self, vote: Vote, now: Moment) {
        if vote > self.vote {
            (self.vote, self.since) = (vote, now);
            self.followers.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROMISE: Duration = Duration::from_millis(1000);

    fn ms(ms: u64) -> Moment {
        Duration::from_millis(ms)
    }

    fn lease(drift: u32) -> Lease {
        Lease::new(1, &conf::Raft { lease_reads: true, max_clock_drift: drift, ..conf::Raft::default() })
    }

    fn voters(sets: &[&[NodeId]]) -> Vec<BTreeSet<NodeId>> {
        sets.iter().map(|set| set.iter().copied().collect()).collect()
    }

    fn vote(term: u64) -> Vote {
        Vote::new_committed(term, 1)
    }

    #[test]
    fn a_promise_counts_from_when_the_request_was_sent_and_for_less_than_it_lasts() {
        let (lease, three) = (lease(10), voters(&[&[1, 2, 3]]));
        assert!(!lease.holds(vote(1), &three, ms(5000)), "a lease without any promise");
        lease.promised(vote(1), 2, ms(5000), PROMISE);
        assert!(lease.holds(vote(1), &three, ms(5899)));
        assert!(!lease.holds(vote(1), &three, ms(5900)));
    }

    #[test]
    fn the_lease_of_five_lasts_as_long_as_the_second_best_promise() {
        let (lease, five) = (lease(50), voters(&[&[1, 2, 3, 4, 5]]));
        for (follower, sent) in [(2, 100), (3, 300), (4, 200)] {
            lease.promised(vote(1), follower, ms(sent), PROMISE);
        }
        assert!(lease.holds(vote(1), &five, ms(699)));
        assert!(!lease.holds(vote(1), &five, ms(700)));
    }

    #[test]
    fn a_late_reply_does_not_shorten_the_lease() {
        let (lease, three) = (lease(10), voters(&[&[1, 2, 3]]));
        lease.promised(vote(1), 2, ms(500), PROMISE);
        lease.promised(vote(1), 2, ms(100), PROMISE);
        assert!(lease.holds(vote(1), &three, ms(1399)));
    }

    #[test]
    fn a_joint_configuration_needs_the_promises_of_both_halves() {
        let (lease, joint) = (lease(10), voters(&[&[1, 2, 3], &[1, 4, 5]]));
        lease.promised(vote(1), 2, ms(0), PROMISE);
        assert!(!lease.holds(vote(1), &joint, ms(1)));
        lease.promised(vote(1), 4, ms(0), PROMISE);
        assert!(lease.holds(vote(1), &joint, ms(1)));
    }

    #[test]
    fn a_leader_that_is_no_voter_any_more_does_not_count_itself() {
        let (lease, others) = (lease(10), voters(&[&[2, 3]]));
        lease.promised(vote(1), 2, ms(0), PROMISE);
        assert!(!lease.holds(vote(1), &others, ms(1)));
        lease.promised(vote(1), 3, ms(0), PROMISE);
        assert!(lease.holds(vote(1), &others, ms(1)));
    }

    #[test]
    fn promises_apply_only_to_their_own_vote() {
        let (lease, three) = (lease(10), voters(&[&[1, 2, 3]]));
        lease.promised(vote(1), 2, ms(0), PROMISE);
        assert!(!lease.holds(vote(2), &three, ms(1)));
        lease.promised(vote(2), 3, ms(10), PROMISE);
        // An answer from the earlier term arrives late.
        lease.promised(vote(1), 2, ms(900), PROMISE);
        assert!(lease.holds(vote(2), &three, ms(11)));
        assert!(!lease.holds(vote(2), &three, ms(911)));
        assert!(!lease.holds(vote(1), &three, ms(11)));
        // Promises to an uncommitted vote are ignored.
        lease.promised(Vote::new(3, 1), 2, ms(900), PROMISE);
        assert!(!lease.holds(Vote::new(3, 1), &three, ms(901)));
    }

    #[test]
    fn a_lease_that_was_revoked_comes_back_only_with_another_term() {
        let (lease, three) = (lease(10), voters(&[&[1, 2, 3]]));
        lease.promised(vote(1), 2, ms(0), PROMISE);
        lease.revoke(vote(1));
        assert!(!lease.holds(vote(1), &three, ms(1)));
        lease.promised(vote(1), 2, ms(5), PROMISE);
        assert!(!lease.holds(vote(1), &three, ms(6)));
        lease.promised(vote(2), 2, ms(10), PROMISE);
        assert!(lease.holds(vote(2), &three, ms(11)));
        // Revocation also works before a term's first promise.
        lease.revoke(vote(3));
        lease.promised(vote(3), 2, ms(20), PROMISE);
        assert!(!lease.holds(vote(3), &three, ms(21)));
    }

    #[test]
    fn quorum_loss_is_detected_with_and_without_lease_reads() {
        let within = Duration::from_millis(1200);
        for lease in [lease(10), Lease::new(1, &conf::Raft::default())] {
            let three = voters(&[&[1, 2, 3]]);
            let hears = |vote, now| lease.hears_quorum(vote, &three, ms(now), within);
            assert!(hears(vote(1), 5000), "it has just been elected");
            assert!(hears(vote(1), 6200));
            assert!(!hears(vote(1), 6201));
            lease.promised(vote(1), 3, ms(6000), PROMISE);
            assert!(hears(vote(1), 7200));
            assert!(!hears(vote(1), 7201), "it counts from when the answered append was sent");
            // A new election restarts the grace period.
            assert!(hears(vote(2), 8000));
            assert!(!hears(vote(1), 8000), "another term has begun");
            lease.promised(vote(1), 3, ms(9000), PROMISE);
            assert!(!hears(vote(2), 9300), "an answer from the earlier term");
            let joint = voters(&[&[1, 2, 3], &[1, 4, 5]]);
            lease.promised(vote(2), 2, ms(9300), PROMISE);
            assert!(hears(vote(2), 9400));
            assert!(!lease.hears_quorum(vote(2), &joint, ms(9400), within), "one half of the two");
            assert!(lease.hears_quorum(vote(2), &voters(&[&[1]]), ms(99_000), within), "a lone voter");
        }
    }

    #[test]
    fn a_sole_voter_has_a_lease_unless_lease_reads_are_off() {
        assert!(lease(10).holds(vote(1), &voters(&[&[1]]), ms(1)));
        assert!(!lease(10).holds(vote(1), &[], ms(1)));
        let off = Lease::new(1, &conf::Raft::default());
        off.promised(vote(1), 2, ms(0), PROMISE);
        assert!(!off.holds(vote(1), &voters(&[&[1, 2, 3]]), ms(1)));
        assert!(!off.holds(vote(1), &voters(&[&[1]]), ms(1)));
    }
}
