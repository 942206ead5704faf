//! The handles that nearly every part of a member needs.

use std::sync::Arc;
use std::time::Duration;

use adapter::Adapter;
use conf::Live;
use tokio::sync::watch;

use crate::applied_metadata::AppliedMetadata;
use crate::apply::Progress;
use crate::apply::quarantine::Quarantine;
use crate::election::leadership::Leadership;
use crate::log_store::LogStore;
use crate::types::{LogId, NodeId, Raft, Vote};

/// This node's replica: its identity, configuration, Raft instance, log and storage.
pub(crate) struct Replica {
    pub(crate) id: NodeId,
    pub(crate) cluster_id: String,
    pub(crate) config: Live,
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) adapter: Arc<dyn Adapter>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) leadership: Leadership,
}

impl Replica {
    /// The last applied entry.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.progress.borrow().applied
    }

    pub(crate) fn vote(&self) -> Vote {
        self.log.current_vote().unwrap_or_default()
    }

    /// The cluster version at the last applied entry.
    pub(crate) fn cluster_version(&self) -> u16 {
        self.progress.borrow().version
    }

    /// Whether an applied entry has removed `node` from the cluster.
    pub(crate) fn has_removed(&self, node: NodeId) -> bool {
        AppliedMetadata::of(&self.adapter.applied().position).is_ok_and(|mark| mark.has_lost(node))
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        self.config.load().raft.request_timeout
    }
}
