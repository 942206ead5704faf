//! Reports which command of a batch is executing, so that a crash can be attributed to it.

use std::sync::Arc;

/// Receives the position of each command in its batch, from 0, before it executes, and `None` after the last one.
pub type Tracer = Arc<dyn Fn(Option<u32>) + Send + Sync>;

tokio::task_local! {
    static TRACER: Tracer;
}

/// Traces the batches that `work` executes on this thread.
pub fn scope<T>(tracer: Tracer, work: impl FnOnce() -> T) -> T {
    TRACER.sync_scope(tracer, work)
}

/// The tracer of the enclosing [`scope`].
pub fn current() -> Option<Tracer> {
    TRACER.try_with(Arc::clone).ok()
}
