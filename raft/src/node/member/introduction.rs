//! What a member tells a starting node: its own state, and what it knows about that node.
//!
//! A node that is still opening its data does not answer, because its state is not known yet. The caller waits for it.

use crate::election::state::Trust;
use crate::network::message::{InitialState, Introduction, RequesterInfo, Stage, Standing};
use crate::replica::Replica;
use crate::types::{LogId, NodeId};

/// Whether a log holds only the cluster's initial state. No leader is elected in term 0, so no entry of that term was
/// proposed.
fn is_beginning(last: Option<LogId>) -> bool {
    last.is_none_or(|last| last.leader_id.term == 0)
}

/// `beginning` is the cluster's initial state, if this member is a founder.
pub(super) fn introduce_to(
    replica: &Replica,
    beginning: Option<&InitialState>,
    asker: NodeId,
) -> Introduction {
    let removed = replica.has_removed(asker);
    let (applied, standing) = (replica.applied(), Some(Box::new(standing(replica))));
    let metrics = replica.raft.metrics();
    let metrics = metrics.borrow();
    let membership = metrics.membership_config.membership();
    let matched = metrics.replication.as_ref().and_then(|replication| *replication.get(&asker)?);
    let asker = RequesterInfo {
        removed,
        data: membership.get_node(&asker).and_then(|peer| peer.data),
        matched: matched.map(|log_id| log_id.index),
    };
    let stage = match beginning {
        Some(beginning) if is_beginning(replica.log.last_log_id()) => {
            Stage::Empty { beginning: beginning.clone(), runs: true }
        }
        _ => {
            let leads = metrics.state.is_leader()
                && applied.is_some_and(|applied| applied.leader_id.term == metrics.current_term);
            Stage::Member { leads, voters: membership.get_joint_config().clone() }
        }
    };
    Introduction {
        data: replica.log.data(),
        vote: replica.vote(),
        stage,
        asker,
        standing,
        newest: crate::version::newest(),
    }
}

pub(super) fn standing(replica: &Replica) -> Standing {
    let is_copy = replica.elections.trust() != Trust::OwnLog;
    let membership = replica.leadership.metrics().membership_config.membership().clone();
    Standing { last: replica.log.last_log_id(), membership, is_copy }
}
