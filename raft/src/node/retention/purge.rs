//! Decides which entries before the newest snapshot are kept.
//!
//! | For | The log is kept |
//! |---|---|
//! | any member | `raft.keep_entries` entries, within `raft.snapshot_log_bytes` |
//! | an absent member | while it is smaller than the data, on every node, because any may lead when the member returns |
//! | a follower that lags | within `raft.follower_log_bytes` |
//! | a follower that is refilled from a snapshot | while there is disk space, because it would otherwise need one snapshot after another |

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::LOG_CHECK_INTERVAL;
use crate::disk_space::Room;
use crate::host::spawn_blocking;
use crate::proposer::throttle::Cause;
use crate::replica::Replica;
use crate::replication::matched::Matched;
use crate::report::alarms::Kind;
use crate::types::LogId;

/// A member that is back counts as absent for this long, until replication to it has resumed.
const RETURN_GRACE: Duration = Duration::from_secs(10);
/// The log of an absent member may take this fraction of the free disk space.
const ABSENT_FREE_DIVISOR: u64 = 4;
/// The delay of each entry when the log of a refill is as large as the free disk space. It starts at half of that.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// Writers are slowed for no longer than this at a time, because the follower may be stuck.
const MAX_SLOWED: Duration = Duration::from_secs(600);

pub(super) struct Purger {
    followers: Arc<Matched>,
    absence: Absence,
    slowed_since: Option<Instant>,
    pub(super) sizes: Sizes,
    /// The size of the newest snapshot.
    pub(super) data_bytes: u64,
}

impl Purger {
    pub(super) fn new(followers: Arc<Matched>) -> Self {
        Self {
            followers,
            absence: Absence::default(),
            slowed_since: None,
            sizes: Sizes::default(),
            data_bytes: 0,
        }
    }

    /// Purges the entries that are no longer needed. Returns false if Raft has stopped.
    pub(super) async fn purge(
        &mut self,
        replica: &Replica,
        horizon: Option<LogId>,
        config: &conf::Raft,
    ) -> bool {
        let Self { followers, absence, slowed_since, sizes, data_bytes } = self;
        let Replica { raft, log, health, alarms, proposer, .. } = replica;
        let (snapshot, purged) = {
            let metrics = raft.data_metrics();
            let metrics = metrics.borrow();
            let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
            (index(metrics.snapshot).min(index(horizon)), index(metrics.purged))
        };
        sizes.forget(purged);
        let free_disk = || {
            let log = log.clone();
            async { spawn_blocking(move || log.free_disk_bytes()).await.unwrap_or(0) }
        };
        let has_room = log.space().room() == Room::Enough;
        let mut upto = if has_room { unneeded(snapshot, sizes, config) } else { snapshot };
        // Writes are not slowed for a standby site.
        let exempt = [health.impaired(), replica.leadership.distant()].concat();
        let refill = followers.refilling_from(purged, upto, &exempt).filter(|_| has_room);
        let mut delay = Duration::ZERO;
        if let Some(taken) = followers.taken_from(purged).filter(|taken| *taken < upto) {
            let free = free_disk().await;
            upto = upto.min(held(taken, config.follower_log_bytes.min(free), sizes));
            if let Some(refill) = refill {
                upto = upto.min(held(refill, free, sizes));
                delay = refill_delay(sizes.between(refill, u64::MAX), free);
            }
        }
        let delay = unless_too_long(delay, slowed_since, Instant::now());
        proposer.throttle.set(Cause::Refill, delay, 3 * LOG_CHECK_INTERVAL);
        let detail = "the log that a follower needs after its snapshot is about to fill the disk";
        alarms.set(Kind::WritesThrottled, (!delay.is_zero()).then_some(detail));
        // A lower setting asks for a short log.
        let is_wanted = config.keep_entries >= conf::Raft::default().keep_entries;
        if absence.needs_log(health.is_any_down(), Instant::now()) && is_wanted && upto > purged {
            let limit = absent_limit(*data_bytes, free_disk().await, config);
            if has_room && sizes.between(purged, snapshot) <= limit {
                return true;
            }
            absence.is_outrun = true;
        }
        upto <= purged || raft.trigger().purge_log(upto).await.is_ok()
    }
}

/// A time in which some member is unreachable.
#[derive(Default)]
struct Absence {
    until: Option<Instant>,
    /// The log has been purged meanwhile, so keeping the rest is useless.
    is_outrun: bool,
}

impl Absence {
    fn needs_log(&mut self, is_any_down: bool, now: Instant) -> bool {
        if is_any_down {
            self.until = Some(now + RETURN_GRACE);
        } else if self.until.is_some_and(|until| until <= now) {
            *self = Self::default();
        }
        self.until.is_some() && !self.is_outrun
    }
}

/// The bytes before the snapshot that are kept for an absent member. They include the log from before it left, which may
/// be twice `raft.snapshot_log_bytes`.
fn absent_limit(data_bytes: u64, free: u64, config: &conf::Raft) -> u64 {
    (data_bytes + 2 * config.snapshot_log_bytes)
        .min(config.follower_log_bytes)
        .min(free / ABSENT_FREE_DIVISOR)
}

fn unless_too_long(delay: Duration, since: &mut Option<Instant>, now: Instant) -> Duration {
    *since = since.or(Some(now)).filter(|_| !delay.is_zero());
    if since.is_some_and(|since| now - since < MAX_SLOWED) { delay } else { Duration::ZERO }
}

fn refill_delay(kept: u64, free: u64) -> Duration {
    MAX_DELAY.mul_f64((2.0 * kept as f64 / free.max(1) as f64 - 1.0).clamp(0.0, 1.0))
}

