//! Decides whether an append may be reported to openraft as complete before it is durable.
//!
//! openraft waits for an append to complete before it replicates the entries, which would serialize the leader's and
//! the followers' disk writes. A leader's own entries are therefore reported as complete immediately, and openraft
//! counts the leader towards their quorum. This is safe as long as the leader alone is not a quorum, because follower
//! acknowledgements count only once the entries are durable here too ([`super::durable`]). The quorum is defined by the
//! last membership in the log, committed or not. Early completion therefore requires that this membership is applied
//! and has other voters, which is checked for each append before it is reported.
//!
//! - Other leaders' entries never complete early, because those leaders rely on this node's acknowledgement.
//! - An early completion cannot be retracted, so the node exits if the write fails.

use std::sync::atomic::{AtomicU64, Ordering};

use openraft::EntryPayload;

use crate::types::{Entry, NodeId, StoredMembership, Vote};

/// The membership state that determines whether appends may complete early.
#[derive(Debug)]
pub(super) struct EarlyCompletion {
    /// No entry after this index changes the membership.
    settled_behind: AtomicU64,
    /// The applied index, if the membership at that index has several voters; otherwise 0.
    has_others_at: AtomicU64,
}

impl EarlyCompletion {
    /// Assumes that any entry up to `last` may be a membership change.
    pub(super) fn new(last: u64) -> Self {
        Self { settled_behind: AtomicU64::new(last), has_others_at: AtomicU64::new(0) }
    }

    /// Records the applied index and the membership at that index.
    pub(super) fn applied(&self, index: u64, members: &StoredMembership) {
        let has_others = members.membership().get_joint_config().iter().any(|voters| voters.len() > 1);
        self.has_others_at.store(if has_others { index } else { 0 }, Ordering::Release);
    }

    /// Whether an append of `entries` may complete before it is durable, given this node's ID and vote.
    pub(super) fn allows(&self, entries: &[Entry], node: NodeId, vote: Option<Vote>) -> bool {
        let changes = |entry: &&Entry| matches!(entry.payload, EntryPayload::Membership(_));
        if let Some(last) = entries.iter().rfind(changes) {
            self.settled_behind.fetch_max(last.log_id.index, Ordering::AcqRel);
        }
        let term =
            vote.filter(|vote| vote.leader_id.voted_for() == Some(node)).map(|vote| vote.leader_id.term);
        // Only this node proposes entries in a term in which it is the leader.
        let is_own = |entry: &Entry| Some(entry.log_id.leader_id.term) == term;
        let has_others_at = self.has_others_at.load(Ordering::Acquire);
        has_others_at > 0
            && has_others_at >= self.settled_behind.load(Ordering::Acquire)
            && entries.iter().all(is_own)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use openraft::{CommittedLeaderId, Membership};

    use super::*;
    use crate::types::{LogId, Peer};

    fn members(configs: &[&[NodeId]]) -> Membership<NodeId, Peer> {
        let nodes: BTreeMap<NodeId, Peer> = (1..=5).map(|id| (id, Peer::default())).collect();
        let configs = configs.iter().map(|voters| voters.iter().copied().collect::<BTreeSet<_>>()).collect();
        Membership::new(configs, nodes)
    }

    fn entry(term: u64, index: u64) -> Entry {
        Entry { log_id: LogId::new(CommittedLeaderId::new(term, 1), index), payload: EntryPayload::Blank }
    }

    fn change(index: u64, configs: &[&[NodeId]]) -> Entry {
        Entry { payload: EntryPayload::Membership(members(configs)), ..entry(3, index) }
    }

    #[test]
    fn only_a_leaders_own_entries_complete_early_and_only_with_other_voters() {
        let early = EarlyCompletion::new(7);
        let leads = Some(Vote::new_committed(3, 1));
        let applied = |index, configs| early.applied(index, &StoredMembership::new(None, members(configs)));
        let allows = |entry| early.allows(&[entry], 1, leads);
        assert!(!allows(entry(3, 8)), "nothing is known of the members");
        applied(6, &[&[1, 2, 3]]);
        assert!(!allows(entry(3, 8)), "the last entry that was there at the start may change them");
        applied(7, &[&[1, 2, 3]]);
        assert!(allows(entry(3, 8)));
        assert!(!allows(entry(2, 8)), "another leader's");
        assert!(!early.allows(&[entry(3, 8)], 1, Some(Vote::new(3, 2))), "it has voted for another one");
        assert!(!allows(change(9, &[&[1]])), "this one alone is enough from here on");
        assert!(!allows(entry(3, 10)));
        applied(8, &[&[1, 2, 3]]);
        assert!(!allows(entry(3, 11)));
        applied(11, &[&[1]]);
        assert!(!allows(entry(3, 12)));
        assert!(!allows(change(13, &[&[1], &[1, 2, 3]])));
        applied(13, &[&[1], &[1, 2, 3]]);
        assert!(allows(entry(3, 14)));
    }
}
