//! An append that travels, whether or not somebody waits for it.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::Poll;

use tokio::runtime::Handle;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::task::boxed::Boxed;

/// Something that is sent, and its answer. Whoever waits for the answer does the sending; while nobody waits, a task of
/// its own does. Dropping it ends that.
pub(super) enum Sending<T> {
    /// Whoever waits. Never locked: openraft wants to share what has this.
    Here(Mutex<Boxed<'static, T>>),
    /// A task: nobody has waited for a while.
    Beside(AbortOnDropHandle<T>),
    /// Nobody any more.
    Done,
}

impl<T: Send + 'static> Sending<T> {
    /// Begins when it is waited for.
    pub(super) fn new(sending: impl Future<Output = T> + Send + 'static) -> Self {
        Self::Here(Mutex::new(Box::pin(sending)))
    }

    /// Waits for the answer, which comes once. If this is dropped before, the sending goes on.
    pub(super) async fn answer(&mut self) -> Result<T, JoinError> {
        let attended = Attended(self);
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

/// Somebody waits.
struct Attended<'a, T: Send + 'static>(&'a mut Sending<T>);

impl<T: Send + 'static> Drop for Attended<'_, T> {
    fn drop(&mut self) {
        *self.0 = match std::mem::replace(self.0, Sending::Done) {
            Sending::Here(sending) => match Handle::try_current() {
                Ok(runtime) => {
                    let sending = sending.into_inner().unwrap_or_else(PoisonError::into_inner);
                    Sending::Beside(AbortOnDropHandle::new(runtime.spawn(sending)))
                }
                // The process is ending.
                Err(_) => Sending::Done,
            },
            other => other,
        };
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
    async fn what_is_not_waited_for_any_more_goes_on_and_its_answer_is_there_later() {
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
