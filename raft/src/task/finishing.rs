//! Work that others rest on too, done in the task of whoever needs it first.
//!
//! A task of its own for each such piece of work costs two switches to it and back. But the task of a client can end at
//! any moment, with its connection or with its patience, and the others would be left without an answer. So what is not
//! done by then goes on in a task of its own.
//!
//! Whoever waits for something that comes from such work waits for the work first, and only then for that. To wait for
//! both at once would have the task wake itself, and tokio wakes another thread for that.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::runtime::Handle;

use crate::task::boxed::Boxed;

/// See the module. Done when it is awaited to its end, and in a task of its own when it is dropped before.
pub(crate) struct Finishing(Option<Boxed<'static, ()>>);

impl Finishing {
    pub(crate) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(Box::pin(work)))
    }
}

impl Future for Finishing {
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

impl Drop for Finishing {
    fn drop(&mut self) {
        // Without a runtime the process is ending.
        if let Some(rest) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(rest);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use std::time::Duration;

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn work_goes_on_when_whoever_began_it_gives_up() {
        let (go, gone) = oneshot::channel::<()>();
        let (done, end) = oneshot::channel();
        let work = Finishing::new(async move {
            gone.await.unwrap();
            done.send(7).unwrap();
        });
        assert!(timeout(Duration::from_millis(1), work).await.is_err());
        go.send(()).unwrap();
        assert_eq!(end.await, Ok(7));
    }
}
