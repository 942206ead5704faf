//! Estimates the network's round-trip time to a peer.
//!
//! A busy CPU also delays probes, so the estimate is the minimum over a long window.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The first probes include connection setup, and compete with the node's start.
const MIN_SAMPLES: usize = 3;
/// A minute of health probes, by default.
const MAX_SAMPLES: usize = 60;

#[derive(Default)]
pub(super) struct MinRoundTrip(Mutex<Window>);

#[derive(Default)]
struct Window {
    samples: VecDeque<Duration>,
    /// Cached, because every append reads it.
    minimum: Option<Duration>,
}

impl MinRoundTrip {
    pub(super) fn record(&self, sample: Duration) {
        let Window { samples, minimum } = &mut *self.lock();
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
        *minimum = samples.iter().min().copied().filter(|_| samples.len() >= MIN_SAMPLES);
    }

    pub(super) fn get(&self) -> Option<Duration> {
        self.lock().minimum
    }

    fn lock(&self) -> MutexGuard<'_, Window> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_needs_several_samples_and_forgets_old_ones() {
        let estimate = MinRoundTrip::default();
        for count in 1..=MAX_SAMPLES + 1 {
            estimate.record(Duration::from_secs(count as u64));
            let expected = (count >= MIN_SAMPLES).then_some(if count > MAX_SAMPLES { 2 } else { 1 });
            assert_eq!(estimate.get().map(|time| time.as_secs()), expected);
        }
    }
}
