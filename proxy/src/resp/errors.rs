//! Maps the errors of the `raft` crate to RESP error replies.
//!
//! Clients act on the codes, and tests and scripts on the texts, so both must stay stable.
//!
//! | Code | Meaning for the client |
//! |---|---|
//! | `CLUSTERDOWN` | rejected: no leader is reachable, or the node is shutting down or fenced |
//! | `NOCLUSTER` | rejected: the node belongs to no cluster yet |
//! | `LOADING` | rejected: the node has not applied a cluster version at which it serves |
//! | `BUSY` | rejected: a limit is reached |
//! | `TIMEOUT` | a read or a wait timed out; a write has an unknown outcome, and may still be applied |
//! | `STALE` | the node's data may be older than the read allows |
//! | `ERR` | everything else |

use std::borrow::Cow;

use adapter::{Reply, Stop};
use raft::backup::{IDLE, MAX_DOWNLOADS, TakeError};
use raft::handle::ChangeError;
use raft::read_view::{DigestError, MAX_PENDING_DIGESTS};
use raft::{ProposeError, ReadError};

const NO_LEADER: &str = "CLUSTERDOWN No raft leader";
const SHUTTING_DOWN: &str = "CLUSTERDOWN this node is shutting down";
const FENCED: &str = "CLUSTERDOWN another site has taken over from this node";
const NO_CLUSTER: &str = "NOCLUSTER No Raft Cluster";
const JOINING: &str = "NOCLUSTER No Raft Cluster (joining now)";
const LOADING: &str = "LOADING this node is replaying its log";
const NOT_COMMITTED: &str = "TIMEOUT not committed yet";
const BUSY: &str = "BUSY too many writes are waiting to be committed";
const NO_QUORUM: &str = "TIMEOUT no quorum for read";
const APPLYING: &str = "TIMEOUT this node is busy applying a long command";
const NOT_APPLIED: &str = "TIMEOUT this node has not applied index";

/// Why the cluster has not served a command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unserved<'a> {
    /// The command was not executed, for this reason.
    Rejected(&'a str),
    /// The command may have been applied.
    Unknown,
}

impl<'a> Unserved<'a> {
    /// Classifies an error reply. Errors of the command itself, a script's included, give `None`.
    pub(crate) fn of(reply: &'a Reply) -> Option<Self> {
        let Reply::Error(text) = reply else { return None };
        let rejected = || text.split_once(' ').map(|(_, reason)| Self::Rejected(reason));
        match &**text {
            NOT_COMMITTED => Some(Self::Unknown),
            NO_LEADER | SHUTTING_DOWN | FENCED | NO_CLUSTER | JOINING | LOADING | BUSY | NO_QUORUM
            | APPLYING => rejected(),
            text if text.starts_with(NOT_APPLIED) => rejected(),
            _ => None,
        }
    }
}

/// Whether a reply is a `TIMEOUT` or `CLUSTERDOWN` error.
pub(crate) fn is_failure(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with("TIMEOUT ") || text.starts_with("CLUSTERDOWN "))
}

/// An error that can be sent to a client.
pub(crate) trait RespError {
    /// The whole text of the error reply.
    fn text(&self) -> Cow<'static, str>;

    /// The error reply.
    fn reply(&self) -> Reply {
        Reply::Error(self.text())
    }

    /// The error as a command handler returns it.
    fn stop(&self) -> Stop {
        Stop::Error(self.text())
    }
}

impl RespError for ProposeError {
    fn text(&self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Self::NoLeader => NO_LEADER,
            Self::NoCluster => NO_CLUSTER,
            Self::Busy => BUSY,
            Self::ShuttingDown => SHUTTING_DOWN,
            Self::Unknown => NOT_COMMITTED,
            Self::Joining => JOINING,
            Self::Loading => LOADING,
            Self::Fenced => FENCED,
        })
    }
}