/// The index up to which the log can be purged if no follower is catching up.
fn unneeded(snapshot: u64, sizes: &Sizes, config: &conf::Raft) -> u64 {
    let kept = sizes.before(snapshot, config.snapshot_log_bytes);
    snapshot.saturating_sub(config.keep_entries).max(kept)
}

/// The index after which the log is retained for a follower at index `taken`, within a budget of `room` bytes.
fn held(taken: u64, room: u64, sizes: &Sizes) -> u64 {
    taken.max(sizes.before(u64::MAX, room))
}

/// Samples of the last log index and the total bytes appended by then, in ascending order.
#[derive(Default)]
pub(super) struct Sizes(VecDeque<(u64, u64)>);

impl Sizes {
    /// The minimum log growth between two samples.
    const APART: u64 = 1 << 20;

    /// Records the last log index and the total bytes appended since startup.
    pub(super) fn note(&mut self, last: u64, bytes: u64) {
        // The log may have been truncated.
        while self.0.back().is_some_and(|(index, _)| *index > last) {
            self.0.pop_back();
        }
        if self.0.back().is_none_or(|(_, before)| bytes >= before + Self::APART) {
            self.0.push_back((last, bytes));
        }
    }

    /// The bytes that were appended up to the last sample at or before `end`.
    pub(super) fn at(&self, end: u64) -> Option<u64> {
        let behind = self.0.partition_point(|(index, _)| *index <= end);
        behind.checked_sub(1).map(|at| self.0[at].1)
    }

    /// About how many bytes this process has appended between two indexes.
    fn between(&self, start: u64, end: u64) -> u64 {
        self.at(end).unwrap_or(0).saturating_sub(self.at(start).unwrap_or(0))
    }

    /// The last sampled index that is at least `bytes` before `end`; 0 if there is none.
    fn before(&self, end: u64, bytes: u64) -> u64 {
        let Some(at_end) = self.at(end) else { return 0 };
        let found = self.0.partition_point(|(_, size)| size.saturating_add(bytes) <= at_end);
        found.checked_sub(1).map_or(0, |at| self.0[at].0)
    }

    /// Drops the samples of purged entries, except the newest.
    fn forget(&mut self, purged: u64) {
        while self.0.get(1).is_some_and(|(index, _)| *index <= purged) {
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    /// A log of 1,000 entries of one MiB each.
    fn sizes() -> Sizes {
        let mut sizes = Sizes::default();
        for index in 0..=1000 {
            sizes.note(index, index * MB);
        }
        sizes
    }

    fn config(keep_entries: u64) -> conf::Raft {
        conf::Raft { snapshot_log_bytes: 100 * MB, keep_entries, ..conf::Raft::default() }
    }

    #[test]
    fn retention_for_offline_followers_is_limited_by_entries_and_bytes() {
        assert_eq!(unneeded(900, &sizes(), &config(30)), 870);
        assert_eq!(unneeded(900, &sizes(), &config(20_000)), 800);
        assert_eq!(unneeded(0, &Sizes::default(), &config(30)), 0);
    }

    #[test]
    fn retention_for_a_catching_up_follower_is_limited_by_bytes() {
        assert_eq!(held(600, 500 * MB, &sizes()), 600);
        assert_eq!(held(600, 300 * MB, &sizes()), 700);
        assert_eq!(held(600, u64::MAX, &sizes()), 600, "a disk of unknown size");
        assert_eq!(held(600, 0, &sizes()), 1000);
    }

    #[test]
    fn truncation_replaces_the_size_samples() {
        let mut sizes = sizes();
        sizes.note(500, 1000 * MB);
        sizes.note(510, 1100 * MB);
        assert_eq!(sizes.before(510, 50 * MB), 500);
        sizes.forget(505);
        assert_eq!(sizes.before(510, 200 * MB), 0);
    }

    #[test]
    fn log_growth_around_the_sampling_distance() {
        for growth in Sizes::APART - 1..=Sizes::APART + 1 {
            let mut sizes = Sizes::default();
            sizes.note(1, 0);
            sizes.note(2, growth);
            assert_eq!(sizes.before(2, 1), u64::from(growth >= Sizes::APART));
        }
    }

    #[test]
    fn the_log_of_an_absent_member_is_limited_by_the_data_the_option_and_the_disk() {
        let limit = |(data, free): (u64, u64)| absent_limit(data * MB, free * MB, &config(20_000)) / MB;
        assert_eq!([(1000, 4804), (1000, 4796), (1 << 20, 1 << 20)].map(limit), [1200, 1199, 16_384]);
    }

    #[test]
    fn an_absence_needs_the_log_until_it_is_outrun_or_over() {
        let (mut absence, start) = (Absence::default(), Instant::now());
        let end = start + RETURN_GRACE;
        assert!(!absence.needs_log(false, start) && absence.needs_log(true, start));
        assert!(absence.needs_log(false, end - Duration::from_millis(1)));
        absence.is_outrun = true;
        assert!(!absence.needs_log(true, start) && !absence.needs_log(false, end));
        assert!(absence.needs_log(true, end));
    }

    #[test]
    fn a_stuck_follower_slows_writers_only_for_a_while() {
        let (mut since, start, secs) = (None, Instant::now(), Duration::from_secs);
        let delays = [(1, 0), (1, 599), (1, 600), (0, 601), (1, 602)]
            .map(|(delay, at)| unless_too_long(secs(delay), &mut since, start + secs(at)).as_secs());
        assert_eq!(delays, [1, 1, 0, 0, 1]);
    }

    #[test]
    fn a_refill_slows_writers_from_half_of_the_free_space() {
        let delays = [511, 512, 513, 1024, 1025].map(|kept| refill_delay(kept, 1024).as_millis());
        assert_eq!(delays, [0, 0, 1, 1000, 1000]);
    }
}
