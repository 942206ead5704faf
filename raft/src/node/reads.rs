//! Read barriers of a member, one for each level.
//!
//! | level | waits for |
//! |---|---|
//! | linearizable | a round of [`crate::read::index`], and the apply of its index |
//! | lease | the same, where the leader's [`crate::read::lease`] replaces the round |
//! | session | the apply of what the session has seen |
//! | bounded | nothing, if [`Freshness`] is within the bound; else a round |
//! | eventual | nothing |
//!
//! On a node that has just started, a read that waits for a round first waits for the [`LogClock`].

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use adapter::Adapter;
use conf::{Consistency, Live};
use openraft::CommittedLeaderId;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::measures::RoundMeasures;
use crate::apply::Progress;
use crate::apply::applying::Applying;
use crate::disk_space::{self, Room};
use crate::election::leadership::{Leadership, Route, StaleLeaderTimeouts};
use crate::election::majority;
use crate::error::ReadError;
use crate::host::{Bug, has_bug};
use crate::log_store::LogStore;
use crate::network::proxies::LeaderPlace;
use crate::network::{message, path, wire};
use crate::read::freshness::Freshness;
use crate::read::index::{Index, Quorum, ReadIndex, Refused, Survey};
use crate::read::lease::Lease;
use crate::read::watermark::Watermark;
use crate::time::boot_clock;
use crate::time::log_clock::LogClock;
use crate::types::{NodeId, Vote};

/// If a peer has not confirmed within this time, further peers are asked.
const HEDGE_DELAY: Duration = Duration::from_millis(10);
/// The timeout of one leadership confirmation request.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// A read index request to the leader is retried after this time, since it may have been lost.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The wait before a round is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// A bounded read on a stale node waits for a round for the length of its bound, but at least this long.
const MIN_REFRESH_TIMEOUT: Duration = Duration::from_millis(100);

/// How the leader proves that it is still the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Proof {
    Quorum,
    Lease,
}

/// Implements the read barrier of each consistency level.
pub(crate) struct Reads {
    id: NodeId,
    leadership: Leadership,
    log: LogStore,
    progress: watch::Receiver<Progress>,
    watermark: Arc<Watermark>,
    adapter: Arc<dyn Adapter>,
    applying: Arc<Applying>,
    index: ReadIndex,
    survey: Mutex<Survey>,
    lease: Arc<Lease>,
    clock: Arc<LogClock>,
    freshness: Freshness,
    /// Requests a background round before a staleness bound expires.
    refresh: Notify,
    measures: RoundMeasures,
    config: Live,
}

impl Reads {
    pub(crate) fn new(
        id: NodeId,
        leadership: Leadership,
        log: LogStore,
        (progress, watermark): (watch::Receiver<Progress>, Arc<Watermark>),
        (adapter, applying): (Arc<dyn Adapter>, Arc<Applying>),
        (lease, clock): (Arc<Lease>, Arc<LogClock>),
        config: Live,
    ) -> Arc<Self> {
        Arc::new(Self {
            id,
            leadership,
            log,
            progress,
            watermark,
            adapter,
            applying,
            index: ReadIndex::default(),
            survey: Mutex::new(Survey::new(HEDGE_DELAY)),
            lease,
            clock,
            freshness: Freshness::default(),
            refresh: Notify::new(),
            measures: RoundMeasures::new(),
            config,
        })
    }

    /// The timeout of a read barrier.
    fn timeout(&self) -> Duration {
        self.config.load().raft.request_timeout
    }

