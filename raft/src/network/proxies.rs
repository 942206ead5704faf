//! What the proxies of a cluster's nodes ask each other, beside the log: who waits for what, and what was published.
//!
//! Nothing here knows what they say. A question goes to one member and is answered by whoever has said that it
//! [responds](Respondent) there. Nodes whose program knows of no such questions answer that there is nothing at this
//! path.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::sync::watch;

use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// Who leads, as far as a node has heard lately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leader {
    /// The term. A node that leads again leads anew.
    pub term: u64,
    /// Where it is.
    pub place: LeaderPlace,
}

/// Where the leader is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderPlace {
    /// Nobody leads that this node has heard of.
    #[default]
    Nowhere,
    /// This node leads.
    Here,
    /// Another one does.
    Member(NodeId),
}

/// Why a question has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unanswered {
    /// The member has not heard it.
    #[error("the member is unreachable")]
    NotSent,
    /// The member may have heard it.
    #[error("the member did not reply")]
    Unknown,
}

/// Who answers what other members' proxies ask.
pub trait Respondent: Send + Sync + 'static {
    /// The answer to a question of another member.
    fn respond(&self, from: NodeId, question: Bytes) -> Boxed<'static, Bytes>;
}

/// This node's side of it.
#[derive(Default)]
pub struct Proxies {
    respondent: OnceLock<Arc<dyn Respondent>>,
    leader: watch::Sender<Leader>,
    is_cut_off: watch::Sender<bool>,
}

impl Proxies {
    /// Of a node that has no others, and so leads.
    pub fn alone() -> Self {
        let proxies = Self::default();
        proxies.set_leader(Leader { term: 0, place: LeaderPlace::Here });
        proxies
    }

    /// Has somebody answer what other members ask. Only the first one counts.
    pub fn respond_with(&self, respondent: Arc<dyn Respondent>) {
        let _ = self.respondent.set(respondent);
    }

    /// Tells who leads, and every change of it.
    pub fn leader(&self) -> watch::Receiver<Leader> {
        self.leader.subscribe()
    }

    /// False once this node has lost contact with the majority. It stays true during an ordinary election.
    pub fn has_majority(&self) -> bool {
        !*self.is_cut_off.borrow()
    }

    /// Returns as soon as this node has no majority.
    pub async fn majority_lost(&self) {
        // The sender is borrowed, so the channel cannot close.
        let _ = self.is_cut_off.subscribe().wait_for(|is_cut_off| *is_cut_off).await;
    }

    /// Returns whether the value has changed.
    pub(crate) fn set_majority(&self, has_majority: bool) -> bool {
        self.is_cut_off.send_if_modified(|known| std::mem::replace(known, !has_majority) == has_majority)
    }

    pub(crate) fn set_leader(&self, leader: Leader) {
        self.leader.send_if_modified(|known| std::mem::replace(known, leader) != leader);
    }

    pub(crate) fn respondent(&self) -> Option<&Arc<dyn Respondent>> {
        self.respondent.get()
    }
}
