//! Writes that were rejected while the storage was unavailable. Kiwi queues them and runs them once commands succeed
//! again, so they can overwrite newer acknowledged writes.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;

/// The capacity of the queue.
const MAX_QUEUED: usize = 1000;
/// The number of queued writes replayed after each successful command.
const REPLAYS_PER_SUCCESS: usize = 10;

/// The queue of rejected writes, and the end time of the outage.
#[derive(Debug)]
pub(crate) struct Refused {
    unavailable_until: Option<Instant>,
    writes: VecDeque<(Instant, Vec<Bytes>)>,
    keep_for: Duration,
}

impl Refused {
    /// Creates an empty queue whose writes expire after `keep_for`.
    pub(crate) fn new(keep_for: Duration) -> Self {
        Self { unavailable_until: None, writes: VecDeque::new(), keep_for }
    }

    /// Starts an outage of the given duration.
    pub(crate) fn begin(&mut self, time: Duration) {
        self.unavailable_until = Some(Instant::now() + time);
    }

    pub(crate) fn is_unavailable(&self) -> bool {
        self.unavailable_until.is_some_and(|until| Instant::now() < until)
    }

    /// Queues a write, unless the queue is full.
    pub(crate) fn keep(&mut self, args: Vec<Bytes>) {
        if self.writes.len() < MAX_QUEUED {
            self.writes.push_back((Instant::now(), args));
        }
    }

    /// Dequeues the writes to replay after a successful command, oldest first.
    pub(crate) fn take(&mut self) -> Vec<Vec<Bytes>> {
        let count = self.writes.len().min(REPLAYS_PER_SUCCESS);
        let taken = self.writes.drain(..count);
        taken.filter(|(since, _)| since.elapsed() < self.keep_for).map(|(_, args)| args).collect()
    }
}
