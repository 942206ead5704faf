//! Spawns tasks with their type erased.
//!
//! tokio compiles four copies of its task machinery for each type of future. Boxing leaves one set for each output type.

use tokio::task::JoinHandle;

use super::boxed::Boxed;

/// As [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(Box::pin(task) as Boxed<'static, T>)
}
