//! What somebody outside wants to hear of at once and one by one, as an audit log does: who was refused at the Raft port,
//! and the members of the cluster, whenever they are others. The log says it too, now and then and for people.

use std::net::SocketAddr;
use std::sync::OnceLock;

use crate::types::NodeId;

/// What has happened.
#[derive(Clone, Copy, Debug)]
pub enum Observed<'a> {
    /// A connection to the Raft port was refused.
    Refused {
        /// Where it came from.
        address: SocketAddr,
        /// Why.
        reason: &'a str,
    },
    /// The log says who the members are.
    Members {
        /// Those who vote.
        voters: &'a [NodeId],
        /// Those who do not.
        learners: &'a [NodeId],
        /// The term of the log entry that says so.
        term: u64,
        /// Its index.
        index: u64,
    },
}

type Observer = Box<dyn Fn(Observed<'_>) + Send + Sync>;

/// A process has one node, and one who watches it.
static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// Has `observer` hear of everything from now on. Only the first one counts. It must not wait.
pub fn observe(observer: impl Fn(Observed<'_>) + Send + Sync + 'static) {
    let _ = OBSERVER.set(Box::new(observer));
}

pub(crate) fn tell(observed: Observed<'_>) {
    if let Some(observer) = OBSERVER.get() {
        observer(observed);
    }
}
