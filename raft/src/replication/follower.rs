//! Sends appends to one follower, and records what its responses say about its log and its vote promise.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::Unreachable;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::commits::Commits;
use super::contact::QuorumCheck;
use super::encoded::EncodedEntries;
use super::matched::{AppendRange, Matched};
use crate::TypeConfig;
use crate::host::{Bug, has_bug};
use crate::log_store::durable::Durable;
use crate::network::body::Outgoing;
use crate::network::pool::{CallError, Pool};
use crate::network::{path, wire};
use crate::read::lease::Lease;
use crate::types::{NodeId, batch_bytes};

pub(super) type AppendResult = Result<AppendEntriesResponse<NodeId>, CallError>;

/// Heartbeats are sent in parallel with a payload that is larger than this.
pub(super) const LARGE_PAYLOAD_BYTES: usize = 1 << 20;
/// The minimum size of entries from earlier leaders for which the follower is probed first. Sending less costs no more
/// than the probe.
pub(super) const PROBED_PAYLOAD_BYTES: usize = 16 << 10;
/// The base timeout of an append, to which its transfer time at [`SLOWEST_BYTES_PER_SECOND`] is added.
pub(super) const APPEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The lowest supported link speed.
const SLOWEST_BYTES_PER_SECOND: usize = 1 << 20;
/// A leader stops sending heartbeats once a disk write has taken this many heartbeat intervals.
const HUNG_AFTER: u32 = 2;

/// A follower's connection pool, and the shared state that its append responses update.
#[derive(Clone)]
pub(super) struct ReplicationTarget {
    pub(super) pool: Arc<Pool>,
    pub(super) id: NodeId,
    pub(super) lease: Arc<Lease>,
    pub(super) commits: Arc<Commits>,
    pub(super) durable: Arc<Durable>,
    pub(super) matched: Arc<Matched>,
    pub(super) contact: Arc<QuorumCheck>,
}

impl ReplicationTarget {
    /// Whether the local disk hangs, so that the follower must be left to start an election.
    pub(super) fn is_leader_stalled(&self, heartbeat_interval: Duration) -> bool {
        self.durable.hangs(heartbeat_interval * HUNG_AFTER)
    }

