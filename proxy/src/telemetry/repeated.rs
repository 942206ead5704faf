//! Suppresses repeated openraft messages. openraft logs every attempt to reach a member that is down, several times a
//! second. The first few are enough, because this project logs when a member goes down and when it recovers.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The target prefix to which suppression applies.
const TARGET_PREFIX: &str = "openraft::";
/// How many messages per call site are logged before suppression starts. They may concern different members.
const BURST: u32 = 3;
/// The initial suppression window. It doubles while the messages continue.
const MIN_WINDOW: Duration = Duration::from_secs(60);
const MAX_WINDOW: Duration = Duration::from_secs(3600);

/// A tracing layer that rate-limits messages per call site.
#[derive(Default)]
pub(super) struct Repeated(Mutex<HashMap<Identifier, CallsiteState>>);

/// The suppression state of one call site.
struct CallsiteState {
    since: Instant,
    window: Duration,
    written: u32,
    left_out: u64,
}

impl CallsiteState {
    fn new(now: Instant) -> Self {
        Self { since: now, window: MIN_WINDOW, written: 0, left_out: 0 }
    }

    /// Returns `None` to suppress the next message, or else the number of messages suppressed before it.
    fn next(&mut self, now: Instant) -> Option<u64> {
        let age = now.saturating_duration_since(self.since);
        let mut left_out = 0;
        if age >= self.window {
            left_out = self.left_out;
            let went_on = left_out > 0 && age < self.window * 2;
            let window = if went_on { (self.window * 2).min(MAX_WINDOW) } else { MIN_WINDOW };
            let written = if went_on { BURST - 1 } else { 0 };
            *self = Self { since: now, window, written, left_out: 0 };
        }
        if self.written < BURST {
            self.written += 1;
            return Some(left_out);
        }
        self.left_out += 1;
        None
    }
}

impl<S: Subscriber> Layer<S> for Repeated {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if !metadata.target().starts_with(TARGET_PREFIX) {
            return true;
        }
        let next = {
            let (now, mut seen) = (Instant::now(), self.0.lock().unwrap_or_else(PoisonError::into_inner));
            seen.entry(metadata.callsite()).or_insert_with(|| CallsiteState::new(now)).next(now)
        };
        if let Some(left_out @ 1..) = next {
            tracing::info!(left_out, of = metadata.target(), "lines like the next one were suppressed");
        }
        next.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_messages_are_suppressed_with_exponential_backoff() {
        let began = Instant::now();
        let mut seen = CallsiteState::new(began);
        let mut written = Vec::new();
        for second in 0..600 {
            if let Some(left_out) = seen.next(began + Duration::from_secs(second)) {
                written.push((second, left_out));
            }
        }
        assert_eq!(written, [(0, 0), (1, 0), (2, 0), (60, 57), (180, 119), (420, 239)]);
        // The messages stop, and resume hours later.
        let later = began + Duration::from_secs(20_000);
        assert_eq!(seen.next(later), Some(179));
        assert_eq!(seen.next(later), Some(0));
    }
}
