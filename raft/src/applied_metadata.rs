//! The Raft metadata that is stored atomically with the data, in the adapter's position: the applied log ID, the
//! membership, the IDs of all past members, and the cluster version.

use std::collections::BTreeSet;
use std::convert::Infallible;

use adapter::Position;
use adapter::snapshot::{self, Origin};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::dedup::Table;
use crate::types::{LogId, NodeId, StoredMembership};
use crate::version;

/// Enough for the position of a small cluster.
const USUAL_MARK_BYTES: usize = 512;

/// The replicated state other than user data, as of the last applied entry.
///
/// Stored as `postcard(applied, membership) | postcard(used) | postcard(version, upload)`. Version 1 has no third part.
/// If the second part is absent too, the current members are the used IDs. From version 5 on,
/// `postcard(tickets) | postcard(history)` follows, and after a takeover `postcard(forks)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AppliedMetadata {
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// The IDs of all past and present members, which are never reused. The set is derived from the log, so it is
    /// identical on all nodes, and it is part of every snapshot.
    pub(crate) used: BTreeSet<NodeId>,
    /// The cluster version. It only rises.
    pub(crate) version: u16,
    /// The chunked write in progress, if any.
    pub(crate) upload: Option<Upload>,
    /// The tickets that have been applied.
    pub(crate) tickets: Table,
    /// The running hash of the entries since version 5 began: see [`super::history`].
    pub(crate) history: Option<u64>,
    /// The last entry of each earlier [generation](crate::generation).
    pub(crate) forks: Vec<LogId>,
}

/// Why a position is invalid, or an entry cannot be applied after it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MarkError {
    /// The position cannot be encoded.
    #[error("the position cannot be encoded: {0}")]
    Unencodable(postcard::SerializerError<Infallible, Infallible>),
    /// The position cannot be decoded.
    #[error("the storage's position is not a Raft log position: {0}")]
    Malformed(postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>),
    /// The position's index differs from the index in its metadata.
    #[error("the storage's position is {position} and its mark says {mark}")]
    OtherIndex {
        /// The index of the position.
        position: u64,
        /// The index in the mark.
        mark: u64,
    },
    /// The entry raises the cluster version above what this binary supports.
    #[error(transparent)]
    Version(#[from] version::TooNew),
    /// The entry belongs to a chunked write whose first chunks are missing from the log.
    #[error("the log has lost the first chunks of a large write")]
    PiecesLost,
    /// The tickets of the entry do not describe its commands.
    #[error("a log entry has malformed tickets")]
    Tickets,
}

/// A large write that is split across several log entries, until the state machine has reassembled it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Upload {
    /// The entry with the first chunk.
    pub(crate) first: LogId,
    /// The ID that all its chunks carry.
    pub(crate) id: u64,
}

impl Default for AppliedMetadata {
    fn default() -> Self {
        Self {
            applied: None,
            membership: StoredMembership::default(),
            used: BTreeSet::new(),
            version: version::FIRST,
            upload: None,
            tickets: Table::default(),
            history: None,
            forks: Vec::new(),
        }
    }
}

impl AppliedMetadata {
    /// Applies a membership entry.
    pub(crate) fn set_membership(&mut self, membership: StoredMembership) {
        self.used.extend(membership.membership().nodes().map(|(id, _)| *id));
        self.membership = membership;
    }

    /// Applies a raise of the cluster version. A version at or below the current one changes nothing.
    pub(crate) fn raise_version(&mut self, raised: u16) -> Result<(), version::TooNew> {
        version::check(raised)?;
        if (self.version + 1..=raised).contains(&version::WITH_HISTORY) {
            self.history = Some(0);
        }
        self.version = self.version.max(raised);
        Ok(())
    }

    /// The format version and cluster ID of a snapshot at this mark.
    pub(crate) fn origin(&self, cluster_id: Bytes) -> Origin {
        let version = match self.version {
            ..version::WITH_REVISIONS => snapshot::Version::First,
            version::WITH_REVISIONS..version::WITH_ORDER => snapshot::Version::WithRevisions,
            version::WITH_ORDER.. => snapshot::Version::WithOrder,
        };
        Origin { version, cluster_id }
    }

    /// The revision for keys modified by the entry at `index`; 0 if the cluster version has no revisions.
    pub(crate) fn revision(&self, index: u64) -> u64 {
        if self.version >= version::WITH_REVISIONS { index } else { 0 }
    }

    /// Whether the node `id` was removed from the cluster. Removal is permanent, because IDs are never reused.
    pub(crate) fn has_lost(&self, id: NodeId) -> bool {
        self.used.contains(&id) && self.membership.membership().get_node(&id).is_none()
    }

