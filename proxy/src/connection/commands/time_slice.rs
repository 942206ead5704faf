//! A long pipeline of reads yields the worker thread between slices.
//!
//! Short reads run inline, but a thousand of them take long, and heartbeats share the workers. Yielding alone is not
//! enough: a heartbeat would wait for one slice of every such connection. So only a few of them are runnable at a time.

use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

const SLICE: Duration = Duration::from_micros(500);
/// The number of reads between clock checks.
const READS_PER_CHECK: u32 = 4;

/// The connections that have used up a slice and wait for the next.
pub(crate) struct SliceQueue(Semaphore);

impl SliceQueue {
    /// A queue for a runtime with this many worker threads.
    pub(crate) fn new(workers: usize) -> Self {
        Self(Semaphore::new(workers))
    }
}

/// The time that a group of reads has run since it last yielded.
pub(super) struct TimeSlice {
    began: Instant,
    reads: u32,
}

impl TimeSlice {
    pub(super) fn begin() -> Self {
        Self { began: Instant::now(), reads: 0 }
    }

    /// Counts a read that is about to run. If the slice is used up, waits for the next.
    pub(super) async fn count_read(&mut self, queue: &SliceQueue) {
        self.reads += 1;
        if self.reads.is_multiple_of(READS_PER_CHECK) && self.began.elapsed() >= SLICE {
            // On the heap, because this future is part of every connection.
            Box::pin(async {
                let _runnable = queue.0.acquire().await;
                tokio::task::yield_now().await;
            })
            .await;
            *self = Self::begin();
        }
    }
}
