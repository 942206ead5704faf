//! How many entries a member may lack when it takes a new role.

/// A learner has caught up when it lags by at most this many entries in two consecutive checks.
const CAUGHT_UP: u64 = 128;
/// Requests are not paused until the target of a transfer lags by at most this many entries.
const MAX_TARGET_LAG: u64 = 2000;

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
