//! Watches the execution of runs.
//!
//! | Entries | Written to the [crash file](super::crash) |
//! |---|---|
//! | appended since the start | nothing |
//! | in the log at the start, as any that killed the last process is | each run |
//! | of the run in which the last process died | each command |
//!
//! A thread of its own ends the process when a run has computed for `raft.apply_timeout`.

use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use std::{fs, thread};

use adapter::{Adapter, command_trace};
use conf::Live;
use tokio::time::Instant;

use super::crash::{Crash, CrashFile};
use crate::types::LogId;
use crate::{failure, host};

/// How often the executing thread is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

thread_local! {
    static THREAD_ID: Option<u32> =
        fs::read_link("/proc/thread-self").ok().and_then(|path| path.file_name()?.to_str()?.parse().ok());
}

#[derive(Default)]
pub(crate) struct Monitor {
    file: Option<CrashFile>,
    /// The last index of the log at the start.
    replay_end: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Where the last process died, until this one has passed that place.
    previous: Option<Crash>,
    /// The record for a death in the current run.
    current: Crash,
    /// The thread that is executing the run; `None` while the run waits.
    thread: Option<u32>,
    /// The samples that have found that thread computing since the run last waited.
    samples: u32,
    command_began: Option<Instant>,
    slowest_took: Duration,
}

impl Monitor {
    /// A monitor for a node without a log, which replays nothing and only needs the timeout.
    pub(crate) fn without_log(config: Live) -> Arc<Self> {
        Self::default().start(config)
    }

    pub(crate) fn open(config: Live, data_dir: &Path, replay_end: u64) -> Arc<Self> {
        let opened = CrashFile::open(data_dir);
        let file =
            opened.inspect_err(|error| tracing::warn!(%error, "crashes cannot be traced to a command")).ok();
        let previous = file.as_ref().and_then(CrashFile::read);
        let monitor = Self { file, replay_end, state: Mutex::new(State { previous, ..State::default() }) };
        monitor.record(previous);
        monitor.start(config)
    }

    fn start(self, config: Live) -> Arc<Self> {
        let monitor = Arc::new(self);
        let watched = Arc::downgrade(&monitor);
        // A simulated host has no threads.
        if host::simulated().is_none()
            && let Err(error) = thread::Builder::new()
                .name("apply-timeout".to_owned())
                .spawn(move || enforce_timeout(&watched, &config))
        {
            tracing::warn!(%error, "raft.apply_timeout cannot be enforced");
        }
        monitor
    }

    pub(crate) fn previous_crash(&self) -> Option<Crash> {
        self.lock().previous
    }

    pub(crate) fn forget_crash(&self) {
        if self.lock().previous.take().is_some() {
            self.record(None);
        }
    }

    /// Whether the entry was in the log at the start.
    pub(crate) fn is_replayed(&self, index: u64) -> bool {
        index <= self.replay_end
    }

    /// Drives `work`, which applies the entries from `first` to `last` under this number of decisions.
    pub(crate) async fn watch<T>(
        self: &Arc<Self>,
        adapter: &dyn Adapter,
        (first, last): (u64, LogId),
        voids: usize,
        work: impl Future<Output = T>,
    ) -> T {
        let is_traced = self.begin(Crash { first, last, voids, ..Crash::default() });
        let withdrawal = self.is_replayed(first).then(|| Withdrawal(self));
        let mut work = pin!(work);
        poll_fn(|context| {
            let current = self.set_thread(THREAD_ID.with(|id| *id));
            if withdrawal.is_some() {
                self.record(Some(current));
            }
            let polled = if is_traced {
                let monitor = Arc::clone(self);
                command_trace::scope(Arc::new(move |command| monitor.trace(command)), || {
                    work.as_mut().poll(context)
                })
            } else {
                work.as_mut().poll(context)
            };
            self.set_thread(None);
            // A run that fetches values can exhaust the memory. One that waits for a failed storage is innocent.
            if withdrawal.is_some()
                && polled.is_pending()
                && (adapter.is_out_of_space() || !adapter.health().ok)
            {
                self.record(self.previous_crash());
            }
            polled
        })
        .await
    }

