//! Whether this node's disk or storage is much slower than the others'.
//!
//! Every verdict is a comparison. A long command or an overloaded disk that slows all nodes alike is no fault of one
//! node, and another leader would not help.

use std::time::Duration;

use crate::network::message::Pace;

/// A storage that has applied nothing for this long is compared with the others.
pub(super) const STALLED_AFTER: Duration = Duration::from_millis(2500);
/// A log whose last writes all took this long is compared with the others.
pub(super) const SLOW_WRITE: Duration = Duration::from_millis(100);
/// A node is at fault if it takes this many times as long as another.
const FACTOR: u32 = 4;

/// Entries that are committed and wait for the storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    /// The applied index, which has not changed.
    applied: u64,
    /// The committed index when the wait began.
    committed: u64,
    /// Summed over the checks, so that a pause of the whole process does not count.
    pub(super) lasted: Duration,
}

impl Wait {
    /// The wait at a check that comes `interval` after the one that found `before`.
    pub(super) fn next(
        before: Option<Self>,
        applied: u64,
        committed: u64,
        interval: Duration,
    ) -> Option<Self> {
        match before {
            Some(wait) if wait.applied == applied => Some(Self { lasted: wait.lasted + interval, ..wait }),
            _ => (committed > applied).then_some(Self { applied, committed, lasted: Duration::ZERO }),
        }
    }

    /// Whether a peer with this applied index and pace has applied the same entries much faster.
    pub(super) fn is_outrun_by(&self, applied: u64, pace: Pace) -> bool {
        let during_wait = pace.long_run.filter(|(_, ago)| *ago <= self.lasted + STALLED_AFTER);
        let took = during_wait.map(|(took, _)| took).unwrap_or_default();
        applied >= self.committed && self.lasted >= STALLED_AFTER + took * FACTOR
    }
}

/// Whether a peer writes its log much faster than this node, whose fastest recent write took `own`.
pub(super) fn writes_faster(own: Duration, pace: Pace) -> bool {
    pace.log_write.is_some_and(|theirs| theirs * FACTOR <= own)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn waited(seconds: u32) -> Wait {
        (0..=seconds).fold(None, |wait, _| Wait::next(wait, 10, 12, SECOND)).unwrap()
    }

    #[test]
    fn any_progress_restarts_the_wait() {
        assert_eq!(waited(9).lasted, SECOND * 9);
        assert_eq!(Wait::next(Some(waited(9)), 11, 12, SECOND).unwrap().lasted, Duration::ZERO);
        assert_eq!(Wait::next(Some(waited(9)), 12, 12, SECOND), None);
    }

    #[test]
    fn a_command_that_is_long_everywhere_is_no_stall() {
        let ran =
            |took: u32, ago: u32| Pace { long_run: Some((SECOND * took, SECOND * ago)), log_write: None };
        assert!(!waited(2).is_outrun_by(12, Pace::default()));
        assert!(waited(3).is_outrun_by(12, Pace::default()));
        assert!(!waited(60).is_outrun_by(11, Pace::default()), "the peer is still busy with it");
        assert!(!waited(12).is_outrun_by(12, ran(3, 9)));
        assert!(waited(15).is_outrun_by(12, ran(3, 12)));
        assert!(waited(3).is_outrun_by(12, ran(30, 600)), "that was another command");
    }

    #[test]
    fn a_disk_is_slow_only_beside_a_much_faster_one() {
        let faster = |millis: Option<u64>| {
            let pace = Pace { log_write: millis.map(Duration::from_millis), long_run: None };
            writes_faster(Duration::from_millis(450), pace)
        };
        assert_eq!([Some(2), Some(200), None].map(faster), [true, false, false]);
    }
}
