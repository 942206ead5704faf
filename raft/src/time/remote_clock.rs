//! Deadlines expressed in the receiving process's clock.
//!
//! A request can be read long after its deadline, because of retransmission after a partition or because the receiver
//! was paused. A relative timeout cannot detect that, and wall clocks may differ. So the sender converts the deadline
//! to the receiver's clock, using a reading from an earlier reply. If that reply carried `r` and arrived at sender time
//! `s`, the receiver's clock reads at least `r + d` at sender time `s + d`. A receiver that stops at `r + d` therefore
//! never acts after `s + d`, whatever the latency in either direction.
//!
//! Both clocks are [`boot_clock`]s and may drift slightly, so a reading is valid for one minute.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::host;
use crate::time::boot_clock::{self, Moment};
use crate::types::NodeId;

/// A reading older than this is not relied on: in this time clocks drift apart by some milliseconds.
const MAX_AGE: Duration = Duration::from_secs(60);
/// A reading older than this is replaced by any new one.
const GOOD_AGE: Duration = Duration::from_secs(10);

/// A point in time by one process's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reading {
    /// The process's random id; 0 for none.
    pub(crate) process: u64,
    /// Milliseconds since its machine was started.
    pub(crate) ms: u64,
}

impl Reading {
    /// Now, by this process's clock.
    pub(crate) fn now() -> Self {
        Self { process: host::process().id, ms: millis(boot_clock::now().unwrap_or_default()) }
    }

    /// The time remaining. `None` if the deadline has passed or refers to another process's clock.
    pub(crate) fn left(&self) -> Option<Duration> {
        let now = Self::now();
        let left = self.ms.checked_sub(now.ms).filter(|left| *left > 0 && self.process == now.process);
        left.map(Duration::from_millis)
    }

    pub(crate) fn earlier(&self, by: Duration) -> Self {
        Self { ms: self.ms.saturating_sub(millis(by)), ..*self }
    }
}

/// The best known reading of each peer's clock.
#[derive(Default)]
pub(crate) struct RemoteClocks(Mutex<HashMap<NodeId, Known>>);

/// A lower bound on a peer's clock at local time `at`.
#[derive(Clone, Copy)]
struct Known {
    reading: Reading,
    at: Moment,
}

impl Known {
    /// A lower bound on the peer's clock at a later local time.
    fn shows_at(&self, moment: Moment) -> u64 {
        self.reading.ms.saturating_add(millis(moment.saturating_sub(self.at)))
    }
}

impl RemoteClocks {
    /// Records the clock reading in a reply that has just arrived from `node`.
    pub(crate) fn heard(&self, node: NodeId, reading: Reading) {
        self.heard_at(boot_clock::now().unwrap_or_default(), node, reading);
    }

    /// Discards the reading of `node`.
    pub(crate) fn forget(&self, node: NodeId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&node);
    }

    /// A deadline in the clock of `node` that is at most `after` from now; `None` without a recent reading.
    pub(crate) fn deadline(&self, node: NodeId, after: Duration) -> Option<Reading> {
        self.deadline_at(boot_clock::now().unwrap_or_default(), node, after)
    }

    fn heard_at(&self, now: Moment, node: NodeId, reading: Reading) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_better = |old: &Known| {
            // The reply with the lowest latency gives the tightest bound.
            old.reading.process != reading.process
                || old.shows_at(now) <= reading.ms
                || now.saturating_sub(old.at) > GOOD_AGE
        };
        if known.get(&node).is_none_or(is_better) {
            known.insert(node, Known { reading, at: now });
        }
    }

    fn deadline_at(&self, now: Moment, node: NodeId, after: Duration) -> Option<Reading> {
        let known = *self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&node)?;
        (now.saturating_sub(known.at) <= MAX_AGE).then(|| Reading {
            process: known.reading.process,
            ms: known.shows_at(now).saturating_add(millis(after)),
        })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = 7;

    fn at(ms: u64) -> Moment {
        Duration::from_millis(ms)
    }

    fn reading(process: u64, ms: u64) -> Reading {
        Reading { process, ms }
    }

    #[test]
    fn a_remote_deadline_is_never_late_regardless_of_latency() {
        // The peer's clock is 1000 ms ahead; its replies take 3 ms and then 40 ms.
        let clocks = RemoteClocks::default();
        assert_eq!(clocks.deadline_at(at(100), NODE, at(500)), None);
        clocks.heard_at(at(103), NODE, reading(1, 1100));
        assert_eq!(clocks.deadline_at(at(200), NODE, at(500)), Some(reading(1, 1697)));
        clocks.heard_at(at(340), NODE, reading(1, 1300));
        assert_eq!(
            clocks.deadline_at(at(400), NODE, at(500)),
            Some(reading(1, 1897)),
            "the first tells more"
        );
        clocks.heard_at(at(501), NODE, reading(1, 1500));
        assert_eq!(clocks.deadline_at(at(600), NODE, at(500)), Some(reading(1, 2099)));
    }

    #[test]
    fn readings_of_an_earlier_process_and_old_readings_are_discarded() {
        let clocks = RemoteClocks::default();
        clocks.heard_at(at(0), NODE, reading(1, 5000));
        clocks.heard_at(at(10), NODE, reading(2, 70));
        assert_eq!(clocks.deadline_at(at(20), NODE, at(100)), Some(reading(2, 180)));
        clocks.heard_at(at(10) + GOOD_AGE + at(1), NODE, reading(2, 9000));
        assert_eq!(clocks.deadline_at(at(10_011), NODE, at(0)), Some(reading(2, 9000)), "clocks drift");
        assert_eq!(clocks.deadline_at(at(10_012) + MAX_AGE, NODE, at(100)), None);
    }

    #[test]
    fn a_past_deadline_or_one_of_another_process_has_no_time_left() {
        let now = Reading::now();
        let later = Reading { ms: now.ms + 60_000, ..now };
        assert!(later.left().is_some_and(|left| left > Duration::from_secs(50)));
        assert_eq!(later.earlier(Duration::from_secs(61)).left(), None);
        assert_eq!(Reading { process: now.process.wrapping_add(1), ..later }.left(), None);
        assert_eq!(Reading::default().left(), None);
    }
}
