//! Detects that the process has not run for a while: it was stopped, swapped out, or its machine was paused.
//!
//! Clients that timed out meanwhile have closed their connections and retried elsewhere. Their commands still wait in the
//! sockets, and would be executed a second time. Without a stall, a closed connection is no such sign: a client may
//! close its sending side and wait for the replies.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(250);
/// A longer gap between two ticks is a stall, in milliseconds.
const STALL_MS: u64 = 750;
/// How long after a stall the input that piled up during it may still be read, in milliseconds.
const AFTERMATH_MS: u64 = 1000;

/// Detects process stalls from late timer ticks. Times are milliseconds since `origin`.
pub(crate) struct Stalls {
    origin: Instant,
    /// When a missing tick means a stall; never, before the first tick.
    tick_due: AtomicU64,
    aftermath_end: AtomicU64,
}

impl Default for Stalls {
    fn default() -> Self {
        Self { origin: Instant::now(), tick_due: AtomicU64::new(u64::MAX), aftermath_end: AtomicU64::new(0) }
    }
}

impl Stalls {
    /// Watches for stalls. Never returns.
    pub(crate) async fn watch(&self) {
        loop {
            if self.tick(self.now()) {
                tracing::warn!(
                    "the process was stalled; commands of clients that have disconnected are dropped"
                );
            }
            tokio::time::sleep(TICK).await;
        }
    }

    /// Whether a stall has just ended.
    pub(crate) fn is_recent(&self) -> bool {
        self.is_recent_at(self.now())
    }

    fn now(&self) -> u64 {
        self.origin.elapsed().as_millis() as u64
    }

    /// Returns whether this tick ends a stall.
    fn tick(&self, now: u64) -> bool {
        let is_late = now > self.tick_due.load(SeqCst);
        if is_late {
            self.aftermath_end.store(now + AFTERMATH_MS, SeqCst);
        }
        self.tick_due.store(now + STALL_MS, SeqCst);
        is_late
    }

    fn is_recent_at(&self, now: u64) -> bool {
        // A connection may run before the first tick after the stall.
        now > self.tick_due.load(SeqCst) || now < self.aftermath_end.load(SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_is_recent_before_the_late_tick_and_for_a_second_after_it() {
        let stalls = Stalls::default();
        assert!(!stalls.is_recent_at(5000) && !stalls.tick(5000));
        assert!(!stalls.tick(5250) && !stalls.is_recent_at(5600));
        assert!(stalls.is_recent_at(8000) && stalls.tick(8000));
        for now in [8250, 8500, 8750] {
            assert!(!stalls.tick(now) && stalls.is_recent_at(now));
        }
        assert!(!stalls.is_recent_at(9000));
    }
}
