//! How many entries the storage gets at once. Progress shows only at the end of a run, so a storage that is merely slow
//! would look stalled during a long one, and could not tell the leader to slow down.

use std::time::Duration;

/// How long a run should take at most.
const TARGET: Duration = Duration::from_millis(250);
/// A run has at most this many times the entries of the previous one, because the next entries may cost more.
pub(super) const GROWTH: usize = 4;
const MAX_ENTRIES: usize = 1024;

/// The limit for the next run, after one of `entries` entries.
pub(super) fn after(entries: usize, took: Duration) -> usize {
    let fitting = (TARGET.as_micros() * entries as u128).div_ceil(took.as_micros().max(1));
    (fitting as usize).min(entries * GROWTH).clamp(1, MAX_ENTRIES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_rate_within_its_bounds() {
        let limit = |(entries, ms)| after(entries, Duration::from_millis(ms));
        assert_eq!([(100, 249), (100, 250), (100, 253), (100, 2500)].map(limit), [101, 100, 99, 10]);
        assert_eq!([(100, 0), (100, 62), (100, 63)].map(limit), [400, 400, 397]);
        assert_eq!([(255, 1), (256, 1), (257, 1)].map(limit), [1020, 1024, 1024]);
        assert_eq!([(1, 249), (1, 250), (1, 60_000), (0, 0)].map(limit), [2, 1, 1, 1]);
    }
}
