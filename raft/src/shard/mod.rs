//! A cluster as one shard among several. [`adapter::command::shard`] has the steps of a move, and why they are safe.
//!
//! | Module | Purpose |
//! |---|---|
//! | `mover` | proposes the next steps of a move, in the source's log and in the target's |
//! | `pace` | lets a move rest while clients write |
//! | `local` | this node's shard: its steps, and the requests of other shards |
//! | `remote` | another shard, reached on its Raft ports |
//! | `admin` | an operator's changes |
//! | `claim` | decides the slots of a restored shard, and of those that are lost |
//! | `task` | what a shard's leader does: it drives the move, and keeps the map current |

pub(crate) mod admin;
mod claim;
pub(crate) mod local;
mod mover;
mod pace;
pub(crate) mod remote;
pub(crate) mod task;

use adapter::command::shard::{Comparison, Step};
use adapter::shard::{Ownership, Progress};
use adapter::snapshot::Digest;
use adapter::{Stop, StorageError};
use serde::{Deserialize, Serialize};

pub use self::admin::ShardChange;
pub use self::claim::Claim;
pub use self::mover::{Mover, digest_of_copy};
use crate::error::ProposeError;
use crate::task::boxed::Boxed;

/// Why a shard has not done what was asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ShardError {
    /// Nothing has changed, and a retry would fail too.
    #[error("{0}")]
    Refused(String),
    /// The outcome is unknown. Every request may be repeated.
    #[error("{0}")]
    Unavailable(String),
}

impl ShardError {
    fn disabled() -> Self {
        Self::Refused("sharding is not enabled".to_owned())
    }

    fn unavailable(reason: impl ToString) -> Self {
        Self::Unavailable(reason.to_string())
    }
}

impl From<Stop> for ShardError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Error(text) => Self::Refused(text.strip_prefix("ERR ").unwrap_or(&text).to_owned()),
            other => StorageError::from(other).into(),
        }
    }
}

impl From<StorageError> for ShardError {
    fn from(error: StorageError) -> Self {
        Self::unavailable(error)
    }
}

impl From<ProposeError> for ShardError {
    fn from(error: ProposeError) -> Self {
        Self::unavailable(error)
    }
}

/// A shard, as the driver of a move sees it.
pub trait Group: Send + Sync {
    /// Commits a step, and returns the record after it.
    fn step(&self, step: Step) -> Boxed<'_, Result<Ownership, ShardError>>;

    /// The [digest of the copy](digest_of_copy) that the shard receives.
    fn digest(&self, comparison: Comparison, at: Progress) -> Boxed<'_, Result<Digest, ShardError>>;
}
