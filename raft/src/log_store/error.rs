//! Why the log cannot be opened, in words for the operator.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use adapter::rocksdb_failure::{self, Cause};

use crate::data_dir::data_id::DataId;

/// What to do about a node that has lost what it has promised.
const ADVICE: &str = "A node that votes without all the entries it has acknowledged can lose committed writes. Restore the \
     data directory to its state when the node stopped, or remove this node from the cluster (RAFT.NODE \
     REMOVE) and add it back with an empty data directory and a new id";

/// The log cannot be opened. Nothing of it was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// Another process has it open.
    #[error("the Raft log in {} is in use by another process; is this node running already?", path.display())]
    Locked {
        /// The log's directory.
        path: PathBuf,
    },
    /// There is no room on the disk.
    #[error("the disk of the Raft log in {} is full: {reason}", path.display())]
    DiskFull {
        /// The log's directory.
        path: PathBuf,
        /// What the system said.
        reason: String,
    },
    /// What is there is not what was written.
    #[error(
        "the Raft log in {} is damaged: {reason}; a node with a lost or corrupt log must not vote again \
         under the same id. If a restart does not rebuild it (cluster.rejoin), remove it from the cluster and \
         add it back with an empty data directory and a new id",
        path.display()
    )]
    Damaged {
        /// The log's directory.
        path: PathBuf,
        /// What is damaged.
        reason: String,
    },
    /// It was there, and is no more.
    #[error("the Raft log in {} is missing or was emptied, but the identity file refers to one. {ADVICE}", path.display())]
    Lost {
        /// The log's directory.
        path: PathBuf,
    },
    /// It is not the one that belongs here.
    #[error(
        "the Raft log in {} has id {}, but the data directory belongs to log {expected}: they come from \
         different copies. {ADVICE}",
        path.display(), found.map_or_else(|| "(none)".to_owned(), |found| found.to_string())
    )]
    Foreign {
        /// The log's directory.
        path: PathBuf,
        /// Which one is there.
        found: Option<DataId>,
        /// Which one belongs there.
        expected: DataId,
    },
    /// The directory that it is in does not know of it.
    #[error(
        "the Raft log in {}, {found}, is not empty, but the identity file belongs to a node that never had \
         a log: they come from different copies. {ADVICE}",
        path.display()
    )]
    Unnamed {
        /// The log's directory.
        path: PathBuf,
        /// Which one is there.
        found: DataId,
    },
    /// It is not all there.
    #[error(
        "the Raft log in {} was truncated, or is an older copy: it ends with {found}, but this node had \
         {known}. {ADVICE}",
        path.display()
    )]
    Cut {
        /// The log's directory.
        path: PathBuf,
        /// How far it is.
        found: String,
        /// How far it was.
        known: String,
    },
    /// What says how far it was is not there.
    #[error("{} {reason}: this file records how far the Raft log has been written. {ADVICE}", path.display())]
    Extent {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// Written by a newer program.
    #[error("the Raft log in {} has format {found}; this binary supports formats up to {known}", path.display())]
    Format {
        /// The log's directory.
        path: PathBuf,
        /// The format on disk.
        found: u32,
        /// The newest one this program reads.
        known: u32,
    },
    /// Anything else, such as missing permissions.
    #[error("the Raft log in {} cannot be opened: {reason}", path.display())]
    Other {
        /// The log's directory.
        path: PathBuf,
        /// What the system said.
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

    /// An error of RocksDB.
    pub(super) fn from_rocksdb(path: &Path, error: &rocksdb::Error) -> Self {
        let (path, reason) = (path.to_owned(), error.to_string());
        match rocksdb_failure::cause(error) {
            Cause::Locked => Self::Locked { path },
            Cause::DiskFull => Self::DiskFull { path, reason },
            Cause::Damaged => Self::Damaged { path, reason },
            Cause::Other => Self::Other { path, reason },
        }
    }

    /// An error of the file system.
    pub(super) fn from_io(path: &Path, error: &io::Error) -> Self {
        let (path, reason) = (path.to_owned(), error.to_string());
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::DiskFull { path, reason },
            _ => Self::Other { path, reason },
        }
    }

    pub(super) fn damaged(path: &Path, reason: impl ToString) -> Self {
        Self::Damaged { path: path.to_owned(), reason: reason.to_string() }
    }
}