    /// Encodes the mark as an adapter position.
    pub(crate) fn position(&self) -> Result<Position, MarkError> {
        let failed = MarkError::Unencodable;
        let mut mark = Vec::with_capacity(USUAL_MARK_BYTES);
        postcard::to_extend(&(&self.applied, &self.membership, &self.used), &mut mark).map_err(failed)?;
        // Version 1 has no chunked writes, and its format omits this part.
        if self.version > version::FIRST || self.upload.is_some() {
            postcard::to_extend(&(self.version, self.upload), &mut mark).map_err(failed)?;
        }
        if self.version >= version::WITH_TICKETS {
            postcard::to_extend(&(&self.tickets, self.history), &mut mark).map_err(failed)?;
        }
        if !self.forks.is_empty() {
            postcard::to_extend(&self.forks, &mut mark).map_err(failed)?;
        }
        Ok(Position { index: self.applied.map_or(0, |applied| applied.index), mark: mark.into() })
    }

    /// Decodes a position. A storage that has applied nothing yields the default mark.
    pub(crate) fn of(position: &Position) -> Result<Self, MarkError> {
        if position.mark.is_empty() && position.index == 0 {
            return Ok(Self::default());
        }
        let failed = MarkError::Malformed;
        let ((applied, membership), rest): ((Option<LogId>, StoredMembership), _) =
            postcard::take_from_bytes(&position.mark).map_err(failed)?;
        let (used, rest) = match rest {
            [] => (BTreeSet::new(), rest),
            _ => postcard::take_from_bytes(rest).map_err(failed)?,
        };
        let ((version, upload), rest) = match rest {
            [] => ((version::FIRST, None), rest),
            _ => postcard::take_from_bytes(rest).map_err(failed)?,
        };
        let (tickets, rest) = match version {
            ..version::WITH_TICKETS => (Table::default(), &[][..]),
            _ => postcard::take_from_bytes(rest).map_err(failed)?,
        };
        let (history, rest) = match rest {
            [] => (None, rest),
            _ => postcard::take_from_bytes(rest).map_err(failed)?,
        };
        let forks = if rest.is_empty() { Vec::new() } else { postcard::from_bytes(rest).map_err(failed)? };
        let mut mark = Self { applied, used, version, upload, tickets, history, forks, ..Self::default() };
        mark.set_membership(membership);
        let index = applied.map_or(0, |applied| applied.index);
        if index != position.index {
            return Err(MarkError::OtherIndex { position: position.index, mark: index });
        }
        Ok(mark)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use openraft::{CommittedLeaderId, Membership};

    use super::*;
    use crate::types::Peer;

    fn members(index: u64, ids: &[NodeId]) -> StoredMembership {
        let log_id = LogId::new(CommittedLeaderId::new(1, 1), index);
        let nodes: BTreeMap<NodeId, Peer> = ids.iter().map(|id| (*id, Peer::default())).collect();
        let voters = ids.iter().copied().collect();
        StoredMembership::new(Some(log_id), Membership::new(vec![voters], nodes))
    }

    #[test]
    fn ids_of_removed_nodes_stay_used_and_round_trip() {
        let mut mark = AppliedMetadata { applied: *members(7, &[]).log_id(), ..AppliedMetadata::default() };
        mark.set_membership(members(6, &[1, 2, 5]));
        mark.set_membership(members(7, &[1]));
        assert_eq!([1, 2, 3, 5].map(|id| mark.has_lost(id)), [false, true, false, true]);
        let read = AppliedMetadata::of(&mark.position().unwrap()).unwrap();
        assert_eq!(read, mark);
        assert_eq!(read.used, BTreeSet::from([1, 2, 5]));
    }

    #[test]
    fn an_upload_in_progress_round_trips() {
        let first = LogId::new(CommittedLeaderId::new(3, 2), 6);
        let upload = Some(Upload { first, id: u64::MAX });
        let mark = AppliedMetadata {
            applied: *members(7, &[]).log_id(),
            version: 2,
            upload,
            ..AppliedMetadata::default()
        };
        assert_eq!(AppliedMetadata::of(&mark.position().unwrap()).unwrap(), mark);
    }

    #[test]
    fn the_cluster_version_round_trips_and_version_1_is_not_stored() {
        let membership = members(7, &[1, 2]);
        let mut mark = AppliedMetadata { applied: *membership.log_id(), ..AppliedMetadata::default() };
        mark.set_membership(membership.clone());
        let first = mark.position().unwrap();
        let mut before = postcard::to_vec(&(membership.log_id(), &membership)).unwrap();
        before.extend(postcard::to_vec(&mark.used).unwrap());
        assert_eq!(first.mark, before);
        assert_eq!(AppliedMetadata::of(&first).unwrap().version, version::FIRST);
        mark.version = 300;
        assert_eq!(AppliedMetadata::of(&mark.position().unwrap()).unwrap(), mark);
    }

    #[test]
    fn a_mark_without_used_ids_treats_its_members_as_used() {
        let membership = members(7, &[1, 2]);
        let mark = postcard::to_vec(&(membership.log_id(), &membership)).unwrap();
        let read = AppliedMetadata::of(&Position { index: 7, mark: mark.into() }).unwrap();
        assert_eq!(read.used, BTreeSet::from([1, 2]));
    }
}
