//! Takes locks whose holder may be waiting for the disk, as in a write stall.
//!
//! Short runs and reads take them on a runtime thread. If that thread sleeps while the others are idle, nothing polls
//! timers and sockets, and the node misses its heartbeats.

use std::time::Duration;

use adapter_api::blocking;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// A shorter wait is cheaper than handing the thread's tasks to another thread.
const INLINE_WAIT: Duration = Duration::from_millis(2);

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.try_lock_for(INLINE_WAIT).unwrap_or_else(|| blocking(|| mutex.lock()))
}

pub(super) fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.try_read_for(INLINE_WAIT).unwrap_or_else(|| blocking(|| lock.read()))
}

pub(super) fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.try_write_for(INLINE_WAIT).unwrap_or_else(|| blocking(|| lock.write()))
}
