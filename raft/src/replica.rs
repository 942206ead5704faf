//! This node's replica of the cluster's data, and its connections to the others.

use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter::Adapter;
use adapter::shard::Ownership;
use conf::Live;
use tokio::sync::watch;

use crate::applied_metadata::AppliedMetadata;
use crate::apply::Progress;
use crate::apply::quarantine::Quarantine;
use crate::consensus::RaftConsensus;
use crate::election::leadership::Leadership;
use crate::election::state::Elections;
use crate::error::OtherHistory;
use crate::generation;
use crate::health::HealthMonitor;
use crate::integrity::content::Participant;
use crate::integrity::guarded::Guarded;
use crate::log_store::LogStore;
use crate::membership::manager::ConfigChangeManager;
use crate::membership::transfer::Transfer;
use crate::network::peers::Peers;
use crate::network::proxies::Proxies;
use crate::proposer::Proposer;
use crate::read::lease::Lease;
use crate::report::alarms::Alarms;
use crate::snapshot::store::SnapshotStore;
use crate::state_machine::machine::Machine;
use crate::time::log_clock::LogClock;
use crate::types::Membership;
use crate::types::{LogId, NodeId, Raft, Vote};

/// The handles that the parts of a running member share.
pub(crate) struct Replica {
    pub(crate) id: NodeId,
    pub(crate) cluster_id: String,
    pub(crate) config: Live,
    pub(crate) started: Instant,

    // The log and the storage.
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) machine: Arc<Machine>,
    /// The storage behind its quarantine.
    pub(crate) guarded: Arc<Guarded>,
    /// `guarded`, for the code that takes any storage.
    pub(crate) adapter: Arc<dyn Adapter>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) participant: Arc<Participant>,

    // Writes and reads.
    pub(crate) proposer: Arc<Proposer<RaftConsensus>>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) clock: Arc<LogClock>,

    // Peers, elections and membership.
    pub(crate) peers: Peers,
    pub(crate) proxies: Arc<Proxies>,
    pub(crate) leadership: Leadership,
    pub(crate) elections: Arc<Elections>,
    pub(crate) transfer: Arc<Transfer<RaftConsensus>>,
    pub(crate) manager: Arc<ConfigChangeManager>,

    // Monitoring.
    pub(crate) health: Arc<HealthMonitor>,
    pub(crate) alarms: Arc<Alarms>,
}

impl Replica {
    /// The last applied entry.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.progress.borrow().applied
    }

    pub(crate) fn applied_index(&self) -> u64 {
        self.progress.borrow().applied_index()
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
        AppliedMetadata::of(&self.adapter.applied().position).is_ok_and(|metadata| metadata.has_lost(node))
    }

    /// The end of the log. The storage is ahead of it while a snapshot is installed.
    pub(crate) fn last_entry(&self) -> Option<LogId> {
        self.log.last_log_id().max(self.applied())
    }

    /// The newest membership in the log.
    pub(crate) fn membership(&self) -> Membership {
        self.leadership.metrics().membership_config.membership().clone()
    }

    /// The newest [generation] that this node has voted in.
    pub(crate) fn generation(&self) -> u64 {
        generation::of_vote(self.vote())
    }

    /// Fails unless this node may take part in Raft with the leader or candidate of this vote.
    pub(crate) fn check_generation(&self, vote: Vote) -> Result<(), OtherHistory> {
        let (theirs, last) = (generation::of_vote(vote), self.last_entry());
        if last.is_none() {
            self.elections.admit(theirs);
        }
        let newest = self.elections.admitted().max(generation::of_entry(last));
        let is_followed = (self.generation()..=newest).contains(&theirs) && !self.elections.is_fenced();
        is_followed.then_some(()).ok_or(OtherHistory::Generation)
    }

    /// Whether this group may serve the slots of its shard.
    pub(crate) fn has_claimed(&self, record: &Ownership) -> bool {
        record.is_claimed_by(&self.cluster_id, self.generation())
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        self.config.load().raft.request_timeout
    }
}
