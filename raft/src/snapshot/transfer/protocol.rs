//! The header and constants of the snapshot transfer protocol.

use std::time::Duration;

use openraft::SnapshotMeta;
use serde::{Deserialize, Serialize};

use crate::network::wire;
use crate::types::{NodeId, Peer, Vote};

/// A transfer that makes no progress for this long is aborted.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(10);
/// The interval between a receiver's keep-alive bytes while it installs.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;
pub(crate) const MAX_HEAD_BYTES: usize = 1 << 20;
/// [`Head::bytes`] of a request that carries a part of a stream whose end is not known yet.
pub(crate) const UNKNOWN_LENGTH: u64 = u64::MAX;
pub(crate) const BUSY: u8 = 0;
pub(crate) const DONE: u8 = 1;

/// The header of a snapshot request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta<NodeId, Peer>,
    /// The length of the stream, or [`UNKNOWN_LENGTH`].
    pub(crate) bytes: u64,
    /// Identifies the content for resuming: a checksum of both ends of a file, or of a checkpoint's path. It is
    /// random for an [`Offer`].
    pub(crate) seal: u32,
    /// The stream offset of the bytes that follow.
    pub(crate) from: u64,
}

impl Head {
    /// The bytes that precede the content.
    pub(super) fn prefix(&self) -> Vec<u8> {
        let encoded = wire::encode(self);
        [&(encoded.len() as u32).to_le_bytes()[..], &encoded].concat()
    }

    /// Whether both heads, of one sender, describe the same bytes.
    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        self.meta.last_log_id == other.meta.last_log_id
            && self.meta.snapshot_id == other.meta.snapshot_id
            && self.seal == other.seal
    }
}

/// An offer to send the files of a checkpoint instead of its stream.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub(crate) head: Head,
    pub(crate) format: String,
    pub(crate) files: Vec<OfferedFile>,
}

/// A file of a checkpoint. Equal descriptions from one sender mean equal content.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct OfferedFile {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// Since the Unix epoch.
    pub(crate) modified: Duration,
}
