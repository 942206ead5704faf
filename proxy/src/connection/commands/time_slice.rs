//! Keeps reads from delaying heartbeats, which share the worker threads.
//!
//! Short reads run inline, but a thousand of them take long. So a pipeline yields between slices. Yielding alone is not
//! enough: a heartbeat would wait for one slice of every such connection. So only a few of them are runnable at a time.
//!
//! The first slices of a thousand connections take just as long. While many groups overrun their slice, new groups
//! therefore queue for the first one too.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

const SLICE: Duration = Duration::from_micros(500);
/// The number of reads between clock checks.
const READS_PER_CHECK: u32 = 4;
/// The long or unfinished groups per worker that may start without queueing.
const BURST: usize = 16;
/// The number of short groups that make up for a long one.
const GROUP_DEBT: usize = 8;

/// The connections that wait for a slice.
pub(crate) struct SliceQueue {
    runnable: Semaphore,
    /// Every group adds [`GROUP_DEBT`] at its start. One that ends within a slice repays one more than that.
    debt: AtomicUsize,
    max_debt: usize,
}

impl SliceQueue {
    /// A queue for a runtime with this many worker threads.
    pub(crate) fn new(workers: usize) -> Self {
        let max_debt = workers * BURST * GROUP_DEBT;
        Self { runnable: Semaphore::new(workers), debt: AtomicUsize::new(0), max_debt }
    }

    /// Counts a new group, and returns whether it may start at once.
    fn admit(&self) -> bool {
        let add = |debt: usize| Some((debt + GROUP_DEBT).min(2 * self.max_debt));
        self.debt.try_update(Relaxed, Relaxed, add).is_ok_and(|debt| debt < self.max_debt)
    }

    fn finish(&self, elapsed: Duration) {
        if elapsed < SLICE {
            let _ = self.debt.try_update(Relaxed, Relaxed, |debt| Some(debt.saturating_sub(GROUP_DEBT + 1)));
        }
    }

    /// On the heap, because this future is part of every connection.
    fn wait(&self) -> impl Future<Output = ()> {
        Box::pin(async {
            let _runnable = self.runnable.acquire().await;
            tokio::task::yield_now().await;
        })
    }
}

/// The time that a group of reads has run since it last yielded.
pub(super) struct TimeSlice<'q> {
    queue: &'q SliceQueue,
    began: Instant,
    reads: u32,
}

impl<'q> TimeSlice<'q> {
    pub(super) async fn begin(queue: &'q SliceQueue) -> Self {
        if !queue.admit() {
            queue.wait().await;
        }
        Self { queue, began: Instant::now(), reads: 0 }
    }

    /// Counts a read that is about to run. If the slice is used up, waits for the next.
    pub(super) async fn count_read(&mut self) {
        self.reads += 1;
        if self.reads.is_multiple_of(READS_PER_CHECK) && self.began.elapsed() >= SLICE {
            self.queue.wait().await;
            (self.began, self.reads) = (Instant::now(), 0);
        }
    }
}

impl Drop for TimeSlice<'_> {
    fn drop(&mut self) {
        self.queue.finish(self.began.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_queue_after_a_burst_of_long_ones_until_short_ones_follow() {
        let (queue, tick) = (SliceQueue::new(2), Duration::from_nanos(1));
        let admitted = |elapsed| {
            (0..1000).map(|_| queue.admit()).inspect(|_| queue.finish(elapsed)).filter(|is| *is).count()
        };
        assert_eq!(admitted(SLICE.saturating_sub(tick)), 1000);
        for long in [SLICE, SLICE + tick] {
            assert_eq!(admitted(long), 2 * BURST);
            assert!((1000 - queue.max_debt..1000).contains(&admitted(Duration::ZERO)));
        }
    }
}
