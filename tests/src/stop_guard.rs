//! A guard that stops a test's client threads.

use std::sync::atomic::{AtomicBool, Ordering};

/// Sets a stop flag on drop, including during a panic, so that a thread scope does not wait for its clients forever.
pub struct StopGuard<'a>(pub &'a AtomicBool);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
