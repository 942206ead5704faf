//! Detects CPU use by unrelated processes, which makes a measurement unreliable.

use std::process::ExitCode;
use std::time::Instant;

use crate::systems::{self, System};

/// The maximum share of CPU time for unrelated processes, including kernel threads.
const QUIET: f64 = 0.1;

/// The total time of all cores, and the part that went to unrelated processes or to hypervisor steal time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ExternalLoad {
    seconds: f64,
    taken: f64,
}

/// The CPU counters at the start of a measurement.
pub(crate) struct Watch {
    began: Instant,
    idle: f64,
    own: f64,
}

fn own_seconds(systems: &[System]) -> f64 {
    let everybody = systems.iter().flat_map(|system| &system.pids).copied().chain([std::process::id()]);
    everybody.map(tests::process::cpu_seconds).sum()
}

impl Watch {
    pub(crate) fn begin(systems: &[System]) -> Self {
        Self { began: Instant::now(), idle: systems::idle_seconds(), own: own_seconds(systems) }
    }

    /// Returns the unrelated CPU use since `begin`.
    pub(crate) fn end(&self, systems: &[System]) -> ExternalLoad {
        let cores = std::thread::available_parallelism().unwrap().get() as f64;
        let seconds = self.began.elapsed().as_secs_f64() * cores;
        let known = systems::idle_seconds() - self.idle + own_seconds(systems) - self.own;
        ExternalLoad { seconds, taken: (seconds - known).max(0.0) }
    }
}

impl ExternalLoad {
    pub(crate) fn add(&mut self, more: Self) {
        self.seconds += more.seconds;
        self.taken += more.taken;
    }

    /// Returns success if the machine was quiet. Otherwise prints a warning and returns failure.
    pub(crate) fn exit_code(self) -> ExitCode {
        let share = self.taken / self.seconds.max(f64::MIN_POSITIVE);
        if share <= QUIET {
            return ExitCode::SUCCESS;
        }
        eprintln!(
            "THE MACHINE WAS NOT QUIET: others took {:.0} % of its time, so these figures say little. {:.0} % are too \
             many.",
            share * 100.0,
            QUIET * 100.0
        );
        ExitCode::FAILURE
    }
}
