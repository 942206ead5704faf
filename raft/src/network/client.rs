//! The RPC client through which openraft reaches a peer.
//!
//! openraft times out an AppendEntries after one heartbeat interval and retries. A large payload may need longer, so a
//! timed-out payload continues in its own task, and the retry resumes waiting for it. Meanwhile, empty AppendEntries on
//! another connection keep the follower from starting an election.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use adapter::Backoff;
use bytes::{Bytes, BytesMut};
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, RaftNetwork, RaftNetworkFactory, Snapshot};
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::body::Outgoing;
use super::commits::Commits;
use super::contact::QuorumCheck;
use super::matched::{AppendRange, Matched};
use super::peers::Peers;
use super::pool::{CallError, Pool};
use super::sending::Sending;
use super::{path, snapshot, wire};
use crate::TypeConfig;
use crate::codec::encode_entry;
use crate::election::state::Elections;
use crate::host::{self, Bug, has_bug};
use crate::log_store::durable::Durable;
use crate::read::lease::Lease;
use crate::read::watermark::Watermark;
use crate::report::logger::RaftLogger;
use crate::types::{Entry, LogId, NodeId, Peer, Vote};

type AppendResult = Result<AppendEntriesResponse<NodeId>, CallError>;
type RpcError = RPCError<NodeId, Peer, RaftError<NodeId>>;

/// Heartbeats are sent in parallel with a payload that is larger than this.
const LARGE_PAYLOAD_BYTES: usize = 1 << 20;
/// The minimum size of entries from earlier leaders for which the follower is probed first. Sending less costs no more
/// than the probe.
const PROBED_PAYLOAD_BYTES: usize = 16 << 10;
/// The base timeout of an append, to which its transfer time at [`SLOWEST_BYTES_PER_SECOND`] is added.
const APPEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The lowest supported link speed.
const SLOWEST_BYTES_PER_SECOND: usize = 1 << 20;
/// A leader stops sending heartbeats once a disk write has taken this many heartbeat intervals.
const HUNG_AFTER: u32 = 2;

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
pub struct RaftNetworkClients {
    peers: Peers,
    encoded: Arc<EncodedEntries>,
    heartbeat_interval: Duration,
    elections: Arc<Elections>,
    lease: Arc<Lease>,
    watermark: Arc<Watermark>,
    commits: Arc<Commits>,
    durable: Arc<Durable>,
    matched: Arc<Matched>,
    contact: Arc<QuorumCheck>,
    failed_snapshots: Arc<Notify>,
}

impl RaftNetworkClients {
    pub(crate) fn new(
        peers: Peers,
        heartbeat_interval: Duration,
        elections: Arc<Elections>,
        lease: Arc<Lease>,
        (watermark, commits, durable): (Arc<Watermark>, Arc<Commits>, Arc<Durable>),
    ) -> Self {
        let (encoded, matched, failed_snapshots) = Default::default();
        let contact = Arc::new(QuorumCheck::new(Arc::clone(&lease)));
        Self {
            peers,
            encoded,
            heartbeat_interval,
            elections,
            lease,
            watermark,
            commits,
            durable,
            matched,
            contact,
            failed_snapshots,
        }
    }

    /// Notified when a snapshot transfer is interrupted, which can indicate a corrupt snapshot.
    pub(crate) fn failed_snapshots(&self) -> Arc<Notify> {
        Arc::clone(&self.failed_snapshots)
    }

    /// The quorum check that stops the heartbeats of a leader without a majority.
    pub(crate) fn contact(&self) -> Arc<QuorumCheck> {
        Arc::clone(&self.contact)
    }

    /// The followers' match indexes.
    pub(crate) fn matched(&self) -> Arc<Matched> {
        Arc::clone(&self.matched)
    }
}

impl RaftNetworkFactory<TypeConfig> for RaftNetworkClients {
    type Network = RaftNetworkClient;

    async fn new_client(&mut self, target: NodeId, node: &Peer) -> RaftNetworkClient {
        let (pool, lease) = (self.peers.at(target, &node.raft), Arc::clone(&self.lease));
        let (commits, matched) = (Arc::clone(&self.commits), Arc::clone(&self.matched));
        let (durable, contact) = (Arc::clone(&self.durable), Arc::clone(&self.contact));
        let way = ReplicationTarget { pool, target, lease, commits, durable, matched, contact };
        RaftNetworkClient {
            way,
            encoded: Arc::clone(&self.encoded),
            heartbeat_interval: self.heartbeat_interval,
            elections: Arc::clone(&self.elections),
            watermark: Arc::clone(&self.watermark),
            failed_snapshots: Arc::clone(&self.failed_snapshots),
            in_flight: None,
            failed_transfers: 0,
        }
    }
}

