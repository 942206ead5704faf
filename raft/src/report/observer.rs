//! A synchronous callback, as the audit log needs, for every rejected connection to the Raft port and every membership
//! change. The ordinary log reports these too, but not every occurrence.

use std::net::SocketAddr;
use std::sync::OnceLock;

use crate::types::NodeId;

/// An event passed to the observer.
#[derive(Clone, Copy, Debug)]
pub enum Observed<'a> {
    /// A connection to the Raft port was refused.
    Refused {
        /// The remote address.
        address: SocketAddr,
        /// The reason for the rejection.
        reason: &'a str,
    },
    /// The membership has changed.
    Members {
        /// The voters.
        voters: &'a [NodeId],
        /// The learners.
        learners: &'a [NodeId],
        /// The term of the membership entry.
        term: u64,
        /// The index of the membership entry.
        index: u64,
    },
}

type Observer = Box<dyn Fn(Observed<'_>) + Send + Sync>;

/// Global, because a process runs one node.
static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// Registers the observer, which must not block. Only the first call has an effect.
pub fn observe(observer: impl Fn(Observed<'_>) + Send + Sync + 'static) {
    let _ = OBSERVER.set(Box::new(observer));
}

pub(crate) fn tell(observed: Observed<'_>) {
    if let Some(observer) = OBSERVER.get() {
        observer(observed);
    }
}
