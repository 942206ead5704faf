//! Transfers leadership to a chosen member in milliseconds.
//!
//! openraft 0.9 has no leadership transfer, and its voters reject candidates while the leader's lease runs. Storing a
//! new vote ends that lease immediately. So the leader of term `T`:
//!
//! 1. stops accepting requests, completes those in flight, and waits until the target has its whole log;
//! 2. stores an uncommitted vote for the target in term `T + 1`, and asks the other voters to do the same (*giving
//!    way*). An uncommitted vote has no lease. Now there is no leader, and these voters reject appends of term `T`;
//! 3. asks the target to start an election. The target campaigns with that same vote, which the voters have already
//!    persisted.
//!
//! **Why it is safe.** Giving way grants a vote, in advance, to a candidate whose log is complete. Raft's rules still
//! hold: the target needs grants from a quorum in `T + 1`, and a voter that has given way grants only a higher vote, as
//! usual. If the target fails, the next election timeout elects another node. Voters that have given way refuse to
//! confirm term `T` for a read index. The read lease is revoked before step 2, which releases the followers from their
//! promises.
//!
//! Client requests wait meanwhile: proposals stay queued, and senders retry forwarded ones.
//!
//! Each step uses the leader's links. If those are faulty, the leader *withdraws* instead: it stops its appends, and
//! the others hold an ordinary election over their own links.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::change::TransferError;
use crate::election::leadership::{Leadership, Route, STATUS_TIMEOUT};
use crate::election::state::Elections;
use crate::log_store::LogStore;
use crate::network::message::StatusReport;
use crate::network::{path, wire};
use crate::proposer::{Consensus, Proposer};
use crate::read::index::Quorum;
use crate::read::lease::Lease;
use crate::report::alarms::impair_leading;
use crate::report::status::NodeStatus;
use crate::types::{NodeId, Raft, Vote};

/// The time for in-flight writes to complete and for the target to catch up. Clients wait meanwhile.
const QUIESCE_TIMEOUT: Duration = Duration::from_millis(1000);
/// The time for voters to store the vote for the target. A late voter is either not needed, or rejects the target until
/// its lease expires.
const GIVE_WAY_TIMEOUT: Duration = Duration::from_millis(300);
/// How long the target has to win.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1000);
/// The interval for polling replication progress.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How often, and at which interval, a target is asked for its storage, which may be about to connect.
const STORAGE_CHECKS: (u32, Duration) = (10, Duration::from_millis(200));

/// The two parts of [`QUIESCE_TIMEOUT`] in a forced transfer: a stalled storage answers nothing, and a slow disk delays
/// the target's acknowledgements.
const FORCED_TIMEOUTS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(3));
/// A withdrawal lasts at most this many times `raft.election_timeout_max`. The first election takes up to two.
const WITHDRAWAL_TIMEOUTS: u32 = 5;
/// The timeout for voters to report their applied index.
const RANKING_TIMEOUT: Duration = Duration::from_millis(200);

/// What happens to writes in flight that the leader's storage does not apply in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransferMode {
    /// They cancel the transfer, unless the target has applied more than the leader.
    Orderly,
    /// They are left to the next leader.
    Forced,
}

/// Whether a node could serve as the leader.
pub(crate) fn is_fit(node: &NodeStatus) -> bool {
    node.storage.ok && !impair_leading(&node.alarms)
}

/// Transfers leadership away from this node, one transfer at a time.
pub(crate) struct Transfer<C> {
    id: NodeId,
    raft: Raft,
    log: LogStore,
    elections: Arc<Elections>,
    leadership: Leadership,
    proposer: Arc<Proposer<C>>,
    lease: Arc<Lease>,
    turn: Mutex<()>,
}

impl<C: Consensus> Transfer<C> {
    pub(crate) fn new(
        id: NodeId,
        raft: Raft,
        (log, elections): (LogStore, Arc<Elections>),
        leadership: Leadership,
        proposer: Arc<Proposer<C>>,
        lease: Arc<Lease>,
    ) -> Self {
        Self { id, raft, log, elections, leadership, proposer, lease, turn: Mutex::default() }
    }