/// openraft's RPC client for one peer.
pub struct RaftNetworkClient {
    way: ReplicationTarget,
    encoded: Arc<EncodedEntries>,
    heartbeat_interval: Duration,
    elections: Arc<Elections>,
    watermark: Arc<Watermark>,
    failed_snapshots: Arc<Notify>,
    in_flight: Option<InFlight>,
    /// Consecutive failed snapshot transfers, which delay the next one. openraft resets its own backoff for each snapshot.
    failed_transfers: u32,
}

/// A follower's connection pool, and the shared state that its append responses update.
#[derive(Clone)]
pub(super) struct ReplicationTarget {
    pool: Arc<Pool>,
    target: NodeId,
    lease: Arc<Lease>,
    commits: Arc<Commits>,
    durable: Arc<Durable>,
    matched: Arc<Matched>,
    contact: Arc<QuorumCheck>,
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
        let allowed = self.way.contact.check(&self.way.pool, self.way.target, vote).await;
        allowed.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
        // Only a leader sends snapshots, so the vote identifies this node.
        let logger = RaftLogger::new(vote.leader_id.node_id);
        let (at, began) = (snapshot.meta.last_log_id, Instant::now());
        logger.snapshot_sending(at, self.way.target, &snapshot.snapshot.path);
        let taking = self.way.matched.taking(self.way.target, vote, at.map_or(0, |at| at.index));
        let sent = snapshot::send(&self.way.pool, vote, snapshot).await;
        if let (Ok(answer), Some(at)) = (&sent, at)
            && answer.vote == vote
        {
            self.way.matched.note(self.way.target, vote, at.index);
        }
        drop(taking);
        if matches!(sent, Err(CallError::Lost { .. })) {
            self.failed_snapshots.notify_one();
        }
        logger.snapshot_sent(at, self.way.target, began.elapsed(), sent.as_ref().map(drop));
        sent.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))
    }

    /// Starts sending a payload, unless it is already in flight.
    fn start(&mut self, rpc: AppendEntriesRequest<TypeConfig>, last: LogId) -> InFlight {
        match self.in_flight.take() {
            Some(in_flight) if in_flight.serves(&rpc) => in_flight,
            _ => {
                let (vote, prev) = (rpc.vote, rpc.prev_log_id);
                let (way, encoded) = (self.way.clone(), Arc::clone(&self.encoded));
                let send = send_entries(way, encoded, self.heartbeat_interval, rpc);
                InFlight { vote, prev, last, sending: Sending::new(send) }
            }
        }
    }
}

