//! Slows a leader's proposals for the sake of its followers: each entry keeps its slot for some extra time.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Why proposals are slowed.
#[derive(Clone, Copy)]
pub(crate) enum Cause {
    /// No other voter could take over soon.
    ApplyLag,
    /// The log that is kept for a follower is about to fill the disk.
    Refill,
}

/// The delay for each cause, and when it expires.
#[derive(Default)]
pub(crate) struct Throttle(Mutex<[Option<(Duration, Instant)>; 2]>);

impl Throttle {
    /// Sets a delay, which ends after `lasts` unless it is set again.
    pub(crate) fn set(&self, cause: Cause, delay: Duration, lasts: Duration) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[cause as usize] =
            (!delay.is_zero()).then(|| (delay, Instant::now() + lasts));
    }

    pub(crate) fn delay(&self) -> Option<Duration> {
        let causes = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        causes
            .into_iter()
            .flatten()
            .filter(|(_, until)| Instant::now() < *until)
            .map(|(delay, _)| delay)
            .max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_longest_delay_holds_until_it_expires() {
        let (throttle, ms) = (Throttle::default(), Duration::from_millis);
        throttle.set(Cause::ApplyLag, ms(9), ms(100));
        throttle.set(Cause::Refill, ms(5), ms(200));
        for (passes, delay) in [(99, Some(9)), (1, Some(5)), (100, None)] {
            tokio::time::advance(ms(passes)).await;
            assert_eq!(throttle.delay(), delay.map(ms));
        }
    }
}
