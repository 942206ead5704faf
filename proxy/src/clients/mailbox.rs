//! A client's queue of push messages, which are sent between replies.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use adapter::Reply;

/// The connection is woken at each multiple of this many queued bytes, to update its memory usage.
const STEP: usize = 256 * 1024;

/// An empty queue with a larger capacity is freed.
const MAX_IDLE_CAPACITY: usize = 64;

/// Pushes that the connection has not taken yet.
#[derive(Debug, Default)]
pub(crate) struct Mailbox {
    pushes: Mutex<VecDeque<Arc<Reply>>>,
    bytes: AtomicUsize,
}

impl Mailbox {
    /// Appends a push. Returns whether the connection should be woken.
    pub(super) fn add(&self, push: Arc<Reply>) -> bool {
        let mut pushes = self.pushes.lock().unwrap_or_else(PoisonError::into_inner);
        let size = push.size();
        let before = self.bytes.fetch_add(size, Relaxed);
        pushes.push_back(push);
        pushes.len() == 1 || before / STEP != (before + size) / STEP
    }

    /// Removes the oldest push.
    pub(crate) fn take(&self) -> Option<Arc<Reply>> {
        // Avoid the lock in the common case.
        if self.bytes() == 0 {
            return None;
        }
        let mut pushes = self.pushes.lock().unwrap_or_else(PoisonError::into_inner);
        let push = pushes.pop_front()?;
        self.bytes.fetch_sub(push.size(), Relaxed);
        if pushes.is_empty() && pushes.capacity() > MAX_IDLE_CAPACITY {
            *pushes = VecDeque::new();
        }
        Some(push)
    }

    /// The approximate size of the queued pushes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// The number of queued pushes.
    pub(crate) fn len(&self) -> usize {
        if self.bytes() == 0 { 0 } else { self.pushes.lock().unwrap_or_else(PoisonError::into_inner).len() }
    }

    /// Whether no push is queued.
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_is_woken_by_the_first_push_and_at_each_step() {
        for n in STEP - 1..=STEP + 1 {
            let mailbox = Mailbox::default();
            assert!(mailbox.add(Arc::new(Reply::bulk(b""))));
            let push = Reply::bulk(&vec![0; n - 2 * mailbox.bytes()]);
            assert_eq!((mailbox.add(Arc::new(push)), mailbox.bytes()), (n >= STEP, n));
        }
    }

    #[test]
    fn large_queue_is_freed_when_it_is_drained() {
        for n in MAX_IDLE_CAPACITY - 1..=MAX_IDLE_CAPACITY + 1 {
            let mailbox = Mailbox::default();
            for _ in 0..n {
                mailbox.add(Arc::new(Reply::OK));
            }
            assert_eq!(std::iter::from_fn(|| mailbox.take()).count(), n);
            assert_eq!(mailbox.pushes.lock().unwrap().capacity() == 0, n > MAX_IDLE_CAPACITY, "{n}");
        }
    }
}
