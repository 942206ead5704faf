//! State shared by the log store, its readers and its writer thread.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::device::Device;
use super::durable::Durable;
use super::early::EarlyCompletion;
use super::extent::Extent;
use super::options::Options;
use super::timing::Timing;
use super::window::Window;
use crate::data_id::DataId;
use crate::disk_space::DiskSpace;
use crate::types::Vote;

pub(super) struct Core {
    pub(super) options: Options,
    pub(super) disk: Box<dyn Device>,
    pub(super) data: DataId,
    pub(super) extent: Mutex<Extent>,
    pub(super) window: Mutex<Window>,
    /// Changes with every append to the window.
    pub(super) appends: watch::Sender<()>,
    pub(super) durable: Arc<Durable>,
    pub(super) early: EarlyCompletion,
    pub(super) vote: Mutex<Option<Vote>>,
    pub(super) counters: Counters,
    pub(super) timing: Timing,
    pub(super) space: Arc<DiskSpace>,
    /// Whether a read has detected corruption.
    pub(super) is_corrupt: AtomicBool,
}

impl Core {
    pub(super) fn window(&self) -> MutexGuard<'_, Window> {
        self.window.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Modifies the window and publishes the resulting durable index.
    pub(super) fn change_window<T>(&self, change: impl FnOnce(&mut Window) -> T) -> T {
        let mut window = self.window();
        let result = change(&mut window);
        self.durable.set(window.durable_upto());
        result
    }

    /// Locked briefly by the writer thread or by offline operations.
    pub(super) fn extent(&self) -> MutexGuard<'_, Extent> {
        self.extent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    /// The size of the entries found at open plus those appended since.
    pub(super) appended: AtomicU64,
    /// The value of `appended` at the newest snapshot.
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
