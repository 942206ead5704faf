//! Keeps keys on Kiwi unchanged until every running snapshot scan has passed them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use adapter_api::keyspace::Point;

use crate::embedded::db::names::place_point;

/// The snapshot scans in progress.
#[derive(Clone, Default)]
pub(super) struct SnapshotGate(Arc<Mutex<Vec<Weak<AtomicU64>>>>);

impl SnapshotGate {
    /// Closes the gate for all keys; it opens as the scan advances or ends.
    pub(super) fn begin_scan(&self) -> ScanProgress {
        let progress = Arc::new(AtomicU64::new(0));
        self.scans().push(Arc::downgrade(&progress));
        ScanProgress(progress)
    }

    /// Keys before this point may be changed on Kiwi; none if all may.
    pub(super) fn open_below(&self) -> Option<Point> {
        let mut scans = self.scans();
        scans.retain(|progress| progress.strong_count() > 0);
        scans.iter().filter_map(Weak::upgrade).map(|progress| Point(progress.load(Ordering::Acquire))).min()
    }

    fn scans(&self) -> std::sync::MutexGuard<'_, Vec<Weak<AtomicU64>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The position of a scan. Dropping this unregisters the scan.
pub(super) struct ScanProgress(Arc<AtomicU64>);

impl ScanProgress {
    /// Records that the scan has reached this name. Names under ids other than 0 all share the maximum point, so they
    /// stay gated until the scan finishes.
    pub(super) fn advance_to(&self, name: &[u8]) {
        self.0.store(place_point(name).0, Ordering::Release);
    }
}
