//! Stops a member whose log contradicts its cluster.
//!
//! The fault is in the data, not in the process. So the member records it in its data directory before it exits, and
//! does not serve again after a restart.

use std::sync::Arc;

use super::resignation::Resignation;
use crate::error::{OtherHistory, ShorterLog};
use crate::failure;
use crate::repair::older_copy::longer_log;
use crate::repair::{conflict, refusal};
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::start_error::StartError;
use crate::types::{LogId, Vote};

/// Checks a leader's requests against the local log, and exits the process on a contradiction.
pub(crate) struct Refusal {
    pub(crate) replica: Arc<Replica>,
    pub(crate) resignation: Arc<Resignation>,
}

impl Refusal {
    /// Checks that the log still holds the `matched` entries that this node has acknowledged.
    pub(crate) fn check_log(&self, leader: Vote, matched: u64) -> Result<(), ShorterLog> {
        // A received snapshot is applied before the log is purged up to it.
        let applied = self.replica.applied();
        let end = self.replica.log.last_log_id().max(applied).map_or(0, |last| last.index);
        // A later leader may have truncated the log, but would have changed this node's vote first.
        if matched <= end || self.replica.vote().leader_id > leader.leader_id {
            return Ok(());
        }
        let how = longer_log(leader.leader_id.node_id, matched, end);
        self.refuse(StartError::OlderCopy { node: self.replica.id, how });
        Err(ShorterLog)
    }

    /// Checks that the leader's `entries` agree with what this node has committed.
    pub(crate) fn check_history(
        &self,
        leader: Vote,
        entries: &mut dyn Iterator<Item = LogId>,
    ) -> Result<(), OtherHistory> {
        if self.replica.alarms.is_raised(Kind::Refused) {
            return Err(OtherHistory::Conflict);
        }
        self.replica.check_generation(leader)?;
        let applied = self.replica.applied();
        let Some(committed) = self.replica.log.committed().max(applied) else { return Ok(()) };
        // The vote is read after the commit point: only leaders from this vote on must have that entry.
        if leader.leader_id < self.replica.vote().leader_id.max(committed.leader_id) {
            return Ok(());
        }
        let Some(entry) = Iterator::find(&mut &mut *entries, |entry| conflict::excludes(committed, *entry))
        else {
            return Ok(());
        };
        let leader = leader.leader_id.node_id;
        let how = format!("it has committed entry {committed}, but the leader, node {leader}, has {entry}");
        self.refuse(StartError::Conflict { node: self.replica.id, how });
        Err(OtherHistory::Conflict)
    }

    /// Records that this node's data contradicts its cluster, and exits the process.
    pub(crate) fn refuse(&self, error: StartError) {
        if !self.replica.alarms.is_raised(Kind::Refused) {
            refusal::note(&self.replica.config.load().node.data_dir, &error);
            self.exit_with(error);
        }
    }

    fn exit_with(&self, error: StartError) {
        self.replica.alarms.raise(Kind::Refused, &error);
        self.resignation.stop_campaigning();
        let leadership = &self.replica.leadership;
        let others = leadership.others().into_iter().filter_map(|id| leadership.peer(id)).collect();
        crate::spawn(async move {
            refusal::announce(others, &error).await;
            failure::fail(error.to_string());
        });
    }
}
