//! What a member tells a starting node: its own state, and what it knows about that node.
//!
//! A node that is still opening its data does not answer, because its state is not known yet. The caller waits for it.

use std::sync::Arc;

use crate::data_id::DataId;
use crate::network::message::{InitialState, Introduction, RequesterInfo, Stage};
use crate::replica::Replica;
use crate::types::{LogId, NodeId};

/// Whether a log holds only the cluster's initial state. No leader is elected in term 0, so no entry of that term was
/// proposed.
pub(super) fn is_beginning(last: Option<LogId>) -> bool {
    last.is_none_or(|last| last.leader_id.term == 0)
}

/// Answers nodes that are starting.
pub(super) struct Introducer {
    pub(super) replica: Arc<Replica>,
    pub(super) data: DataId,
    /// The cluster's initial state, if this member is a founder.
    pub(super) beginning: Option<InitialState>,
}

impl Introducer {
    pub(super) fn introduce_to(&self, asker: NodeId) -> Introduction {
        let removed = self.replica.has_removed(asker);
        let applied = self.replica.applied();
        let metrics = self.replica.raft.metrics();
        let metrics = metrics.borrow();
        let membership = metrics.membership_config.membership();
        let matched = metrics.replication.as_ref().and_then(|replication| *replication.get(&asker)?);
        let asker = RequesterInfo {
            removed,
            data: membership.get_node(&asker).and_then(|peer| peer.data),
            matched: matched.map(|log_id| log_id.index),
        };
        let stage = match &self.beginning {
            Some(beginning) if is_beginning(self.replica.log.last_log_id()) => {
                Stage::Empty { beginning: beginning.clone(), runs: true }
            }
            _ => {
                let leads = metrics.state.is_leader()
                    && applied.is_some_and(|applied| applied.leader_id.term == metrics.current_term);
                Stage::Member { leads, voters: membership.get_joint_config().clone() }
            }
        };
        Introduction { data: self.data, vote: self.replica.vote(), stage, asker }
    }
}