    /// Makes `target`, or the best successor, the leader. To be called on the leader.
    pub(crate) async fn run(
        &self,
        target: Option<NodeId>,
        patience: Duration,
        manner: TransferMode,
    ) -> Result<NodeId, TransferError> {
        let _turn = self.take_turn()?;
        let target = match target {
            Some(target) => target,
            None => self.successors().await.first().copied().ok_or(TransferError::NobodyElse)?,
        };
        self.check(target)?;
        if target == self.id {
            return Ok(target);
        }
        let deadline = Instant::now() + patience;
        timeout_at(deadline, self.near(target)).await.map_err(|_| TransferError::TimedOut)??;
        self.hand_over(target, manner).await?;
        Ok(target)
    }

    /// Refuses a target that reports an unusable storage: it would give up leadership again at once.
    pub(crate) async fn check_storage(&self, target: NodeId) -> Result<(), TransferError> {
        let ((attempts, interval), other) = (STORAGE_CHECKS, (target != self.id).then_some(target));
        for _ in 0..attempts {
            let answers = self.leadership.ask_all(other, path::STATUS, Bytes::new(), STATUS_TIMEOUT).await;
            let report = answers.first().and_then(|(_, answer)| wire::decode_status(answer).ok());
            if report.is_none_or(|report| report.status.storage.ok) {
                return Ok(());
            }
            sleep(interval).await;
        }
        Err(TransferError::StorageDown(target))
    }

    /// Stops all appends, and returns the successor that the others elect. This node remains leader if they elect none.
    pub(crate) async fn withdraw(&self) -> Result<NodeId, TransferError> {
        let _turn = self.take_turn()?;
        let _paused = self.begin();
        self.leadership.withdraw();
        let patience = self.leadership.silence() * WITHDRAWAL_TIMEOUTS;
        timeout(patience, self.next_leader()).await.map_err(|_| TransferError::TimedOut)
    }

