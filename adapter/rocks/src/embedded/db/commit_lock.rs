//! The lock under which runs become visible.

use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, TryLockError};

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
        CommitGuard { _guard: self.0.write().unwrap_or_else(PoisonError::into_inner) }
    }

    /// Waits for a commit in progress.
    pub(crate) fn pin(&self) -> CommitPin<'_> {
        CommitPin { _guard: self.0.read().unwrap_or_else(PoisonError::into_inner) }
    }

    /// Returns `None` if a commit is in progress.
    pub(crate) fn try_pin(&self) -> Option<CommitPin<'_>> {
        match self.0.try_read() {
            Ok(guard) => Some(CommitPin { _guard: guard }),
            Err(TryLockError::Poisoned(poisoned)) => Some(CommitPin { _guard: poisoned.into_inner() }),
            Err(TryLockError::WouldBlock) => None,
        }
    }
}
