//! Call counts and latencies per command.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use adapter::Spec;
use adapter::bytes_hash::BytesHash;
use adapter::command;
use metrics::{HistogramFn, Key, Label};

use crate::metrics::Registry;
use crate::metrics::histogram::{Counts, Histogram};

/// The statistics of one command.
struct Calls {
    name: String,
    count: Arc<AtomicU64>,
    duration: Arc<Histogram>,
    /// Calls rejected before execution.
    rejected: AtomicU64,
    /// Calls that were answered with an error.
    failed: AtomicU64,
    /// The histogram at the last `CONFIG RESETSTAT`, as a baseline: metrics are never reset.
    before: Mutex<Counts>,
}

impl Calls {
    fn new(registry: &Registry, name: String) -> Self {
        let key = |metric: &'static str| Key::from_parts(metric, vec![Label::new("cmd", name.clone())]);
        Self {
            count: registry.counter(&key("raft_proxy_commands_total")),
            duration: registry.histogram(&key("raft_proxy_command_duration_seconds")),
            rejected: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            before: Mutex::default(),
            name,
        }
    }

    fn seen(&self) -> Seen<'_> {
        let before = self.before.lock().unwrap_or_else(PoisonError::into_inner);
        let (rejected, failed) = (self.rejected.load(Relaxed), self.failed.load(Relaxed));
        Seen { name: &self.name, calls: self.duration.counts().since(&before), rejected, failed }
    }

    fn reset(&self) {
        *self.before.lock().unwrap_or_else(PoisonError::into_inner) = self.duration.counts();
        self.rejected.store(0, Relaxed);
        self.failed.store(0, Relaxed);
    }
}

/// A command's statistics since the last `CONFIG RESETSTAT`.
pub(crate) struct Seen<'a> {
    /// `get`, `client|id`.
    pub(crate) name: &'a str,
    /// How long each call took, in seconds.
    pub(crate) calls: Counts,
    /// Calls rejected before execution.
    pub(crate) rejected: u64,
    /// Calls that were answered with an error.
    pub(crate) failed: u64,
}

/// The statistics of all commands.
pub(crate) struct CommandStats(HashMap<u64, Calls, BytesHash>);

impl CommandStats {
    pub(super) fn new(registry: &Registry) -> Self {
        let mut all = HashMap::default();
        for spec in command::all() {
            all.insert(address(spec), Calls::new(registry, spec.name.to_owned()));
            for sub in spec.subcommands {
                all.insert(address(sub), Calls::new(registry, sub.full_name(spec)));
            }
        }
        Self(all)
    }

    /// Counts `times` calls of a command, each with the latency `took`.
    pub(crate) fn called(&self, spec: &'static Spec, times: u64, took: Duration) {
        if let Some(calls) = self.0.get(&address(spec)) {
            calls.count.fetch_add(times, Relaxed);
            calls.duration.record_many(took.as_secs_f64(), times as usize);
        }
    }

    /// Counts `times` failed calls.
    pub(crate) fn failed(&self, spec: &'static Spec, times: u64) {
        if let Some(calls) = self.0.get(&address(spec)) {
            calls.failed.fetch_add(times, Relaxed);
        }
    }

    /// Counts a call that was rejected before execution.
    pub(crate) fn rejected(&self, spec: &'static Spec) {
        if let Some(calls) = self.0.get(&address(spec)) {
            calls.rejected.fetch_add(1, Relaxed);
        }
    }

    /// The statistics of the commands that were called or rejected, sorted by name.
    pub(crate) fn seen(&self) -> Vec<Seen<'_>> {
        let mut seen: Vec<_> = self.0.values().map(Calls::seen).collect();
        seen.retain(|seen| seen.calls.count() + seen.rejected > 0);
        seen.sort_unstable_by_key(|seen| seen.name);
        seen
    }

    pub(super) fn reset(&self) {
        self.0.values().for_each(Calls::reset);
    }
}

/// A command's identity: the table is static, so an entry's address never changes.
fn address(spec: &'static Spec) -> u64 {
    std::ptr::from_ref(spec).addr() as u64
}
