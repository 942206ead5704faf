//! The RPC client through which openraft reaches a peer.
//!
//! openraft times out an AppendEntries after one heartbeat interval and retries. A large payload may need longer, so a
//! timed-out payload continues in its own task, and the retry resumes waiting for it. Meanwhile, empty AppendEntries on
//! another connection keep the follower from starting an election.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use adapter::Backoff;
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetwork, RaftNetworkFactory, Snapshot};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::commits::Commits;
use super::contact::QuorumCheck;
use super::encoded::EncodedEntries;
use super::follower::{AppendResult, ReplicationTarget, send_entries};
use super::matched::{AppendRange, Matched};
use super::pipeline::{Pipeline, Pipelining};
use super::sending::Sending;
use crate::election::state::Elections;
use crate::log_store::LogReader;
use crate::log_store::durable::Durable;
use crate::network::peers::Peers;
use crate::network::pool::CallError;
use crate::network::{path, wire};
use crate::read::lease::Lease;
use crate::read::watermark::Watermark;
use crate::report::logger::RaftLogger;
use crate::snapshot::{files, transfer};
use crate::types::{LogId, NodeId, Peer, Vote};
use crate::{TypeConfig, host};

type RpcError = RPCError<NodeId, Peer, RaftError<NodeId>>;

/// A heartbeat was withheld because the disk is stalled; see [`Durable`].
#[derive(Debug, thiserror::Error)]
#[error("this node's disk is stalled: another node should lead")]
struct Hung;

/// A deposed leader tried to send its successor's entries; see [`wire::newer_than_vote`].
#[derive(Debug, thiserror::Error)]
#[error("the entry {entry} is newer than the vote {vote}")]
struct Deposed {
    vote: Vote,
    entry: LogId,
}

/// The initial and maximum delay before retrying an unreachable peer.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(25), Duration::from_millis(400));
/// The initial and maximum delay before retrying a snapshot transfer.
const SNAPSHOT_BACKOFF: Backoff = Backoff::new(Duration::from_millis(25), Duration::from_secs(1));

/// The factory for per-peer RPC clients.
pub(crate) struct RaftNetworkClients {
    peers: Peers,
    heartbeat_interval: Duration,
    elections: Arc<Elections>,
    lease: Arc<Lease>,
    watermark: Arc<Watermark>,
    commits: Arc<Commits>,
    durable: Arc<Durable>,
    pub(crate) matched: Arc<Matched>,
    pub(crate) contact: Arc<QuorumCheck>,
    /// Notified when a snapshot transfer is interrupted, which can indicate a corrupt snapshot.
    pub(crate) failed_snapshots: Arc<Notify>,
    pipelining: Option<Pipelining>,
}

impl RaftNetworkClients {
    pub(crate) fn new(
        peers: Peers,
        heartbeat_interval: Duration,
        elections: Arc<Elections>,
        lease: Arc<Lease>,
        (watermark, commits, durable): (Arc<Watermark>, Arc<Commits>, Arc<Durable>),
    ) -> Self {
        let (matched, failed_snapshots) = Default::default();
        let contact = Arc::new(QuorumCheck::new(Arc::clone(&lease)));
        Self {
            peers,
            heartbeat_interval,
            elections,
            lease,
            watermark,
            commits,
            durable,
            matched,
            contact,
            failed_snapshots,
            pipelining: None,
        }
    }

    /// Pipelines the entries of `log` to followers with a round-trip time of at least `threshold`.
    pub(crate) fn with_pipelining(self, log: LogReader, threshold: Duration) -> Self {
        let heartbeat_interval = self.heartbeat_interval;
        Self { pipelining: Some(Pipelining { log, threshold, heartbeat_interval }), ..self }
    }
}

impl RaftNetworkFactory<TypeConfig> for RaftNetworkClients {
    type Network = RaftNetworkClient;

