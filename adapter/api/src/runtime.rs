//! Blocking work on a tokio runtime.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs blocking work without holding up other tasks, if the runtime has more than one thread.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}
