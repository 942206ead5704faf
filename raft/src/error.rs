//! Errors of writes, of read barriers and of a leader's requests.

use serde::{Deserialize, Serialize};

/// Why a write has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ProposeError {
    /// Rejected: no leader is reachable.
    #[error("no Raft leader")]
    NoLeader,
    /// Rejected: this node belongs to no cluster yet.
    #[error("no Raft cluster")]
    NoCluster,
    /// Rejected: the bound on bytes in flight is reached.
    #[error("too many writes are waiting to be committed")]
    Busy,
    /// Rejected: the node is shutting down.
    #[error("this node is shutting down")]
    ShuttingDown,
    /// Outcome unknown: the write may have been applied, or may be applied later.
    #[error("not committed yet")]
    Unknown,
    /// Rejected: this node is joining a cluster.
    #[error("no Raft cluster (joining now)")]
    Joining,
    /// Rejected: this node has not applied a cluster version at which it serves clients.
    #[error("this node is replaying its log")]
    Loading,
    /// Rejected: another site has taken over.
    #[error("this node is fenced: another site has taken over")]
    Fenced,
}

/// Why a read barrier failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ReadError {
    /// No leader could be reached.
    #[error("no Raft leader")]
    NoLeader,
    /// This node belongs to no cluster yet.
    #[error("no Raft cluster")]
    NoCluster,
    /// The leader could not confirm in time that it leads.
    #[error("no quorum for read")]
    NoQuorum,
    /// This node did not apply the read's index in time.
    #[error("this node has not applied index {0} yet")]
    NotApplied(u64),
    /// The local state may exceed the read's staleness bound, and could not be refreshed in time.
    #[error("this node may be behind the leader by more than {0} ms")]
    Stale(u64),
    /// This node is joining a cluster.
    #[error("no Raft cluster (joining now)")]
    Joining,
    /// This node did not apply the read's index in time because of a long-running command.
    #[error("this node is busy applying a long command")]
    Busy,
    /// This node has not applied a cluster version at which it serves clients.
    #[error("this node is replaying its log")]
    Loading,
    /// Rejected: another site has taken over.
    #[error("this node is fenced: another site has taken over")]
    Fenced,
}

/// This node has lost acknowledged log entries, and has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node lacks log entries that it has acknowledged: it has stopped")]
pub(crate) struct ShorterLog;

/// The leader's log does not continue this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OtherHistory {
    #[error("this node has committed different entries than the leader: it has stopped")]
    Conflict,
    #[error("this node does not follow that generation of the cluster")]
    Generation,
}
