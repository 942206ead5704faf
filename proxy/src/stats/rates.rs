//! Instantaneous throughput. There is no timer: connections record a sample after a pipeline, at most ten times a
//! second, and a query compares the current totals with those samples.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The minimum interval between samples.
const EVERY: Duration = Duration::from_millis(100);
/// The period over which rates are averaged.
const WINDOW: Duration = Duration::from_millis(1600);
/// The number of samples that cover `WINDOW`.
const MAX_SAMPLES: usize = 16;

/// The totals of commands, input bytes and output bytes.
pub(crate) type Totals = [u64; 3];

/// Recent samples of the totals, from which rates are computed.
pub(crate) struct Rates {
    began: Instant,
    /// When the next sample is due, in milliseconds since `began`.
    next: AtomicU64,
    samples: Mutex<VecDeque<(Instant, Totals)>>,
}

impl Rates {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), next: AtomicU64::new(0), samples: Mutex::default() }
    }

    /// Records a sample if one is due.
    pub(crate) fn note(&self, now: Instant, totals: impl FnOnce() -> Totals) {
        let since = |now: Instant| now.saturating_duration_since(self.began).as_millis() as u64;
        let next = self.next.load(Relaxed);
        if since(now) < next
            || self.next.compare_exchange(next, since(now + EVERY), Relaxed, Relaxed).is_err()
        {
            return;
        }
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back((now, totals()));
    }

    /// The current rate per second of each total.
    pub(crate) fn now(&self, now: Instant, totals: Totals) -> [f64; 3] {
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = samples.iter().find(|(at, _)| now.saturating_duration_since(*at) <= WINDOW);
        // No recent sample means that the server was idle.
        let Some((at, before)) = recent else { return [0.0; 3] };
        let seconds = now.saturating_duration_since(*at).max(EVERY).as_secs_f64();
        std::array::from_fn(|index| totals[index].saturating_sub(before[index]) as f64 / seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_covers_the_window_and_is_zero_when_idle() {
        let rates = Rates::new();
        let after = |ms| rates.began + Duration::from_millis(ms);
        for ms in (0..3000).step_by(50) {
            rates.note(after(ms), || [ms, 2 * ms, 0]);
        }
        let [commands, input, output] = rates.now(after(3000), [3000, 6000, 0]);
        assert!((commands - 1000.0).abs() < 1.0 && (input - 2000.0).abs() < 1.0, "{commands} {input}");
        assert!(output.abs() < f64::EPSILON);
        assert!(rates.now(after(9000), [3000, 6000, 0])[0].abs() < f64::EPSILON);
    }

    #[test]
    fn number_of_samples_is_limited() {
        for n in MAX_SAMPLES - 1..=MAX_SAMPLES + 1 {
            let rates = Rates::new();
            (0..n as u32).for_each(|step| rates.note(rates.began + EVERY * step, || [step.into(); 3]));
            let samples = rates.samples.into_inner().unwrap();
            assert_eq!((samples.len(), samples[0].1), (n.min(MAX_SAMPLES), [u64::from(n > MAX_SAMPLES); 3]));
        }
    }
}
