//! What has recently held up this node's commands, for the slow log. A process runs one node, so the list is global.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::time::ClockId;

/// A shorter delay is not recorded. It spans several ticks of a [`Stopwatch`].
pub const MIN_DELAY: Duration = Duration::from_millis(10);
const MAX_DELAYS: usize = 1024;

static RECENT: Mutex<VecDeque<Delay>> = Mutex::new(VecDeque::new());

/// What a command can wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A command of the log, from any node, by the beginning of its first arguments.
    Command(Vec<Vec<u8>>),
    /// This node knew no leader.
    Election,
    /// A sync of this node's log.
    Disk,
}

/// A period in which other commands had to wait.
#[derive(Clone, Debug)]
struct Delay {
    began: Instant,
    ended: Instant,
    cause: Cause,
}

/// Records a period that has just ended, unless it was short.
pub fn note(took: Duration, cause: impl FnOnce() -> Cause) {
    if took >= MIN_DELAY {
        let ended = Instant::now();
        let delay = Delay { began: ended.checked_sub(took).unwrap_or(ended), ended, cause: cause() };
        let mut recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
        recent.truncate(MAX_DELAYS - 1);
        recent.push_front(delay);
    }
}

/// The delay that covers most of a period, and how much of it.
pub fn longest_between(began: Instant, ended: Instant) -> Option<(Duration, Cause)> {
    let overlap = |delay: &Delay| delay.ended.min(ended).saturating_duration_since(delay.began.max(began));
    let recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
    let longest = recent.iter().max_by_key(|delay| overlap(delay))?;
    (!overlap(longest).is_zero()).then(|| (overlap(longest), longest.cause.clone()))
}

/// Times consecutive commands by the kernel's tick, which costs a few nanoseconds to read.
pub struct Stopwatch(Duration);

impl Stopwatch {
    /// Starts the first lap.
    pub fn start() -> Self {
        Self(ClockId::CLOCK_MONOTONIC_COARSE.now().map_or(Duration::ZERO, Duration::from))
    }

    /// Ends a lap, and starts the next.
    pub fn lap(&mut self) -> Duration {
        let began = std::mem::replace(self, Self::start());
        self.0.saturating_sub(began.0)
    }
}
