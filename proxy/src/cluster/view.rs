//! Cached facts about the cluster that are too costly to look up for each command.

use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use raft::Handle;
use raft::status::MemberStatus;
use tokio::sync::Mutex;

/// How old the members' state may be. Asking them takes a round trip, or a second if one is down.
const MEMBERS_AGE: Duration = Duration::from_millis(500);

/// A cache of the cluster version and the status of the members.
pub(crate) struct ClusterView {
    pub(crate) handle: Arc<Handle>,
    /// The highest cluster version seen so far. It never decreases.
    version: AtomicU16,
    members: Mutex<Option<(Instant, Vec<MemberStatus>)>>,
}

impl ClusterView {
    pub(crate) fn new(handle: Handle) -> Self {
        Self { handle: Arc::new(handle), version: AtomicU16::new(0), members: Mutex::new(None) }
    }

    /// Whether the cluster has reached a version, as far as this node has applied the log.
    pub(crate) fn has_version(&self, version: u16) -> bool {
        if self.version.load(Relaxed) < version {
            self.version.fetch_max(self.handle.cluster_version(), Relaxed);
        }
        self.version.load(Relaxed) >= version
    }

    /// The version to build an entry for: the applied one, but at least the oldest at which a write is accepted.
    pub(crate) fn version(&self) -> u16 {
        self.has_version(raft::version::newest());
        self.version.load(Relaxed).max(raft::version::PREVIOUS)
    }

    /// The recent state of all members.
    pub(crate) async fn members(&self) -> Vec<MemberStatus> {
        let mut known = self.members.lock().await;
        match &*known {
            Some((at, members)) if at.elapsed() < MEMBERS_AGE => members.clone(),
            _ => {
                let members = self.handle.members().await;
                *known = Some((Instant::now(), members.clone()));
                members
            }
        }
    }
}
