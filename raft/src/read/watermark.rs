//! The highest log index that a reader on any node may have observed.
//!
//! The leader's *applied* index can be lower. A follower can apply and expose a committed entry before the leader does,
//! and a storage exposes an entry just before it is reported as applied. A read ordered only by the applied index could
//! therefore return older data than an earlier read.
//!
//! So the watermark is raised before entries are applied locally, and before their commit is announced to another node.
//! They are committed in both cases, so a read waits only for entries that will be applied.

use std::sync::atomic::{AtomicU64, Ordering};

/// The highest index that may have been exposed to readers.
#[derive(Debug, Default)]
pub(crate) struct Watermark {
    shown: AtomicU64,
    /// The highest index that a read barrier has passed without waiting for it. 0 once it is applied.
    required: AtomicU64,
}

impl Watermark {
    /// Call before entries up to `index` are applied locally or announced as committed.
    pub(crate) fn raise(&self, index: u64) {
        self.shown.fetch_max(index, Ordering::AcqRel);
    }

    /// No reader has observed an entry above the returned index.
    pub(crate) fn index(&self) -> u64 {
        self.shown.load(Ordering::Acquire)
    }

    /// Forwards reads to peers until `index` is applied locally. Returns whether this raised the required index.
    pub(crate) fn require(&self, index: u64) -> bool {
        self.raise(index);
        self.required.fetch_max(index, Ordering::SeqCst) < index
    }

    /// The state machine has reached this index.
    pub(crate) fn reached(&self, index: u64) {
        let is_met = |required| (1..=index).contains(&required).then_some(0);
        let _ = self.required.try_update(Ordering::SeqCst, Ordering::SeqCst, is_met);
    }

    /// Whether the storage lacks entries that reads must see.
    pub(crate) fn is_storage_behind(&self) -> bool {
        self.required.load(Ordering::SeqCst) > 0
    }
}
