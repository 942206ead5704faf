//! Stock Redis and Valkey servers that replicate this node.
//!
//! A replica joins before its snapshot is taken, and from then on the [effects](adapter::effects) of applied entries are
//! queued for it. It skips those that the snapshot includes. Each full synchronization starts a stream with its own
//! replication id and backlog, because the bytes depend on the replica's version. A later connection can resume it.
//!
//! | module | responsibility |
//! |---|---|
//! | [`handshake`] | `REPLCONF`, `SYNC` and `PSYNC` |
//! | [`replica`] | the queue and the offsets of one replica |
//! | [`refusals`] | replicas that cannot store the data |
//! | [`backlog`] | what a replica may need again |
//! | [`transfer`] | converts the snapshot while it is sent |
//!
//! The socket is served by `connection::replicating`.

mod backlog;
pub(crate) mod handshake;
mod refusals;
mod replica;
pub(crate) mod transfer;

use std::sync::{Arc, PoisonError, RwLock};

use adapter::effects::{Encoded, Gap};
use adapter::events::{Event, EventInterest, Listener};
use bytes::Bytes;
use conf::Live;

pub(crate) use replica::Replica;

/// The streams that are kept for disconnected replicas.
const MAX_CLOSED: usize = 8;

/// The replicas of this node.
pub(crate) struct Replicas {
    config: Live,
    all: RwLock<Vec<Arc<Replica>>>,
    pub(crate) refusals: refusals::Refusals,
}

/// A replica counts as connected until this is dropped.
pub(crate) struct Joined {
    replicas: Arc<Replicas>,
    pub(crate) replica: Arc<Replica>,
}

impl Replicas {
    pub(crate) fn new(config: Live) -> Self {
        Self { config, all: RwLock::default(), refusals: refusals::Refusals::default() }
    }

    /// The connected replicas, oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<Replica>> {
        self.all
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .filter(|replica| !replica.is_closed())
            .cloned()
            .collect()
    }

    /// Registers a replica, which receives the effects of every apply batch that starts from now on.
    /// If it can resume the stream with this id after this offset, also returns the bytes that it has missed.
    fn join(self: &Arc<Self>, replica: Replica, resumes: Option<(&[u8], u64)>) -> (Joined, Option<Bytes>) {
        let (replica, mut all) =
            (Arc::new(replica), self.all.write().unwrap_or_else(PoisonError::into_inner));
        let missed =
            resumes.and_then(|(id, offset)| all.iter().find_map(|old| replica.resume(old, id, offset)));
        all.push(Arc::clone(&replica));
        (Joined { replicas: Arc::clone(self), replica }, missed)
    }

    /// Drops the streams that cannot be resumed, and the oldest if too many can.
    fn prune(&self) {
        let mut all = self.all.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|replica| replica.is_needed());
        let excess = all.iter().filter(|replica| replica.is_closed()).count().saturating_sub(MAX_CLOSED);
        all.extract_if(.., |replica| replica.is_closed()).take(excess).for_each(drop);
    }
}

impl Drop for Joined {
    fn drop(&mut self) {
        self.replica.close();
        self.replicas.prune();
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
        self.prune();
    }
}
