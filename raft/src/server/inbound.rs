//! The interface through which the peer server calls the node.

use std::sync::Arc;

use crate::error::ShorterLog;
use crate::integrity;
use crate::membership::change::{Change, ChangeError, Join, Joined, View};
use crate::network::body::Outgoing;
use crate::network::message::{
    Announced, Forwarded, Introduction, PreVote, PreVoteAnswer, Proposed, ReadIndexAnswer, Replicated,
    StatusReport,
};
use crate::network::traffic::Traffic;
use crate::replica::Replica;
use crate::site;
use crate::snapshot::transfer::fetch::Wanted;
use crate::snapshot::transfer::protocol::Head;
use crate::snapshot::transfer::receive::Recipient;
use crate::task::boxed::Boxed;
use crate::types::{LogId, NodeId, Peer, Vote};

/// The node operations that are available to peers.
pub(crate) trait Inbound: Recipient {
    fn replica(&self) -> &Replica;
    /// Fails and stops the node if its log ends before the match index that the leader reports.
    fn check_log(&self, leader: Vote, matched: u64) -> Result<(), ShorterLog>;
    /// Replaces a member that has lost its data with the node at the same address.
    fn rejoin(&self, join: Join, cluster_id: String) -> Boxed<'_, Result<Joined, ChangeError>>;
    /// This node's state and what it knows about `asker`, which is starting.
    fn introduction(&self, asker: NodeId) -> Introduction;
    /// Whether this node would vote for the asker.
    fn pre_vote(&self, asker: NodeId, question: &PreVote) -> PreVoteAnswer;
    /// Proposes commands that a follower has forwarded, before their deadlines or not at all; never forwards them
    /// again.
    fn propose(&self, follower: NodeId, groups: Vec<Forwarded>) -> Boxed<'_, Proposed>;
    /// The read index for another node, if this one leads; `by_lease`: the leader's lease is enough.
    fn read_index(&self, asker: NodeId, by_lease: bool) -> Boxed<'_, ReadIndexAnswer>;
    /// How many other nodes have a log entry, if this node leads.
    fn replicated(&self, question: Replicated) -> Boxed<'_, Option<u32>>;
    /// Handles a request to compare or rebuild a replica.
    fn integrity(&self, request: integrity::Request) -> Boxed<'_, Result<Outgoing, String>>;
    /// A snapshot for a peer that rebuilds its storage, after the part that has `arrived`.
    fn fetch(&self, wanted: Wanted, arrived: Option<Head>) -> Boxed<'_, Result<Outgoing, String>>;
    fn report(&self, asker: NodeId) -> StatusReport;
    fn traffic(&self, from: NodeId) -> Arc<Traffic>;
    /// Handles a member's announcement of its address.
    fn announced(&self, member: NodeId, place: Peer) -> Boxed<'_, Announced>;
    /// Handles a request about sites.
    fn site(&self, request: site::peer::Request) -> Boxed<'_, site::peer::Answer>;
    /// Handles a request to join the cluster.
    fn join(&self, join: Join) -> Boxed<'_, Result<Joined, ChangeError>>;
    /// Starts a membership change, if this node leads.
    fn change(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Transfers leadership, if this node leads.
    fn transfer(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// The leader's view of the members, if this node leads.
    fn view(&self) -> Option<View>;
    /// Caps the leader's commit index at what may be queued for the storage now.
    fn may_apply(&self, committed: Option<LogId>) -> Option<LogId>;
    /// An append was accepted, and the log holds this committed entry.
    fn holds_committed(&self, entry: LogId);
}
