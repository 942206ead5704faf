//! Stock Redis and Valkey servers that replicate this node.
//!
//! A replica joins before its snapshot is taken, and from then on the [effects](adapter::effects) of applied entries are
//! queued for it. It skips those that the snapshot includes. There is no backlog, so every connection begins with a full
//! synchronization, under a replication id of its own.
//!
//! | module | responsibility |
//! |---|---|
//! | [`handshake`] | `REPLCONF`, `SYNC` and `PSYNC` |
//! | [`replica`] | the queue and the offsets of one replica |
//! | [`transfer`] | converts the snapshot while it is sent |
//!
//! The socket is served by `connection::replicating`.

pub(crate) mod handshake;
mod replica;
pub(crate) mod transfer;

use std::sync::{Arc, PoisonError, RwLock};

use adapter::effects::{Encoded, Gap};
use adapter::events::{Event, EventInterest, Listener};
use conf::Live;

pub(crate) use replica::Replica;

/// The replicas of this node.
pub(crate) struct Replicas {
    config: Live,
    all: RwLock<Vec<Arc<Replica>>>,
}

/// A replica receives effects until this is dropped.
pub(crate) struct Joined {
    replicas: Arc<Replicas>,
    pub(crate) replica: Arc<Replica>,
}

impl Replicas {
    pub(crate) fn new(config: Live) -> Self {
        Self { config, all: RwLock::default() }
    }

    /// The connected replicas, oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<Replica>> {
        self.all.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Registers a replica, which receives the effects of every apply batch that starts from now on.
    fn join(self: &Arc<Self>, replica: Replica) -> Joined {
        let replica = Arc::new(replica);
        self.all.write().unwrap_or_else(PoisonError::into_inner).push(Arc::clone(&replica));
        Joined { replicas: Arc::clone(self), replica }
    }
}

impl Drop for Joined {
    fn drop(&mut self) {
        let mut all = self.replicas.all.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|replica| !Arc::ptr_eq(replica, &self.replica));
    }
}

impl Listener for Replicas {
    fn wants(&self) -> EventInterest {
        EventInterest::default()
    }

    fn hear(&self, _: &[Event]) {}

    fn effects_limit(&self) -> Option<usize> {
        if self.all.read().unwrap_or_else(PoisonError::into_inner).is_empty() {
            return None;
        }
        let limit = self.config.load().limits.client_output.replica.hard;
        Some(usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX))
    }

    fn hear_effects(&self, index: u64, effects: &Result<Encoded, Gap>) {
        let effects = effects.clone().map(Arc::new);
        for replica in &*self.all.read().unwrap_or_else(PoisonError::into_inner) {
            replica.enqueue(index, effects.clone());
        }
    }
}
