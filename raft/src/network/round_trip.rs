//! Estimates the network's round-trip time to a peer.
//!
//! A busy CPU also delays probes, so the estimate is the minimum over a long window. Such delays vary, unlike
//! those of a link, so a few probes that are about equally slow start a new window.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The first probes include connection setup, and compete with the node's start.
const MIN_SAMPLES: usize = 3;
/// A minute of health probes, by default.
const MAX_SAMPLES: usize = 60;
/// The probes that show that a link has become slow.
const STEADY_SAMPLES: usize = 4;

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
        let older = samples.len().saturating_sub(STEADY_SAMPLES);
        let fastest = samples.range(older..).copied().fold(sample, Duration::min);
        let is_steady = samples.range(older..).all(|recent| *recent <= fastest * 3 / 2);
        if is_steady && minimum.is_some_and(|minimum| fastest > minimum * 2) {
            samples.drain(..older);
        }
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
            estimate.record(Duration::from_secs(100 + count as u64));
            let expected = (count >= MIN_SAMPLES).then_some(if count > MAX_SAMPLES { 102 } else { 101 });
            assert_eq!(estimate.get().map(|time| time.as_secs()), expected);
        }
    }

    #[test]
    fn a_steady_delay_replaces_the_estimate_and_a_varying_one_does_not() {
        let cases: [(&[u64], u128); 6] = [
            (&[100; STEADY_SAMPLES - 1], 10),
            (&[100, 150, 100, 120], 100),
            (&[100, 151, 100, 120], 10),
            (&[20; STEADY_SAMPLES], 10),
            (&[21; STEADY_SAMPLES], 21),
            (&[100, 100, 100, 100, 11], 11),
        ];
        for (later, expected) in cases {
            let estimate = MinRoundTrip::default();
            [10; 30].iter().chain(later).for_each(|millis| estimate.record(Duration::from_millis(*millis)));
            assert_eq!(estimate.get().map(|time| time.as_millis()), Some(expected), "{later:?}");
        }
    }
}
