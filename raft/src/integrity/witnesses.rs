//! Which members count when replicas differ.
//!
//! A *witness* has computed its content from the log itself, or has had its [copy](crate::snapshot::provenance)
//! confirmed. Any other member would agree with its source even if that is wrong, also on the effects of later entries.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::election::majority::is_quorum;
use crate::read::index::Voters;
use crate::types::NodeId;

/// The answer to [`Request::Standing`](super::Request::Standing).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Standing {
    pub(crate) is_witness: bool,
    /// False while the member decides whether to be rebuilt itself.
    pub(crate) can_be_source: bool,
}

/// The voters, and the members that are known to be witnesses.
pub(crate) struct Witnesses {
    pub(crate) voters: Voters,
    pub(crate) known: BTreeSet<NodeId>,
}

impl Witnesses {
    /// Whether the witnesses among `members` are a majority of all voters.
    pub(crate) fn are_majority(&self, members: &[NodeId]) -> bool {
        let witnesses: Vec<NodeId> =
            members.iter().copied().filter(|member| self.known.contains(member)).collect();
        is_quorum(&self.voters, &witnesses)
    }

    /// The voters from 1 to `count`.
    #[cfg(test)]
    pub(crate) fn except(count: NodeId, copies: &[NodeId]) -> Self {
        Self {
            voters: vec![(1..=count).collect()].into(),
            known: (1..=count).filter(|id| !copies.contains(id)).collect(),
        }
    }
}
