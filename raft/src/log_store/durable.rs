//! How far the log is on disk, for who waits for it.
//!
//! **No answer that an append was taken leaves a node, or is believed by a leader, before the node's own log is on disk
//! as far as the answer says.** Everything that openraft counts towards a majority is such an answer. Therefore a
//! leader's own entries may be sent to the followers while they are still being written here ([`super::early`]).
//!
//! **A leader whose disk hangs must not go on leading**: nothing can be committed through it. So it sends no heartbeats
//! while a write takes too long, and the others elect another one.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// How many writes are remembered.
const SAMPLES: usize = 5;
/// Older writes say nothing about the disk.
const SAMPLE_AGE: Duration = Duration::from_secs(30);

/// How long the last few writes took.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecentWrites {
    pub(crate) fastest: Duration,
    pub(crate) median: Duration,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Durable {
    /// The index up to which the log is on disk. With `os-cache`, in the system's hands.
    upto: watch::Sender<u64>,
    /// When the write began that is under way.
    writing: Mutex<Option<Instant>>,
    /// When the writer began its present work, which also has writes that no append waits for.
    working: Mutex<Option<Instant>>,
    /// When the last writes began, and how long they took.
    samples: Mutex<VecDeque<(Instant, Duration)>>,
}

impl Durable {
    /// Of a log that is on disk up to this index.
    pub(super) fn at(upto: u64) -> Self {
        Self { upto: watch::Sender::new(upto), ..Self::default() }
    }

    /// Notes where it is. It goes back when entries are cut off, before others can take their places.
    pub(super) fn set(&self, upto: u64) {
        self.upto.send_if_modified(|known| std::mem::replace(known, upto) != upto);
    }

    fn writing(&self) -> MutexGuard<'_, Option<Instant>> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn working(&self) -> MutexGuard<'_, Option<Instant>> {
        self.working.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the writer begins a piece of work, or waits for the next.
    pub(super) fn set_working(&self, is_working: bool) {
        *self.working() = is_working.then(Instant::now);
    }

    /// Whether the writer has been busy with one piece of work for so long.
    pub(crate) fn is_stalled(&self, patience: Duration) -> bool {
        self.working().is_some_and(|began| began.elapsed() > patience)
    }

    /// Writes to the disk.
    pub(super) async fn during<T>(&self, write: impl Future<Output = T>) -> T {
        let began = Instant::now();
        *self.writing() = Some(began);
        let written = write.await;
        *self.writing() = None;
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == SAMPLES {
            samples.pop_front();
        }
        samples.push_back((began, began.elapsed()));
        written
    }

    /// None if there were too few writes lately.
    pub(crate) fn recent_writes(&self) -> Option<RecentWrites> {
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = samples.iter().filter(|(began, _)| began.elapsed() < SAMPLE_AGE);
        let mut times: Vec<Duration> = recent.map(|(_, took)| *took).collect();
        times.sort_unstable();
        (times.len() == SAMPLES).then(|| RecentWrites { fastest: times[0], median: times[SAMPLES / 2] })
    }

    /// Whether the disk has been busy with one write for so long.
    pub(crate) fn hangs(&self, patience: Duration) -> bool {
        self.writing().is_some_and(|began| began.elapsed() > patience)
    }

    /// Returns when the log is on disk up to this index; never, if these entries are cut off, or if it cannot be written:
    /// then the node ends.
    pub(crate) async fn reaches(&self, index: u64) {
        if *self.upto.borrow() < index {
            // It only fails if the sender is gone, which is here.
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
    async fn it_is_waited_for_until_it_is_there_and_again_when_it_was_cut_off() {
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
}
