//! One submitter's commands, from enqueueing to the reply.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};

use adapter::CommandBuffer;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::outcome::Outcome;
use super::{LARGE, RETRY_PAUSE};
use crate::committed::{Committed, LateReplies};
use crate::dedup::{Claim, Outstanding, Ticket};
use crate::error::ProposeError;

const QUEUED: u8 = 0;
const TAKEN: u8 = 1;
const CANCELLED: u8 = 2;

/// The state that a group's submitter shares with the proposer.
#[derive(Default)]
pub(super) struct State {
    phase: AtomicU8,
    /// An attempt has ended with an unknown outcome.
    is_uncertain: AtomicBool,
}

impl State {
    /// Cancels the group unless it is in flight, and returns the error for its submitter.
    pub(super) fn give_up(&self) -> ProposeError {
        let is_cancelled = self.move_to(CANCELLED) || self.is_cancelled();
        if is_cancelled && !self.is_uncertain.load(Ordering::Acquire) {
            ProposeError::NoLeader
        } else {
            ProposeError::Unknown
        }
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.phase.load(Ordering::Acquire) == CANCELLED
    }

    /// Marks the group as in flight, unless it was cancelled.
    pub(super) fn take(&self) -> bool {
        self.move_to(TAKEN)
    }

    fn move_to(&self, to: u8) -> bool {
        self.phase.compare_exchange(QUEUED, to, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}

/// Where a group comes from.
pub(super) enum Source {
    /// This node, which retries it.
    Local {
        claim: Option<Claim>,
        /// The ticket has been sent more than once.
        is_retry: bool,
        late: Option<LateReplies>,
    },
    /// Another node. It gets one attempt here and is not forwarded again.
    Forwarded(Option<Ticket>),
}

/// One submitter's commands, which are proposed and applied together.
pub(super) struct Group {
    pub(super) commands: CommandBuffer,
    /// The commands are slow to apply, regardless of their size.
    pub(super) is_long: bool,
    pub(super) deadline: Instant,
    pub(super) source: Source,
    pub(super) state: Arc<State>,
    pub(super) reply: oneshot::Sender<Result<Committed, ProposeError>>,
    pub(super) _reserved: Reserved,
}

impl Group {
    /// The size of the commands in bytes. A long-running group counts as large, so that it is proposed alone and blocks
    /// no other.
    pub(super) fn size(&self) -> usize {
        self.commands.bytes().len().max(if self.is_long { LARGE + 1 } else { 0 })
    }

    pub(super) fn may_forward(&self) -> bool {
        matches!(self.source, Source::Local { .. })
    }

    /// Whether its submitter still waits. A node that forwarded it may have closed its connection.
    pub(super) fn is_wanted(&self, now: Instant) -> bool {
        self.deadline > now && !self.reply.is_closed()
    }

    /// The ticket for the attempt that begins now.
    pub(super) fn ticket(&mut self, outstanding: Option<&Arc<Outstanding>>) -> Option<Ticket> {
        match &mut self.source {
            Source::Forwarded(ticket) => *ticket,
            Source::Local { claim, is_retry, .. } => {
                *is_retry = claim.is_some();
                if claim.is_none() {
                    *claim = Some(outstanding?.issue());
                }
                claim.as_ref().map(|claim| claim.ticket)
            }
        }
    }

    /// Handles the outcome of an attempt. Returns the group if it is to be retried.
    pub(super) fn settle(self, outcome: Outcome) -> Option<Self> {
        // The leader's replies prevail over this node's own, which differ during a dispute.
        let mut group = if matches!(outcome, Outcome::Done(_)) { self } else { self.unless_applied()? };
        let answer = match (outcome, &mut group.source) {
            (Outcome::Done(committed), _) => Ok(committed),
            (Outcome::NotDone, Source::Forwarded(_)) => Err(ProposeError::NoLeader),
            (Outcome::NotDone, Source::Local { .. }) => return Some(group.requeued()),
            (Outcome::Unknown, Source::Local { claim: Some(_), .. }) => {
                metrics::counter!("raft_proxy_proposals_retried_total").increment(1);
                group.state.is_uncertain.store(true, Ordering::Release);
                return Some(group.requeued());
            }
            (Outcome::Unknown, _) => Err(ProposeError::Unknown),
            (Outcome::Skipped(index), Source::Forwarded(_)) => Ok(Committed { index, replies: Vec::new() }),
            // The only copy was skipped, so it was no duplicate: this node is far behind, and its ticket too old.
            (Outcome::Skipped(index), Source::Local { claim, is_retry: false, .. }) => {
                claim.take()?.rejected(index);
                return Some(group.requeued());
            }
            (Outcome::Skipped(index), Source::Local { .. }) => {
                crate::spawn(group.await_original(index));
                return None;
            }
        };
        group.answer(answer);
        None
    }

    fn requeued(self) -> Self {
        self.state.phase.store(QUEUED, Ordering::Release);
        self
    }

    /// Waits for this node to apply the original of the duplicate at `index`. If a snapshot replaces that entry, the
    /// replies are lost.
    async fn await_original(self, index: u64) {
        while !self.reply.is_closed() && self.claim().is_some_and(|claim| !claim.has_reached(index)) {
            sleep(RETRY_PAUSE).await;
        }
        self.drop_unwanted();
    }

    /// Sends the replies if this node has applied the group. Otherwise returns the group.
    pub(super) fn unless_applied(self) -> Option<Self> {
        let Some(committed) = self.claim().and_then(Claim::take) else { return Some(self) };
        self.answer(Ok(committed));
        None
    }

    /// Stops retrying the group, and reports the outcome as far as it is known.
    pub(super) fn drop_unwanted(self) {
        if let Some(group) = self.unless_applied() {
            let error = group.state.give_up();
            group.answer(Err(error));
        }
    }

    pub(super) fn answer(self, answer: Result<Committed, ProposeError>) {
        let is_unknown = matches!(answer, Err(ProposeError::Unknown));
        let undelivered = self.reply.send(answer).err();
        let Source::Local { claim, late: Some(late), .. } = self.source else { return };
        match (undelivered, claim) {
            (Some(Ok(committed)), _) => drop(late.send(committed)),
            (_, Some(claim)) if is_unknown => claim.abandon(late),
            _ => {}
        }
    }

    fn claim(&self) -> Option<&Claim> {
        match &self.source {
            Source::Local { claim, .. } => claim.as_ref(),
            Source::Forwarded(_) => None,
        }
    }
}

/// The sums over the groups that are queued or in flight.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) bytes: AtomicUsize,
    pub(super) commands: AtomicUsize,
}

/// A share of the limit on bytes in flight, released when the group completes.
pub(super) struct Reserved {
    pub(super) bytes: usize,
    pub(super) commands: usize,
    pub(super) totals: Arc<Totals>,
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.totals.bytes.fetch_sub(self.bytes, Ordering::AcqRel);
        self.totals.commands.fetch_sub(self.commands, Ordering::Relaxed);
    }
}
