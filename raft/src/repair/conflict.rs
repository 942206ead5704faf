//! Detects committed entries that conflict with the cluster's.
//!
//! Raft rules that out, unless a member that has lost entries helps to elect a leader: an older copy of a data
//! directory, say. openraft trusts that committed entries match and would append the new history to the old one. So
//! there are three checks:
//! - a starting node compares a committed entry with the other members;
//! - a follower compares the log ids that a leader sends with its committed one;
//! - all members compare their [running hashes](crate::history).

use std::cmp::Ordering;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::generation::of_entry;
use crate::log_store::LogStore;
use crate::network::message::Witness;
use crate::network::peers::Peers;
use crate::network::{path, wire};
use crate::start_error::StartError;
use crate::types::{LogId, Members, NodeId};

/// How long a member has to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether no log can hold both entries.
pub(crate) fn excludes(one: LogId, other: LogId) -> bool {
    match other.index.cmp(&one.index) {
        Ordering::Less => other.leader_id > one.leader_id,
        Ordering::Equal => other != one,
        Ordering::Greater => other.leader_id < one.leader_id,
    }
}

/// The commit point and log fingerprint to report to a node that has committed up to `asked`.
pub(crate) async fn witness(log: &LogStore, asked: u64) -> Option<Witness> {
    let committed = log.committed()?;
    Some(Witness { committed, fingerprint: log.reader().fingerprint(asked.min(committed.index)).await })
}

/// Fails if this starting node's committed entries conflict with those of a majority of the members.
pub(crate) async fn check(
    id: NodeId,
    log: &LogStore,
    peers: &Peers,
    members: &Members,
) -> Result<(), StartError> {
    let Some(committed) = log.committed() else { return Ok(()) };
    let (mut asking, deadline) = (JoinSet::new(), Instant::now() + REQUEST_TIMEOUT);
    for (&other, peer) in members.iter().filter(|(other, _)| **other != id) {
        let (pool, log) = (peers.at(other, &peer.raft), log.reader());
        asking.spawn(async move {
            let answer = pool.call(path::WITNESS, wire::encode(&committed.index), deadline).await.ok()?;
            let theirs = wire::decode::<Option<Witness>>(&answer).ok()??;
            if of_entry(theirs.committed) != of_entry(committed) {
                return None;
            }
            let own = log.fingerprint(committed.index.min(theirs.committed.index)).await;
            let differs = own.zip(theirs.fingerprint).is_some_and(|(own, theirs)| own != theirs);
            (differs || excludes(committed, theirs.committed)).then_some(other)
        });
    }
    let mut against: Vec<NodeId> = asking.join_all().await.into_iter().flatten().collect();
    if against.len() * 2 <= members.len() {
        return Ok(());
    }
    against.sort_unstable();
    let how = format!("nodes {against:?} have committed different entries up to index {}", committed.index);
    Err(StartError::Conflict { node: id, how })
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[test]
    fn terms_never_fall_within_one_log() {
        let id = |term, index| LogId::new(CommittedLeaderId::new(term, 1), index);
        for other in [id(2, 9), id(3, 9), id(3, 10), id(3, 11), id(4, 11)] {
            assert!(!excludes(id(3, 10), other), "{other}");
        }
        for other in [id(4, 9), id(2, 10), id(4, 10), id(2, 11)] {
            assert!(excludes(id(3, 10), other), "{other}");
        }
    }
}
