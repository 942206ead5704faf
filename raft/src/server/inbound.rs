//! What the server asks of the node behind it.

use std::sync::Arc;

use crate::health::HealthMonitor;
use crate::health::alarms::Alarms;
use crate::integrity;
use crate::log_store::durable::Durable;
use crate::membership::change::{Change, ChangeError, Join, Joined, View};
use crate::network::body::Outgoing;
use crate::network::message::{
    Announced, Forwarded, Introduction, PreVote, PreVoteAnswer, Proposed, ReadIndexAnswer, Replicated,
    StatusReport, Witness,
};
use crate::network::proxies::Proxies;
use crate::network::traffic::Traffic;
use crate::state_machine::KeepError;
use crate::task::boxed::Boxed;
use crate::types::{LogId, NodeId, Peer, Raft, SnapshotFile, Vote};

/// This node's log is shorter than it has been: the node has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node lacks log entries that it has acknowledged: it has stopped")]
pub(crate) struct ShorterLog;

/// This node has committed other entries than the leader: the node has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node has committed different entries than the leader: it has stopped")]
pub(crate) struct OtherHistory;

/// What is served: a node, as its peers see it.
pub(crate) trait Inbound: Send + Sync + 'static {
    fn raft(&self) -> &Raft;
    /// The present vote, without asking openraft's core.
    fn vote(&self) -> Vote;
    /// How far its log is on disk.
    fn durable(&self) -> &Durable;
    /// An error, and the node's end, if the leader with this vote knows this node's log to have been further than it
    /// is.
    fn check_log(&self, leader: Vote, matched: u64) -> Result<(), ShorterLog>;
    /// An error, and the node's end, if the leader with this vote has one of these entries, which contradict what this
    /// node has committed.
    fn check_history(
        &self,
        leader: Vote,
        entries: &mut dyn Iterator<Item = LogId>,
    ) -> Result<(), OtherHistory>;
    /// Evidence of its history, for a node that has committed up to this index.
    fn witness(&self, index: u64) -> Boxed<'_, Option<Witness>>;
    /// The running hashes of the log after these entries, where they are known.
    fn hashes(&self, after: &[u64]) -> Vec<Option<u64>>;
    /// Gives the place of a member that has lost its data to the node at its address.
    fn rejoin(&self, join: Join, cluster_id: String) -> Boxed<'_, Result<Joined, ChangeError>>;
    /// What an asker that starts is told.
    fn introduction(&self, asker: NodeId) -> Introduction;
    /// Whether this node would vote for the asker.
    fn pre_vote(&self, asker: NodeId, question: &PreVote) -> PreVoteAnswer;
    /// Proposes commands that a follower has forwarded, before their deadlines or not at all; never forwards them
    /// again.
    fn propose(&self, follower: NodeId, groups: Vec<Forwarded>) -> Boxed<'_, Proposed>;
    /// The read index for another node, if this one leads; `by_lease`: the leader's lease is enough.
    fn read_index(&self, asker: NodeId, by_lease: bool) -> Boxed<'_, ReadIndexAnswer>;
    /// How many others have a log entry, if this node leads.
    fn replicated(&self, question: Replicated) -> Boxed<'_, Option<u32>>;
    /// The running digests behind these entries, where they are known.
    fn digests(&self, behind: &[u64]) -> Vec<Option<u64>>;
    /// Answers a request, or says why this node cannot.
    fn integrity(&self, request: integrity::Request) -> Boxed<'_, Result<Outgoing, String>>;
    /// Whether this node has no disk space for an append of this size, which the others can commit without it.
    fn declines(&self, bytes: usize) -> bool;
    /// Who answers for this node's proxy.
    fn proxies(&self) -> &Proxies;
    fn report(&self, asker: NodeId) -> StatusReport;
    fn health(&self) -> &HealthMonitor;
    fn traffic(&self, from: NodeId) -> Arc<Traffic>;
    /// What a member says of where it is reached.
    fn announced(&self, member: NodeId, place: Peer) -> Boxed<'_, Announced>;
    /// Lets a node in.
    fn join(&self, join: Join) -> Boxed<'_, Result<Joined, ChangeError>>;
    /// Takes a change on, if this node leads.
    fn change(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Transfers leadership, if this node leads.
    fn transfer(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Raises the cluster version, if this node leads.
    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>>;
    /// How this node sees the members, if it leads.
    fn view(&self) -> Option<View>;
    fn alarms(&self) -> &Alarms;
    /// How much of what a leader has committed may be queued for the storage now.
    fn may_apply(&self, committed: Option<LogId>) -> Option<LogId>;
    /// An append was accepted, and the log holds this committed entry.
    fn holds_committed(&self, entry: LogId);
    /// Creates a file to receive a snapshot into.
    fn incoming_snapshot(&self) -> std::io::Result<Box<SnapshotFile>>;
    /// Checks a snapshot that has arrived, and keeps it, before it is installed.
    fn keep_snapshot(&self, file: Box<SnapshotFile>) -> Boxed<'_, Result<Box<SnapshotFile>, KeepError>>;
}
