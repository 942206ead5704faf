//! A leader that cannot reach a majority stops its heartbeats.
//!
//! Every append makes its receiver refuse candidates for an election timeout. A leader that reaches only a minority
//! would keep those followers from electing another leader with the rest. So while no majority answers, it first asks
//! a follower whether it still has this leader's vote, which promises nothing. Appends resume when a majority says
//! yes. A follower with another vote gets the append at once, so that its answer can depose the leader.
//!
//! A leader that [withdraws](crate::membership::transfer) sends no appends at all.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use tokio::time::Instant;

use crate::election::leadership::Leadership;
use crate::election::majority;
use crate::host::{Bug, has_bug};
use crate::network::pool::{CallError, Pool};
use crate::network::{path, wire};
use crate::read::lease::Lease;
use crate::types::{NodeId, Vote};

/// Blocks appends from a leader that is withdrawing or cannot reach a majority.
pub(crate) struct QuorumCheck {
    lease: Arc<Lease>,
    /// Set after openraft starts, because starting it requires the network.
    leadership: OnceLock<Leadership>,
    /// When each follower last confirmed a vote.
    confirmed: Mutex<BTreeMap<NodeId, (Vote, Instant)>>,
}

impl QuorumCheck {
    pub(super) fn new(lease: Arc<Lease>) -> Self {
        Self { lease, leadership: OnceLock::new(), confirmed: Mutex::default() }
    }

    pub(crate) fn attach(&self, leadership: Leadership) {
        let _ = self.leadership.set(leadership);
    }

    /// Whether a follower is in another site, which has no voters.
    pub(super) fn is_standby(&self, target: NodeId) -> bool {
        self.leadership.get().is_some_and(|leadership| leadership.distant().contains(&target))
    }

    /// Fails if the leader with this vote must not send anything to `target` now.
    pub(super) async fn check(&self, pool: &Pool, target: NodeId, vote: Vote) -> Result<(), CallError> {
        let Some(leadership) = self.leadership.get().filter(|_| !has_bug(Bug::HeartbeatsWithoutQuorum))
        else {
            return Ok(());
        };
        let not_sent = |reason: &str| CallError::NotSent {
            address: pool.address().to_owned(),
            reason: format!("{reason}; pausing heartbeats to allow an election"),
            kind: None,
        };
        if leadership.is_withdrawn() {
            return Err(not_sent("this leader is withdrawing"));
        }
        if majority::has_answered(leadership, &self.lease, vote) || self.is_confirmed(leadership, vote) {
            return Ok(());
        }
        let answer =
            pool.call(path::CONFIRM, wire::encode_vote(&vote), Instant::now() + leadership.silence());
        if answer.await?[..] != [1] {
            return Ok(());
        }
        self.confirmed.lock().unwrap_or_else(PoisonError::into_inner).insert(target, (vote, Instant::now()));
        if self.is_confirmed(leadership, vote) {
            return Ok(());
        }
        Err(not_sent("this leader cannot reach a majority"))
    }

    fn is_confirmed(&self, leadership: &Leadership, vote: Vote) -> bool {
        let (voters, within) = (leadership.voters(), majority::patience(leadership));
        let confirmed = self.confirmed.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = confirmed.iter().filter(|(_, (of, at))| *of == vote && at.elapsed() <= within);
        let nodes: Vec<NodeId> = recent.map(|(id, _)| *id).chain([vote.leader_id.node_id]).collect();
        majority::is_quorum(&voters, &nodes)
    }
}