impl RaftNetwork<TypeConfig> for RaftNetworkClient {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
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
        let Some(last) = rpc.entries.last().map(|entry| entry.log_id) else {
            if self.way.durable.hangs(self.heartbeat_interval * HUNG_AFTER) {
                // Not `Unreachable`, whose backoff would delay heartbeats after the disk recovers.
                return Err(RPCError::Network(NetworkError::new(&Hung)));
            }
            if self.way.commits.hold(&self.way, &rpc) {
                return Ok(AppendEntriesResponse::Success);
            }
            let deadline = Instant::now() + option.hard_ttl();
            let answer = self.way.append(&rpc, Vec::new(), deadline).await;
            let answer = self.way.when_durable(asked.last(), answer).await.map_err(unreachable)?;
            return self.way.check_response(asked, answer).map_err(RPCError::Unreachable);
        };
        let in_flight = self.start(rpc, last);
        // Kept in `self` while waiting: this future may be dropped, the payload must not be.
        let in_flight = self.in_flight.insert(in_flight);
        let answer = in_flight.sending.answer().await;
        let sent = in_flight.last;
        self.in_flight = None;
        match answer {
            Ok(Ok(AppendEntriesResponse::Success)) if sent != last => {
                let partial = AppendEntriesResponse::PartialSuccess(Some(sent));
                self.way.check_response(asked, partial).map_err(RPCError::Unreachable)
            }
            Ok(Ok(response)) => self.way.check_response(asked, response).map_err(RPCError::Unreachable),
            Ok(Err(error)) => Err(unreachable(error)),
            Err(stopped) => Err(RPCError::Network(NetworkError::new(&stopped))),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<NodeId>,
        option: RPCOption,
    ) -> Result<VoteResponse<NodeId>, RpcError> {
        let deadline = Instant::now() + option.hard_ttl();
        let answer =
            self.way.pool.call(path::VOTE, wire::encode(&rpc), deadline).await.map_err(unreachable)?;
        let answer: VoteResponse<NodeId> =
            wire::decode(&answer).map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        let is_candidate =
            !answer.vote.is_committed() && answer.vote.leader_id().voted_for() == Some(self.way.target);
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

impl ReplicationTarget {
    pub(super) fn target(&self) -> NodeId {
        self.target
    }

    /// Sends an append request and records whether the follower accepted it.
    pub(super) async fn append(
        &self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        entries: Vec<Bytes>,
        deadline: Instant,
    ) -> AppendResult {
        self.commits.leaves(self.target, rpc);
        let answer = self.send_append(rpc, entries, deadline).await;
        let is_taken =
            matches!(answer, Ok(AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_)));
        self.commits.arrived(self.target, rpc.vote, is_taken);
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
        let size = |entry: &Entry| match &entry.payload {
            EntryPayload::Normal(batch) => batch.raw().len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        };
        // A follower has this leader's own entries only if it was sent them.
        let inherited = rpc.entries.iter().take_while(|entry| entry.log_id.leader_id != rpc.vote.leader_id);
        let (last, bytes) =
            inherited.fold((None, 0), |(_, bytes), entry| (Some(entry.log_id), bytes + size(entry)));
        if bytes < PROBED_PAYLOAD_BYTES {
            return Ok(None);
        }
        let ask = |prev_log_id| async move {
            let (vote, leader_commit) = (rpc.vote, rpc.leader_commit);
            let empty = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit };
            self.append(&empty, Vec::new(), Instant::now() + APPEND_TIMEOUT).await
        };
        match ask(last).await? {
            AppendEntriesResponse::Conflict => {}
            AppendEntriesResponse::Success => return Ok(Some(AppendEntriesResponse::PartialSuccess(last))),
            other => return Ok(Some(other)),
        }
        if rpc.prev_log_id.is_none_or(|prev| prev.index <= self.matched.of(self.target, rpc.vote)) {
            return Ok(None);
        }
        Ok(Some(ask(rpc.prev_log_id).await?).filter(|answer| !answer.is_success()))
    }

    /// Delays a follower's acknowledgement until the local log is durable up to `last`. Otherwise the follower and the
    /// leader could form a quorum while only the follower has the entries on disk.
    async fn when_durable(&self, last: u64, answer: AppendResult) -> AppendResult {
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
        entries: Vec<Bytes>,
        deadline: Instant,
    ) -> AppendResult {
        self.contact.check(&self.pool, self.target, rpc.vote).await?;
        let (sent, vote) = (Lease::now(), rpc.vote);
        let matched = self.matched.of(self.target, vote);
        let bytes = entries.iter().map(Bytes::len).sum();
        let encode = |version| {
            let header = wire::append_header(version, rpc, matched, entries.len());
            Outgoing::new(std::iter::once(header).chain(entries))
        };
        let answer = self.pool.call_as(path::APPEND, (bytes, encode), deadline).await?;
        let (answer, promise) = wire::decode_appended(&answer).map_err(|error| self.pool.lost(error))?;
        if let Some(sent) = sent.filter(|_| !matches!(answer, AppendEntriesResponse::HigherVote(_))) {
            self.lease.promised(vote, self.target, sent, promise);
        }
        Ok(answer)
    }

    /// Validates a response for openraft. Fails if it contradicts an earlier acknowledgement from the follower.
    fn check_response(
        &self,
        asked: AppendRange,
        answer: AppendEntriesResponse<NodeId>,
    ) -> Result<AppendEntriesResponse<NodeId>, Unreachable> {
        match self.matched.check(self.target, asked, &answer) {
            Ok(()) => Ok(answer),
            Err(taken_back) => {
                tracing::error!(%taken_back, "ignoring a follower's reply");
                Err(Unreachable::new(&taken_back))
            }
        }
    }
}

