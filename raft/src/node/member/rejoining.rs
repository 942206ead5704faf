//! The members' side of a [replacement](crate::repair::replacement).

use std::sync::Arc;

use conf::Consistency;
use tokio::time::Instant;

use super::changes::{Changes, PROBE_TIMEOUT};
use crate::membership::change::{Change, ChangeError, Join, Joined};
use crate::node::reads::Reads;
use crate::types::{NodeId, Peer, TargetRole};

/// An id that no member has, so that only a node without a cluster passes a probe for it.
const NOBODY: NodeId = NodeId::MAX;

impl Changes {
    /// Replaces the member at the joining node's address with that node, under a new id. `cluster_id` is the node's
    /// configured cluster id, or empty.
    pub(crate) async fn admit_replacement(
        &self,
        reads: &Arc<Reads>,
        join: Join,
        cluster_id: &str,
    ) -> Result<Joined, ChangeError> {
        let refused = |why: &str| Err(ChangeError::Refused(why.to_owned()));
        if !cluster_id.is_empty() && cluster_id != self.replica.cluster_id {
            return refused("this is a different cluster");
        }
        // A refusal is final, so it must not come from a member that lags.
        if self.replica.leadership.leader().is_none()
            || reads.barrier(Consistency::Linearizable, 0).await.is_err()
        {
            return Err(ChangeError::NoLeader);
        }
        self.check_version(&join)?;
        let membership = self.replica.leadership.metrics().membership_config.membership().clone();
        let there: Vec<(&NodeId, &Peer)> =
            membership.nodes().filter(|(_, peer)| peer.raft == join.raft).collect();
        let Some(&(&old, peer)) = there.last() else { return refused("no member has this node's address") };
        // A copy of a member's configuration on another machine must not evict that member.
        let probed = self.replica.peers.probe(NOBODY, &join.raft, Instant::now() + PROBE_TIMEOUT).await;
        probed
            .map_err(|error| ChangeError::Unreachable(format!("the node is not at its address: {error}")))?;

        let (raft, votes) = (join.raft, membership.voter_ids().any(|voter| voter == old));
        let id = match peer.target {
            TargetRole::Gone => return refused("the member at this address is being removed"),
            // An earlier replacement may have acknowledged entries before it lost its data too.
            _ if there.len() > 1 => {
                // A learner that is being replaced leaves at once, and the address must stay a member's.
                if !votes && peer.target == TargetRole::Voter {
                    self.change(Change::Remove { id: old, force: false }).await?;
                }
                return Err(ChangeError::Busy("an earlier replacement is still in progress".to_owned()));
            }
            TargetRole::Voter if !votes => {
                self.change(Change::Remove { id: old, force: false }).await?;
                self.ask_for(&Change::Add { id: 0, raft, fresh: true, force: false }).await?
            }
            TargetRole::Voter | TargetRole::Learner if votes == (peer.target == TargetRole::Voter) => {
                self.ask_for(&Change::Replace { old, new: 0, raft, force: true }).await?
            }
            _ => return Err(ChangeError::Busy("the member at this address is being changed".to_owned())),
        };
        tracing::warn!(
            old,
            new = id,
            "a member without usable data is replaced by a new node at its address"
        );
        Ok(self.joined(id))
    }
}
