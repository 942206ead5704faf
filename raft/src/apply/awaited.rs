//! Which batches somebody on this node waits for.
//!
//! Every node applies every entry, but only the leader and the clients' own nodes answer it. The others spare
//! themselves the replies, and with them the commands that do nothing but answer ([`Batch::silent`]).
//!
//! A batch is known by its seed, which is chosen at random for each. It is in here from before it is proposed until
//! nobody listens any more, so whoever is answered gets all replies.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use adapter::Batch;

use crate::dedup::{Outstanding, Ticket};

/// See the module.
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
    /// Says that somebody waits for a batch.
    pub(crate) fn begin(self: &Arc<Self>, batch: &Batch) -> Awaiting {
        self.lock().insert(batch.seed());
        Awaiting { awaited: Arc::clone(self), seed: batch.seed() }
    }

    /// The batch as this node is to run it.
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
    fn a_batch_is_answered_while_somebody_waits_for_it() {
        let awaited = Arc::<Awaited>::default();
        let (own, other) = (Batch::new(0, 1, []), Batch::new(0, 2, []));
        let awaiting = awaited.begin(&own);
        assert!(!awaited.mark(own.clone(), []).is_silent());
        assert!(awaited.mark(other, []).is_silent());
        drop(awaiting);
        assert!(awaited.mark(own, []).is_silent());
    }
}
