//! The results of committed writes.

use adapter::Reply;
use serde::{Deserialize, Serialize};

/// The result of a committed group of commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Committed {
    /// The index of the log entry that holds the commands, or 0 for an empty group. Their effects are visible on any
    /// node that has applied this index.
    pub index: u64,
    /// One reply for each command.
    pub replies: Vec<Reply>,
}

/// Receives the replies to commands that were applied after their outcome had been reported as unknown.
pub type LateReplies = tokio::sync::oneshot::Sender<Committed>;
