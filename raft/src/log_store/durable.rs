//! Publishes the durable log index and the disk's write latency.
//!
//! **A follower sends, and a leader accepts, an append acknowledgement only once its own log is durable up to the
//! acknowledged index.** openraft learns of other nodes' progress only from these acknowledgements. A leader may
//! therefore replicate its entries while it is still writing them ([`super::early`]).
//!
//! **A leader whose disk hangs must lose leadership**, because it cannot commit anything. It stops sending heartbeats
//! while a write is stalled, so the followers elect a new leader.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// The number of write latency samples kept.
const SAMPLES: usize = 5;
/// Older samples are ignored.
const SAMPLE_AGE: Duration = Duration::from_secs(30);

/// How long the last few writes took.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecentWrites {
    pub(crate) fastest: Duration,
    pub(crate) median: Duration,
}

/// The durable log index and the writer's recent activity.
#[derive(Debug, Default)]
pub(crate) struct Durable {
    /// The last durable index. With `os-cache`, the last index written to the page cache.
    upto: watch::Sender<u64>,
    /// When the write in flight started.
    writing: Mutex<Option<Instant>>,
    /// When the writer started its current work, including writes that no append waits for.
    working: Mutex<Option<Instant>>,
    /// When the last writes began, and how long they took.
    samples: Mutex<VecDeque<(Instant, Duration)>>,
}

impl Durable {
    /// Creates the state for a log that is durable up to `upto`.
    pub(super) fn at(upto: u64) -> Self {
        Self { upto: watch::Sender::new(upto), ..Self::default() }
    }

    /// Publishes the durable index. A truncation lowers it before replacement entries are appended.
    pub(super) fn set(&self, upto: u64) {
        self.upto.send_if_modified(|known| std::mem::replace(known, upto) != upto);
    }

    fn writing(&self) -> MutexGuard<'_, Option<Instant>> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn working(&self) -> MutexGuard<'_, Option<Instant>> {
        self.working.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the writer is working or waiting for a job.
    pub(super) fn set_working(&self, is_working: bool) {
        *self.working() = is_working.then(Instant::now);
    }

    /// Whether the writer's current work has taken longer than `patience`.
    pub(crate) fn is_stalled(&self, patience: Duration) -> bool {
        self.working().is_some_and(|began| began.elapsed() > patience)
    }

    /// Runs a disk write and records its latency.
    pub(super) async fn during<T>(&self, write: impl Future<Output = T>) -> T {
        let began = Instant::now();
        *self.writing() = Some(began);
        let written = write.await;
        *self.writing() = None;
        self.sample(began);
        written
    }

    /// Records the latency of a write that has just ended.
    pub(super) fn sample(&self, began: Instant) {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == SAMPLES {
            samples.pop_front();
        }
        samples.push_back((began, began.elapsed()));
    }

    /// None if there were too few writes lately.
    pub(crate) fn recent_writes(&self) -> Option<RecentWrites> {
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = samples.iter().filter(|(began, _)| began.elapsed() < SAMPLE_AGE);
        let mut times: Vec<Duration> = recent.map(|(_, took)| *took).collect();
        times.sort_unstable();
        (times.len() == SAMPLES).then(|| RecentWrites { fastest: times[0], median: times[SAMPLES / 2] })
    }

    /// Whether the write in flight has taken longer than `patience`.
    pub(crate) fn hangs(&self, patience: Duration) -> bool {
        self.writing().is_some_and(|began| began.elapsed() > patience)
    }

    /// Waits until the log is durable up to `index`. May never return if the entries are truncated, or if the write
    /// fails, in which case the node exits.
    pub(crate) async fn reaches(&self, index: u64) {
        if *self.upto.borrow() < index {
            // Cannot fail: `self` owns the sender.
            let _ = self.upto.subscribe().wait_for(|upto| *upto >= index).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn waiters_block_until_the_index_is_durable_and_again_after_truncation() {
        let durable = Durable::default();
        let waits = |index| timeout(Duration::from_millis(5), durable.reaches(index));
        durable.set(7);
        assert!(waits(7).await.is_ok());
        assert!(waits(8).await.is_err());
        let later = async {
            tokio::task::yield_now().await;
            durable.set(9);
        };
        assert!(tokio::join!(waits(8), later).0.is_ok());
        durable.set(3);
        assert!(waits(7).await.is_err());
    }

    #[tokio::test]
    async fn a_disk_hangs_only_while_one_write_takes_long() {
        let (durable, patience) = (Durable::default(), Duration::from_millis(2));
        let hung = durable.during(async {
            std::thread::sleep(2 * patience);
            durable.hangs(patience)
        });
        assert!(hung.await && !durable.hangs(patience));
    }

    #[tokio::test(start_paused = true)]
    async fn write_latency_is_reported_from_the_sample_limit_on() {
        let durable = Durable::default();
        for count in 1..=SAMPLES as u64 + 1 {
            durable.during(tokio::time::advance(Duration::from_secs(count))).await;
            let fastest = durable.recent_writes().map(|writes| writes.fastest.as_secs());
            assert_eq!(fastest, count.checked_sub(SAMPLES as u64).map(|dropped| dropped + 1));
        }
    }
}
