//! Errors from opening the log, with advice for the operator.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::device::DiskError;
use crate::data_id::DataId;

/// Advice for a node that has lost acknowledged entries or its vote.
const ADVICE: &str = "A node that votes without all the entries it has acknowledged can lose committed writes. Restore the \
     data directory to its state when the node stopped, or remove this node from the cluster (RAFT.NODE \
     REMOVE) and add it back with an empty data directory and a new id";

/// Why the log cannot be opened. The log is left unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// Another process has the log open.
    #[error("the Raft log in {} is in use by another process; is this node running already?", path.display())]
    Locked {
        /// The log's directory.
        path: PathBuf,
    },
    /// The disk is full.
    #[error("the disk of the Raft log in {} is full: {reason}", path.display())]
    DiskFull {
        /// The log's directory.
        path: PathBuf,
        /// The underlying error.
        reason: String,
    },
    /// The log is corrupt.
    #[error(
        "the Raft log in {} is damaged: {reason}; a node with a lost or corrupt log must not vote again \
         under the same id. If a restart does not rebuild it (cluster.rejoin), remove it from the cluster and \
         add it back with an empty data directory and a new id",
        path.display()
    )]
    Damaged {
        /// The log's directory.
        path: PathBuf,
        /// A description of the corruption.
        reason: String,
    },
    /// The identity file refers to a log that is missing or empty.
    #[error("the Raft log in {} is missing or was emptied, but the identity file refers to one. {ADVICE}", path.display())]
    Lost {
        /// The log's directory.
        path: PathBuf,
    },
    /// The log belongs to another data directory.
    #[error(
        "the Raft log in {} has id {}, but the data directory belongs to log {expected}: they come from \
         different copies. {ADVICE}",
        path.display(), found.map_or_else(|| "(none)".to_owned(), |found| found.to_string())
    )]
    Foreign {
        /// The log's directory.
        path: PathBuf,
        /// The log's data ID.
        found: Option<DataId>,
        /// The data ID that the directory expects.
        expected: DataId,
    },
    /// The log is not empty, but the identity file records no data ID.
    #[error(
        "the Raft log in {}, {found}, is not empty, but the identity file belongs to a node that never had \
         a log: they come from different copies. {ADVICE}",
        path.display()
    )]
    Unnamed {
        /// The log's directory.
        path: PathBuf,
        /// The log's data ID.
        found: DataId,
    },
    /// The log lacks entries or a vote that it once had.
    #[error(
        "the Raft log in {} was truncated, or is an older copy: it ends with {found}, but this node had \
         {known}. {ADVICE}",
        path.display()
    )]
    Cut {
        /// The log's directory.
        path: PathBuf,
        /// The log's current last index and vote.
        found: String,
        /// The last index and vote recorded in the extent file.
        known: String,
    },
    /// The extent file is missing or unusable.
    #[error("{} {reason}: this file records how far the Raft log has been written. {ADVICE}", path.display())]
    Extent {
        /// The extent file.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
    /// The log was written by a newer binary.
    #[error("the Raft log in {} has format {found}; this binary supports formats up to {known}", path.display())]
    Format {
        /// The log's directory.
        path: PathBuf,
        /// The format on disk.
        found: u32,
        /// The newest format that this binary supports.
        known: u32,
    },
    /// Anything else, such as missing permissions.
    #[error("the Raft log in {} cannot be opened: {reason}", path.display())]
    Other {
        /// The log's directory.
        path: PathBuf,
        /// The underlying error.
        reason: String,
    },
}

/// The reason of [`OpenError::Extent`] for a file that fails its checksum.
pub(super) const CORRUPT_EXTENT: &str = "is damaged";

impl OpenError {
    /// Whether a file holds something other than what was written.
    pub(crate) fn is_corruption(&self) -> bool {
        match self {
            Self::Extent { reason, .. } => reason == CORRUPT_EXTENT,
            other => matches!(other, Self::Damaged { .. }),
        }
    }

    pub(crate) fn from_disk(path: &Path, error: &DiskError) -> Self {
        match error.is_corruption() {
            true => Self::damaged(path, error),
            false => Self::Other { path: path.to_owned(), reason: error.to_string() },
        }
    }

    pub(crate) fn from_io(path: &Path, error: &io::Error) -> Self {
        let (path, reason) = (path.to_owned(), error.to_string());
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::DiskFull { path, reason },
            _ => Self::Other { path, reason },
        }
    }

    pub(crate) fn damaged(path: &Path, reason: impl ToString) -> Self {
        Self::Damaged { path: path.to_owned(), reason: reason.to_string() }
    }
}
