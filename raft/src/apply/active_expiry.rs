//! A switch for the removal of keys that nobody asks for (`DEBUG SET-ACTIVE-EXPIRE`). It is for tests, of one process,
//! and on after every start.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_OFF: AtomicBool = AtomicBool::new(false);

/// Has this process, while it leads, remove keys whose deadline has passed; or leave them until somebody meets them.
pub fn switch(on: bool) {
    IS_OFF.store(!on, Ordering::Relaxed);
}

/// Whether it does.
pub(crate) fn is_on() -> bool {
    !IS_OFF.load(Ordering::Relaxed)
}
