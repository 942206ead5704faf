//! Snapshots used as backups.
//!
//! | Module | Purpose |
//! |---|---|
//! | this one | a backup's metadata about its source cluster |
//! | [`downloads`] | snapshots that a client downloads in chunks |
//! | [`source`] | a member's snapshots and committed entries, for scheduled backups |
//! | [`unconfirmed`] | the label of a backup that was taken without a quorum |

mod downloads;
mod source;
mod unconfirmed;

use adapter::Position;
use serde::Serialize;

pub use crate::log_store::LogHold;
pub use crate::voided::decision::Void;
pub use downloads::{
    Backups, Hold, IDLE, MAX_BACKUP_CHUNK_BYTES, MAX_DOWNLOADS, Piece, StartedBackup, TakeError,
};
pub use source::{LogError, Point, Source};

use crate::applied_metadata::{AppliedMetadata, MarkError};
use crate::types::NodeId;

/// Where a backup's data comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Origin {
    /// The index of the last log entry included in the backup.
    pub index: u64,
    /// The term of that entry; none in a backup of a stand-alone node.
    pub term: Option<u64>,
    /// The members at that entry, in the order of their ids.
    pub members: Vec<OriginMember>,
    /// The node could not confirm that it was up to date, so acknowledged writes may be missing.
    pub without_quorum: bool,
}

/// A member of the cluster that a backup comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OriginMember {
    /// The node ID.
    pub id: NodeId,
    /// Whether the member was a voter.
    pub voter: bool,
    /// The member's Raft address, as `host:port`.
    pub raft: String,
}

impl Origin {
    /// Decodes the origin from the position in a snapshot header.
    pub fn of(position: &Position) -> Result<Self, MarkError> {
        if position.mark.is_empty() {
            return Ok(Self { index: position.index, ..Self::default() });
        }
        let mark = AppliedMetadata::of(position)?;
        let membership = mark.membership.membership();
        let voters: Vec<NodeId> = membership.voter_ids().collect();
        let members = membership.nodes().map(|(id, peer)| OriginMember {
            id: *id,
            voter: voters.contains(id),
            raft: peer.raft.clone(),
        });
        Ok(Self {
            index: position.index,
            term: mark.applied.map(|applied| applied.leader_id.term),
            members: members.collect(),
            without_quorum: unconfirmed::is_labelled(position),
        })
    }
}
