//! How a node entered its cluster, and the file in the data directory that records it.
//!
//! The file `entry` is written before the identity. It tells a node that restarts with an empty log how to continue: a
//! founder forms its cluster, and a joined node asks the recorded members for admission.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use conf::ClusterConfig;

use crate::identity::{self, Identity};
use crate::log_store::LogStore;
use crate::membership::change::Joined;
use crate::start_error::{StartError, failed};
use crate::types::{LogId, Members, NodeId, Peer, StoredMembership, index_after};
use adapter::durable_file;

const FILE: &str = "entry";
const FOUNDER: &str = "founder";
const JOINED: &str = "joined";
const DISCOVERED: &str = "discovered";

/// A node's id, its cluster, and how it entered that cluster.
#[derive(Debug)]
pub(crate) struct Enrollment {
    pub(crate) id: NodeId,
    pub(crate) cluster_id: String,
    pub(crate) how: EnrollmentKind,
}

/// How a node entered its cluster.
#[derive(Debug)]
pub(crate) enum EnrollmentKind {
    /// As a founder listed in `cluster.members`.
    Configured(Members),
    /// As a founder discovered through `cluster.join` and `cluster.size`.
    Discovered(Members),
    /// By `RAFT.CLUSTER INIT`.
    Founder(Members),
    /// The node is joining now.
    Joining,
    /// The node joined these members before a restart.
    Joined(Members),
    /// Nothing is recorded; the membership is in the log.
    Known,
}

impl EnrollmentKind {
    /// The founding members, if this node is one of them.
    pub(crate) fn members(&self) -> Option<&Members> {
        match self {
            Self::Configured(members) | Self::Discovered(members) | Self::Founder(members) => Some(members),
            Self::Joined(_) | Self::Joining | Self::Known => None,
        }
    }

    /// The member addresses that are known without the log.
    pub(crate) fn places(&self) -> HashMap<NodeId, String> {
        match self {
            Self::Configured(members)
            | Self::Discovered(members)
            | Self::Founder(members)
            | Self::Joined(members) => members.iter().map(|(id, peer)| (*id, peer.raft.clone())).collect(),
            Self::Joining | Self::Known => HashMap::new(),
        }
    }
}

/// The members, with this node among them; without any in the configuration, this node alone.
pub(crate) fn members(config: &ClusterConfig) -> Result<Members, StartError> {
    let at = |raft: String| Peer { raft, ..Peer::default() };
    if config.cluster.size > 1 {
        // Each restored node would be a cluster of its own.
        return Err(StartError::Config(
            "cluster.size is set: restore on one node only, with --cluster-size 0. Start the other nodes empty, and \
             they join it"
                .to_owned(),
        ));
    }
    if config.cluster.members.is_empty() {
        return Ok(Members::from([(config.own_id().max(1), at(config.advertised_raft()))]));
    }
    let members: Members =
        config.cluster.members.iter().map(|member| (member.id, at(member.address.clone()))).collect();
    let id = config.own_id();
    if !members.contains_key(&id) {
        return Err(StartError::Config(format!("node.id {id} is not among cluster.members")));
    }
    if members.len() > 1 && config.cluster.secret.is_empty() {
        return Err(StartError::Config("a cluster of more than one member needs cluster.secret".to_owned()));
    }
    Ok(members)
}

/// A standalone node's id, from the configuration or else from the data directory.
pub(crate) fn standalone_id(config: &ClusterConfig) -> NodeId {
    let found = || Identity::load(&config.node.data_dir).ok().flatten();
    match config.own_id() {
        0 => found().map_or(1, |found| found.node_id),
        id => id,
    }
}

/// Durably records how the node enters its cluster.
pub(crate) fn write(directory: &Path, how: &EnrollmentKind) -> Result<(), StartError> {
    let lines = |members: &Members| -> String {
        members.iter().map(|(id, peer)| format!("{id}={}\n", peer.raft)).collect()
    };
    let text = match how {
        EnrollmentKind::Founder(_) => format!("{FOUNDER}\n"),
        EnrollmentKind::Joined(members) => format!("{JOINED}\n{}", lines(members)),
        EnrollmentKind::Discovered(members) => format!("{DISCOVERED}\n{}", lines(members)),
        EnrollmentKind::Configured(_) | EnrollmentKind::Joining | EnrollmentKind::Known => return Ok(()),
    };
    durable_file::create_directory(directory).map_err(failed(directory))?;
    let path = directory.join(FILE);
    durable_file::write(&path, text.as_bytes()).map_err(failed(&path))
}

