//! The switch for active expiry (`DEBUG SET-ACTIVE-EXPIRE`). It is meant for tests, affects only this process, and is
//! on at startup.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_OFF: AtomicBool = AtomicBool::new(false);

/// Sets whether this process, while it is the leader, deletes expired keys in the background. When off, keys are
/// deleted only on access.
pub fn switch(on: bool) {
    IS_OFF.store(!on, Ordering::Relaxed);
}

pub(crate) fn is_on() -> bool {
    !IS_OFF.load(Ordering::Relaxed)
}
