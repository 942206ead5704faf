//! Detecting a Kiwi that accepts requests and answers none.
//!
//! Silence is counted in ticks of this process, so a pause of the whole machine does not count.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(100);
/// Kiwi is hung after this much silence, plus the time allowed for expensive requests.
const MAX_SILENCE: Duration = Duration::from_secs(3);

/// How long requests have been waiting without any reply.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    waiting: AtomicU64,
    silent_ms: AtomicU64,
    allowed_ms: AtomicU64,
}

/// Adds to a counter until it is dropped.
pub(crate) struct Counted<'a>(&'a AtomicU64, u64);

impl<'a> Counted<'a> {
    fn new(counter: &'a AtomicU64, amount: u64) -> Self {
        counter.fetch_add(amount, Ordering::Relaxed);
        Self(counter, amount)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Liveness {
    /// Starts counting. Must be called on a runtime.
    pub(super) fn start() -> Arc<Self> {
        let liveness = Arc::default();
        tokio::spawn(Self::watch(Arc::downgrade(&liveness)));
        liveness
    }

    async fn watch(liveness: Weak<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            let Some(liveness) = liveness.upgrade() else { return };
            liveness.tick();
        }
    }

    fn tick(&self) {
        if self.waiting.load(Ordering::Relaxed) > 0 {
            self.silent_ms.fetch_add(TICK.as_millis() as u64, Ordering::Relaxed);
        }
    }

    /// Counts a request as waiting.
    pub(super) fn waiting(&self) -> Counted<'_> {
        Counted::new(&self.waiting, 1)
    }

    /// Records a reply.
    pub(super) fn heard(&self) {
        self.silent_ms.store(0, Ordering::Relaxed);
    }

    /// Allows more silence during an expensive request: Kiwi runs nothing else meanwhile.
    pub(crate) fn allow(&self, time: Duration) -> Counted<'_> {
        Counted::new(&self.allowed_ms, time.as_millis() as u64)
    }

    /// How long Kiwi has been silent, if that is too long.
    pub(crate) fn hung_for(&self) -> Option<Duration> {
        let read = |counter: &AtomicU64| Duration::from_millis(counter.load(Ordering::Relaxed));
        Some(read(&self.silent_ms)).filter(|silence| *silence >= MAX_SILENCE + read(&self.allowed_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unexplained_silence_with_a_request_waiting_is_a_hang() {
        let liveness = Liveness::default();
        let pass = |ticks| (0..ticks).for_each(|_| liveness.tick());
        pass(100);
        let _request = liveness.waiting();
        pass(29);
        assert_eq!(liveness.hung_for(), None);
        let expensive = liveness.allow(Duration::from_secs(2));
        pass(20);
        assert_eq!(liveness.hung_for(), None);
        drop(expensive);
        assert_eq!(liveness.hung_for(), Some(Duration::from_millis(4900)));
        liveness.heard();
        assert_eq!(liveness.hung_for(), None);
    }
}
