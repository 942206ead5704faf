//! The types openraft is instantiated with.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use adapter::{Batch, Reply};
use serde::{Deserialize, Serialize};

use crate::data_id::DataId;

/// A node's id.
pub type NodeId = u64;

openraft::declare_raft_types!(
    /// One log entry is one batch of commands, answered by one list of replies.
    pub TypeConfig:
        D = Batch,
        R = Replies,
        NodeId = NodeId,
        Node = Peer,
        SnapshotData = SnapshotFile,
);

/// A log id.
pub type LogId = openraft::LogId<NodeId>;
/// A vote.
pub type Vote = openraft::Vote<NodeId>;
/// A log entry.
pub type Entry = openraft::Entry<TypeConfig>;
/// The voters and learners.
pub(crate) type Membership = openraft::Membership<NodeId, Peer>;
/// A membership with the log id of its entry.
pub type StoredMembership = openraft::StoredMembership<NodeId, Peer>;
/// openraft's handle.
pub type Raft = openraft::Raft<TypeConfig>;
/// openraft's metrics of a node's vote, role, leader and membership.
pub(crate) type ServerMetrics = openraft::metrics::RaftServerMetrics<NodeId, Peer>;
/// An error of the log store or the state machine. Fatal to the node.
pub type StorageError = openraft::StorageError<NodeId>;

/// A node's entry in the membership: its addresses, labels, target role and data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "StoredPeer")]
pub struct Peer {
    /// `host:port` of its Raft listener.
    pub raft: String,
    /// `host:port` for Redis clients; empty until the node announces it.
    pub resp: String,
    /// The target role. While the actual role differs, a membership change is in progress, which any leader continues.
    pub target: TargetRole,
    /// The id of the node's data directory, once announced. It never changes for a member: a node that presents another
    /// id has lost its data.
    pub data: Option<DataId>,
    /// The cluster version at which the log begins, if this member has written its first entry.
    pub founded_at: Option<u16>,
    /// Its `node.zone`, once announced.
    pub zone: String,
    /// Its `node.site`, once announced.
    pub site: String,
}

/// Membership entries by node id.
pub(crate) type Members = BTreeMap<NodeId, Peer>;

/// The role that a member will have when the current membership change completes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TargetRole {
    /// A voter.
    #[default]
    Voter,
    /// A learner.
    Learner,
    /// Removed from the cluster.
    Gone,
    /// Removed once the given node has become a voter in its place.
    ReplacedBy(NodeId),
}

/// The stored and wire format of a [`Peer`]: two strings, for compatibility. A non-default target role and the other
/// fields follow the client address as space-separated attributes.
#[derive(Serialize, Deserialize)]
struct StoredPeer<Text = String> {
    raft: Text,
    resp: Text,
}

// Allocates nothing, because every applied position contains the membership.
impl Serialize for Peer {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let attributes = fmt::from_fn(|f| {
            match self.target {
                TargetRole::Voter => {}
                TargetRole::Learner => f.write_str(" learner")?,
                TargetRole::Gone => f.write_str(" gone")?,
                TargetRole::ReplacedBy(node) => write!(f, " replaced-by={node}")?,
            }
            self.data.map_or(Ok(()), |data| write!(f, " data={data}"))?;
            for (name, label) in [("zone", &self.zone), ("site", &self.site)] {
                if !label.is_empty() {
                    write!(f, " {name}={label}")?;
                }
            }
            self.founded_at.map_or(Ok(()), |version| write!(f, " founded-at={version}"))
        });
        StoredPeer { raft: format_args!("{}", self.raft), resp: format_args!("{}{attributes}", self.resp) }
            .serialize(serializer)
    }
}

/// An unknown member attribute, written by a newer release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a member has the attribute {0:?}, which this binary does not support")]
pub struct UnknownAttribute(String);

impl TryFrom<StoredPeer> for Peer {
    type Error = UnknownAttribute;

    fn try_from(StoredPeer { raft, resp }: StoredPeer) -> Result<Self, UnknownAttribute> {
        let mut words = resp.split(' ');
        let resp = words.next().unwrap_or_default().to_owned();
        let mut peer = Self { raft, resp, ..Self::default() };
        for word in words {
            let unknown = || UnknownAttribute(word.to_owned());
            match word.split_once('=') {
                None if word == "learner" => peer.target = TargetRole::Learner,
                None if word == "gone" => peer.target = TargetRole::Gone,
                Some(("replaced-by", node)) => {
                    peer.target = TargetRole::ReplacedBy(node.parse().map_err(|_| unknown())?);
                }
                Some(("data", data)) => peer.data = Some(data.parse().map_err(|_| unknown())?),
                Some(("zone", zone)) => zone.clone_into(&mut peer.zone),
                Some(("site", site)) => site.clone_into(&mut peer.site),
                Some(("founded-at", version)) => {
                    peer.founded_at = Some(version.parse().map_err(|_| unknown())?)
                }
                _ => return Err(unknown()),
            }
        }
        Ok(peer)
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (clients: {})", self.raft, self.resp)
    }
}

/// The replies to one entry; empty for entries without commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Replies(pub Vec<Reply>);

/// A snapshot: a stream in a file, or a checkpoint in a directory. A received one is removed when this is dropped unless it was installed.
#[derive(Debug)]
pub struct SnapshotFile {
    /// The path of the file or directory.
    pub path: PathBuf,
    /// Whether the snapshot is deleted on drop.
    pub temporary: bool,
}

impl Drop for SnapshotFile {
    fn drop(&mut self) {
        if self.temporary {
            // A leftover is removed at the next start.
            let path = &self.path;
            let _ = if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
        }
    }
}

/// Whether this is the name of a site without voters.
pub(crate) fn is_standby(membership: &Membership, site: &str) -> bool {
    let is_there = |id| membership.get_node(&id).is_some_and(|peer| peer.site == site);
    !site.is_empty() && !membership.voter_ids().any(is_there)
}

/// The index of the entry that follows `id`.
pub(crate) fn index_after(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

/// The size of an entry's batch.
pub(crate) fn batch_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        openraft::EntryPayload::Normal(batch) => batch.raw().len(),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_with_the_default_target_is_stored_as_two_plain_addresses() {
        let peer = Peer { raft: "a:1".to_owned(), resp: "b:2".to_owned(), ..Peer::default() };
        let before = postcard::to_vec(&("a:1", "b:2")).unwrap();
        assert_eq!(postcard::to_vec(&peer).unwrap(), before);
        assert_eq!(postcard::from_bytes::<Peer>(&before).unwrap(), peer);
    }

    #[test]
    fn every_target_round_trips_and_an_unknown_one_is_an_error() {
        for target in [TargetRole::Voter, TargetRole::Learner, TargetRole::Gone, TargetRole::ReplacedBy(7)] {
            for (resp, data) in [("", None), ("b:2", None), ("", Some(DataId(7))), ("b:2", Some(DataId(7)))] {
                let peer = Peer {
                    raft: "a:1".to_owned(),
                    resp: resp.to_owned(),
                    target,
                    data,
                    founded_at: data.map(|_| 8),
                    zone: data.map(|_| "z-1".to_owned()).unwrap_or_default(),
                    site: resp.replace(':', "."),
                };
                let stored = postcard::to_vec(&peer).unwrap();
                assert_eq!(postcard::from_bytes::<Peer>(&stored).unwrap(), peer);
            }
        }
        for newer in ["b:2 emperor", "b:2 data=7", "b:2 gone soon=1"] {
            let newer = postcard::to_vec(&("a:1", newer)).unwrap();
            assert!(postcard::from_bytes::<Peer>(&newer).is_err());
        }
    }
}
