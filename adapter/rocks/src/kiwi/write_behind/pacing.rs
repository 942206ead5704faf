//! Delays flushes while clients keep writing, so that more changes of a key merge into one request.

use std::time::{Duration, Instant};

use crate::embedded::offload::dirty_log::MERGED_NAMES;

/// The delay as a multiple of the last flush's duration, and its limit.
const DELAY_FACTOR: u32 = 4;
const MAX_DELAY: Duration = Duration::from_secs(10);
/// The delay ends once the backlog is estimated to have this many bytes.
const MAX_BACKLOG_BYTES: usize = 32 << 20;
/// The bounds of [`FlushDelay::quiet_period`].
const MIN_QUIET: Duration = Duration::from_millis(5);
const MAX_QUIET: Duration = Duration::from_millis(250);

/// The delay that follows one flush.
pub(super) struct FlushDelay {
    until: Instant,
    max_names: usize,
    /// The delay ends if no client writes for this long.
    pub(super) quiet_period: Duration,
}

impl FlushDelay {
    /// `name_bytes` is the average size of the changes that the flush has sent.
    pub(super) fn after(began: Instant, ended: Instant, name_bytes: usize) -> Self {
        let took = ended - began;
        Self {
            until: ended + (took * DELAY_FACTOR).min(MAX_DELAY),
            max_names: (MAX_BACKLOG_BYTES / name_bytes.max(1)).min(MERGED_NAMES),
            quiet_period: (took / 4).clamp(MIN_QUIET, MAX_QUIET),
        }
    }

    /// Whether the next flush may still wait, with a backlog of this many names.
    pub(super) fn holds(&self, now: Instant, names: usize) -> bool {
        now < self.until && names < self.max_names
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_delay_is_proportional_to_the_flush_up_to_its_limit() {
        let began = Instant::now();
        for (took, expected) in [(SECOND, 4 * SECOND), (MAX_DELAY, MAX_DELAY)] {
            let (delay, end) = (FlushDelay::after(began, began + took, 1), took + expected);
            let holds = |millis| delay.holds(began + Duration::from_millis(millis), 0);
            assert_eq!(around(end.as_millis() as u64).map(holds), [true, false, false]);
        }
    }

    #[test]
    fn the_quiet_period_is_a_quarter_of_the_flush_within_its_bounds() {
        let began = Instant::now();
        let quiet = |micros| {
            FlushDelay::after(began, began + Duration::from_micros(4 * micros), 1).quiet_period.as_micros()
                as u64
        };
        let [min, max] = [MIN_QUIET, MAX_QUIET].map(|bound| bound.as_micros() as u64);
        assert_eq!(around(min).map(quiet), [min, min, min + 1]);
        assert_eq!(around(max).map(quiet), [max - 1, max, max]);
    }

    #[test]
    fn a_backlog_ends_the_delay_by_its_names_or_its_bytes() {
        let began = Instant::now();
        for (name_bytes, limit) in [(0, MERGED_NAMES), (100, MERGED_NAMES), (MAX_BACKLOG_BYTES / 32, 32)] {
            let delay = FlushDelay::after(began, began + SECOND, name_bytes);
            assert_eq!(around(limit).map(|names| delay.holds(began, names)), [true, false, false]);
        }
        assert!(!FlushDelay::after(began, began + SECOND, MAX_BACKLOG_BYTES + 1).holds(began, 0));
    }
}