    async fn new_client(&mut self, target: NodeId, node: &Peer) -> RaftNetworkClient {
        let (pool, lease) = (self.peers.at(target, &node.raft), Arc::clone(&self.lease));
        let (commits, matched) = (Arc::clone(&self.commits), Arc::clone(&self.matched));
        let (durable, contact) = (Arc::clone(&self.durable), Arc::clone(&self.contact));
        let follower = ReplicationTarget { pool, id: target, lease, commits, durable, matched, contact };
        RaftNetworkClient {
            follower,
            heartbeat_interval: self.heartbeat_interval,
            elections: Arc::clone(&self.elections),
            watermark: Arc::clone(&self.watermark),
            failed_snapshots: Arc::clone(&self.failed_snapshots),
            pipelining: self.pipelining.clone(),
            pipeline: None,
            in_flight: None,
            failed_transfers: 0,
        }
    }
}

/// openraft's RPC client for one peer.
pub(crate) struct RaftNetworkClient {
    follower: ReplicationTarget,
    heartbeat_interval: Duration,
    elections: Arc<Elections>,
    watermark: Arc<Watermark>,
    failed_snapshots: Arc<Notify>,
    pipelining: Option<Pipelining>,
    pipeline: Option<Pipeline>,
    in_flight: Option<InFlight>,
    /// Consecutive failed snapshot transfers, which delay the next one. openraft resets its own backoff for each snapshot.
    failed_transfers: u32,
}

/// An append that is in flight.
struct InFlight {
    vote: Vote,
    prev: Option<LogId>,
    last: LogId,
    sending: Sending<AppendResult>,
}

impl InFlight {
    /// Whether this append's response also answers `rpc`: the vote and previous log ID match, and `rpc` includes this
    /// append's last entry.
    fn serves(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        self.vote == rpc.vote
            && self.prev == rpc.prev_log_id
            && rpc.entries.iter().any(|entry| entry.log_id == self.last)
    }
}

impl RaftNetworkClient {
    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot<TypeConfig>,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<TypeConfig, Fatal<NodeId>>> {
        if let Some(entry) = snapshot.meta.last_log_id.filter(|entry| entry.leader_id > vote.leader_id) {
            return Err(StreamingError::Unreachable(Unreachable::new(&Deposed { vote, entry })));
        }
        let allowed = self.follower.contact.check(&self.follower.pool, self.follower.id, vote).await;
        allowed.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        // Only a leader sends snapshots, so the vote identifies this node.
        let logger = RaftLogger::new(vote.leader_id.node_id);
        let (at, began) = (snapshot.meta.last_log_id, Instant::now());
        // The size is only informational; the sender detects a missing file.
        logger.snapshot_sending(at, self.follower.id, files::usage(&snapshot.snapshot.path).bytes);
        let taking = self.follower.matched.taking(self.follower.id, vote, at.map_or(0, |at| at.index));
        let sent = transfer::send(&self.follower.pool, vote, snapshot).await;
        if let (Ok(answer), Some(at)) = (&sent, at)
            && answer.vote == vote
        {
            self.follower.matched.note(self.follower.id, vote, at.index);
        }
        drop(taking);
        if matches!(sent, Err(CallError::Lost { .. })) {
            self.failed_snapshots.notify_one();
        }
        logger.snapshot_sent(at, self.follower.id, began.elapsed(), sent.as_ref().map(drop));
        sent.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))
    }

    /// Sends one of openraft's appends. Only an empty one is bounded by `timeout`.
    async fn send(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Result<AppendEntriesResponse<NodeId>, RpcError> {
        let Some(last) = rpc.entries.last().map(|entry| entry.log_id) else {
            let answer =
                self.follower.append(&rpc, EncodedEntries::default(), Instant::now() + timeout).await;
            return self
                .follower
                .when_durable(AppendRange::by(&rpc).last(), answer)
                .await
                .map_err(unreachable);
        };
        let in_flight = self.start(rpc, last);
        // Kept in `self` while waiting: this future may be dropped, the payload must not be.
        let in_flight = self.in_flight.insert(in_flight);
        let answer = in_flight.sending.answer().await;
        let sent = in_flight.last;
        self.in_flight = None;
        match answer {
            Ok(Ok(AppendEntriesResponse::Success)) if sent != last => {
                Ok(AppendEntriesResponse::PartialSuccess(Some(sent)))
            }
            Ok(answer) => answer.map_err(unreachable),
            Err(stopped) => Err(RPCError::Network(NetworkError::new(&stopped))),
        }
    }

    /// Starts sending a payload, unless it is already in flight.
    fn start(&mut self, rpc: AppendEntriesRequest<TypeConfig>, last: LogId) -> InFlight {
        match self.in_flight.take() {
            Some(in_flight) if in_flight.serves(&rpc) => in_flight,
            _ => {
                let (vote, prev) = (rpc.vote, rpc.prev_log_id);
                let send = send_entries(self.follower.clone(), self.heartbeat_interval, rpc);
                InFlight { vote, prev, last, sending: Sending::new(send) }
            }
        }
    }
}

