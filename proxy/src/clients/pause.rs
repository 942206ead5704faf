//! `CLIENT PAUSE`: delays all commands on this node, or only writes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// Which commands are paused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Paused {
    #[default]
    Nothing,
    /// Commands that may write.
    Writes,
    All,
}

/// The node's pause state. Paused clients wake when it changes, and share one timer.
#[derive(Default)]
pub(crate) struct Pause {
    now: Arc<State>,
    end: Mutex<Option<End>>,
    waiting: AtomicUsize,
    /// Whether the other members [pause too](crate::cluster::pause).
    pub(crate) is_shared: tokio::sync::Mutex<bool>,
}

#[derive(Default)]
struct State {
    paused: watch::Sender<Paused>,
    /// Every command asks, so the usual answer takes no lock.
    is_paused: AtomicBool,
}

impl State {
    fn update(&self, next: impl FnOnce(Paused) -> Paused) {
        self.paused.send_modify(|paused| {
            *paused = next(*paused);
            self.is_paused.store(*paused != Paused::Nothing, Ordering::Release);
        });
    }
}

struct End {
    at: Instant,
    _timer: AbortOnDropHandle<()>,
}

/// Counts a client as paused until it is dropped.
pub(crate) struct Waiting<'a>(&'a AtomicUsize);

impl Pause {
    /// Which commands are currently paused.
    pub(crate) fn now(&self) -> Paused {
        if self.now.is_paused.load(Ordering::Acquire) { *self.now.paused.borrow() } else { Paused::Nothing }
    }

    /// Subscribes to changes of the pause state.
    pub(crate) fn changes(&self) -> watch::Receiver<Paused> {
        self.now.paused.subscribe()
    }

    /// Starts a pause. If one is active, the later deadline and the stricter mode apply.
    pub(crate) fn begin(&self, paused: Paused, lasts: Duration) {
        let mut end = self.end.lock().unwrap_or_else(PoisonError::into_inner);
        let until = Instant::now() + lasts;
        if end.as_ref().is_none_or(|end| end.at < until) {
            let now = Arc::clone(&self.now);
            let timer = raft::spawn(async move {
                sleep_until(until).await;
                now.update(|_| Paused::Nothing);
            });
            *end = Some(End { at: until, _timer: AbortOnDropHandle::new(timer) });
        }
        self.now.update(|now| paused.max(now));
    }

    /// The time until the pause ends.
    pub(crate) fn left(&self) -> Duration {
        let end = self.end.lock().unwrap_or_else(PoisonError::into_inner);
        end.as_ref().map_or(Duration::ZERO, |end| end.at.saturating_duration_since(Instant::now()))
    }

    /// Ends the pause.
    pub(crate) fn end(&self) {
        let mut end = self.end.lock().unwrap_or_else(PoisonError::into_inner);
        *end = None;
        self.now.update(|_| Paused::Nothing);
    }

    /// Counts a client as paused.
    pub(crate) fn wait(&self) -> Waiting<'_> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting(&self.waiting)
    }

    /// The number of paused clients.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn overlapping_pauses_use_the_later_deadline_and_the_stricter_mode() {
        let pause = Pause::default();
        let begun = Instant::now();
        pause.begin(Paused::All, Duration::from_millis(1));
        pause.begin(Paused::Writes, Duration::from_millis(150));
        pause.begin(Paused::Writes, Duration::from_millis(100));
        let mut changes = pause.changes();
        assert!(changes.wait_for(|now| *now == Paused::Nothing).await.is_ok());
        assert!(begun.elapsed() >= Duration::from_millis(150));
        pause.begin(Paused::Writes, Duration::from_secs(1000));
        pause.begin(Paused::All, Duration::from_secs(1));
        assert_eq!(pause.now(), Paused::All);
        pause.end();
        assert_eq!(pause.now(), Paused::Nothing);
    }
}
