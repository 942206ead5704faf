//! Log store configuration.

use conf::Durability;

use crate::data_id::DataId;
use crate::types::NodeId;

/// The options for opening a log.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's ID. A stored vote for this node is loaded as uncommitted.
    pub node_id: NodeId,
    /// The data ID that the log must have. `None` accepts any existing log, or creates one.
    pub data: Option<DataId>,
    /// Opens a log even if it has lost entries. Only for disaster recovery.
    pub accepts_losses: bool,
    /// Whether appends are synced before they complete.
    pub durability: Durability,
    /// Bytes of recent entries kept in memory.
    pub cache_bytes: usize,
    /// The maximum bytes that [`openraft::RaftLogReader::limited_get_log_entries`] returns, unless a single entry is
    /// larger.
    pub max_append_bytes: usize,
    /// The size of a segment.
    pub write_buffer_bytes: usize,
    /// Bytes of purged segments that are kept for reuse.
    pub spare_bytes: u64,
}

impl Options {
    /// Derives the options from the configuration.
    pub fn new(node_id: NodeId, raft: &conf::Raft) -> Self {
        Self {
            node_id,
            data: None,
            accepts_losses: false,
            durability: raft.durability,
            cache_bytes: raft.entry_cache_bytes,
            max_append_bytes: raft.max_append_bytes,
            write_buffer_bytes: raft.log_buffer_bytes(),
            // The log grows by this much again before the next purge.
            spare_bytes: raft.snapshot_log_bytes,
        }
    }
}