impl RaftNetwork<TypeConfig> for RaftNetworkClient {
    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<NodeId>, RpcError> {
        if let Some(entry) = wire::newer_than_vote(&rpc) {
            // This node has been deposed. openraft stops the replication once it notices.
            let deposed = Deposed { vote: rpc.vote, entry };
            tracing::warn!(%deposed, "an append was not sent");
            return Err(RPCError::Unreachable(Unreachable::new(&deposed)));
        }
        // A follower that learns this commit index may expose it to reads before this node applies it.
        self.watermark.raise(rpc.leader_commit.map_or(0, |committed| committed.index));
        let asked = AppendRange::by(&rpc);
        if rpc.entries.is_empty() && self.follower.is_leader_stalled(self.heartbeat_interval) {
            // Not `Unreachable`, whose backoff would delay heartbeats after the disk recovers.
            return Err(RPCError::Network(NetworkError::new(&Hung)));
        }
        if let Some(pipeline) = &mut self.pipeline {
            match pipeline.answer(&self.follower, &rpc).await {
                Some(answer) => {
                    return self.follower.check_response(asked, answer).map_err(RPCError::Unreachable);
                }
                None => self.pipeline = None,
            }
        }
        let (vote, commit) = (rpc.vote, rpc.leader_commit);
        match self.follower.commits.hold(&self.follower, &rpc) {
            Some(_) if rpc.entries.is_empty() => return Ok(AppendEntriesResponse::Success),
            told => rpc.leader_commit = told.or(commit),
        }
        let end = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        let answer = self.send(rpc, option.hard_ttl()).await?;
        let answer = self.follower.check_response(asked, answer).map_err(RPCError::Unreachable)?;
        let acknowledged = match answer {
            AppendEntriesResponse::Success => end,
            AppendEntriesResponse::PartialSuccess(last) => last,
            AppendEntriesResponse::Conflict | AppendEntriesResponse::HigherVote(_) => None,
        };
        if let (Some(pipelining), Some(acknowledged), None) =
            (&self.pipelining, acknowledged, &self.in_flight)
        {
            self.pipeline = pipelining.start(&self.follower, vote, acknowledged, commit);
        }
        Ok(answer)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<NodeId>,
        option: RPCOption,
    ) -> Result<VoteResponse<NodeId>, RpcError> {
        let deadline = Instant::now() + option.hard_ttl();
        let answer =
            self.follower.pool.call(path::VOTE, wire::encode(&rpc), deadline).await.map_err(unreachable)?;
        let answer: VoteResponse<NodeId> =
            wire::decode(&answer).map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        let is_candidate =
            !answer.vote.is_committed() && answer.vote.leader_id().voted_for() == Some(self.follower.id);
        if is_candidate && !answer.vote_granted && answer.last_log_id < rpc.last_log_id {
            self.elections.lesser_candidate(answer.vote);
        }
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<TypeConfig>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<TypeConfig, Fatal<NodeId>>> {
        let wait = SNAPSHOT_BACKOFF.after(self.failed_transfers);
        self.failed_transfers = self.failed_transfers.saturating_add(1);
        let sent = async {
            tokio::time::sleep(wait).await;
            self.send_snapshot(vote, snapshot).await
        };
        let sent = tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sent => sent,
        };
        if sent.is_ok() {
            self.failed_transfers = 0;
        }
        sent
    }

    fn backoff(&self) -> openraft::network::Backoff {
        let mut backoff = BACKOFF;
        openraft::network::Backoff::new(std::iter::repeat_with(move || {
            backoff.next_delay().mul_f64(0.5 + host::random::<f64>() / 2.0)
        }))
    }
}

/// openraft backs off before a retry only for `Unreachable` errors.
fn unreachable(error: CallError) -> RpcError {
    RPCError::Unreachable(Unreachable::new(&error))
}

#[cfg(test)]
mod tests;
