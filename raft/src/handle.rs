//! What the proxy sees: propose writes, order reads, ask how things are.

use std::sync::Arc;
use std::time::Duration;

use adapter::snapshot::Digest;
use adapter::{Adapter, CommandBuffer};
use bytes::Bytes;
use conf::Consistency;

use crate::apply::checkpoint::DigestError;
use crate::apply::committed::{Committed, LateReplies};
use crate::backup::{Backups, Begun, TakeError};
use crate::disk_space::Room;
pub use crate::error::{ProposeError, ReadError};
use crate::health::HealthView;
pub use crate::membership::change::{Change, ChangeError};
use crate::network::proxies::{Proxies, Unanswered};
use crate::report::status::{MemberStatus, NodeStatus};
use crate::state_machine::Mark;
use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// Where a client's command for the leader goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lead {
    /// This node leads.
    Here,
    /// Another node leads, and is reached by clients there (`host:port`).
    At(String),
    /// Nobody leads, or it is in doubt who does: the command waits here for a leader.
    Unsure,
}

/// The way to the storage, through a cluster or without one. Cheap to clone.
pub struct Handle(Arc<dyn Service>);

impl Clone for Handle {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// What a cluster node and a stand-alone node both offer. The provided methods suit a node without a cluster; an
/// implementation that passes calls on must override them.
pub trait Service: Send + Sync + 'static {
    /// Has the commands applied, in their order and next to each other, and answers one reply for each.
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>>;
    /// As [`Self::propose`]. If the outcome is unknown and this node applies the commands later, `late` receives their
    /// replies.
    fn propose_tracked(
        &self,
        commands: CommandBuffer,
        _late: LateReplies,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.propose(commands)
    }
    /// The members and their addresses, without asking any of them. Only this node has a status.
    fn roster(&self) -> Vec<MemberStatus> {
        Vec::new()
    }
    /// Transfers leadership away, if this node leads, and keeps serving. The first step of a shutdown.
    fn step_down(&self) -> Boxed<'_, ()> {
        Box::pin(std::future::ready(()))
    }
    /// Which writes of clients there is disk space for.
    fn room(&self) -> Room {
        Room::Enough
    }

    /// Starts to replace this node's content with that of the member `source`.
    fn rebuild_from(&self, _source: NodeId) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::StandAlone)))
    }

    /// When this answers, a read of the local storage keeps what the level promises. `seen` is the position that the
    /// session has seen.
    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>>;
    /// No read of the local storage that has ended has seen more of the log than up to this index.
    fn seen_upto(&self) -> u64;
    /// Waits until the local storage has applied a position, for at most this long; whether it has.
    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;
    /// Waits until `wanted` members besides the leader have the log entry at this index, for at most this long; how
    /// many are known to have it then.
    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize>;
    /// Waits until the log entry at this index, or its effects, are synced to this node's disk, for at most this
    /// long; whether they are.
    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;
    /// The time by which this node's reads see what has expired: that which a log entry would get now.
    fn now_ms(&self) -> u64;
    /// The local storage.
    fn adapter(&self) -> &dyn Adapter;
    /// The cluster's version, as far as this node knows.
    fn cluster_version(&self) -> u16;
    /// What other members' proxies ask this node's, and who leads.
    fn proxies(&self) -> &Proxies;
    /// The members but this node.
    fn others(&self) -> Vec<NodeId>;
    /// Asks the proxy of another member something, and waits so long for the answer.
    fn ask(
        &self,
        member: NodeId,
        question: Bytes,
        patience: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>>;
    /// How this node is.
    fn status(&self) -> NodeStatus;
    /// How all members are, each asked with a deadline of about a second.
    fn members(&self) -> Boxed<'_, Vec<MemberStatus>>;
    /// All links between the members, and what follows from them, as this node last knew.
    fn health_view(&self) -> HealthView;
    /// Sets the metrics that are looked up rather than counted.
    fn publish_metrics(&self);
    /// How all members are, as far as they say so within a moment: what clients are told of the cluster. A look that is
    /// younger than a tenth of a second is not repeated.
    fn glance(&self) -> Boxed<'_, Vec<MemberStatus>>;
    /// Who leads, if that is beyond doubt. Asks nobody.
    fn lead(&self) -> Lead;
    /// Has this node make a snapshot, beside everything else, where there is a log that it stands for.
    fn make_snapshot(&self) -> Boxed<'_, ()>;
    /// Has this node make a snapshot that holds all that it has applied, and waits for it; whether there is one then.
    /// Without a log, all data is synced to disk instead.
    fn save(&self) -> Boxed<'_, bool>;
    /// The digest of the content at exactly this index, which is waited for as long as a request may take.
    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>>;
    /// Begins a snapshot that holds every write that was answered before the call.
    fn begin_backup(&self) -> Boxed<'_, Result<Begun, TakeError>>;
    /// The snapshots that have begun and are being read.
    fn backups(&self) -> &Backups;
    /// Changes the members, and waits for the end of that (of an addition, until the node is a learner). Answers the id
    /// of the node that it is about. On any node.
    fn change_membership(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Has another voter lead: this one, or the one that has most of the log. Answers which. On any node.
    fn transfer_leadership(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>>;
    /// Makes a node without a cluster the first of a new one; answers the cluster's id.
    fn init_cluster(&self, id: Option<String>) -> Boxed<'_, Result<String, ChangeError>>;
    /// Brings a node without a cluster into the one of the first of these nodes (`host:port` of their Raft listeners)
    /// that lets it in.
    fn join_cluster(&self, seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>>;
    /// Raises the cluster version to the newest that this program knows, if every member's program knows it; answers
    /// the cluster's version. On any node.
    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>>;
    /// Raises the version of a cluster that this node has founded, if that has not been done yet. A new cluster does so
    /// by itself a moment after its first election; who cannot wait for that has it done at once.
    fn finalize_new(&self) -> Boxed<'_, ()>;
    /// Hands leadership over where there is somebody to take it, flushes, stops. Writes are refused from the
    /// first moment on.
    fn shutdown(&self) -> Boxed<'_, ()>;
}

impl Handle {
    /// Wraps a service.
    pub fn new(service: Arc<dyn Service>) -> Self {
        Self(service)
    }

    /// The ids of all nodes that were ever members, as far as this node has applied the log.
    pub fn used_ids(&self) -> Vec<NodeId> {
        let mark = Mark::of(&self.adapter().applied().position);
        mark.map_or_else(|_| Vec::new(), |mark| mark.used.into_iter().collect())
    }
}

impl std::ops::Deref for Handle {
    type Target = dyn Service;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}
