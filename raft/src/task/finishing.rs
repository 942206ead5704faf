//! Shared work that runs inline in the first task that needs it.
//!
//! Spawning a task for such work costs two task switches. But a client's task can be cancelled at any time, by a
//! disconnect or a timeout, which would strand the other waiters. So unfinished work moves to its own task when
//! dropped.
//!
//! Await the work first and its result afterwards. Awaiting both at once makes the task wake itself, for which tokio
//! wakes another thread.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::runtime::Handle;

use crate::task::boxed::Boxed;

/// A future that runs inline when awaited, and is spawned if dropped before completion.
pub(crate) struct SpawnOnDrop(Option<Boxed<'static, ()>>);

impl SpawnOnDrop {
    pub(crate) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(Box::pin(work)))
    }
}

impl Future for SpawnOnDrop {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Some(work) = &mut self.0 else { return Poll::Ready(()) };
        let done = work.as_mut().poll(context);
        if done.is_ready() {
            self.0 = None;
        }
        done
    }
}

impl Drop for SpawnOnDrop {
    fn drop(&mut self) {
        // Without a runtime, the process is exiting.
        if let Some(rest) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(rest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn work_continues_after_its_caller_is_cancelled() {
        let (go, gone) = oneshot::channel::<()>();
        let (done, end) = oneshot::channel();
        let work = SpawnOnDrop::new(async move {
            gone.await.unwrap();
            done.send(7).unwrap();
        });
        assert!(timeout(Duration::from_millis(1), work).await.is_err());
        go.send(()).unwrap();
        assert_eq!(end.await, Ok(7));
    }
}