    /// Returns whether the run's commands are traced.
    fn begin(&self, run: Crash) -> bool {
        let mut state = self.lock();
        let suspected = state.previous.filter(|crash| (crash.first..=crash.last.index).contains(&run.first));
        let deaths = suspected.map_or(0, |crash| crash.deaths.saturating_add(1));
        *state = State { previous: state.previous, current: Crash { deaths, ..run }, ..State::default() };
        suspected.is_some()
    }

    fn set_thread(&self, thread: Option<u32>) -> Crash {
        let mut state = self.lock();
        (state.thread, state.samples) = (thread, 0);
        state.current
    }

    fn trace(&self, command: Option<u32>) {
        let mut state = self.lock();
        let took = state.command_began.map_or(Duration::ZERO, |began| began.elapsed());
        if let Some(finished) = state.current.executing.filter(|_| took > state.slowest_took) {
            (state.current.slowest, state.slowest_took) = (finished, took);
        }
        state.current.executing = command;
        self.record(Some(state.current));
        state.command_began = Some(Instant::now());
    }

    /// Takes a sample, and returns the run if it has exceeded the timeout.
    fn sample(&self, timeout: Duration) -> Option<Crash> {
        let mut state = self.lock();
        state.samples += u32::from(is_runnable(state.thread?));
        // The run may have begun just before its first sample.
        if timeout.is_zero() || SAMPLE_INTERVAL * state.samples.saturating_sub(1) < timeout {
            return None;
        }
        state.current.timed_out = true;
        self.record(Some(state.current));
        Some(state.current)
    }

    fn record(&self, crash: Option<Crash>) {
        if let Some(file) = &self.file {
            file.write(crash);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Withdraws the record when a run ends, returns an error, or is cancelled by a shutdown.
struct Withdrawal<'a>(&'a Monitor);

impl Drop for Withdrawal<'_> {
    fn drop(&mut self) {
        if !thread::panicking() {
            self.0.record(self.0.previous_crash());
        }
    }
}

fn enforce_timeout(monitor: &Weak<Monitor>, config: &Live) {
    loop {
        thread::sleep(SAMPLE_INTERVAL);
        let Some(monitor) = monitor.upgrade() else { return };
        if let Some(Crash { first, last, .. }) = monitor.sample(config.load().raft.apply_timeout) {
            let reason = format!("the entries {first} to {} have exceeded raft.apply_timeout", last.index);
            tracing::error!(reason, "a command does not end, and the process exits");
            return failure::fail(reason);
        }
    }
}

/// Whether a thread of this process computes, as opposed to waiting for a disk or a lock.
fn is_runnable(thread: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/self/task/{thread}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('R'))
}

#[cfg(test)]
mod tests {
    use adapter::memory::MemoryAdapter;
    use futures_util::FutureExt;

    use super::*;

    fn entry(index: u64) -> (u64, LogId) {
        (index, LogId { index, ..LogId::default() })
    }

    #[tokio::test]
    async fn only_a_replayed_run_is_recorded_and_only_until_it_ends_or_is_cancelled() {
        let (directory, adapter) = (tempfile::tempdir().unwrap(), MemoryAdapter::new());
        let monitor = Monitor::open(Live::new(conf::ClusterConfig::default()), directory.path(), 5);
        let recorded = || CrashFile::open(directory.path()).unwrap().read().map(|crash| crash.first);
        for (index, during) in [(5, Some(5)), (6, None)] {
            assert_eq!(monitor.watch(&adapter, entry(index), 0, async { recorded() }).await, during);
            assert_eq!(recorded(), None);
        }
        assert_eq!(monitor.watch(&adapter, entry(5), 0, std::future::pending::<()>()).now_or_never(), None);
        assert_eq!(recorded(), None);
    }

    #[test]
    fn only_computing_counts_towards_the_timeout() {
        let (monitor, own) = (Monitor::default(), THREAD_ID.with(|id| *id).unwrap());
        let sample = |timeout| [(); 3].map(|()| monitor.sample(timeout).is_some());
        monitor.set_thread(Some(own));
        assert_eq!(sample(2 * SAMPLE_INTERVAL), [false, false, true]);
        assert_eq!(sample(Duration::ZERO), [false; 3]);
        monitor.set_thread(Some(own));
        let while_blocked = || {
            while is_runnable(own) {
                thread::yield_now();
            }
            sample(2 * SAMPLE_INTERVAL)
        };
        assert_eq!(thread::scope(|scope| scope.spawn(while_blocked).join().unwrap()), [false; 3]);
    }
}
