//! Tracks the batches whose replies this node needs.
//!
//! Every node applies every entry, but only the leader and the nodes of the issuing clients need the replies. Other
//! nodes skip building them, and skip commands whose only effect is a reply ([`Batch::silent`]).
//!
//! A batch is identified by its random seed. It is registered from before it is proposed until its waiter is dropped,
//! so a waiter always receives every reply.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use adapter::Batch;

use crate::dedup::{Outstanding, Ticket};

/// The batches and command groups whose replies this node needs.
#[derive(Debug, Default)]
pub(crate) struct Awaited {
    seeds: Mutex<HashSet<u64>>,
    /// Groups of this node's clients, which any leader may have proposed.
    pub(crate) outstanding: Arc<Outstanding>,
}

/// A batch is awaited until this is dropped.
#[derive(Debug)]
pub(crate) struct Awaiting {
    awaited: Arc<Awaited>,
    seed: u64,
}

impl Awaited {
    /// Registers a batch as awaited.
    pub(crate) fn begin(self: &Arc<Self>, batch: &Batch) -> Awaiting {
        self.lock().insert(batch.seed());
        Awaiting { awaited: Arc::clone(self), seed: batch.seed() }
    }

    /// Marks the batch as silent unless this node needs its replies.
    pub(crate) fn mark(&self, batch: Batch, tickets: impl IntoIterator<Item = Ticket>) -> Batch {
        let is_proposed_here = self.lock().contains(&batch.seed());
        if is_proposed_here || tickets.into_iter().any(|ticket| self.outstanding.wants(ticket)) {
            batch
        } else {
            batch.silent()
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashSet<u64>> {
        self.seeds.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Awaiting {
    fn drop(&mut self) {
        self.awaited.lock().remove(&self.seed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_produces_replies_only_while_it_is_awaited() {
        let awaited = Arc::<Awaited>::default();
        let (own, other) = (Batch::new(0, 1, []), Batch::new(0, 2, []));
        let awaiting = awaited.begin(&own);
        assert!(!awaited.mark(own.clone(), []).is_silent());
        assert!(awaited.mark(other, []).is_silent());
        drop(awaiting);
        assert!(awaited.mark(own, []).is_silent());
    }
}
