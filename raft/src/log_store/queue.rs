//! The writer's queue. Its thread blocks on it; on a simulated host, its task awaits it.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The sending side.
pub(super) enum Sender<T> {
    Thread(mpsc::Sender<T>),
    Task(UnboundedSender<T>),
}

/// The receiving side.
pub(super) enum Receiver<T> {
    Thread(mpsc::Receiver<T>),
    Task(UnboundedReceiver<T>),
}

/// A queue whose receiver blocks, so that its futures are always ready.
pub(super) fn for_thread<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::channel();
    (Sender::Thread(sender), Receiver::Thread(receiver))
}

/// A queue whose receiver never blocks.
pub(super) fn for_task<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = unbounded_channel();
    (Sender::Task(sender), Receiver::Task(receiver))
}

impl<T> Sender<T> {
    /// Drops the item if the receiver is gone.
    pub(super) fn send(&self, item: T) {
        match self {
            Self::Thread(sender) => drop(sender.send(item)),
            Self::Task(sender) => drop(sender.send(item)),
        }
    }
}

impl<T> Receiver<T> {
    pub(super) async fn recv(&mut self, timeout: Option<Duration>) -> Result<T, RecvTimeoutError> {
        let item = match (self, timeout) {
            (Self::Thread(receiver), Some(timeout)) => return receiver.recv_timeout(timeout),
            (Self::Thread(receiver), None) => receiver.recv().ok(),
            (Self::Task(receiver), Some(timeout)) => {
                tokio::time::timeout(timeout, receiver.recv()).await.map_err(|_| RecvTimeoutError::Timeout)?
            }
            (Self::Task(receiver), None) => receiver.recv().await,
        };
        item.ok_or(RecvTimeoutError::Disconnected)
    }

    pub(super) fn try_recv(&mut self) -> Option<T> {
        match self {
            Self::Thread(receiver) => receiver.try_recv().ok(),
            Self::Task(receiver) => receiver.try_recv().ok(),
        }
    }
}
