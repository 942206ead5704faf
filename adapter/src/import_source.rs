//! Data that a storage already has and that belongs to no cluster yet, to be imported
//! ([`adoption`](crate::command::adoption)).

use async_trait::async_trait;
use tokio::sync::mpsc;

use crate::command::adoption::Op;
use crate::error::StorageError;

/// Existing data in a storage that a new cluster can adopt.
#[async_trait]
pub trait ImportSource: Send + Sync {
    /// Checks that the storage has data and that no node owns it. From then on, this node need not track individual
    /// changes for the storage, which is fully rewritten whether or not the import succeeds.
    async fn prepare(&self) -> Result<(), ImportError>;

    /// Reads all data, then rescans without values to detect concurrent writers. The chunks of each key are sent in
    /// order. Returns the number of keys.
    async fn read(&self, pieces: mpsc::Sender<Op>) -> Result<u64, ImportError>;

    /// Takes ownership of the storage, so that this node may write to it. Call it only after all imported data is
    /// applied; that data is made durable first. Idempotent.
    async fn hand_over(&self) -> Result<(), ImportError>;
}

/// Why an adoption failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ImportError {
    /// Kiwi is unreachable.
    #[error("the storage does not answer: {0}")]
    Unreachable(String),
    /// There is nothing that could be adopted.
    #[error("{0}")]
    NothingToImport(String),
    /// Another client is writing to the storage.
    #[error("{0}; stop all writers and retry")]
    Changed(String),
    /// A key cannot be read completely.
    #[error("key '{key}': {reason}")]
    Unreadable {
        /// The key.
        key: String,
        /// The cause.
        reason: String,
    },
    /// The local index failed.
    #[error(transparent)]
    Index(#[from] StorageError),
    /// The receiver of the data was dropped.
    #[error("it was aborted")]
    BrokenOff,
}
