//! Simulated time, the journal, and a hash of everything that happens.

use std::fmt::{self, Display};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use checker::failure::{Failure, Result};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;

use crate::lock;

/// How far time advances in one step.
pub(crate) const TICK: Duration = Duration::from_millis(4);

/// Shared by all parts of a run.
#[derive(Default)]
pub(crate) struct Trace(Mutex<State>);

#[derive(Default)]
struct State {
    now: Duration,
    /// Timestamps given out in this tick.
    stamps: u64,
    hasher: DefaultHasher,
    journal: Vec<String>,
    failure: Option<Failure>,
}

impl Trace {
    /// The time since the run began.
    pub(crate) fn now(&self) -> Duration {
        lock(&self.0).now
    }

    /// As [`Self::now`], but later than every earlier result, so that histories keep the order within a tick.
    pub(crate) fn stamp(&self) -> Duration {
        let mut state = lock(&self.0);
        state.stamps += 1;
        state.now + Duration::from_nanos(state.stamps)
    }

    /// Advances time, unless the run has failed.
    pub(crate) fn tick(&self) -> Result<()> {
        let mut state = lock(&self.0);
        (state.now, state.stamps) = (state.now + TICK, 0);
        state.failure.take().map_or(Ok(()), Err)
    }

    /// Adds an event and its time to the hash.
    pub(crate) fn record(&self, event: impl Hash) {
        let state = &mut *lock(&self.0);
        (state.now, event).hash(&mut state.hasher);
    }

    /// Adds a line to the journal.
    pub(crate) fn say(&self, line: impl Display) {
        let line = format!("{:8.3} {line}", self.now().as_secs_f64());
        lock(&self.0).journal.push(line);
    }

    /// Ends the run at the next tick. Only the first failure counts.
    pub(crate) fn fail(&self, failure: Failure) {
        lock(&self.0).failure.get_or_insert(failure);
    }

    pub(crate) fn hash(&self) -> u64 {
        lock(&self.0).hasher.finish()
    }

    pub(crate) fn journal(&self) -> Vec<String> {
        lock(&self.0).journal.clone()
    }
}

/// Prints the nodes' logs from now on, with simulated times.
pub(crate) fn print_logs(trace: Arc<Trace>) {
    let targets = [("turmoil", LevelFilter::OFF), ("openraft", LevelFilter::WARN)];
    let targets = Targets::new().with_default(LevelFilter::INFO).with_targets(targets);
    tracing_subscriber::fmt().with_timer(Timer(trace)).with_ansi(false).finish().with(targets).init();
}

struct Timer(Arc<Trace>);

impl FormatTime for Timer {
    fn format_time(&self, out: &mut Writer<'_>) -> fmt::Result {
        write!(out, "{:9.3}", self.0.now().as_secs_f64())
    }
}