    /// Waits until a local read satisfies `consistency`. `seen` is the highest log index that the session has observed.
    pub(crate) async fn barrier(
        self: &Arc<Self>,
        consistency: Consistency,
        seen: u64,
    ) -> Result<(), ReadError> {
        if self.progress.borrow().is_loading() {
            Box::pin(self.loaded()).await?;
        }
        match consistency {
            Consistency::Linearizable => self.ordered_in_time(Proof::Quorum).await,
            Consistency::Lease => self.ordered_in_time(Proof::Lease).await,
            Consistency::Session if self.log.space().room() != Room::Enough && self.applied_upto() < seen => {
                self.ordered_in_time(Proof::Quorum).await?;
                (self.seen_upto() >= seen).then_some(()).ok_or(ReadError::NotApplied(seen))?;
                timeout(self.timeout(), self.readable(seen)).await.map_err(|_| self.not_applied(seen))
            }
            Consistency::Session if self.wait_applied(seen, self.timeout()).await => Ok(()),
            Consistency::Session => Err(self.not_applied(seen)),
            Consistency::Bounded(bound) => self.fresh(bound).await,
            Consistency::Eventual => Ok(()),
        }
    }

    /// Waits until this node serves clients.
    pub(crate) async fn loaded(&self) -> Result<(), ReadError> {
        let mut progress = self.progress.clone();
        let loaded = async { progress.wait_for(|progress| !progress.is_loading()).await.is_ok() };
        match timeout(self.timeout(), loaded).await {
            Ok(true) => Ok(()),
            _ if self.log.last_log_id().is_none() && self.leadership.leader().is_none() => {
                Err(ReadError::NoLeader)
            }
            _ => Err(ReadError::Loading),
        }
    }

    /// Waits up to `patience` for `index` to be applied. Returns whether it is.
    pub(crate) async fn wait_applied(&self, index: u64, patience: Duration) -> bool {
        self.applied_upto() >= index || timeout(patience, self.applied(index)).await.is_ok()
    }

    /// The index up to which the local storage has applied.
    pub(crate) fn applied_upto(&self) -> u64 {
        applied_index(&self.progress.borrow())
    }

    /// No read of the local storage has seen anything above this index.
    pub(crate) fn seen_upto(&self) -> u64 {
        self.watermark.index()
    }

