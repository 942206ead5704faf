//! Measures how far the storage is behind the log, and keeps a successor of the leader close to it.
//!
//! A new leader serves only after it has applied its whole log. Reads warm only the old leader's caches, so followers
//! may apply much more slowly. A follower that waits for its disk tells the leader how long it needs to catch up, and
//! the leader slows down while all other voters say so.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::election::leadership::Route;
use crate::integrity::{Request, ask};
use crate::proposer::throttle::Cause;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::time::aligned_tick::beat;
use crate::types::NodeId;

const INTERVAL: Duration = Duration::from_millis(100);
/// The apply rate is measured over this many intervals.
const RATE_INTERVALS: usize = 10;
/// Beyond this many samples of the log, every second one is dropped.
const MAX_SAMPLES: usize = 1024;
/// A follower that catches up within this time slows nothing.
const TOLERATED: Duration = Duration::from_millis(200);
/// Each entry is delayed by this fraction of the time beyond that.
const DELAY_DIVISOR: u32 = 2;
const MAX_DELAY: Duration = Duration::from_millis(250);
/// How long a follower's report counts.
const REPORT_LIFETIME: Duration = Duration::from_millis(300);
/// A lag of this long raises an alarm.
const ALARM_AFTER: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Samples {
    /// Unapplied indexes, and when they were first seen in the log.
    logged: VecDeque<(u64, Instant)>,
    applied: VecDeque<(u64, Instant)>,
}

impl Samples {
    fn add(&mut self, last: u64, applied: u64, now: Instant) {
        self.logged.retain(|(index, _)| (applied + 1..=last).contains(index));
        if self.logged.back().map_or(applied, |(index, _)| *index) < last {
            self.logged.push_back((last, now));
        }
        if self.logged.len() > MAX_SAMPLES {
            self.logged = self.logged.iter().copied().step_by(2).collect();
        }
        self.applied.push_back((applied, now));
        if self.applied.len() > RATE_INTERVALS + 1 {
            self.applied.pop_front();
        }
    }

    /// The age of the oldest unapplied entry.
    fn lag(&self, now: Instant) -> Duration {
        self.logged.front().map_or(Duration::ZERO, |(_, since)| now - *since)
    }

    /// The time to apply the log at the recent rate. `None` without a backlog, or without progress.
    fn time_to_catch_up(&self) -> Option<Duration> {
        let (&(first, began), &(applied, now)) = (self.applied.front()?, self.applied.back()?);
        let left = self.logged.back()?.0 - applied;
        (applied > first).then(|| (now - began).mul_f64(left as f64 / (applied - first) as f64))
    }
}

fn delay(time_to_catch_up: Duration) -> Duration {
    (time_to_catch_up.saturating_sub(TOLERATED) / DELAY_DIVISOR).min(MAX_DELAY)
}

pub(super) struct ApplyLag {
    pub(super) replica: Arc<Replica>,
    /// The time that each follower needs to catch up, and when it has said so.
    pub(super) reports: Mutex<BTreeMap<NodeId, (Duration, Instant)>>,
}

impl ApplyLag {
    pub(super) async fn run(self: Arc<Self>) {
        let (mut samples, gauge) = (Samples::default(), metrics::gauge!("raft_proxy_apply_lag_seconds"));
        let Replica { id, log, adapter, leadership, .. } = &*self.replica;
        loop {
            beat(INTERVAL).await;
            let [last, committed, applied] = [log.last_log_id(), log.committed(), self.replica.applied()]
                .map(|entry| entry.map_or(0, |entry| entry.index));
            let now = Instant::now();
            // A lagging follower holds its commit index back, so that shows only whether there is a lag.
            samples.add(if committed > applied { last } else { applied }, applied, now);
            let (lag, needs) = (samples.lag(now), samples.time_to_catch_up());
            gauge.set(lag);
            // A storage without progress has other alarms.
            let is_alarming = lag >= ALARM_AFTER && needs.is_some();
            let detail = || format!("the storage is {} s behind the log", lag.as_secs());
            self.replica.alarms.set(Kind::ApplyLag, is_alarming.then(detail));
            if let Some(needs) = needs.filter(|needs| *needs > TOLERATED && !lag.is_zero())
                && adapter.has_slow_disk()
                && let Route::To(leader) = leadership.route()
            {
                let (leadership, report) = (leadership.clone(), Request::Lagging { node: *id, needs });
                crate::spawn(async move { ask::<()>(&leadership, [leader], &report, REPORT_LIFETIME).await });
            }
        }
    }

    /// Takes a follower's report.
    pub(super) fn reported(&self, node: NodeId, needs: Duration) {
        let mut reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|_, (_, at)| at.elapsed() < REPORT_LIFETIME);
        reports.insert(node, (needs, Instant::now()));
        let Replica { id: own, leadership, health, proposer, .. } = &*self.replica;
        let voters = leadership.voters();
        let successors = voters.iter().flatten().filter(|id| *id != own && !health.is_down(**id));
        let least = successors.map(|id| reports.get(id).map_or(Duration::ZERO, |(needs, _)| *needs)).min();
        proposer.throttle.set(Cause::ApplyLag, delay(least.unwrap_or_default()), REPORT_LIFETIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storage_at_a_quarter_of_the_log_rate_needs_three_times_as_long_as_the_load_has_run() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        let at = |tick: u64| start + INTERVAL * tick as u32;
        (0..=40).for_each(|tick| samples.add(4 * tick, tick, at(tick)));
        assert_eq!((samples.lag(at(40)), samples.time_to_catch_up()), (INTERVAL * 29, Some(INTERVAL * 120)));
        (41..=5000).for_each(|tick| samples.add(4 * tick, 40, at(tick)));
        assert_eq!((samples.lag(at(5000)), samples.time_to_catch_up()), (INTERVAL * 4989, None));
        assert!(samples.logged.len() <= MAX_SAMPLES);
        samples.add(40, 40, at(5001));
        assert_eq!(samples.lag(at(5001)), Duration::ZERO);
    }

    #[test]
    fn the_delay_grows_between_its_limits() {
        let delays = [200, 202, 698, 700, 702].map(|ms| delay(Duration::from_millis(ms)).as_millis());
        assert_eq!(delays, [0, 1, 249, 250, 250]);
    }
}
