//! State shared by the snapshot store, the snapshot builders and the state machine.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use adapter::Adapter;
use bytes::Bytes;
use tokio::sync::watch;

use super::attempts::Attempts;
use super::files::Files;
use crate::apply::Progress;
use crate::apply::quarantine::Quarantine;
use crate::log_store::LogReader;
use crate::report::alarms::Alarms;
use crate::report::logger::RaftLogger;

/// A node's snapshots, and the storage that they are taken of.
pub(crate) struct Snapshots {
    pub(crate) adapter: Arc<dyn Adapter>,
    /// The apply lock. It is not held while a snapshot is being written.
    pub(crate) turn: Arc<tokio::sync::Mutex<()>>,
    pub(crate) files: Files,
    /// Whether the storage can create checkpoints in the snapshots directory without preparation.
    pub(crate) can_checkpoint: bool,
    pub(crate) log: LogReader,
    pub(crate) logger: RaftLogger,
    /// How many snapshots have arrived. It is incremented before openraft learns of each.
    pub(crate) taken: AtomicU64,
    /// Recorded in every snapshot.
    pub(crate) cluster_id: Bytes,
    pub(crate) progress: watch::Sender<Progress>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) alarms: Arc<Alarms>,
    pub(crate) attempts: Attempts,
}

impl Snapshots {
    /// Whether the next snapshot is a checkpoint. Otherwise it is a full dump.
    pub(super) fn uses_checkpoints(&self) -> bool {
        self.has_checkpoints() && !self.is_loading()
    }

    pub(super) fn has_checkpoints(&self) -> bool {
        self.can_checkpoint || self.adapter.has_prepared_checkpoints()
    }

    /// Data of older versions may be in a format that has no checkpoints.
    pub(super) fn is_loading(&self) -> bool {
        self.progress.borrow().is_loading()
    }

    /// The format of the checkpoints whose files the storage can use as they are.
    pub(crate) fn checkpoint_format(&self) -> Option<&'static str> {
        self.adapter.checkpoint_format().filter(|_| self.can_checkpoint)
    }
}
