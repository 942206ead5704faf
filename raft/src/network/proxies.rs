//! Requests between the nodes' proxies that bypass the log, for blocked clients and Pub/Sub.
//!
//! The payloads are opaque here. A request goes to one member and is answered by its registered [`ProxyHandler`].

use std::sync::{Arc, OnceLock};

use adapter::CommandBuffer;
use bytes::Bytes;
use tokio::sync::watch;

use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// The current leader, as known to this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leader {
    /// The leader's term, which distinguishes a re-election of the same node.
    pub term: u64,
    /// Which node is the leader.
    pub place: LeaderPlace,
}

/// Where the leader is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderPlace {
    /// This node knows of no leader.
    #[default]
    Nowhere,
    /// This node leads.
    Here,
    /// Another member leads.
    Member(NodeId),
}

/// Why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unanswered {
    /// The member did not receive the request.
    #[error("the member is unreachable")]
    NotSent,
    /// The member may have received the request.
    #[error("the member did not reply")]
    Unknown,
}

/// Handles requests from other members' proxies.
pub trait ProxyHandler: Send + Sync + 'static {
    /// Returns the response to a request from the member `from`, which is 0 for a node of another shard.
    fn respond(&self, from: NodeId, question: Bytes) -> Boxed<'static, Bytes>;

    /// Receives commands that a follower has forwarded, before they are proposed. It may change their arguments.
    fn review(&self, commands: &mut CommandBuffer);
}

/// This node's proxy request handler, and its view of the leader, the quorum and the replicas.
#[derive(Default)]
pub struct Proxies {
    respondent: OnceLock<Arc<dyn ProxyHandler>>,
    leader: watch::Sender<Leader>,
    is_cut_off: watch::Sender<bool>,
    differing_keys: watch::Sender<Vec<String>>,
    compared_equal: watch::Sender<Option<(u64, Vec<NodeId>)>>,
}

impl Proxies {
    /// Creates the state of a standalone node, which is always the leader.
    pub fn alone() -> Self {
        let proxies = Self::default();
        proxies.set_leader(Leader { term: 0, place: LeaderPlace::Here });
        proxies
    }

    /// Registers the request handler. Later calls are ignored.
    pub fn respond_with(&self, respondent: Arc<dyn ProxyHandler>) {
        let _ = self.respondent.set(respondent);
    }

    /// Subscribes to leader changes.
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

    /// The first keys that differed in the last comparison of all content, as `'name' (db 0)`.
    pub fn differing_keys(&self) -> Vec<String> {
        self.differing_keys.borrow().clone()
    }

    /// When the last comparison of all content ended, in Unix milliseconds, and the members that it found equal. `None` if
    /// it found a difference, or none has ended since the start.
    pub fn compared_equal(&self) -> Option<(u64, Vec<NodeId>)> {
        self.compared_equal.borrow().clone()
    }

    pub(crate) fn set_compared_equal(&self, result: Option<(u64, Vec<NodeId>)>) {
        self.compared_equal.send_replace(result);
    }

    /// Returns whether the keys have changed.
    pub(crate) fn set_differing_keys(&self, keys: &[String]) -> bool {
        self.differing_keys.send_replace(keys.to_vec()) != keys
    }

    /// Returns whether the value has changed.
    pub(crate) fn set_majority(&self, has_majority: bool) -> bool {
        self.is_cut_off.send_if_modified(|known| std::mem::replace(known, !has_majority) == has_majority)
    }

    pub(crate) fn set_leader(&self, leader: Leader) {
        self.leader.send_if_modified(|known| std::mem::replace(known, leader) != leader);
    }

    pub(crate) fn respondent(&self) -> Option<&Arc<dyn ProxyHandler>> {
        self.respondent.get()
    }
}
