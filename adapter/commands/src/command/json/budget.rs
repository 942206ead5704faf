//! Limits on JSON documents and commands. They determine the results of log entries, so changing a limit or a step cost
//! requires a new cluster version.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::Keyspace;

use crate::command::legacy;

/// The maximum nesting depth of arrays and objects.
pub(super) const MAX_DEPTH: usize = 127;
/// Values in a document. Each takes 70 to 500 bytes while a command runs.
pub(super) const MAX_VALUES: usize = 2_000_000;
/// Bytes of a document's compact text.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// Steps of one command. A step is about one value parsed, visited, compared or written.
const MAX_STEPS: usize = 20_000_000;
/// Bytes that count as one step.
const STEP_BYTES: usize = 32;

pub(super) const TOO_DEEP: Stop =
    Stop::text("ERR recursion limit exceeded: a JSON document has at most 127 levels");
pub(super) const TOO_LARGE: Stop = Stop::text("ERR a JSON document has at most 64 MiB and 2000000 values");
pub(super) const TOO_MUCH_WORK: Stop =
    Stop::text("ERR the JSON command exceeds its work limit: use a narrower path or smaller documents");

/// The work of one command so far.
#[derive(Debug, Default)]
pub(super) struct Budget {
    steps: usize,
    /// Those that the command's meter has been charged.
    reported: usize,
    /// See [`legacy::has_unchecked_paths`].
    pub(super) has_old_paths: bool,
}

impl Budget {
    pub(super) fn at_version(version: u16) -> Self {
        Self { steps: 0, reported: 0, has_old_paths: legacy::has_unchecked_paths(version) }
    }

    /// Counts steps, and fails once there are too many.
    pub(super) fn spend(&mut self, steps: usize) -> Outcome<()> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps > MAX_STEPS { Err(TOO_MUCH_WORK) } else { Ok(()) }
    }

    /// Charges one step, plus the cost of processing `bytes` bytes.
    pub(super) fn spend_bytes(&mut self, bytes: usize) -> Outcome<()> {
        self.spend(1 + bytes / STEP_BYTES)
    }

    /// Charges the command's meter for the work since the last report.
    pub(super) fn report(&mut self, keyspace: &dyn Keyspace) {
        let steps = self.steps.min(MAX_STEPS);
        keyspace.count_work(((steps - std::mem::replace(&mut self.reported, steps)) * STEP_BYTES) as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_accepted_up_to_the_step_limit() {
        for steps in MAX_STEPS - 1..=MAX_STEPS + 1 {
            assert_eq!(Budget::default().spend(steps).is_ok(), steps <= MAX_STEPS);
        }
        for bytes in STEP_BYTES - 1..=STEP_BYTES + 1 {
            assert_eq!(
                Budget { steps: MAX_STEPS - 1, ..Budget::default() }.spend_bytes(bytes).is_ok(),
                bytes < STEP_BYTES
            );
        }
    }
}
