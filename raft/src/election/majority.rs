//! Whether this node is in contact with a majority of the voters.
//!
//! A member checks this continuously and publishes the result in [`Proxies`](crate::network::proxies::Proxies). With
//! `listen.failure_replies = "retryable"`, requests at a node without a majority fail before their deadline, so that
//! clients move on.

use std::collections::BTreeSet;

use tokio::time::{Duration, Instant};

use crate::election::leadership::Leadership;
use crate::read::lease::Lease;
use crate::types::{NodeId, Vote};

/// How often a member checks for a majority, and how often a waiting request polls the result.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// A leader that no quorum has answered for this many times `raft.election_timeout_max` accepts no writes: the others
/// have had time to elect another leader.
const UNHEARD_TIMEOUTS: u32 = 2;

/// When a request with this deadline next checks whether to keep waiting.
pub(crate) fn next_check(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + CHECK_INTERVAL)
}

/// Whether a quorum has answered this leader recently.
pub(crate) fn is_heard(leadership: &Leadership, lease: &Lease) -> bool {
    let vote = leadership.metrics().vote;
    has_answered(leadership, lease, vote)
}

/// Whether a quorum has recently answered the leader with this vote.
pub(crate) fn has_answered(leadership: &Leadership, lease: &Lease, vote: Vote) -> bool {
    let Some(now) = Lease::now() else { return true };
    let metrics = leadership.metrics();
    lease.hears_quorum(
        vote,
        metrics.membership_config.membership().get_joint_config(),
        now,
        patience(leadership),
    )
}

/// For how long an answer counts as recent.
pub(crate) fn patience(leadership: &Leadership) -> Duration {
    leadership.silence() * UNHEARD_TIMEOUTS
}

/// Whether these nodes are a majority of each configuration.
pub(crate) fn is_quorum(configs: &[BTreeSet<NodeId>], nodes: &[NodeId]) -> bool {
    configs.iter().all(|voters| nodes.iter().filter(|node| voters.contains(node)).count() * 2 > voters.len())
}