    async fn fresh(self: &Arc<Self>, bound: Duration) -> Result<(), ReadError> {
        if let Some(age) = self.freshness.age().filter(|age| *age <= bound) {
            if age > bound / 2 {
                self.refresh.notify_one();
            }
            return Ok(());
        }
        let patience = bound.max(MIN_REFRESH_TIMEOUT).min(self.timeout());
        match timeout(patience, self.ordered(Proof::Quorum, &OnceLock::new())).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => {
                Err(ReadError::Stale(u64::try_from(bound.as_millis()).unwrap_or(u64::MAX)))
            }
        }
    }

    /// Runs read index rounds on request in the background, so that bounded reads need not wait. Never returns.
    pub(crate) async fn refresh(self: Arc<Self>) {
        loop {
            self.refresh.notified().await;
            // After a failure, a stale read runs its own round and reports the error.
            let _ = timeout(self.timeout(), self.ordered(Proof::Quorum, &OnceLock::new())).await;
        }
    }

    async fn ordered_in_time(self: &Arc<Self>, proof: Proof) -> Result<(), ReadError> {
        let deadline = Instant::now() + self.timeout();
        let read_index = OnceLock::new();
        let mut ordered = pin!(self.ordered(proof, &read_index));
        loop {
            match timeout_at(majority::next_check(deadline), &mut ordered).await {
                Ok(ordered) => return ordered.map_err(|_| self.not_ordered(None)),
                Err(_) if Instant::now() < deadline && !self.leadership.fails_fast() => {}
                Err(_) if self.leadership.route() == Route::Nowhere => return Err(ReadError::NoLeader),
                Err(_) => return Err(self.not_ordered(read_index.get().copied())),
            }
        }
    }

    /// Why a read has timed out, with or without having got its read index.
    fn not_ordered(&self, read_index: Option<u64>) -> ReadError {
        // A new leader has no read index until it has applied the entries before its term.
        let leads =
            || self.leadership.route() == Route::Here && majority::is_heard(&self.leadership, &self.lease);
        match read_index {
            _ if self.leadership.fails_fast() => ReadError::NoQuorum,
            Some(index) => self.not_applied(index),
            None if self.is_busy() && leads() => ReadError::Busy,
            None => ReadError::NoQuorum,
        }
    }

    fn not_applied(&self, index: u64) -> ReadError {
        if self.is_busy() { ReadError::Busy } else { ReadError::NotApplied(index) }
    }

    fn is_busy(&self) -> bool {
        self.applying.is_cause_of_lag(&self.adapter.health())
    }

    /// Whether this node knows a leader that a quorum has answered recently. The leader is asked only if the two are
    /// not a quorum by themselves.
    pub(crate) async fn has_confirmed_leader(self: &Arc<Self>) -> bool {
        match self.leadership.leader_of_term().place {
            LeaderPlace::Here => majority::is_heard(&self.leadership, &self.lease),
            LeaderPlace::Member(leader) => {
                majority::is_quorum(&self.leadership.voters(), &[self.id, leader])
                    || self.index_there(Proof::Lease).await.is_ok()
            }
            LeaderPlace::Nowhere => false,
        }
    }

    /// The read index, if this node is the leader. With `by_lease`, a valid lease replaces the quorum round.
    pub(crate) async fn leader_index(self: &Arc<Self>, by_lease: bool) -> Index {
        match self.leadership.route() {
            Route::Here => self.index_here(if by_lease { Proof::Lease } else { Proof::Quorum }).await,
            Route::To(_) | Route::Nowhere => Err(Refused::NotLeader),
        }
    }

    async fn index_here(self: &Arc<Self>, proof: Proof) -> Index {
        if proof == Proof::Lease
            && let Some(index) = self.leased()
        {
            return Ok(index);
        }
        let reads = Arc::clone(self);
        let round = move || {
            let reads = Arc::clone(&reads);
            async move { reads.measures.round(reads.leader_round()).await }
        };
        self.index.leader.next(round).await
    }

    /// The read index, from the leader.
    async fn index_there(self: &Arc<Self>, proof: Proof) -> Index {
        let reads = Arc::clone(self);
        let round = move || {
            let reads = Arc::clone(&reads);
            async move { reads.follower_round(proof).await }
        };
        let rounds = if proof == Proof::Lease { &self.index.follower_by_lease } else { &self.index.follower };
        rounds.next(round).await
    }

    /// The read index, if this node's lease shows that it leads.
    fn leased(&self) -> Option<u64> {
        // Order matters: index, then clock, then vote. Unless another node is leader at the clock reading, the index
        // covers everything that clients had seen. A vote for another node is persisted before it is granted.
        let (vote, index) = self.standing().ok()?;
        let (index, now) = (index?, Lease::now()?);
        let holds = self.lease.holds(vote, &self.leadership.voters(), now);
        (holds && self.log.current_vote() == Some(vote)).then_some(index)
    }

    /// Waits for a read index, notes it in `read_index`, and waits until it is applied.
    async fn ordered(self: &Arc<Self>, proof: Proof, read_index: &OnceLock<u64>) -> Result<(), Refused> {
        // Until the log time is known, this node would use that of its last entry and return keys that have since
        // expired.
        while !self.clock.is_known() {
            sleep(RETRY_PAUSE).await;
        }
        let began = boot_clock::now();
        loop {
            let index = match (self.leadership.route(), proof) {
                (Route::Here, _) => self.index_here(proof).await,
                (Route::To(_), proof) => self.index_there(proof).await,
                (Route::Nowhere, _) => Err(Refused::NotLeader),
            };
            match index {
                Ok(index) => {
                    if !has_bug(Bug::ReadBeforeApply) {
                        self.readable(*read_index.get_or_init(|| index)).await;
                    }
                    if proof == Proof::Quorum {
                        self.freshness.shown(began);
                    }
                    return Ok(());
                }
                Err(Refused::NoQuorum) => return Err(Refused::NoQuorum),
                Err(Refused::NotLeader) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Waits until reads see a committed index. If a full disk keeps this node from applying it, peers answer them.
    async fn readable(&self, index: u64) {
        let space = self.log.space();
        while space.room() != Room::Enough && self.applied_upto() < index {
            if space.is_left_behind() {
                if self.watermark.require(index) {
                    self.adapter.listeners().skipped_to(index);
                }
                return self.watermark.reached(self.applied_upto());
            }
            self.wait_applied(index, disk_space::INTERVAL).await;
        }
        self.applied(index).await;
    }

    async fn applied(&self, index: u64) {
        let reached = |progress: &Progress| applied_index(progress) >= index;
        if !reached(&self.progress.borrow()) {
            // The sender lives as long as the state machine. Once it is gone, wait for the caller's timeout.
            if self.progress.clone().wait_for(reached).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// The vote and the read index, if this node may serve reads as leader. There is no index until an entry of its own
    /// term is applied.
    fn standing(&self) -> Result<(Vote, Option<u64>), Refused> {
        let vote = self.log.current_vote().filter(|vote| vote.committed).ok_or(Refused::NotLeader)?;
        if vote.leader_id.node_id != self.id || self.leadership.route() != Route::Here {
            return Err(Refused::NotLeader);
        }
        let own = CommittedLeaderId::new(vote.leader_id.term, vote.leader_id.node_id);
        let applied = self.progress.borrow().applied.filter(|applied| applied.leader_id == own);
        Ok((vote, applied.map(|applied| applied.index.max(self.watermark.index()))))
    }

    async fn leader_round(&self) -> Index {
        let deadline = Instant::now() + self.timeout();
        while Instant::now() < deadline {
            if let (vote, Some(index)) = self.standing()?
                && (has_bug(Bug::ReadWithoutQuorum) || self.confirmed(vote).await)
            {
                return Ok(index);
            }
            // Either the first entry of the term is not applied yet, or its vote has not reached a quorum.
            sleep(RETRY_PAUSE).await;
        }
        Err(Refused::NoQuorum)
    }

    async fn confirmed(&self, vote: Vote) -> bool {
        let configs = self.leadership.voters();
        let mut peers: Vec<NodeId> = configs.iter().flatten().copied().filter(|id| *id != self.id).collect();
        peers.sort_unstable();
        peers.dedup();
        let mut quorum = Quorum::new(configs);
        quorum.grant(self.id);
        let body = wire::encode_vote(&vote);
        let ask = |node| {
            let (pool, body) = (self.leadership.peer(node), body.clone());
            async move {
                let Some(pool) = pool else { return false };
                let answer = pool.call(path::CONFIRM, body, Instant::now() + CONFIRM_TIMEOUT).await;
                answer.is_ok_and(|answer| answer[..] == [1])
            }
        };
        self.survey.lock().await.run(quorum, &peers, ask).await
    }

    async fn follower_round(&self, proof: Proof) -> Index {
        let Route::To(leader) = self.leadership.route() else { return Err(Refused::NotLeader) };
        let body = if proof == Proof::Lease { vec![message::BY_LEASE] } else { Vec::new() };
        let deadline = Instant::now() + self.timeout().min(ASK_TIMEOUT);
        // Fails as soon as the leader changes, so that waiting reads retry at the new one.
        match self.leadership.ask(leader, (path::READ_INDEX, body), deadline, StaleLeaderTimeouts::NONE).await
        {
            Ok(answer) => wire::decode(&answer).unwrap_or(Err(Refused::NotLeader)),
            // The request is idempotent, so any failure can be retried.
            Err(_) => Err(Refused::NotLeader),
        }
    }
}

pub(crate) fn applied_index(progress: &Progress) -> u64 {
    progress.applied.map_or(0, |applied| applied.index)
}
