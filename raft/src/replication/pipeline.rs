//! Pipelined replication to a distant follower.
//!
//! openraft keeps one append in flight per follower, so an entry can wait a round trip before it is even sent. Once a
//! distant follower has acknowledged an entry of this term, a task sends it each further entry as the leader appends
//! it. openraft's later requests for those entries are answered from the follower's acknowledgements.
//!
//! The task handles only the steady state. It stops at any failure, at an entry that is not a write of this leader, and
//! when the unsent entries exceed one frame, because only frames arrive in order. openraft's own requests then take over.
//!
//! **Safety.**
//! - Each request is an ordinary AppendEntries with this leader's vote and its own entries. The follower checks it as usual.
//! - The commit index comes only from openraft's requests under the same vote. The log's may be that of a successor.
//! - openraft is told of an entry only after the follower has acknowledged it and the local log has synced it.
//! - A lease promise counts from when its request was really sent. Neither leases nor reads use openraft's own times.

use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::encoded::EncodedEntries;
use super::follower::{APPEND_TIMEOUT, ReplicationTarget};
use crate::TypeConfig;
use crate::host::{Bug, has_bug};
use crate::log_store::LogReader;
use crate::network::frames;
use crate::types::{Entry, LogId, NodeId, Vote};

/// An upper bound on the header that precedes an append's entries.
const MAX_HEAD_BYTES: usize = 256;
/// The maximum size of one append's entries.
const MAX_APPEND_BYTES: usize = frames::MAX_BODY_BYTES - MAX_HEAD_BYTES;
/// The rest of the connection's capacity is for reads and votes.
const MAX_APPENDS: usize = frames::MAX_IN_FLIGHT / 2;
/// Bounds the data that is queued ahead of a read or a vote.
const MAX_BYTES: usize = 256 << 10;

/// What the pipelines of all followers share.
#[derive(Clone)]
pub(super) struct Pipelining {
    pub(super) log: LogReader,
    /// `raft.pipeline_threshold`.
    pub(super) threshold: Duration,
    pub(super) heartbeat_interval: Duration,
}

impl Pipelining {
    /// Starts a pipeline after `acknowledged`, if the follower qualifies.
    pub(super) fn start(
        &self,
        follower: &ReplicationTarget,
        vote: Vote,
        acknowledged: LogId,
        commit: Option<LogId>,
    ) -> Option<Pipeline> {
        self.round_trip(follower).filter(|_| acknowledged.leader_id == vote.leader_id)?;
        // No commit waits for a standby site, and one append per round trip costs the leader far less.
        if follower.contact.is_standby(follower.id) {
            return None;
        }
        let (commit, announced) = watch::channel(commit);
        let (progress, watched) = watch::channel(acknowledged);
        let sender = Sender { shared: self.clone(), follower: follower.clone(), vote, progress };
        let _task = AbortOnDropHandle::new(crate::spawn(sender.run(announced)));
        Some(Pipeline { vote, commit, acknowledged: watched, _task })
    }

    /// The round-trip time to a follower, if entries can be pipelined to it now.
    fn round_trip(&self, follower: &ReplicationTarget) -> Option<Duration> {
        let round_trip = follower.pool.min_round_trip().filter(|time| *time >= self.threshold)?;
        (follower.pool.has_frames() && !follower.is_leader_stalled(self.heartbeat_interval))
            .then_some(round_trip)
    }
}

/// openraft's side of a pipeline. Dropping it stops the task.
pub(super) struct Pipeline {
    vote: Vote,
    /// The commit index for the next append. A notification asks for an append even if there are no entries.
    commit: watch::Sender<Option<LogId>>,
    /// The last entry that is durable on both nodes. Closed when the task stops.
    acknowledged: watch::Receiver<LogId>,
    _task: AbortOnDropHandle<()>,
}

