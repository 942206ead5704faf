//! The proposer's backend: submits batches to the local openraft instance, or forwards them to the leader.
//!
//! | module | contents |
//! |---|---|
//! | this one | single-entry batches and forwarding |
//! | [`upload`] | oversized batches, proposed in chunks |

#[cfg(test)]
pub(crate) mod silent_peers;
mod upload;

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use adapter::{Batch, CommandBuffer};
use conf::Live;
use openraft::error::ClientWriteError;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock, watch};
use tokio::time::error::Elapsed;
use tokio::time::{Duration, Instant, sleep, sleep_until, timeout};

use crate::apply::Progress;
use crate::apply::applying::{self, Applying};
use crate::committed::Committed;
use crate::dedup::{Outstanding, Ticket, encode_label};
use crate::disk_space::Room;
use crate::election::leadership::{Leadership, Route, StaleLeaderTimeouts};
use crate::election::majority;
use crate::error::ProposeError;
use crate::host;
use crate::log_store::LogStore;
use crate::network::message::Proposed;
use crate::network::pool::CallError;
use crate::network::{path, wire};
use crate::proposer::{Consensus, LARGE, Outcome, allowance};
use crate::read::lease::Lease;
use crate::state_machine::machine::Machine;
use crate::task::boxed::Boxed;
use crate::time::log_clock::LogClock;
use crate::types::{NodeId, Raft, Vote};

/// Implements `Consensus` with openraft on the leader and with forwarding on other nodes.
pub(crate) struct RaftConsensus {
    pub(crate) leadership: Leadership,
    pub(crate) means: ConsensusDeps,
    /// The vote under which the last batch was created.
    vote: Mutex<Vote>,
    /// Serializes uploads.
    uploading: tokio::sync::Mutex<()>,
    /// Read-locked by every in-flight chunk.
    chunks: Arc<RwLock<()>>,
}

/// The dependencies of `RaftConsensus`.
pub(crate) struct ConsensusDeps {
    pub(crate) raft: Raft,
    pub(crate) machine: Arc<Machine>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) log: LogStore,
    pub(crate) lease: Arc<Lease>,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) config: Live,
}

impl RaftConsensus {
    pub(crate) fn new(leadership: Leadership, means: ConsensusDeps) -> Self {
        Self {
            leadership,
            means,
            vote: Mutex::default(),
            uploading: tokio::sync::Mutex::default(),
            chunks: Arc::default(),
        }
    }

    /// The time of the next batch, never before a batch of an earlier term or of this one.
    fn now_ms(&self) -> u64 {
        let vote = self.leadership.metrics().vote;
        let mut last = self.vote.lock().unwrap_or_else(PoisonError::into_inner);
        if *last != vote {
            *last = vote;
            self.means.clock.applied(self.means.machine.adapter.applied().now_ms);
        }
        self.means.clock.next_ms()
    }

    /// Proposes a batch after all earlier ones and returns a future for its outcome. `extra_time` is added to the
    /// request timeout.
    async fn begin(&self, batch: Batch, extra_time: Duration) -> Boxed<'_, Outcome> {
        let (received, quarantine) = (&self.means.machine.snapshots.taken, &self.means.machine.quarantine);
        let (snapshots, truncations) = (received.load(Ordering::Acquire), self.means.log.truncations());
        let awaiting = self.means.machine.awaited.begin(&batch);
        // An error means that openraft's core stopped before it accepted the batch.
        let Ok(answer) = self.means.raft.client_write_ff(batch).await else {
            return Box::pin(std::future::ready(Outcome::NotDone));
        };
        let limit = self.means.config.load().raft.request_timeout + extra_time;
        Box::pin(async move {
            let _awaiting = awaiting;
            match self.await_answer(limit, answer).await {
                Ok(Ok(Ok(response))) if quarantine.may_have_skipped(response.log_id.index) => {
                    Outcome::Unknown
                }
                Ok(Ok(Ok(response))) => {
                    Outcome::Done(Committed { index: response.log_id.index, replies: response.data.0 })
                }
                // Truncated for a snapshot that may include the entry: openraft removes all entries not known to be
                // committed from a log that conflicts with the snapshot.
                Ok(Ok(Err(ClientWriteError::ForwardToLeader(_))))
                    if received.load(Ordering::Acquire) != snapshots =>
                {
                    Outcome::Unknown
                }
                Ok(Ok(Err(ClientWriteError::ForwardToLeader(_)))) => self.refused(truncations),
                Ok(Ok(Err(ClientWriteError::ChangeMembershipError(_)))) => Outcome::NotDone,
                // No response, because of a snapshot installation, a stopped core or a lost quorum.
                Ok(Err(_)) | Err(_) => Outcome::Unknown,
            }
        })
    }

    /// Waits for `answer` with a timeout that is extended while the storage applies a long-running command.
    async fn await_answer<T>(&self, limit: Duration, answer: impl Future<Output = T>) -> Result<T, Elapsed> {
        let (mut answer, mut limit) = (pin!(answer), limit);
        loop {
            match timeout(limit, &mut answer).await {
                Err(_) if self.means.machine.busy.is_long() => limit = applying::PAUSE,
                answered => return answered,
            }
        }
    }

    /// Sleeps until `deadline`, and then for as long as a long-running command is being applied.
    async fn sleep_past(&self, deadline: Instant) {
        sleep_until(deadline).await;
        while self.means.machine.busy.is_long() {
            sleep(applying::PAUSE).await;
        }
    }

    /// The outcome of a batch that openraft rejected: it was either never appended or truncated. `truncations` is the
    /// log's truncation count from before the batch was submitted.
    fn refused(&self, truncations: u64) -> Outcome {
        // Another node may still hold a truncated entry, and commit it as a later leader.
        if self.means.log.truncations() == truncations { Outcome::NotDone } else { Outcome::Unknown }
    }
}

