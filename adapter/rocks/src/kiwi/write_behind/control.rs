//! Coordination between the adapter and the write-behind worker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use adapter_api::ClusterAccess;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::detach::DetachRequest;
use super::failures::Failures;
use crate::kiwi::connection_state::LossReport;
use crate::kiwi::direct_clients::Lingering;
use crate::kiwi::progress::Progress;
use crate::kiwi::snapshot_gate::SnapshotGate;

/// The state that the worker shares with the adapter.
#[derive(Default)]
pub(crate) struct Control {
    /// Wakes the worker. Notified of every commit.
    pub(crate) work: Notify,
    /// The worker must exit.
    pub(crate) stopping: AtomicBool,
    /// The process is about to exit: no change is held back.
    pub(crate) draining: AtomicBool,
    /// The worker has what it needs to take over an adopted Kiwi, so clients may write.
    pub(crate) is_taking_over: AtomicBool,
    /// A flush is in progress.
    pub(crate) busy: AtomicBool,
    /// The index has no archive, and is to begin one.
    pub(crate) wants_archive: AtomicBool,
    /// Held while the index is changed by a run or replaced by a snapshot.
    pub(crate) writer: tokio::sync::Mutex<()>,
    /// The keys that were repaired after a change on Kiwi.
    pub(crate) repaired_keys: AtomicU64,
    /// The keys that this process has planned for the current refill.
    pub(crate) refilled_keys: AtomicU64,
    /// The bytes of the runs that were applied since the last flush.
    pub(crate) written_bytes: AtomicU64,
    pub(crate) progress: Arc<Progress>,
    pub(crate) failures: Failures,
    pub(crate) direct_clients: Lingering,
    pub(crate) gate: SnapshotGate,
    pub(crate) losses: LossReport,
    /// The cluster, once this node is a member.
    pub(crate) cluster: Mutex<Option<Arc<dyn ClusterAccess>>>,
    /// The request to detach that waits for the worker.
    pub(crate) detach: Mutex<Option<DetachRequest>>,
    paused_until: Mutex<Option<Instant>>,
}

impl Control {
    pub(super) fn cluster(&self) -> Option<Arc<dyn ClusterAccess>> {
        self.cluster.lock().clone()
    }

    /// How long flushing is still paused because an earlier request may yet take effect.
    pub(crate) fn paused_for(&self) -> Option<Duration> {
        let until = (*self.paused_until.lock())?;
        Some(until.saturating_duration_since(Instant::now())).filter(|left| !left.is_zero())
    }

    /// Whether flushing was paused and has not resumed since.
    pub(super) fn is_unsettled(&self) -> bool {
        self.paused_until.lock().is_some()
    }

    /// Pauses flushing for `time`, or resumes it if `time` is `None`.
    pub(super) fn pause(&self, time: Option<Duration>) {
        *self.paused_until.lock() = time.map(|time| Instant::now() + time);
    }
}