impl Pipeline {
    /// Answers a request of openraft. `None` means that the pipeline has ended and the request must be sent.
    /// Cancellation-safe.
    pub(super) async fn answer(
        &mut self,
        follower: &ReplicationTarget,
        rpc: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendEntriesResponse<NodeId>> {
        let prev =
            rpc.prev_log_id.filter(|prev| rpc.vote == self.vote && *prev <= *self.acknowledged.borrow())?;
        if rpc.entries.is_empty() || rpc.leader_commit > *self.commit.borrow() {
            let is_held =
                follower.commits.hold(follower, &header(self.vote, prev, rpc.leader_commit)).is_some();
            self.commit.send_if_modified(|commit| {
                *commit = rpc.leader_commit;
                !is_held
            });
        }
        let Some(last) = rpc.entries.last() else {
            // Waiting for a heartbeat's response would delay the acknowledgements of earlier entries.
            return self.acknowledged.has_changed().is_ok().then_some(AppendEntriesResponse::Success);
        };
        let acknowledged = *self.acknowledged.wait_for(|acknowledged| *acknowledged > prev).await.ok()?;
        Some(if acknowledged >= last.log_id || has_bug(Bug::PipelineCountsSent) {
            AppendEntriesResponse::Success
        } else {
            AppendEntriesResponse::PartialSuccess(Some(acknowledged))
        })
    }
}

fn header(vote: Vote, prev: LogId, leader_commit: Option<LogId>) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest { vote, prev_log_id: Some(prev), entries: Vec::new(), leader_commit }
}

/// Whether another append may join those in flight.
const fn has_room(appends: usize, bytes: usize) -> bool {
    appends < MAX_APPENDS && bytes < MAX_BYTES
}

/// The task of a pipeline.
struct Sender {
    shared: Pipelining,
    follower: ReplicationTarget,
    vote: Vote,
    progress: watch::Sender<LogId>,
}

impl Sender {
    async fn run(self, mut commit: watch::Receiver<Option<LogId>>) {
        let (mut appends, mut sent) = (self.shared.log.appends(), *self.progress.borrow());
        let (mut in_flight, mut in_flight_bytes) = (FuturesUnordered::new(), 0);
        appends.mark_changed();
        loop {
            let has_room = has_room(in_flight.len(), in_flight_bytes);
            let is_heartbeat_due = tokio::select! {
                biased;
                Some(acknowledged) = in_flight.next() => {
                    let Some(bytes): Option<usize> = acknowledged else { return };
                    in_flight_bytes -= bytes;
                    continue;
                }
                Ok(()) = commit.changed(), if has_room => true,
                Ok(()) = appends.changed(), if has_room => false,
                else => return,
            };
            let Some((entries, round_trip)) =
                self.entries_after(sent).zip(self.shared.round_trip(&self.follower))
            else {
                break;
            };
            let (last, timeout) = match entries.last() {
                Some(last) => (last.log_id, APPEND_TIMEOUT),
                None if is_heartbeat_due => (sent, self.shared.heartbeat_interval + 2 * round_trip),
                None => continue,
            };
            let header = header(self.vote, std::mem::replace(&mut sent, last), *commit.borrow_and_update());
            let entries = EncodedEntries::of(&entries);
            let bytes = entries.bytes();
            in_flight_bytes += bytes;
            let append = self.append(header, entries, last, timeout);
            in_flight.push(append.map(move |is_acknowledged| is_acknowledged.then_some(bytes)));
        }
        // Otherwise openraft would send these entries again.
        while let Some(Some(_)) = in_flight.next().await {}
    }

    /// The rest of the log, if it can be sent as one append.
    fn entries_after(&self, sent: LogId) -> Option<Vec<Entry>> {
        // A membership entry may remove this follower.
        let is_own_write = |entry: &Entry| {
            entry.log_id.leader_id == self.vote.leader_id && matches!(entry.payload, EntryPayload::Normal(_))
        };
        self.shared
            .log
            .cached_tail(sent.index, MAX_APPEND_BYTES)
            .filter(|entries| entries.iter().all(is_own_write))
    }

    /// Returns whether the follower has acknowledged the log up to `last`.
    async fn append(
        &self,
        header: AppendEntriesRequest<TypeConfig>,
        entries: EncodedEntries,
        last: LogId,
        timeout: Duration,
    ) -> bool {
        let response = self.follower.append(&header, entries, Instant::now() + timeout).await;
        let is_acknowledged = matches!(
            self.follower.when_durable(last.index, response).await,
            Ok(AppendEntriesResponse::Success)
        );
        // Responses arrive in any order, and each covers all earlier entries.
        if is_acknowledged && last > *self.progress.borrow() {
            self.progress.send_replace(last);
        }
        is_acknowledged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_closes_at_either_limit() {
        let around = |limit: usize| [limit - 1, limit, limit + 1];
        assert_eq!(around(MAX_APPENDS).map(|appends| has_room(appends, 0)), [true, false, false]);
        assert_eq!(around(MAX_BYTES).map(|bytes| has_room(1, bytes)), [true, false, false]);
    }
}