    fn take_turn(&self) -> Result<MutexGuard<'_, ()>, TransferError> {
        let turn = self.turn.try_lock().map_err(|_| TransferError::InProgress)?;
        (self.leadership.route() == Route::Here).then_some(turn).ok_or(TransferError::NotLeader)
    }

    /// The other voters, the best successor first.
    pub(crate) async fn successors(&self) -> Vec<NodeId> {
        let mut reports = self.leadership.reports(RANKING_TIMEOUT).await;
        // A fit voter may only have been late.
        if reports.len() < self.leadership.others().len()
            && !reports.values().any(|report| is_fit(&report.status))
        {
            reports = self.leadership.reports(STATUS_TIMEOUT).await;
        }
        self.rank(&reports)
    }

    /// The other voters: fit ones first, then by applied index, then by the length of their log.
    pub(crate) fn rank(&self, reports: &BTreeMap<NodeId, StatusReport>) -> Vec<NodeId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        let Some(replication) = &metrics.replication else { return Vec::new() };
        let configs = metrics.membership_config.membership().get_joint_config();
        // In a joint configuration, use the new voter set.
        let voters = configs.last().cloned().unwrap_or_default();
        let mut successors: Vec<_> = replication
            .iter()
            .filter(|(id, matched)| **id != self.id && matched.is_some() && voters.contains(*id))
            .collect();
        let merit = |id| {
            reports.get(id).map(|report| &report.status).filter(|node| is_fit(node)).map(|node| node.applied)
        };
        successors.sort_by_key(|(id, matched)| (Reverse((merit(*id), **matched)), **id));
        successors.into_iter().map(|(id, _)| *id).collect()
    }

    fn check(&self, target: NodeId) -> Result<(), TransferError> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        let membership = metrics.membership_config.membership();
        if membership.get_node(&target).is_none() {
            return Err(TransferError::NoSuchNode);
        }
        if !membership.voter_ids().any(|voter| voter == target) {
            return Err(TransferError::Learner(target));
        }
        Ok(())
    }

    /// Entries that the target lacks.
    pub(crate) fn lag(&self, target: NodeId) -> Result<u64, TransferError> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        let replication = metrics.replication.as_ref().ok_or(TransferError::NotLeader)?;
        let matched = replication.get(&target).copied().flatten().map_or(0, |matched| matched.index);
        Ok(metrics.last_log_index.unwrap_or(0).saturating_sub(matched))
    }

    async fn near(&self, target: NodeId) -> Result<(), TransferError> {
        while !super::lag::allows_transfer(self.lag(target)?) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn has_applied_more(&self, target: NodeId) -> bool {
        let reports = self.leadership.reports(RANKING_TIMEOUT).await;
        let own = self.raft.metrics().borrow().last_applied.map_or(0, |applied| applied.index);
        reports.get(&target).is_some_and(|report| report.status.applied > own)
    }

    async fn hand_over(&self, target: NodeId, manner: TransferMode) -> Result<(), TransferError> {
        let began = Instant::now();
        let _paused = self.begin();
        let (drain, catch_up) = match manner {
            TransferMode::Orderly => (QUIESCE_TIMEOUT, QUIESCE_TIMEOUT),
            TransferMode::Forced => FORCED_TIMEOUTS,
        };
        let quiesce_guard = timeout_at(began + drain, self.proposer.quiesce()).await;
        if quiesce_guard.is_err() && manner == TransferMode::Orderly && !self.has_applied_more(target).await {
            return Err(TransferError::TimedOut);
        }
        while self.lag(target)? > 0 {
            if began.elapsed() >= catch_up {
                return Err(TransferError::TimedOut);
            }
            sleep(POLL_INTERVAL).await;
        }
        let vote = self.raft.metrics().borrow().vote;
        if !vote.committed || vote.leader_id.node_id != self.id {
            return Err(TransferError::NotLeader);
        }
        // Revoke the read lease before any follower is released from the promise that it depends on.
        self.lease.revoke(vote);
        self.give_way(target, vote).await;
        let pool = self.leadership.peer(target).ok_or(TransferError::NoSuchNode)?;
        let asked = pool.call(path::ELECT, wire::encode_vote(&vote), Instant::now() + ELECTION_TIMEOUT).await;
        if let Err(error) = asked {
            tracing::info!(target, %error, "cannot ask the transfer target to start an election");
        }
        let leader = timeout(ELECTION_TIMEOUT, self.next_leader()).await;
        let leader = leader.map_err(|_| TransferError::TimedOut)?;
        tracing::info!(node = self.id, leader, took = ?began.elapsed(), "leadership was transferred");
        if leader == target { Ok(()) } else { Err(TransferError::Different) }
    }

    /// Pauses proposals and read index requests until the returned guard is dropped.
    fn begin(&self) -> Paused<'_> {
        self.leadership.pause();
        Paused(&self.leadership)
    }

    /// Asks the voters, including this node, to vote for the target in advance. Returns once a quorum has, or all
    /// requests have finished.
    async fn give_way(&self, target: NodeId, gives_up: Vote) {
        let vote = Vote::new(gives_up.leader_id.term + 1, target);
        let configs = self.leadership.voters();
        let voters: Vec<NodeId> = configs.iter().flatten().copied().filter(|id| *id != target).collect();
        let mut quorum = Quorum::new(configs);
        quorum.grant(target);
        let mut giving = JoinSet::new();
        for voter in voters {
            let (raft, log, elections) = (self.raft.clone(), self.log.clone(), Arc::clone(&self.elections));
            let (pool, is_self) = (self.leadership.peer(voter), voter == self.id);
            giving.spawn(async move {
                let given = if is_self {
                    elections
                        .give_way(&raft, || log.current_vote().unwrap_or_default(), gives_up, vote)
                        .await
                        .unwrap_or(false)
                } else if let Some(pool) = pool {
                    let deadline = Instant::now() + GIVE_WAY_TIMEOUT;
                    let answer = pool.call(path::GIVE_WAY, wire::encode(&(gives_up, vote)), deadline).await;
                    answer.is_ok_and(|answer| answer[..] == [1])
                } else {
                    false
                };
                (voter, given)
            });
        }
        while !quorum.reached()
            && let Some(answer) = giving.join_next().await
        {
            if let Ok((voter, true)) = answer {
                quorum.grant(voter);
            }
        }
        // Let the remaining requests complete.
        giving.detach_all();
    }

    /// Waits until another node is known to be the leader.
    async fn next_leader(&self) -> NodeId {
        let mut leadership = self.leadership.clone();
        loop {
            if let Route::To(leader) = leadership.route() {
                return leader;
            }
            if !leadership.changed().await {
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Ends the pause when it is dropped.
struct Paused<'a>(&'a Leadership);

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        self.0.resume();
    }
}
