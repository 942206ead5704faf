//! One link as this node measures it, with hysteresis: a single failed or late probe changes nothing.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::view::Fault;

/// Consecutive failed probes after which a link is down.
const FAILURES: u32 = 2;
/// Consecutive successful probes after which a link is up again.
const ANSWERS: u32 = 2;
/// A new sample contributes `1 / WEIGHT` to the smoothed round-trip time.
const WEIGHT: u32 = 4;

/// The state of a link according to this node's probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Measured {
    #[default]
    Unknown,
    Up,
    Slow,
    Down,
}

impl Measured {
    pub(super) fn works(self) -> bool {
        matches!(self, Self::Up | Self::Slow)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub(super) measured: Measured,
    pub(super) fault: Option<Fault>,
    /// The smoothed round-trip time.
    pub(super) round_trip: Option<Duration>,
    /// The round-trip time of the last probe; `None` if it failed.
    pub(super) last_round_trip: Option<Duration>,
    /// Consecutive successful probes, including the latest.
    answers: u32,
    failures: u32,
}

impl Link {
    /// Records a successful probe. The link becomes slow once the smoothed time and two consecutive probes reach
    /// `slow_from`, and recovers below half of that. The first probe includes the handshake, so it is often late.
    pub(super) fn answered(&mut self, took: Duration, slow_from: Duration) {
        (self.answers, self.failures) = (self.answers.saturating_add(1), 0);
        let before = self.last_round_trip.replace(took).unwrap_or_default();
        let smoothed = match self.round_trip {
            Some(smoothed) if self.measured.works() => (smoothed * (WEIGHT - 1) + took) / WEIGHT,
            _ => took,
        };
        self.round_trip = Some(smoothed);
        self.measured = match self.measured {
            Measured::Down if self.answers < ANSWERS => return,
            Measured::Slow if smoothed >= slow_from / 2 => Measured::Slow,
            _ if smoothed.min(took).min(before) >= slow_from => Measured::Slow,
            _ => Measured::Up,
        };
        self.fault = None;
    }

    /// Records a failed probe.
    pub(super) fn failed(&mut self, fault: Fault) {
        (self.answers, self.failures) = (0, self.failures.saturating_add(1));
        self.last_round_trip = None;
        if self.failures >= FAILURES {
            (self.measured, self.fault, self.round_trip) = (Measured::Down, Some(fault), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: Duration = Duration::from_millis(80);
    const QUICK: Duration = Duration::from_millis(1);

    fn up() -> Link {
        let mut link = Link::default();
        link.answered(QUICK, SLOW);
        link
    }

    #[test]
    fn a_single_probe_does_not_change_the_state() {
        let mut link = up();
        link.failed(Fault::NoAnswer);
        assert_eq!(link.measured, Measured::Up);
        link.answered(QUICK, SLOW);
        link.failed(Fault::NoAnswer);
        assert_eq!(link.measured, Measured::Up);
        link.failed(Fault::Silent);
        assert_eq!((link.measured, link.fault), (Measured::Down, Some(Fault::Silent)));
        link.answered(QUICK, SLOW);
        assert_eq!(link.measured, Measured::Down);
        link.failed(Fault::Silent);
        link.answered(QUICK, SLOW);
        assert_eq!(link.measured, Measured::Down);
        link.answered(QUICK, SLOW);
        assert_eq!((link.measured, link.fault), (Measured::Up, None));
    }

    #[test]
    fn one_late_probe_does_not_make_a_link_slow() {
        for mut link in [Link::default(), up()] {
            for took in [SLOW * 100, QUICK, QUICK] {
                link.answered(took, SLOW);
                assert_eq!(link.measured, Measured::Up);
            }
        }
        for (second, expected) in [(SLOW - QUICK, Measured::Up), (SLOW, Measured::Slow)] {
            let mut link = Link::default();
            link.answered(SLOW * 100, SLOW);
            link.answered(second, SLOW);
            assert_eq!(link.measured, expected);
        }
    }

    #[test]
    fn a_slow_link_recovers_only_below_half_the_threshold() {
        let mut link = up();
        link.answered(SLOW * 2, SLOW);
        assert_eq!(link.measured, Measured::Up, "one late answer");
        for _ in 0..4 {
            link.answered(SLOW * 2, SLOW);
        }
        assert_eq!(link.measured, Measured::Slow);
        for _ in 0..20 {
            link.answered(SLOW * 3 / 4, SLOW);
        }
        assert_eq!(link.measured, Measured::Slow, "still above half of the bound");
        for _ in 0..8 {
            link.answered(QUICK, SLOW);
        }
        assert_eq!(link.measured, Measured::Up);
    }
}