    /// Sends an append request and records whether the follower accepted it.
    pub(super) async fn append(
        &self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        entries: EncodedEntries,
        deadline: Instant,
    ) -> AppendResult {
        self.commits.leaves(self.id, rpc);
        let answer = self.send_append(rpc, entries, deadline).await;
        let is_taken =
            matches!(answer, Ok(AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_)));
        self.commits.arrived(self.id, rpc.vote, is_taken);
        answer
    }

    /// Tries to determine the response to `rpc` with empty appends, which reveal whether the follower already has the
    /// entries or lacks the preceding ones.
    ///
    /// A new leader finds the end of a follower's log by binary search, and openraft would send entries at every step.
    async fn probe(
        &self,
        rpc: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<Option<AppendEntriesResponse<NodeId>>, CallError> {
        // A follower has this leader's own entries only if it was sent them.
        let inherited = rpc.entries.iter().take_while(|entry| entry.log_id.leader_id != rpc.vote.leader_id);
        let (last, bytes) =
            inherited.fold((None, 0), |(_, bytes), entry| (Some(entry.log_id), bytes + batch_bytes(entry)));
        if bytes < PROBED_PAYLOAD_BYTES {
            return Ok(None);
        }
        let ask = |prev_log_id| async move {
            let (vote, leader_commit) = (rpc.vote, rpc.leader_commit);
            let empty = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit };
            self.append(&empty, EncodedEntries::default(), Instant::now() + APPEND_TIMEOUT).await
        };
        match ask(last).await? {
            AppendEntriesResponse::Conflict => {}
            AppendEntriesResponse::Success => return Ok(Some(AppendEntriesResponse::PartialSuccess(last))),
            other => return Ok(Some(other)),
        }
        if rpc.prev_log_id.is_none_or(|prev| prev.index <= self.matched.of(self.id, rpc.vote)) {
            return Ok(None);
        }
        Ok(Some(ask(rpc.prev_log_id).await?).filter(|answer| !answer.is_success()))
    }

    /// Delays a follower's acknowledgement until the local log is durable up to `last`. Otherwise the follower and the
    /// leader could form a quorum while only the follower has the entries on disk.
    pub(super) async fn when_durable(&self, last: u64, answer: AppendResult) -> AppendResult {
        if matches!(answer, Ok(AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_)))
            && !has_bug(Bug::LeaderCountsUnsynced)
        {
            self.durable.reaches(last).await;
        }
        answer
    }

    /// Sends an append and records the follower's lease promise, which is measured from before the send.
    async fn send_append(
        &self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        entries: EncodedEntries,
        deadline: Instant,
    ) -> AppendResult {
        self.contact.check(&self.pool, self.id, rpc.vote).await?;
        let (sent, vote) = (Lease::now(), rpc.vote);
        let matched = self.matched.of(self.id, vote);
        let header = wire::append_header(rpc, matched, entries.count);
        let body = Outgoing::new(std::iter::once(header).chain(entries.slices));
        let answer = self.pool.call(path::APPEND, body, deadline).await?;
        let (answer, promise) = wire::decode_appended(&answer).map_err(|error| self.pool.lost(error))?;
        if let Some(sent) = sent.filter(|_| !matches!(answer, AppendEntriesResponse::HigherVote(_))) {
            self.lease.promised(vote, self.id, sent, promise);
        }
        Ok(answer)
    }

    /// Validates a response for openraft. Fails if it contradicts an earlier acknowledgement from the follower.
    pub(super) fn check_response(
        &self,
        asked: AppendRange,
        answer: AppendEntriesResponse<NodeId>,
    ) -> Result<AppendEntriesResponse<NodeId>, Unreachable> {
        match self.matched.check(self.id, asked, &answer) {
            Ok(()) => Ok(answer),
            Err(taken_back) => {
                tracing::error!(%taken_back, "ignoring a follower's reply");
                Err(Unreachable::new(&taken_back))
            }
        }
    }
}

pub(super) async fn send_entries(
    follower: ReplicationTarget,
    heartbeat_interval: Duration,
    mut rpc: AppendEntriesRequest<TypeConfig>,
) -> AppendResult {
    let last = AppendRange::by(&rpc).last();
    if let Some(answer) = follower.probe(&rpc).await? {
        return follower.when_durable(last, Ok(answer)).await;
    }
    let entries = EncodedEntries::of(&std::mem::take(&mut rpc.entries));
    let bytes = entries.bytes();
    tracing::debug!(follower = follower.id, last, bytes, "entries are sent to a follower");
    let allowance = APPEND_TIMEOUT + Duration::from_secs((bytes / SLOWEST_BYTES_PER_SECOND) as u64);
    let payload = follower.append(&rpc, entries, Instant::now() + allowance);
    let answer = if bytes <= LARGE_PAYLOAD_BYTES {
        payload.await
    } else {
        // The entries have been taken from `rpc`, so it now serves as a heartbeat.
        tokio::select! {
            answer = payload => answer,
            never = keep_alive(&follower, heartbeat_interval, &rpc) => match never {},
        }
    };
    follower.when_durable(last, answer).await
}

async fn keep_alive(
    follower: &ReplicationTarget,
    every: Duration,
    rpc: &AppendEntriesRequest<TypeConfig>,
) -> std::convert::Infallible {
    let mut ticks = interval_at(Instant::now() + every, every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // The response is ignored: only the payload's response counts.
        if let Err(error) = follower.append(rpc, EncodedEntries::default(), Instant::now() + every).await {
            tracing::debug!(%error, "a heartbeat failed during a large transfer");
        }
    }
}