impl Consensus for RaftConsensus {
    fn route(&self) -> Route {
        match self.leadership.route() {
            _ if self.means.progress.borrow().is_loading() => Route::Nowhere,
            Route::Here if !majority::is_heard(&self.leadership, &self.means.lease) => Route::Nowhere,
            Route::Here if !self.means.clock.may_propose() => Route::Nowhere,
            Route::Here if self.means.machine.quarantine.is_suspended() => Route::Nowhere,
            Route::Here if self.means.log.space().room() == Room::Exhausted => Route::Nowhere,
            route => route,
        }
    }

    fn holds_writes(&self, leads: bool) -> bool {
        self.means.clock.holds_writes(leads)
    }

    fn outstanding(&self) -> Option<&Arc<Outstanding>> {
        Some(&self.means.machine.awaited.outstanding)
    }

    fn fails_fast(&self) -> bool {
        self.leadership.fails_fast()
    }

    fn is_long(&self, commands: &CommandBuffer) -> bool {
        self.means.machine.adapter.is_long(commands)
    }

    fn busy(&self) -> Arc<Applying> {
        Arc::clone(&self.means.machine.busy)
    }

    async fn hold_uploads(&self) -> Option<OwnedRwLockWriteGuard<()>> {
        Some(Arc::clone(&self.chunks).write_owned().await)
    }

    async fn submit(&self, groups: &[CommandBuffer], tickets: &[Option<Ticket>]) -> Outcome {
        let label = encode_label(groups, tickets);
        let extra_time = groups.iter().map(allowance).sum();
        let is_large = groups.iter().map(|group| group.bytes().len()).sum::<usize>() > LARGE;
        if is_large || matches!(groups, [alone] if self.is_long(alone)) {
            return self.upload(groups, label, extra_time).await;
        }
        let batch = match label {
            Some(label) => Batch::wrapped(&label, self.now_ms(), host::random(), groups),
            None => Batch::new(self.now_ms(), host::random(), groups),
        };
        self.begin(batch, extra_time).await.await
    }

    async fn forward(
        &self,
        leader: NodeId,
        groups: &[CommandBuffer],
        tickets: &[Option<Ticket>],
        deadlines: &[Instant],
    ) -> Vec<Outcome> {
        tracing::debug!(leader, proposals = groups.len(), "writes are forwarded to the leader");
        let not_done = vec![Outcome::NotDone; groups.len()];
        let Some(last) = deadlines.iter().max().copied() else { return not_done };
        let Some(until) = self.leadership.deadline(leader, last).await else { return not_done };
        let Some(pool) = self.leadership.peer(leader) else { return not_done };
        let earlier = deadlines.iter().map(|deadline| last - *deadline);
        let body = wire::encode_groups(until, earlier.zip(groups), encode_label(groups, tickets));
        let timeouts = StaleLeaderTimeouts {
            elsewhere: StaleLeaderTimeouts::AFTER_TRANSFER,
            nowhere: self.leadership.silence(),
        };
        let given_up = async {
            tokio::select! {
                () = self.leadership.lost(leader, timeouts) => {}
                () = self.sleep_past(last) => {}
            }
        };
        let answers =
            match pool.call_unless(path::PROPOSE, body, last + applying::MAX_RUN_WAIT, given_up).await {
                Ok(answer) => wire::decode::<Proposed>(&answer).map(|(answers, reading)| {
                    self.leadership.heard_clock(leader, reading);
                    answers
                }),
                Err(CallError::Lost { .. }) => Ok(Vec::new()),
                Err(error @ (CallError::NotSent { .. } | CallError::Refused { .. })) => {
                    tracing::debug!(%error, "commands were not forwarded");
                    return not_done;
                }
            };
        // The caller treats groups without a reply as outcome unknown.
        answers.unwrap_or_default().into_iter().map(outcome).collect()
    }
}

fn outcome(answer: Result<Committed, ProposeError>) -> Outcome {
    match answer {
        Ok(committed) if committed.replies.is_empty() => Outcome::Skipped(committed.index),
        Ok(committed) => Outcome::Done(committed),
        Err(ProposeError::Unknown) => Outcome::Unknown,
        Err(
            ProposeError::NoLeader
            | ProposeError::NoCluster
            | ProposeError::Joining
            | ProposeError::Loading
            | ProposeError::Fenced
            | ProposeError::Busy
            | ProposeError::ShuttingDown,
        ) => Outcome::NotDone,
    }
}

#[cfg(test)]
mod tests;
