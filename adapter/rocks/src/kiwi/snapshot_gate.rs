//! The snapshot scans in progress. A key on Kiwi may change once each of them has passed it, has a copy of its values, or
//! is canceled.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use parking_lot::Mutex;

use crate::embedded::db::names::place_point;
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::offload::missing::{RemoteCursor, Within};
use crate::embedded::offload::saved::SavedValues;

#[derive(Default)]
pub(super) struct SnapshotGate(Mutex<Vec<Weak<Scan>>>);

impl SnapshotGate {
    /// Registers a scan. Call it before the scan's snapshot is taken.
    pub(super) fn begin_scan(&self) -> RunningScan {
        let scan = Arc::new(Scan {
            began: Instant::now(),
            progress: AtomicU64::new(0),
            is_released: AtomicBool::new(false),
            is_retryable: AtomicBool::new(false),
            is_canceled: AtomicBool::new(false),
            snapshot: OnceLock::new(),
            saved: OnceLock::new(),
            saving: Mutex::default(),
        });
        self.0.lock().push(Arc::downgrade(&scan));
        RunningScan(scan)
    }

    pub(super) fn scans(&self) -> Vec<Arc<Scan>> {
        let mut scans = self.0.lock();
        scans.retain(|scan| scan.strong_count() > 0);
        scans.iter().filter_map(Weak::upgrade).collect()
    }
}

/// What a scan shares with the write-behind worker.
pub(super) struct Scan {
    pub(super) began: Instant,
    /// The point of the name that it has reached.
    progress: AtomicU64,
    is_released: AtomicBool,
    /// Whether it may be canceled.
    pub(super) is_retryable: AtomicBool,
    is_canceled: AtomicBool,
    pub(super) snapshot: OnceLock<SharedSnapshot>,
    pub(super) saved: OnceLock<SavedValues>,
    pub(super) saving: Mutex<Saving>,
}

/// How far the worker has got with saving values for a scan.
#[derive(Default)]
pub(super) struct Saving {
    /// The keys that take more than one round.
    pub(super) unfinished: HashMap<Vec<u8>, Within>,
    /// For saving all keys, before Kiwi is emptied.
    pub(super) cursor: RemoteCursor,
    pub(super) has_failed: bool,
    /// When a flush first had to wait for the scan.
    pub(super) blocking_since: Option<Instant>,
}

impl Scan {
    /// Whether the scan has yet to read this key. Names under ids other than 0 all share the maximum point, so it
    /// passes none of them.
    pub(super) fn is_before(&self, name: &[u8]) -> bool {
        !self.is_released() && place_point(name).0 >= self.progress.load(Ordering::Acquire)
    }

    /// Records that the scan needs nothing more from Kiwi.
    pub(super) fn release(&self) {
        self.is_released.store(true, Ordering::Release);
    }

    pub(super) fn is_released(&self) -> bool {
        self.is_released.load(Ordering::Acquire)
    }

    /// Lets Kiwi change without the scan's values being saved. The scan fails at its next fetch.
    pub(super) fn cancel(&self) {
        self.is_canceled.store(true, Ordering::Release);
        self.release();
    }

    pub(super) fn is_canceled(&self) -> bool {
        self.is_canceled.load(Ordering::Acquire)
    }
}

/// Dropping this ends the scan.
pub(super) struct RunningScan(pub(super) Arc<Scan>);

impl RunningScan {
    pub(super) fn advance_to(&self, name: &[u8]) {
        self.0.progress.store(place_point(name).0, Ordering::Release);
    }
}

impl Drop for RunningScan {
    fn drop(&mut self) {
        self.0.release();
    }
}