/// Writes the enrollment and identity of a newly admitted node to its vacant data directory.
pub(crate) fn enroll(config: &ClusterConfig, joined: Joined) -> Result<Enrollment, StartError> {
    let (Joined { id, cluster_id, members }, own) = (joined, config.advertised_raft());
    let others = members.into_iter().filter(|(other, peer)| *other != id && peer.raft != own).collect();
    write(&config.node.data_dir, &EnrollmentKind::Joined(others))?;
    identity::create(&config.node.data_dir, id, &cluster_id)?;
    Ok(Enrollment { id, cluster_id, how: EnrollmentKind::Joining })
}

/// Whether the node with this data directory is one of those that formed their cluster by `cluster.size`.
pub fn has_founded(directory: &Path) -> Result<bool, StartError> {
    Ok(matches!(read(directory, 0, "")?, EnrollmentKind::Discovered(_)))
}

/// Deletes the record once a founder has formed its cluster and the membership is in the log.
pub(crate) fn forget(directory: &Path) -> Result<(), StartError> {
    let path = directory.join(FILE);
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&path)(error)),
        _ => durable_file::sync_directory(directory).map_err(failed(directory)),
    }
}

pub(crate) fn read(directory: &Path, id: NodeId, raft: &str) -> Result<EnrollmentKind, StartError> {
    let path = directory.join(FILE);
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(EnrollmentKind::Known),
        Err(error) => return Err(failed(&path)(error)),
    };
    let at = |raft: &str| Peer { raft: raft.to_owned(), ..Peer::default() };
    let mut lines = text.lines();
    match lines.next() {
        Some(FOUNDER) => Ok(EnrollmentKind::Founder(Members::from([(id, at(raft))]))),
        Some(kind @ (JOINED | DISCOVERED)) => {
            let member = |line: &str| {
                let (id, raft) = line.split_once('=')?;
                Some((id.parse().ok()?, at(raft)))
            };
            let members: Option<Members> = lines.map(member).collect();
            members
                .map(if kind == JOINED { EnrollmentKind::Joined } else { EnrollmentKind::Discovered })
                .ok_or_else(|| StartError::Corrupt(path.clone()))
        }
        _ => Err(StartError::Corrupt(path.clone())),
    }
}

/// The members at `applied` and those that the log names after it, or else the configured ones.
pub(crate) async fn known_members(
    log: &LogStore,
    applied: Option<LogId>,
    membership: &StoredMembership,
    how: &EnrollmentKind,
) -> Result<Members, StartError> {
    let newest = log.reader().last_membership(index_after(applied)..index_after(log.last_log_id())).await;
    let newest = newest.map_err(StartError::raft)?;
    let memberships = [Some(membership.membership()), newest.as_ref()];
    let nodes = memberships.into_iter().flatten().flat_map(|membership| membership.nodes());
    let members: Members = nodes.map(|(id, peer)| (*id, peer.clone())).collect();
    Ok(if members.is_empty() { how.members().cloned().unwrap_or_default() } else { members })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_enrollment_record_round_trips() {
        let directory = tempfile::tempdir().unwrap();
        assert!(matches!(read(directory.path(), 4, "d:4").unwrap(), EnrollmentKind::Known));
        let members = Members::from([(1, Peer { raft: "a:1".to_owned(), ..Peer::default() })]);
        write(directory.path(), &EnrollmentKind::Joined(members.clone())).unwrap();
        let EnrollmentKind::Joined(read_back) = read(directory.path(), 4, "d:4").unwrap() else {
            panic!("another way")
        };
        assert_eq!(read_back, members);
        write(directory.path(), &EnrollmentKind::Founder(members)).unwrap();
        let EnrollmentKind::Founder(me) = read(directory.path(), 4, "d:4").unwrap() else {
            panic!("another way")
        };
        assert_eq!(me.keys().copied().collect::<Vec<_>>(), [4]);
        forget(directory.path()).unwrap();
        assert!(matches!(read(directory.path(), 4, "d:4").unwrap(), EnrollmentKind::Known));
        std::fs::write(directory.path().join(FILE), "emperor\n").unwrap();
        assert!(read(directory.path(), 4, "d:4").is_err());
    }
}
