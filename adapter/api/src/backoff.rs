//! Exponential backoff between retries.

use std::time::Duration;

/// Delays that double from a first one up to a maximum.
///
/// ```
/// use std::time::Duration;
///
/// let mut backoff = adapter_api::Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
/// assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [1, 2, 4, 5, 5]);
/// assert_eq!([0, u32::MAX].map(|failures| backoff.after(failures).as_secs()), [0, 5]);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// A backoff that has counted no failure yet.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, failures: 0 }
    }

    /// The delay after this many consecutive failures. It is zero without a failure.
    pub fn after(&self, failures: u32) -> Duration {
        let factor = failures.checked_sub(1).map_or(0, |doublings| 2_u32.saturating_pow(doublings));
        self.first.saturating_mul(factor).min(self.max)
    }

    /// Counts a failure, and returns the delay before the retry.
    pub fn next_delay(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.after(self.failures)
    }
}
