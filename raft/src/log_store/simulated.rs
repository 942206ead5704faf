//! The log of a node on a simulated [host](crate::host).

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;

use super::OpenError;
use super::device::{Device, Recovered};
use crate::host::CAN_SIMULATE;

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn LogHost>>> = const { RefCell::new(None) };
}

/// A simulated machine that holds a log.
pub trait LogHost {
    /// Opens or creates the Raft log in this directory.
    fn open_log(&self, path: &Path) -> Result<(Box<dyn Device>, Recovered), OpenError>;
}

/// Runs `work`, which opens its log on `host`. Has no effect unless [`CAN_SIMULATE`].
pub fn enter<T>(host: Arc<dyn LogHost>, work: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(Some(host));
    let result = work();
    CURRENT.set(outer);
    result
}

/// The simulated machine of the current thread.
pub(super) fn host() -> Option<Arc<dyn LogHost>> {
    if CAN_SIMULATE { CURRENT.with_borrow(Clone::clone) } else { None }
}