impl RespError for ReadError {
    fn text(&self) -> Cow<'static, str> {
        match self {
            Self::NoLeader => NO_LEADER.into(),
            Self::NoCluster => NO_CLUSTER.into(),
            Self::NoQuorum => NO_QUORUM.into(),
            Self::Busy => APPLYING.into(),
            Self::NotApplied(index) => format!("{NOT_APPLIED} {index} yet").into(),
            Self::Stale(bound_ms) => {
                format!("STALE this node may be behind the leader by more than {bound_ms} ms").into()
            }
            Self::Joining => JOINING.into(),
            Self::Loading => LOADING.into(),
            Self::Fenced => FENCED.into(),
        }
    }
}

impl RespError for ChangeError {
    fn text(&self) -> Cow<'static, str> {
        match self {
            Self::NoLeader => NO_LEADER.into(),
            Self::NoCluster => NO_CLUSTER.into(),
            Self::AlreadyMember => "ERR Already cluster member".into(),
            Self::IdUsed => "ERR node id has already been used in this cluster".into(),
            Self::NoSuchNode => "ERR node id does not exist".into(),
            Self::Busy(change) => format!("ERR a membership change is in progress: {change}").into(),
            Self::Refused(reason) | Self::Unreachable(reason) => format!("ERR {reason}").into(),
            Self::Unknown => NOT_COMMITTED.into(),
            Self::GoesOn(reason) => format!("ERR the change is still in progress: {reason}").into(),
            Self::TransferTimedOut => "ERR transfer timed out".into(),
            Self::DifferentLeader => "ERR different node elected leader".into(),
            Self::StandAlone => "ERR this node runs without a cluster (cluster.enabled = false)".into(),
        }
    }
}

impl RespError for DigestError {
    fn text(&self) -> Cow<'static, str> {
        match self {
            Self::Passed { applied } => {
                format!("ERR this node has already applied index {applied}; request a later index").into()
            }
            Self::Late { applied, index } => {
                format!("TIMEOUT this node has applied up to index {applied}, not yet {index}").into()
            }
            Self::Busy => format!("BUSY digests at {MAX_PENDING_DIGESTS} indices are already pending").into(),
            Self::Storage(error) => format!("ERR {error}").into(),
        }
    }
}

impl RespError for TakeError {
    fn text(&self) -> Cow<'static, str> {
        match self {
            Self::Read(error) => error.text(),
            Self::Behind => "ERR the storage is being rebuilt; retry later or on another node".into(),
            Self::Busy => format!("BUSY {MAX_DOWNLOADS} snapshots are already being read").into(),
            Self::Unknown => format!(
                "ERR there is no such snapshot; its connection was closed, or it was not read for {} seconds",
                IDLE.as_secs()
            )
            .into(),
            Self::Beyond => "ERR the offset is past the end of the snapshot".into(),
            Self::NotWritten(_) | Self::File(_) => format!("ERR {self}").into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use adapter::StorageError;

    use super::*;

    #[test]
    fn every_error_begins_with_its_code() {
        let text = |text: &str| text.to_owned();
        let storage = StorageError::Corrupt(text("a key"));
        let errors: &[(&dyn RespError, &str)] = &[
            (&ProposeError::NoLeader, "CLUSTERDOWN No raft leader"),
            (&ProposeError::ShuttingDown, "CLUSTERDOWN this node is shutting down"),
            (&ProposeError::Unknown, "TIMEOUT not committed yet"),
            (&ReadError::NoQuorum, "TIMEOUT no quorum for read"),
            (&ReadError::Busy, "TIMEOUT this node is busy applying a long command"),
            (&ReadError::Stale(5), "STALE this node may be behind the leader by more than 5 ms"),
            (&ReadError::Joining, "NOCLUSTER No Raft Cluster (joining now)"),
            (&ChangeError::Refused(text("no")), "ERR no"),
            (&ChangeError::Busy(text("add 4")), "ERR a membership change is in progress: add 4"),
            (&DigestError::Busy, "BUSY digests at 16 indices are already pending"),
            (&DigestError::Storage(storage), "ERR storage holds damaged data: a key"),
            (&TakeError::Read(ReadError::NoLeader), "CLUSTERDOWN No raft leader"),
            (&TakeError::Busy, "BUSY 4 snapshots are already being read"),
        ];
        for (error, text) in errors {
            assert_eq!(error.reply(), Reply::error(text));
        }
    }
}
