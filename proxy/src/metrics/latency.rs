//! The latency monitor for the `LATENCY` command.
//!
//! Connections report command latency directly. Log and storage latencies are histogram metrics, whose samples the
//! registry forwards here. A sample below `log.latency_threshold_ms`, or any sample while that is 0, costs only a
//! configuration read.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use adapter::clock::unix_time;
use conf::Live;
use metrics::HistogramFn;

use super::histogram::Histogram;

/// The maximum number of samples per event. The oldest are dropped first.
const MAX_SAMPLES: usize = 160;

/// Event names, each with the metric that feeds it. `command` and `fast-command` have none.
const EVENTS: [(&str, &str); 5] = [
    ("command", ""),
    ("fast-command", ""),
    ("aof-fsync-always", "raft_proxy_disk_wal_fsync_duration_seconds"),
    ("log-apply", "raft_proxy_apply_log_duration_seconds"),
    ("expire-cycle", "raft_proxy_expire_duration_seconds"),
];

/// A latency spike. Only the longest in each second is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sample {
    /// Unix time in seconds.
    pub(crate) at: u64,
    /// The latency in milliseconds.
    pub(crate) ms: u64,
}

/// The latency history of one event.
#[derive(Clone, Debug, Default)]
pub(crate) struct Samples {
    /// The most recent samples, oldest first.
    pub(crate) recent: VecDeque<Sample>,
    /// The highest latency since the last reset.
    pub(crate) worst_ms: u64,
}

/// Records latency spikes by event, like Redis's latency monitor.
#[derive(Debug, Default)]
pub(crate) struct Latency {
    config: OnceLock<Live>,
    events: [Mutex<Samples>; EVENTS.len()],
}

impl Latency {
    /// Sets the configuration that supplies the threshold. Nothing is recorded before this call.
    pub(crate) fn follow(&self, config: &Live) {
        // Servers in one process share the monitor, and the first configuration wins.
        let _ = self.config.set(config.clone());
    }

    /// Records the latency of a command, or of a group that ran together.
    pub(crate) fn waited(&self, is_fast: bool, took: Duration) {
        self.took(usize::from(is_fast), took);
    }

    fn took(&self, event: usize, took: Duration) {
        let threshold = self.config.get().map_or(0, |config| config.load().log.latency_threshold_ms);
        let ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        if threshold > 0 && ms >= threshold {
            self.add(event, Sample { at: unix_time().as_secs(), ms });
        }
    }

    fn add(&self, event: usize, sample: Sample) {
        let mut samples = self.samples(event);
        samples.worst_ms = samples.worst_ms.max(sample.ms);
        match samples.recent.back_mut() {
            Some(last) if last.at == sample.at => last.ms = last.ms.max(sample.ms),
            _ => {
                if samples.recent.len() == MAX_SAMPLES {
                    samples.recent.pop_front();
                }
                samples.recent.push_back(sample);
            }
        }
    }

    fn samples(&self, event: usize) -> MutexGuard<'_, Samples> {
        self.events[event].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The events that have samples, with their histories.
    pub(crate) fn all(&self) -> Vec<(&'static str, Samples)> {
        let known = EVENTS.iter().enumerate().map(|(index, (name, _))| (*name, self.samples(index).clone()));
        known.filter(|(_, samples)| !samples.recent.is_empty()).collect()
    }

    /// Clears the selected events, and returns how many of them had samples.
    pub(crate) fn reset(&self, is_chosen: impl Fn(&str) -> bool) -> usize {
        let chosen = EVENTS.iter().enumerate().filter(|(_, (name, _))| is_chosen(name));
        chosen.filter(|(index, _)| !std::mem::take(&mut *self.samples(*index)).recent.is_empty()).count()
    }
}

/// A histogram that also feeds the latency monitor.
pub(super) struct MonitoredHistogram {
    histogram: Arc<Histogram>,
    latency: Arc<Latency>,
    event: usize,
}

impl MonitoredHistogram {
    /// Wraps a histogram, if the metric `name` feeds a latency event.
    pub(super) fn of(name: &str, histogram: &Arc<Histogram>, latency: &Arc<Latency>) -> Option<Self> {
        let event = EVENTS.iter().position(|(_, metric)| *metric == name)?;
        Some(Self { histogram: Arc::clone(histogram), latency: Arc::clone(latency), event })
    }
}

impl HistogramFn for MonitoredHistogram {
    fn record(&self, value: f64) {
        self.histogram.record(value);
        self.latency.took(self.event, Duration::try_from_secs_f64(value).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use conf::ClusterConfig;

    use super::*;

    #[test]
    fn the_worst_spike_of_each_second_is_kept_if_it_reaches_the_threshold() {
        let latency = Latency::default();
        latency.waited(true, Duration::from_secs(1));
        assert!(latency.all().is_empty(), "there is no threshold yet");
        let mut config = ClusterConfig::default();
        config.log.latency_threshold_ms = 100;
        latency.follow(&Live::new(config));
        latency.waited(false, Duration::from_millis(99));
        assert!(latency.all().is_empty());
        latency.waited(false, Duration::from_millis(100));
        assert_eq!(latency.all()[0].0, "command");
        for (at, ms) in [(5, 10), (5, 30), (5, 20), (6, 7)] {
            latency.add(2, Sample { at, ms });
        }
        let all = latency.all();
        assert_eq!(all[1].0, "aof-fsync-always");
        assert_eq!(all[1].1.recent, [Sample { at: 5, ms: 30 }, Sample { at: 6, ms: 7 }]);
        assert_eq!(all[1].1.worst_ms, 30);
        assert_eq!((latency.reset(|name| name == "command"), latency.all().len()), (1, 1));
        assert_eq!((latency.reset(|_| true), latency.all().len()), (1, 0));
    }

    #[test]
    fn a_sample_is_dropped_only_above_the_limit() {
        for count in MAX_SAMPLES - 1..=MAX_SAMPLES + 1 {
            let latency = Latency::default();
            let added: Vec<_> = (0..count as u64).map(|at| Sample { at, ms: 1 }).collect();
            added.iter().for_each(|sample| latency.add(0, *sample));
            assert_eq!(latency.samples(0).recent, &added[usize::from(count > MAX_SAMPLES)..]);
        }
    }
}
