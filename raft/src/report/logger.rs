//! Structured logging of a member's Raft events: one line per event, with the fields `event`, `node`, `term` and
//! `index`.
//!
//! The target of all of them is [`TARGET`]. `term` and `index` refer to the event's subject: the term of an
//! election and the end of this node's log, the log id of a membership, of a snapshot, or of the last entry purged.
//!
//! | event | level | meaning | further fields |
//! |---|---|---|---|
//! | `election_started` | info | this node became a candidate | |
//! | `election_won`, `election_lost` | info | the result of its election | |
//! | `stepped_down` | warn | this node is no longer the leader | |
//! | `term_changed` | info | another node started a new term | |
//! | `leader_changed`, `leader_lost` | info, warn | the known leader changed | `leader`, `previous` |
//! | `vote_granted`, `vote_refused` | info | the reply to a vote request | `candidate`, `vote`, `last_log` |
//! | `membership_changed` | info | the new membership | `voters`, `learners`, `joint` |
//! | `snapshot_begun`, `snapshot_made` | info | a local snapshot | `bytes`, `ms` |
//! | `snapshot_sending`, `snapshot_sent`, `snapshot_not_sent` | info, warn | a snapshot sent to a follower | `to`, `bytes`, `ms`, `error` |
//! | `snapshot_received`, `snapshot_installed` | info | a snapshot from the leader | `bytes` |
//! | `log_purged` | info | the log was purged up to `index` | |
//! | `follower_lagging`, `follower_caught_up` | warn, info | as the leader sees it; `log.lagging_entries` | `follower`, `lag` |
//! | `storage_failed`, `storage_ok` | warn, info | the storage's health changed | `detail` |

use std::time::Duration;

use openraft::raft::{VoteRequest, VoteResponse};

use crate::types::{LogId, NodeId, Raft};

/// The target of the events, for `log.level`.
pub(crate) const TARGET: &str = "raft::events";

/// Logs a member's Raft events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RaftLogger {
    pub(crate) node: NodeId,
}

/// Logs one event with a human-readable message and structured fields.
macro_rules! tell {
    ($level:ident, $event:literal, $node:expr, $term:expr, $index:expr, $message:literal $(, $($field:tt)+)?) => {
        tracing::$level!(
            target: $crate::report::logger::TARGET, event = $event, node = $node, term = $term, index = $index, $($($field)+,)? $message
        )
    };
}

pub(crate) use tell;

impl RaftLogger {
    /// Creates a logger for `node`.
    pub(crate) const fn new(node: NodeId) -> Self {
        Self { node }
    }

    /// Creates a logger for the node that runs `raft`.
    pub(crate) fn of(raft: &Raft) -> Self {
        // The server metrics hold the id only after their first update.
        Self::new(raft.metrics().borrow().id)
    }

    /// Logs this node's reply to a vote request.
    pub(crate) fn voted(self, asked: &VoteRequest<NodeId>, answer: &VoteResponse<NodeId>) {
        let (node, candidate) = (self.node, asked.vote.leader_id().voted_for());
        let term = asked.vote.leader_id().term;
        let index = asked.last_log_id.map_or(0, |last| last.index);
        let (vote, last_log) = (answer.vote, answer.last_log_id.map_or(0, |last| last.index));
        if answer.vote_granted {
            tell!(info, "vote_granted", node, term, index, "this node voted for a candidate", candidate, %vote, last_log);
        } else {
            tell!(
                info, "vote_refused", node, term, index, "this node rejected a vote request",
                candidate, %vote, last_log
            );
        }
    }

    /// A snapshot of this node's storage is being written.
    pub(crate) fn snapshot_begun(self, at: Option<LogId>) {
        let (term, index) = place(at);
        tell!(info, "snapshot_begun", self.node, term, index, "creating a snapshot");
    }

    pub(crate) fn snapshot_made(self, at: Option<LogId>, bytes: u64, took: Duration) {
        let (term, index) = place(at);
        let ms = millis(took);
        tell!(info, "snapshot_made", self.node, term, index, "a snapshot was created", bytes, ms);
    }

    /// A follower needs a snapshot because the entries that it lacks are purged.
    pub(crate) fn snapshot_sending(self, at: Option<LogId>, to: NodeId, bytes: u64) {
        let (term, index) = place(at);
        tell!(info, "snapshot_sending", self.node, term, index, "a snapshot is being sent", to, bytes);
    }

    /// Logs the success or failure of a snapshot transfer.
    pub(crate) fn snapshot_sent<E: std::fmt::Display>(
        self,
        at: Option<LogId>,
        to: NodeId,
        took: Duration,
        result: Result<(), E>,
    ) {
        let (node, ms) = (self.node, millis(took));
        let (term, index) = place(at);
        match result {
            Ok(()) => tell!(info, "snapshot_sent", node, term, index, "a snapshot was sent", to, ms),
            Err(error) => {
                tell!(warn, "snapshot_not_sent", node, term, index, "a snapshot was not sent", to, ms, %error);
            }
        }
    }

    /// A snapshot of the leader has arrived.
    pub(crate) fn snapshot_received(self, at: Option<LogId>, bytes: u64) {
        let (term, index) = place(at);
        tell!(info, "snapshot_received", self.node, term, index, "a snapshot was received", bytes);
    }

    pub(crate) fn snapshot_installed(self, at: Option<LogId>) {
        let (term, index) = place(at);
        tell!(info, "snapshot_installed", self.node, term, index, "a snapshot was installed");
    }
}

/// The term and the index of a log id; zeros for none.
pub(crate) fn place(log_id: Option<LogId>) -> (u64, u64) {
    log_id.map_or((0, 0), |log_id| (log_id.leader_id.term, log_id.index))
}

fn millis(took: Duration) -> u64 {
    u64::try_from(took.as_millis()).unwrap_or(u64::MAX)
}
