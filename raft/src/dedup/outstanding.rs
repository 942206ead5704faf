//! The tickets that this process has issued and not resolved. The state machine leaves their replies here.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::ticket::Ticket;
use crate::committed::{Committed, LateReplies};
use crate::host;

/// The maximum number of abandoned tickets whose late replies are still delivered.
const MAX_LATE: usize = 1 << 16;

/// The unresolved tickets of this process, and their replies once applied.
#[derive(Debug)]
pub(crate) struct Outstanding {
    origin: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The log index of the local storage.
    applied: u64,
    /// The highest index that a leader has reported for a skipped group.
    reported: u64,
    /// The sequence number of the first slot.
    floor: u64,
    slots: VecDeque<Slot>,
    late: BTreeMap<u64, LateReplies>,
}

#[derive(Debug)]
enum Slot {
    Pending,
    Applied(Committed),
    Released,
}

impl State {
    fn slot(&mut self, sequence: u64) -> Option<&mut Slot> {
        self.slots.get_mut(usize::try_from(sequence.checked_sub(self.floor)?).ok()?)
    }

    /// Frees a slot, and returns the replies that were in it.
    fn release(&mut self, sequence: u64) -> Option<Committed> {
        let slot = std::mem::replace(self.slot(sequence)?, Slot::Released);
        while matches!(self.slots.front(), Some(Slot::Released)) {
            self.slots.pop_front();
            self.floor += 1;
        }
        if let Slot::Applied(committed) = slot { Some(committed) } else { None }
    }
}

impl Default for Outstanding {
    fn default() -> Self {
        Self { origin: host::random(), state: Mutex::default() }
    }
}

impl Outstanding {
    /// Issues a ticket.
    pub(crate) fn issue(self: &Arc<Self>) -> Claim {
        let mut state = self.lock();
        let (floor, since) = (state.floor, state.applied.max(state.reported));
        let ticket = Ticket { origin: self.origin, sequence: floor + state.slots.len() as u64, floor, since };
        state.slots.push_back(Slot::Pending);
        Claim { ticket, outstanding: Arc::clone(self) }
    }

    /// Records the position of the local storage. All replies up to it have been delivered.
    pub(crate) fn reached(&self, index: u64) {
        self.lock().applied = index;
    }

    /// Whether this process issued the ticket.
    pub(crate) fn is_own(&self, ticket: Ticket) -> bool {
        ticket.origin == self.origin
    }

    /// Whether this process needs the replies for a ticket.
    pub(crate) fn wants(&self, ticket: Ticket) -> bool {
        self.is_own(ticket) && {
            let mut state = self.lock();
            // A late listener is also cleaned up by the delivery of a newer ticket.
            matches!(state.slot(ticket.sequence), Some(Slot::Pending)) || !state.late.is_empty()
        }
    }

    /// Stores the replies for a ticket of this process.
    pub(crate) fn deliver(&self, ticket: Ticket, committed: Committed) {
        let mut state = self.lock();
        if let Some(slot @ Slot::Pending) = state.slot(ticket.sequence) {
            *slot = Slot::Applied(committed);
        } else if let Some(late) = state.late.remove(&ticket.sequence) {
            let _ = late.send(committed);
        }
        // The table rejects these from now on.
        state.late.retain(|sequence, _| *sequence >= ticket.floor);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A ticket may be retried until this is dropped.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) ticket: Ticket,
    outstanding: Arc<Outstanding>,
}

impl Claim {
    /// Takes the replies, if this node has applied the ticket.
    pub(crate) fn take(&self) -> Option<Committed> {
        let mut state = self.outstanding.lock();
        let is_applied = matches!(state.slot(self.ticket.sequence), Some(Slot::Applied(_)));
        if is_applied { state.release(self.ticket.sequence) } else { None }
    }

    /// Whether the local storage has reached a log index.
    pub(crate) fn has_reached(&self, index: u64) -> bool {
        self.outstanding.lock().applied >= index
    }

    /// The entry at `index` rejected the ticket as too old. The next one is issued as of that index.
    pub(crate) fn rejected(self, index: u64) {
        let mut state = self.outstanding.lock();
        state.reported = state.reported.max(index);
    }

    /// Stops retrying. If the ticket is applied nevertheless, `late` receives the replies.
    pub(crate) fn abandon(self, late: LateReplies) {
        let mut state = self.outstanding.lock();
        if let Some(committed) = state.release(self.ticket.sequence) {
            let _ = late.send(committed);
        } else if state.late.len() < MAX_LATE {
            state.late.insert(self.ticket.sequence, late);
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.outstanding.lock().release(self.ticket.sequence);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn late_replies_are_delivered_up_to_the_limit() {
        let outstanding = Arc::<Outstanding>::default();
        let abandon = |count| {
            let (claim, (late, replies)) = (outstanding.issue(), tokio::sync::oneshot::channel());
            let ticket = claim.ticket;
            claim.abandon(late);
            (count, ticket, replies)
        };
        let mut abandoned: Vec<_> = (1..=MAX_LATE + 1).map(abandon).collect();
        for (count, ticket, replies) in &mut abandoned[MAX_LATE - 2..] {
            outstanding.deliver(*ticket, Committed::default());
            assert_eq!(replies.try_recv().err(), (*count > MAX_LATE).then_some(TryRecvError::Closed));
        }
    }
}
