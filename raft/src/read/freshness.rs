//! An upper bound on the staleness of local reads.
//!
//! A linearizable round proves that the local storage holds every write acknowledged before the round started, so
//! staleness is at most the time since that start. Only the local clock is used, and message latency counts as
//! staleness.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::time::boot_clock::{self, Moment};

/// The latest time before which all acknowledged writes are known to be applied locally, in nanoseconds since boot; 0
/// if unknown.
#[derive(Default)]
pub(crate) struct Freshness(AtomicU64);

impl Freshness {
    /// Records that the local storage holds every write acknowledged before `moment`.
    pub(crate) fn shown(&self, moment: Option<Moment>) {
        if let Some(nanos) = moment.and_then(|moment| u64::try_from(moment.as_nanos()).ok()) {
            self.0.fetch_max(nanos, Ordering::AcqRel);
        }
    }

    /// The maximum staleness; `None` before the first round.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.age_at(boot_clock::now()?)
    }

    fn age_at(&self, now: Moment) -> Option<Duration> {
        let shown = self.0.load(Ordering::Acquire);
        (shown > 0).then(|| now.saturating_sub(Duration::from_nanos(shown)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn staleness_counts_from_the_start_of_the_latest_round() {
        let (freshness, second) = (Freshness::default(), Duration::from_secs(1));
        assert_eq!(freshness.age_at(10 * second), None);
        freshness.shown(None);
        assert_eq!(freshness.age_at(10 * second), None);
        freshness.shown(Some(7 * second));
        // An earlier round may complete later.
        freshness.shown(Some(6 * second));
        assert_eq!(freshness.age_at(10 * second), Some(3 * second));
    }
}
