//! Rate-limits log messages that unauthenticated clients can trigger at will, and counts the suppressed ones.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Lets one line through in each interval.
#[derive(Debug)]
pub struct LogLimiter {
    interval: Duration,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last: Option<Instant>,
    untold: u64,
}

impl LogLimiter {
    /// Lets one line through in `interval`.
    pub fn new(interval: Duration) -> Self {
        Self { interval, state: Mutex::default() }
    }

    /// Returns the number of lines suppressed since the last one if a line may be logged now, and `None` otherwise.
    pub fn line(&self) -> Option<u64> {
        self.line_at(Instant::now())
    }

    fn line_at(&self, now: Instant) -> Option<u64> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.last.is_some_and(|last| now.saturating_duration_since(last) < self.interval) {
            state.untold += 1;
            return None;
        }
        state.last = Some(now);
        Some(std::mem::take(&mut state.untold))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_reports_how_many_were_suppressed_before_it() {
        let (quiet, now) = (LogLimiter::new(Duration::from_secs(1)), Instant::now());
        assert_eq!(quiet.line_at(now), Some(0));
        for ms in [0, 1, 999] {
            assert_eq!(quiet.line_at(now + Duration::from_millis(ms)), None);
        }
        assert_eq!(quiet.line_at(now + Duration::from_secs(1)), Some(3));
        assert_eq!(quiet.line_at(now + Duration::from_secs(2)), Some(0));
    }
}
