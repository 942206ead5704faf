//! How many entries a member may lack when it takes a new role.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// A learner has caught up when it lags by at most this many entries in two consecutive checks.
const CAUGHT_UP: u64 = 128;
/// Requests are not paused until the target of a transfer lags by at most this many entries.
const MAX_TARGET_LAG: u64 = 2000;
/// Entries of this age do not count as lag, or a learner in another site would never catch up under load.
const IN_TRANSIT: Duration = Duration::from_millis(400);

/// The recent ends of the leader's log.
#[derive(Default)]
pub(super) struct Growth(VecDeque<(Instant, u64)>);

impl Growth {
    /// Takes a sample, and returns how many entries may still be in transit.
    pub(super) fn note(&mut self, last: u64) -> u64 {
        self.0.retain(|(at, _)| at.elapsed() <= IN_TRANSIT);
        self.0.push_back((Instant::now(), last));
        self.0.front().map_or(0, |(_, before)| last.saturating_sub(*before))
    }
}

pub(super) const fn is_caught_up(lag: u64) -> bool {
    lag <= CAUGHT_UP
}

pub(super) const fn allows_transfer(lag: u64) -> bool {
    lag <= MAX_TARGET_LAG
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_limits_are_inclusive() {
        assert_eq!([127, 128, 129].map(is_caught_up), [true, true, false]);
        assert_eq!([1999, 2000, 2001].map(allows_transfer), [true, true, false]);
    }
}
