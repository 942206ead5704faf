//! Why a node cannot start.

use crate::data_dir::identity::IdentityError;
use crate::network::credentials::CredentialsError;
use crate::types::NodeId;

/// Why a node cannot start. Nothing that was there has been written over.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration cannot be used.
    #[error("{0}")]
    Config(String),
    /// The data directory is not this node's.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The cluster id cannot be said to other nodes.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The Raft log cannot be opened.
    #[error(transparent)]
    Log(#[from] crate::log_store::OpenError),
    /// The storage or the snapshots cannot be opened.
    #[error(transparent)]
    StateMachine(#[from] crate::state_machine::OpenError),
    /// openraft cannot start.
    #[error("Raft cannot start: {0}")]
    Raft(String),
    /// The other members do not know this node.
    #[error(
        "the other members refuse this node: {reason}; check cluster.id, cluster.secret and cluster.members"
    )]
    Stranger {
        /// What one of them said.
        reason: String,
    },
    /// Its data is lost.
    #[error(
        "node {node} has an empty log, or one that begins with a backup, but {how}: its data is lost. Under \
         this id it could lose acknowledged writes. Restore its data directory, or remove the node \
         (RAFT.NODE REMOVE {node}) and add it back with an empty data directory and a new id"
    )]
    Wiped {
        /// This node.
        node: NodeId,
        /// How that is known.
        how: String,
    },
    /// Its data is of an earlier time.
    #[error(
        "the data directory of node {node} is an older copy, or not its own: {how}. Using it could lose \
         acknowledged writes. Restore its newest data directory, or remove the node (RAFT.NODE REMOVE \
         {node}) and add it back with an empty data directory and a new id"
    )]
    OlderCopy {
        /// This node.
        node: NodeId,
        /// How that is known.
        how: String,
    },
    /// Its storage holds other data than those of the other members.
    #[error(
        "node {node} has diverged from the other members: {how}. No other member is left to rebuild it from. \
         To accept its data as it is, delete the file `diverged` in its data directory"
    )]
    OtherData {
        /// This node.
        node: NodeId,
        /// How that was found.
        how: String,
    },
    /// It has committed other entries than its cluster.
    #[error(
        "node {node} has a history that conflicts with its cluster's: {how}. A member was probably started \
         from an older copy of its data. This node's data is kept, and may hold acknowledged writes that \
         the cluster has lost. Remove the node (RAFT.NODE REMOVE {node}) and add it back with an empty data \
         directory and a new id"
    )]
    Conflict {
        /// This node.
        node: NodeId,
        /// How that was found.
        how: String,
    },
    /// It was refused at an earlier start.
    #[error("{} records an earlier refusal: {reason}", note.display())]
    Refused {
        /// The file that says so.
        note: std::path::PathBuf,
        /// The error of that time.
        reason: String,
    },
    /// Another founder has another cluster in mind.
    #[error(
        "node {node} has a different initial state than this node: {how}. To form a cluster, give all \
         members the same cluster.members, and restore all from the same backup, or none"
    )]
    OtherBeginning {
        /// The other one.
        node: NodeId,
        /// What differs.
        how: String,
    },
    /// Between storage and log something is missing.
    #[error(
        "the storage has applied up to index {applied}, the Raft log starts after index {begins_behind}, \
         and no snapshot covers the gap: this node's data is incomplete. Restore its data directory, or \
         remove the node from the cluster (RAFT.NODE REMOVE) and add it back with an empty data directory \
         and a new id"
    )]
    Gap {
        /// How far the storage is.
        applied: u64,
        /// What the log no longer has.
        begins_behind: u64,
    },
    /// Storage and log are not of one node.
    #[error(
        "the storage and the Raft log have different entries at index {applied}: they do not belong \
         together. Restore the data directory, or remove the node from the cluster (RAFT.NODE REMOVE) and \
         add it back with an empty data directory and a new id"
    )]
    OtherHistory {
        /// How far the storage is.
        applied: u64,
    },
    /// It was a member once.
    #[error(
        "node {node} was removed from its cluster, and ids are never reused. Join again with an empty data \
         directory and a new node.id"
    )]
    Removed {
        /// This node.
        node: NodeId,
    },
    /// Its log is gone.
    #[error(
        "the data directory holds a member's files, but its Raft log is empty: the log is lost. Under its \
         id this node could lose acknowledged writes. Restore its data directory, or remove the node from \
         the cluster (RAFT.NODE REMOVE) and add it back with an empty data directory and a new id"
    )]
    Lost,
    /// A file holds something other than what was written.
    #[error("{} is damaged", .0.display())]
    Corrupt(std::path::PathBuf),
}

impl StartError {
    pub(super) fn raft(error: impl std::fmt::Display) -> Self {
        Self::Raft(error.to_string())
    }
}
