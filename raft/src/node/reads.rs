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
//! On a node that has just started, a read that waits for a round first waits for the log time.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use conf::Consistency;
use openraft::CommittedLeaderId;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::measures::RoundMeasures;
use crate::apply::Progress;
use crate::disk_space::{self, Room};
use crate::election::leadership::{Route, StaleLeaderTimeouts};
use crate::election::majority;
use crate::error::ReadError;
use crate::host::{Bug, has_bug};
use crate::network::proxies::LeaderPlace;
use crate::network::{message, path, wire};
use crate::read::freshness::Freshness;
use crate::read::index::{Index, Quorum, ReadIndex, Refused, Survey};
use crate::read::lease::Lease;
use crate::replica::Replica;
use crate::time::boot_clock;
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
    replica: Arc<Replica>,
    index: ReadIndex,
    survey: Mutex<Survey>,
    freshness: Freshness,
    /// Requests a background round before a staleness bound expires.
    refresh: Notify,
    measures: RoundMeasures,
}

impl Reads {
    pub(crate) fn new(replica: Arc<Replica>) -> Arc<Self> {
        Arc::new(Self {
            replica,
            index: ReadIndex::default(),
            survey: Mutex::new(Survey::new(HEDGE_DELAY)),
            freshness: Freshness::default(),
            refresh: Notify::new(),
            measures: RoundMeasures::new(),
        })
    }

    fn timeout(&self) -> Duration {
        self.replica.request_timeout()
    }

