//! State shared by the state machine, its snapshot builders and the storage rebuilder.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use adapter::Adapter;
use bytes::Bytes;
use metrics::Histogram;
use tokio::sync::watch;

use super::applied_metadata::AppliedMetadata;
use super::attempts::Attempts;
use super::files::Files;
use super::history::History;
use crate::apply::applying::Applying;
use crate::apply::awaited::Awaited;
use crate::apply::checkpoint::Checkpointer;
use crate::health::alarms::Alarms;
use crate::integrity::effects::EffectLog;
use crate::integrity::quarantine::Quarantine;
use crate::log_store::LogReader;
use crate::read::watermark::Watermark;
use crate::report::logger::RaftLogger;
use crate::types::LogId;
use crate::version;
use crate::voiding::Guard;
use crate::voiding::decision::Void;

/// The applied and snapshot positions of the local storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last applied entry: reads see it.
    pub applied: Option<LogId>,
    /// The last entry in the newest snapshot.
    pub snapshot: Option<LogId>,
}

pub(crate) struct Machine {
    pub(crate) adapter: Arc<dyn Adapter>,
    /// The apply lock, which must be held to modify the adapter. It is not held while a snapshot is being written.
    pub(crate) turn: Arc<tokio::sync::Mutex<()>>,
    pub(super) checkpointer: Arc<Checkpointer>,
    pub(crate) files: Files,
    /// Whether the storage can create checkpoints in the snapshots directory without preparation.
    pub(super) can_checkpoint: bool,
    pub(crate) log: LogReader,
    pub(super) logger: RaftLogger,
    /// Runs below this index are skipped, because a rebuild has already installed a snapshot that contains them.
    pub(crate) restored: AtomicU64,
    /// How many snapshots have arrived.
    pub(super) taken: Arc<AtomicU64>,
    /// Recorded in every snapshot.
    pub(crate) cluster_id: Bytes,
    pub(crate) progress: watch::Sender<Progress>,
    pub(super) history: Arc<History>,
    pub(crate) effects: Arc<EffectLog>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) watermark: Arc<Watermark>,
    pub(super) applying: Histogram,
    pub(super) busy: Arc<Applying>,
    pub(super) awaited: Arc<Awaited>,
    pub(super) alarms: Arc<Alarms>,
    pub(super) attempts: Attempts,
    /// Set when the state machine becomes part of a member.
    pub(crate) guard: Arc<OnceLock<Guard>>,
}

impl Machine {
    /// Waits until the entries up to `last` may be applied, and returns the voided commands.
    pub(crate) async fn begin_run(&self, last: u64) -> Vec<Void> {
        match self.guard.get() {
            Some(guard) => guard.ledger.begin(last).await,
            None => Vec::new(),
        }
    }

    /// Whether the next snapshot is a checkpoint. Otherwise it is a full dump.
    pub(super) fn uses_checkpoints(&self) -> bool {
        self.has_checkpoints() && self.has_version(version::WITH_CHECKPOINTS)
    }

    pub(super) fn has_checkpoints(&self) -> bool {
        self.can_checkpoint || self.adapter.has_prepared_checkpoints()
    }

    pub(super) fn has_version(&self, version: u16) -> bool {
        AppliedMetadata::of(&self.adapter.applied().position).is_ok_and(|mark| mark.version >= version)
    }

    /// The format of the checkpoints whose files the storage can use as they are.
    pub(super) fn checkpoint_format(&self) -> Option<&'static str> {
        self.adapter.checkpoint_format().filter(|_| self.can_checkpoint)
    }
}