async fn send_entries(
    way: ReplicationTarget,
    encoded: Arc<EncodedEntries>,
    heartbeat_interval: Duration,
    mut rpc: AppendEntriesRequest<TypeConfig>,
) -> AppendResult {
    let last = AppendRange::by(&rpc).last();
    if let Some(answer) = way.probe(&rpc).await? {
        return way.when_durable(last, Ok(answer)).await;
    }
    let chunks: Vec<Bytes> = rpc.entries.drain(..).map(|entry| encoded.get(&entry)).collect();
    let bytes = chunks.iter().map(Bytes::len).sum::<usize>();
    let allowance = APPEND_TIMEOUT + Duration::from_secs((bytes / SLOWEST_BYTES_PER_SECOND) as u64);
    let payload = way.append(&rpc, chunks, Instant::now() + allowance);
    let answer = if bytes <= LARGE_PAYLOAD_BYTES {
        payload.await
    } else {
        // The entries have been drained from `rpc`, so it now serves as a heartbeat.
        tokio::select! {
            answer = payload => answer,
            never = keep_alive(&way, heartbeat_interval, &rpc) => match never {},
        }
    };
    way.when_durable(last, answer).await
}

async fn keep_alive(
    way: &ReplicationTarget,
    every: Duration,
    rpc: &AppendEntriesRequest<TypeConfig>,
) -> std::convert::Infallible {
    let mut ticks = interval_at(Instant::now() + every, every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // The response is ignored: only the payload's response counts.
        if let Err(error) = way.append(rpc, Vec::new(), Instant::now() + every).await {
            tracing::debug!(%error, "a heartbeat failed during a large transfer");
        }
    }
}

/// A cache of recently encoded entries, so that an entry is encoded once for all followers.
#[derive(Default)]
struct EncodedEntries(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    entries: VecDeque<(LogId, Bytes)>,
    bytes: usize,
}

impl EncodedEntries {
    const MAX_ENTRIES: usize = 64;
    const MAX_BYTES: usize = 16 << 20;

    fn get(&self, entry: &Entry) -> Bytes {
        if let Some(bytes) = self.find(entry.log_id) {
            return bytes;
        }
        let mut buffer = BytesMut::new();
        encode_entry(entry, &mut buffer);
        let bytes = buffer.freeze();
        if bytes.len() <= Self::MAX_BYTES {
            self.keep(entry.log_id, bytes.clone());
        }
        bytes
    }

    fn find(&self, log_id: LogId) -> Option<Bytes> {
        let recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.entries.iter().rev().find(|(id, _)| *id == log_id).map(|(_, bytes)| bytes.clone())
    }