    /// Waits until a local read satisfies `consistency`. `seen` is the highest log index that the session has observed.
    pub(crate) async fn barrier(
        self: &Arc<Self>,
        consistency: Consistency,
        seen: u64,
    ) -> Result<(), ReadError> {
        if self.replica.elections.is_fenced() {
            return Err(ReadError::Fenced);
        }
        if self.replica.progress.borrow().is_loading() {
            Box::pin(self.loaded()).await?;
        }
        match consistency {
            Consistency::Linearizable => self.ordered_in_time(Proof::Quorum).await,
            Consistency::Lease => self.ordered_in_time(Proof::Lease).await,
            Consistency::Session
                if self.replica.log.space().room() != Room::Enough && self.replica.applied_index() < seen =>
            {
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
        let mut progress = self.replica.progress.clone();
        let loaded = async { progress.wait_for(|progress| !progress.is_loading()).await.is_ok() };
        match timeout(self.timeout(), loaded).await {
            Ok(true) => Ok(()),
            _ if self.replica.log.last_log_id().is_none() && self.replica.leadership.leader().is_none() => {
                Err(ReadError::NoLeader)
            }
            _ => Err(ReadError::Loading),
        }
    }

    /// Waits up to `limit` for `index` to be applied. Returns whether it is.
    pub(crate) async fn wait_applied(&self, index: u64, limit: Duration) -> bool {
        self.replica.applied_index() >= index || timeout(limit, self.applied(index)).await.is_ok()
    }

    /// No read of the local storage has seen anything above this index.
    pub(crate) fn seen_upto(&self) -> u64 {
        self.replica.machine.watermark.index()
    }

    async fn fresh(self: &Arc<Self>, bound: Duration) -> Result<(), ReadError> {
        if let Some(age) = self.freshness.age().filter(|age| *age <= bound) {
            if age > bound / 2 {
                self.refresh.notify_one();
            }
            return Ok(());
        }
        let limit = bound.max(MIN_REFRESH_TIMEOUT).min(self.timeout());
        match timeout(limit, self.ordered(Proof::Quorum, &OnceLock::new())).await {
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
                Err(_) if Instant::now() < deadline && !self.replica.leadership.fails_fast() => {}
                Err(_) if self.replica.leadership.route() == Route::Nowhere => {
                    return Err(ReadError::NoLeader);
                }
                Err(_) => return Err(self.not_ordered(read_index.get().copied())),
            }
        }
    }

    /// Why a read has timed out, with or without having got its read index.
    fn not_ordered(&self, read_index: Option<u64>) -> ReadError {
        // A new leader has no read index until it has applied the entries before its term.
        let Replica { leadership, lease, .. } = &*self.replica;
        let leads = || leadership.route() == Route::Here && majority::is_heard(leadership, lease);
        match read_index {
            _ if leadership.fails_fast() => ReadError::NoQuorum,
            Some(index) => self.not_applied(index),
            None if self.is_busy() && leads() => ReadError::Busy,
            None => ReadError::NoQuorum,
        }
    }

    fn not_applied(&self, index: u64) -> ReadError {
        if self.is_busy() { ReadError::Busy } else { ReadError::NotApplied(index) }
    }

    fn is_busy(&self) -> bool {
        self.replica.machine.busy.is_cause_of_lag(&self.replica.adapter.health())
    }

    /// Whether this node knows a leader that a quorum has answered recently. The leader is asked only if the two are
    /// not a quorum by themselves.
    pub(crate) async fn has_confirmed_leader(self: &Arc<Self>) -> bool {
        match self.replica.leadership.leader_of_term().place {
            LeaderPlace::Here => majority::is_heard(&self.replica.leadership, &self.replica.lease),
            LeaderPlace::Member(leader) => {
                majority::is_quorum(&self.replica.leadership.voters(), &[self.replica.id, leader])
                    || self.index_there(Proof::Lease).await.is_ok()
            }
            LeaderPlace::Nowhere => false,
        }
    }

    /// The read index, if this node is the leader. With `by_lease`, a valid lease replaces the quorum round.
    pub(crate) async fn leader_index(self: &Arc<Self>, by_lease: bool) -> Index {
        match self.replica.leadership.route() {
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
        let holds = self.replica.lease.holds(vote, &self.replica.leadership.voters(), now);
        (holds && self.replica.log.current_vote() == Some(vote)).then_some(index)
    }

    /// Waits for a read index, notes it in `read_index`, and waits until it is applied.
    async fn ordered(self: &Arc<Self>, proof: Proof, read_index: &OnceLock<u64>) -> Result<(), Refused> {
        // Until the log time is known, this node would use that of its last entry and return keys that have since
        // expired.
        while !self.replica.clock.is_known() {
            sleep(RETRY_PAUSE).await;
        }
        let began = boot_clock::now();
        loop {
            let index = match (self.replica.leadership.route(), proof) {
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
        let space = self.replica.log.space();
        while space.room() != Room::Enough && self.replica.applied_index() < index {
            if space.is_left_behind() {
                if self.replica.machine.watermark.require(index) {
                    self.replica.adapter.listeners().skipped_to(index);
                }
                return self.replica.machine.watermark.reached(self.replica.applied_index());
            }
            self.wait_applied(index, disk_space::INTERVAL).await;
        }
        self.applied(index).await;
    }

    async fn applied(&self, index: u64) {
        let reached = |progress: &Progress| progress.applied_index() >= index;
        if !reached(&self.replica.progress.borrow()) {
            // The sender lives as long as the state machine. Once it is gone, wait for the caller's timeout.
            if self.replica.progress.clone().wait_for(reached).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// The vote and the read index, if this node may serve reads as leader. There is no index until an entry of its own
    /// term is applied.
    fn standing(&self) -> Result<(Vote, Option<u64>), Refused> {
        let vote = self.replica.log.current_vote().filter(|vote| vote.committed).ok_or(Refused::NotLeader)?;
        if vote.leader_id.node_id != self.replica.id || self.replica.leadership.route() != Route::Here {
            return Err(Refused::NotLeader);
        }
        let own = CommittedLeaderId::new(vote.leader_id.term, vote.leader_id.node_id);
        let applied = self.replica.progress.borrow().applied.filter(|applied| applied.leader_id == own);
        Ok((vote, applied.map(|applied| applied.index.max(self.replica.machine.watermark.index()))))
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
        let configs = self.replica.leadership.voters();
        let mut peers: Vec<NodeId> =
            configs.iter().flatten().copied().filter(|id| *id != self.replica.id).collect();
        peers.sort_unstable();
        peers.dedup();
        let mut quorum = Quorum::new(configs);
        quorum.grant(self.replica.id);
        let body = wire::encode_vote(&vote);
        let ask = |node| {
            let (pool, body) = (self.replica.leadership.peer(node), body.clone());
            async move {
                let Some(pool) = pool else { return false };
                let answer = pool.call(path::CONFIRM, body, Instant::now() + CONFIRM_TIMEOUT).await;
                answer.is_ok_and(|answer| answer[..] == [1])
            }
        };
        self.survey.lock().await.run(quorum, &peers, ask).await
    }

    async fn follower_round(&self, proof: Proof) -> Index {
        let Route::To(leader) = self.replica.leadership.route() else { return Err(Refused::NotLeader) };
        let body = if proof == Proof::Lease { vec![message::BY_LEASE] } else { Vec::new() };
        let deadline = Instant::now() + self.timeout().min(ASK_TIMEOUT);
        // Fails as soon as the leader changes, so that waiting reads retry at the new one.
        let question = (path::READ_INDEX, body);
        match self.replica.leadership.ask(leader, question, deadline, StaleLeaderTimeouts::NONE).await {
            Ok(answer) => wire::decode(&answer).unwrap_or(Err(Refused::NotLeader)),
            // The request is idempotent, so any failure can be retried.
            Err(_) => Err(Refused::NotLeader),
        }
    }
}
