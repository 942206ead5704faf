//! Why a node cannot start.

use std::io;
use std::path::Path;

use crate::identity::IdentityError;
use crate::network::credentials::CredentialsError;
use crate::types::NodeId;

/// Why a node cannot start. No existing data has been overwritten.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration cannot be used.
    #[error("{0}")]
    Config(String),
    /// The data directory is not this node's.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The cluster id is not valid in the peer handshake.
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
    /// The other members reject this node.
    #[error(
        "the other members refuse this node: {reason}; check cluster.id, cluster.secret and cluster.members"
    )]
    Stranger {
        /// The reason that one member gave.
        reason: String,
    },
    /// The node has lost its data.
    #[error(
        "node {node} has an empty log, or one that begins with a backup, but {how}: its data is lost. Under \
         this id it could lose acknowledged writes. Restore its data directory, or remove the node \
         (RAFT.NODE REMOVE {node}) and add it back with an empty data directory and a new id"
    )]
    Wiped {
        /// This node.
        node: NodeId,
        /// The evidence.
        how: String,
    },
    /// The data directory is an outdated copy.
    #[error(
        "the data directory of node {node} is an older copy, or not its own: {how}. Using it could lose \
         acknowledged writes. Restore its newest data directory, or remove the node (RAFT.NODE REMOVE \
         {node}) and add it back with an empty data directory and a new id"
    )]
    OlderCopy {
        /// This node.
        node: NodeId,
        /// The evidence.
        how: String,
    },
    /// The node's storage has diverged from the other members'.
    #[error(
        "node {node} has diverged from the other members: {how}. No other member is left to rebuild it from. \
         To accept its data as it is, delete the file `diverged` in its data directory"
    )]
    OtherData {
        /// This node.
        node: NodeId,
        /// The evidence.
        how: String,
    },
    /// The node's committed entries conflict with the cluster's.
    #[error(
        "node {node} has a history that conflicts with its cluster's: {how}. A member was probably started \
         from an older copy of its data. This node's data is kept, and may hold acknowledged writes that \
         the cluster has lost. Remove the node (RAFT.NODE REMOVE {node}) and add it back with an empty data \
         directory and a new id"
    )]
    Conflict {
        /// This node.
        node: NodeId,
        /// The evidence.
        how: String,
    },
    /// The node was refused at an earlier start.
    #[error("{} records an earlier refusal: {reason}", note.display())]
    Refused {
        /// The file that records the refusal.
        note: std::path::PathBuf,
        /// The original error.
        reason: String,
    },
    /// Another founder has a different initial state.
    #[error(
        "node {node} has a different initial state than this node: {how}. To form a cluster, give all \
         members the same cluster.members, and restore all from the same backup, or none"
    )]
    OtherBeginning {
        /// The other founder.
        node: NodeId,
        /// What differs.
        how: String,
    },
    /// Entries are missing between the storage's applied index and the start of the log.
    #[error(
        "the storage has applied up to index {applied}, the Raft log starts after index {begins_behind}, \
         and no snapshot covers the gap: this node's data is incomplete. Restore its data directory, or \
         remove the node from the cluster (RAFT.NODE REMOVE) and add it back with an empty data directory \
         and a new id"
    )]
    Gap {
        /// The storage's applied index.
        applied: u64,
        /// The last purged index.
        begins_behind: u64,
    },
    /// The storage and the log have different histories.
    #[error(
        "the storage and the Raft log have different entries at index {applied}: they do not belong \
         together. Restore the data directory, or remove the node from the cluster (RAFT.NODE REMOVE) and \
         add it back with an empty data directory and a new id"
    )]
    OtherHistory {
        /// The storage's applied index.
        applied: u64,
    },
    /// The node was removed from its cluster.
    #[error(
        "node {node} was removed from its cluster, and ids are never reused. Join again with an empty data \
         directory and a new node.id"
    )]
    Removed {
        /// This node.
        node: NodeId,
    },
    /// The node's Raft log is lost.
    #[error(
        "the data directory holds a member's files, but its Raft log is empty: the log is lost. Under its \
         id this node could lose acknowledged writes. Restore its data directory, or remove the node from \
         the cluster (RAFT.NODE REMOVE) and add it back with an empty data directory and a new id"
    )]
    Lost,
    /// A file is corrupt.
    #[error("{} is damaged", .0.display())]
    Corrupt(std::path::PathBuf),
}

impl StartError {
    pub(crate) fn raft(error: impl std::fmt::Display) -> Self {
        Self::Raft(error.to_string())
    }
}

/// Describes an I/O error on a path in the data directory.
pub(crate) fn failed(path: &Path) -> impl FnOnce(io::Error) -> StartError {
    move |error| StartError::Config(format!("{}: {error}", path.display()))
}
