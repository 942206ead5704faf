//! The lock under which runs become visible.

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::locks;

/// Runs become visible under this lock.
#[derive(Default)]
pub(crate) struct CommitLock(RwLock<()>);

/// Held during a commit. Functions that require the lock take a reference to this guard.
pub(crate) struct CommitGuard<'s> {
    _guard: RwLockWriteGuard<'s, ()>,
}

/// Held briefly by a reader. It blocks commits, so several look-ups see one state.
pub(crate) struct CommitPin<'s> {
    _guard: RwLockReadGuard<'s, ()>,
}

impl CommitLock {
    /// Waits for all readers.
    pub(crate) fn lock(&self) -> CommitGuard<'_> {
        CommitGuard { _guard: locks::write(&self.0) }
    }

    /// Waits for a commit in progress.
    pub(crate) fn pin(&self) -> CommitPin<'_> {
        CommitPin { _guard: locks::read(&self.0) }
    }

    /// Returns `None` if a commit is in progress.
    pub(crate) fn try_pin(&self) -> Option<CommitPin<'_>> {
        self.0.try_read().map(|guard| CommitPin { _guard: guard })
    }
}
