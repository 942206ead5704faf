//! An append that continues after its caller is cancelled.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::Poll;

use tokio::runtime::Handle;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::task::boxed::Boxed;

/// A request in flight. The caller polls it inline, and it moves to its own task if the caller is cancelled. Dropping
/// this value aborts it.
pub(super) enum Sending<T> {
    /// Polled by the caller. The mutex is never locked: it only provides the `Sync` that openraft requires.
    Here(Mutex<Boxed<'static, T>>),
    /// Running in a task, after a caller was cancelled.
    Beside(AbortOnDropHandle<T>),
    /// The request has finished.
    Done,
}

impl<T: Send + 'static> Sending<T> {
    /// The request starts when it is first awaited.
    pub(super) fn new(sending: impl Future<Output = T> + Send + 'static) -> Self {
        Self::Here(Mutex::new(Box::pin(sending)))
    }

    /// Waits for the response, which is returned only once. If this future is dropped, the request continues.
    pub(super) async fn answer(&mut self) -> Result<T, JoinError> {
        let attended = SpawnOnDrop(self);
        poll_fn(|context| {
            let answer = match &mut *attended.0 {
                Self::Here(sending) => {
                    let sending = sending.get_mut().unwrap_or_else(PoisonError::into_inner);
                    sending.as_mut().poll(context).map(Ok)
                }
                Self::Beside(task) => Pin::new(task).poll(context),
                Self::Done => Poll::Pending,
            };
            if answer.is_ready() {
                *attended.0 = Self::Done;
            }
            answer
        })
        .await
    }
}

/// Moves an unfinished request to a task when dropped.
struct SpawnOnDrop<'a, T: Send + 'static>(&'a mut Sending<T>);

impl<T: Send + 'static> Drop for SpawnOnDrop<'_, T> {
    fn drop(&mut self) {
        *self.0 = match std::mem::replace(self.0, Sending::Done) {
            Sending::Here(sending) => match Handle::try_current() {
                Ok(runtime) => {
                    let sending = sending.into_inner().unwrap_or_else(PoisonError::into_inner);
                    Sending::Beside(AbortOnDropHandle::new(runtime.spawn(sending)))
                }
                // The runtime is shutting down.
                Err(_) => Sending::Done,
            },
            other => other,
        };
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_request_continues_after_cancellation_and_keeps_its_response() {
        let ((go, gone), (arrived, seen)) = (oneshot::channel::<()>(), oneshot::channel());
        let mut sending = Sending::new(async move {
            gone.await.unwrap();
            arrived.send(()).unwrap();
            7
        });
        assert!(timeout(Duration::from_millis(1), sending.answer()).await.is_err());
        go.send(()).unwrap();
        seen.await.unwrap();
        assert_eq!(sending.answer().await.unwrap(), 7);
    }
}