    fn keep(&self, log_id: LogId, bytes: Bytes) {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.bytes += bytes.len();
        recent.entries.push_back((log_id, bytes));
        while recent.bytes > Self::MAX_BYTES || recent.entries.len() > Self::MAX_ENTRIES {
            let Some((_, oldest)) = recent.entries.pop_front() else { break };
            recent.bytes -= oldest.len();
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]
mod tests {
    use openraft::CommittedLeaderId;
    use tokio::net::TcpListener;

    use super::*;
    use crate::codec::OVERHEAD;
    use crate::network::credentials::Credentials;
    use crate::network::mock;

    #[tokio::test]
    async fn a_deposed_leader_does_not_send_its_successors_entries_under_its_own_vote() {
        let peers =
            Peers::new(Credentials::new(2, "c", "a secret of the tests").unwrap(), Default::default());
        let elections = Elections::new((Duration::from_millis(500), Duration::from_secs(1)));
        let lease = Arc::new(Lease::new(2, &conf::ClusterConfig::default().raft));
        let mut clients =
            RaftNetworkClients::new(peers, Duration::from_millis(100), elections, lease, Default::default());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peer = Peer { raft: listener.local_addr().unwrap().to_string(), ..Peer::default() };
        let mut client = clients.new_client(1, &peer).await;
        let id = |term, node, index| LogId::new(CommittedLeaderId::new(term, node), index);
        let entry = |log_id| Entry { log_id, payload: EntryPayload::Blank };
        let rpc = |entries| AppendEntriesRequest {
            vote: Vote::new_committed(4, 2),
            prev_log_id: Some(id(4, 2, 6)),
            entries,
            leader_commit: None,
        };
        let option = || RPCOption::new(Duration::from_millis(200));
        let answer = client.append_entries(rpc(vec![entry(id(4, 2, 7)), entry(id(5, 3, 8))]), option()).await;
        let said = answer.unwrap_err().to_string();
        assert!(said.contains("newer than the vote"), "{said}");
        let nobody = tokio::time::timeout(Duration::from_millis(50), listener.accept()).await;
        assert!(nobody.is_err(), "it was sent");
        // Entries of its own term are sent.
        let sending = client.append_entries(rpc(vec![entry(id(4, 2, 7))]), option());
        tokio::select! {
            accepted = listener.accept() => drop(accepted.unwrap()),
            _ = sending => panic!("it was not sent"),
        }
    }

    /// An entry from node 2 in term 1 whose batch has exactly `bytes` bytes.
    fn sized(index: u64, bytes: usize) -> Entry {
        let with = |bytes| adapter::Batch::piece(1, 1 << 30, 0, &vec![7; bytes]);
        let payload = EntryPayload::Normal(with(bytes - with(0).raw().len()));
        Entry { log_id: LogId::new(CommittedLeaderId::new(1, 2), index), payload }
    }

    /// Starts sending one entry to a mock follower.
    async fn replicate(term: u64, entry: Entry) -> (tokio::task::JoinHandle<AppendResult>, mock::Requests) {
        let (peers, raft, requests) = mock::start().await;
        let heartbeat = Duration::from_millis(50);
        let elections = Elections::new((10 * heartbeat, 20 * heartbeat));
        let lease = Arc::new(Lease::new(2, &conf::Raft::default()));
        let mut clients = RaftNetworkClients::new(peers, heartbeat, elections, lease, Default::default());
        let client = clients.new_client(1, &Peer { raft, ..Peer::default() }).await;
        let vote = Vote::new_committed(term, 2);
        let rpc = AppendEntriesRequest { vote, prev_log_id: None, entries: vec![entry], leader_commit: None };
        (tokio::spawn(send_entries(client.way, client.encoded, heartbeat, rpc)), requests)
    }

    #[tokio::test]
    async fn inherited_entries_are_probed_from_the_limit_on() {
        for size in PROBED_PAYLOAD_BYTES - 1..=PROBED_PAYLOAD_BYTES + 1 {
            let (sent, mut requests) = replicate(2, sized(0, size)).await;
            let exchanges =
                [(false, AppendEntriesResponse::Conflict), (true, AppendEntriesResponse::Success)];
            for (has_entry, response) in &exchanges[usize::from(size < PROBED_PAYLOAD_BYTES)..] {
                let (body, respond) = requests.recv().await.unwrap();
                assert_eq!(body.len() > size, *has_entry, "{size} bytes");
                respond.send(wire::encode_appended(response, Duration::ZERO)).unwrap();
            }
            assert!(sent.await.unwrap().unwrap().is_success());
        }
    }

    #[tokio::test]
    async fn heartbeats_accompany_only_a_payload_above_the_limit() {
        for size in LARGE_PAYLOAD_BYTES - 1..=LARGE_PAYLOAD_BYTES + 1 {
            let (sent, mut requests) = replicate(1, sized(0, size - OVERHEAD)).await;
            let respond = loop {
                let (body, respond) = requests.recv().await.unwrap();
                if body.len() > size {
                    break respond;
                }
            };
            let is_large = size > LARGE_PAYLOAD_BYTES;
            let wait = if is_large { APPEND_TIMEOUT } else { Duration::from_millis(150) };
            assert_eq!(tokio::time::timeout(wait, requests.recv()).await.is_ok(), is_large, "{size} bytes");
            respond.send(wire::encode_appended(&AppendEntriesResponse::Success, Duration::ZERO)).unwrap();
            assert!(sent.await.unwrap().unwrap().is_success());
        }
    }

    #[test]
    fn encoded_entries_are_cached_up_to_both_limits() {
        let (cache, first) = (EncodedEntries::default(), sized(1, 100).log_id);
        for count in 1..=EncodedEntries::MAX_ENTRIES + 1 {
            cache.get(&sized(count as u64, 100));
            assert_eq!(cache.find(first).is_some(), count <= EncodedEntries::MAX_ENTRIES);
        }
        for size in EncodedEntries::MAX_BYTES - 1..=EncodedEntries::MAX_BYTES + 1 {
            let entry = sized(size as u64, size - OVERHEAD);
            assert_eq!(cache.get(&entry).len(), size);
            assert_eq!(cache.find(entry.log_id).is_some(), size <= EncodedEntries::MAX_BYTES);
        }
    }
}
