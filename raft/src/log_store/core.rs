//! What the log's parts share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::device::Device;
use super::durable::Durable;
use super::early::Early;
use super::extent::Extent;
use super::options::Options;
use super::timing::Timing;
use super::window::Window;
use crate::data_dir::data_id::DataId;
use crate::disk_space::DiskSpace;
use crate::types::Vote;

/// See the module.
pub(super) struct Core {
    pub(super) options: Options,
    pub(super) disk: Box<dyn Device>,
    pub(super) data: DataId,
    pub(super) extent: Mutex<Extent>,
    pub(super) window: Mutex<Window>,
    pub(super) durable: Arc<Durable>,
    pub(super) early: Early,
    pub(super) vote: Mutex<Option<Vote>>,
    pub(super) counters: Counters,
    pub(super) timing: Timing,
    pub(super) space: Arc<DiskSpace>,
    /// Whether a read has met corruption.
    pub(super) is_corrupt: AtomicBool,
}

impl Core {
    pub(super) fn window(&self) -> MutexGuard<'_, Window> {
        self.window.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes how much of the log is on disk, and tells who waits for that.
    pub(super) fn change_window<T>(&self, change: impl FnOnce(&mut Window) -> T) -> T {
        let mut window = self.window();
        let result = change(&mut window);
        self.durable.set(window.durable_upto());
        result
    }

    /// Held for a moment by the thread that writes, or by who has the log offline.
    pub(super) fn extent(&self) -> MutexGuard<'_, Extent> {
        self.extent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    /// Bytes of entries since the log was opened, those included that were in the journal.
    pub(super) appended: AtomicU64,
    /// What `appended` was at the newest snapshot.
    pub(super) at_snapshot: AtomicU64,
    pub(super) truncations: AtomicU64,
    pub(super) writes: AtomicU64,
    pub(super) syncs: AtomicU64,
}

impl Counters {
    pub(super) fn written(&self, sync: bool) {
        self.writes.fetch_add(1, Ordering::Relaxed);
        self.syncs.fetch_add(u64::from(sync), Ordering::Relaxed);
    }
}
