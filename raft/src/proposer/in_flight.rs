//! Tracks in-flight batches and derives the minimum size of the next one.
//!
//! An entry has the same overhead on every node whether it holds one command or fifty, and a synchronous client sends
//! its next write as soon as it has a reply. So with many writers, only a sizeable batch is dispatched while another is
//! in flight, and after a batch completes, the next lingers briefly for its clients to return. All writers then share
//! one entry instead of alternating in two or three cohorts. If they do not return in time, lingering backs off, and
//! meanwhile the next batch only has to match the average size in flight. Groups above [`LARGE`] are not counted, since
//! they run concurrently with all others.
//!
//! On a slow network, a [`Pacer`] replaces these rules.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::LARGE;
use super::pacer::Pacer;
use super::queue::Pending;

/// The number of pending groups from which batches linger.
const MIN_LINGER_GROUPS: usize = 4;
/// The bounds of [`large_enough`].
const MIN_ENOUGH: usize = 16 << 10;
const MAX_ENOUGH: usize = 64 << 10;
/// The number of commands that is large enough between these bounds. A byte of a long value costs little.
const ENOUGH_COMMANDS: usize = 64;
/// The maximum linger time. With idle CPUs, clients return within a fraction of it.
const MAX_LINGER: Duration = Duration::from_millis(1);
/// A batch that is in flight for this long may be lost, and no longer delays the next.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_millis(100);
/// After `n` unsuccessful lingers in a row, `2^n` batches skip lingering. This caps `n`.
const MAX_MISSES: u32 = 6;
/// The minimum size while no batch may be dispatched, not even a full one.
pub(super) const PAUSED: usize = usize::MAX;
/// The number of paced batches that share one of the proposer's slots.
pub(super) const PERMITS_PER_SLOT: u32 = 8;

/// The bytes from which a batch does not linger: its commands cost far more than the entry's overhead.
fn large_enough(pending: Pending) -> usize {
    (pending.bytes / pending.commands.max(1)).saturating_mul(ENOUGH_COMMANDS).clamp(MIN_ENOUGH, MAX_ENOUGH)
}

/// The in-flight batches of one route, and its linger state.
#[derive(Debug, Default)]
pub(super) struct InFlight(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    count: usize,
    bytes: usize,
    last_dispatch: Option<Instant>,
    pacer: Option<Pacer>,
    /// Set while the next batch lingers for the clients of the last one.
    gathering: Option<Linger>,
    /// The number of batches to dispatch before lingering again.
    skips: u32,
    /// The number of consecutive unsuccessful lingers.
    misses: u32,
}

/// The next batch lingers until it has `bytes`, or at most until `until`.
#[derive(Clone, Copy, Debug)]
struct Linger {
    bytes: usize,
    until: Instant,
}

impl State {
    /// When the minimum batch size expires; `None` if there is no minimum.
    fn until(&self, now: Instant) -> Option<Instant> {
        let until = match (self.pacer, self.count) {
            (Some(pacer), count) => self.last_dispatch.map(|last| last + pacer.interval(count)),
            (None, 0) => self.gathering.map(|gathering| gathering.until),
            (None, _) => self.last_dispatch.map(|last| last + STALL_TIMEOUT),
        };
        until.filter(|until| *until > now)
    }
}

impl InFlight {
    /// Paces batches that spend `transit` on the network. `None` stops pacing.
    pub(super) fn set_transit(&self, transit: Option<Duration>, concurrency: usize) {
        let mut state = self.lock();
        state.pacer = transit.map(|transit| {
            let mut pacer = state.pacer.unwrap_or_default();
            (pacer.transit, pacer.concurrency) = (transit, concurrency);
            pacer
        });
    }

    /// The permits that the next batch takes.
    pub(super) fn permits(&self) -> u32 {
        if self.lock().pacer.is_some() { 1 } else { PERMITS_PER_SLOT }
    }

    /// Records how long a batch was in flight.
    pub(super) fn record_latency(&self, bytes: usize, latency: Duration) {
        if let Some(pacer) = self.lock().pacer.as_mut().filter(|_| bytes <= LARGE) {
            pacer.record(latency);
        }
    }

    /// Records the dispatch of a batch.
    pub(super) fn begin(&self, bytes: usize, now: Instant) {
        if bytes > LARGE {
            return;
        }
        let mut state = self.lock();
        state.count += 1;
        state.bytes += bytes;
        state.last_dispatch = Some(now);
        match state.gathering.take() {
            Some(gathering) if bytes < gathering.bytes => {
                state.misses = (state.misses + 1).min(MAX_MISSES);
                state.skips = 1 << state.misses;
            }
            Some(_) => state.misses = 0,
            None => state.skips = state.skips.saturating_sub(1),
        }
    }

    /// Records the completion of a batch. `pending` must still include it.
    pub(super) fn end(&self, bytes: usize, pending: Pending, now: Instant) {
        if bytes > LARGE {
            return;
        }
        let mut state = self.lock();
        state.count -= 1;
        state.bytes -= bytes;
        if state.count == 0 && state.skips == 0 && pending.groups >= MIN_LINGER_GROUPS {
            // Wait for only three quarters, so that stragglers do not delay the rest.
            let bytes = (pending.bytes / 4 * 3).min(large_enough(pending));
            state.gathering = Some(Linger { bytes, until: now + MAX_LINGER });
        }
    }

    /// The minimum bytes of a batch dispatched at `now`.
    pub(super) fn enough(&self, pending: Pending, now: Instant) -> usize {
        let state = self.lock();
        if state.until(now).is_none() {
            return 0;
        }
        if state.pacer.is_some() {
            return PAUSED;
        }
        match state.bytes.checked_div(state.count) {
            Some(usual) if state.skips == 0 && pending.groups >= MIN_LINGER_GROUPS => {
                usual.max(large_enough(pending))
            }
            Some(usual) => usual,
            None => state.gathering.map_or(0, |gathering| gathering.bytes),
        }
    }

    /// When the minimum batch size expires; `None` if there is no minimum.
    pub(super) fn until(&self, now: Instant) -> Option<Instant> {
        self.lock().until(now)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pending groups of 100 bytes each.
    fn writers(groups: usize) -> Pending {
        Pending { groups, commands: groups, bytes: groups * 100 }
    }

    #[test]
    fn few_writers_do_not_linger() {
        let (in_flight, now) = (InFlight::default(), Instant::now());
        assert_eq!(in_flight.enough(writers(1), now), 0);
        in_flight.begin(100, now);
        assert_eq!(in_flight.enough(writers(2), now), 100, "one beside the other");
        in_flight.end(100, writers(2), now);
        assert_eq!(in_flight.enough(writers(1), now), 0);
    }

    #[test]
    fn many_writers_linger_to_share_an_entry() {
        let (in_flight, now) = (InFlight::default(), Instant::now());
        in_flight.begin(2000, now);
        assert_eq!(in_flight.enough(writers(40), now), MIN_ENOUGH);
        in_flight.end(2000, writers(40), now);
        assert_eq!(in_flight.enough(writers(20), now), 3000);
        assert_eq!(in_flight.until(now), Some(now + MAX_LINGER));
        assert_eq!(in_flight.enough(writers(20), now + MAX_LINGER), 0);
        assert_eq!(in_flight.until(now + MAX_LINGER), None);
    }

    #[test]
    fn unsuccessful_lingering_backs_off_exponentially() {
        let (in_flight, now) = (InFlight::default(), Instant::now());
        let mut waits = Vec::new();
        for n in 0..200 {
            in_flight.begin(400, now);
            in_flight.end(400, writers(8), now);
            if in_flight.until(now).is_some() {
                waits.push(n);
            }
        }
        assert_eq!(waits, [0, 3, 8, 17, 34, 67, 132, 197]);
        // Once the writers return in time, every batch lingers again.
        for _ in 0..2 * (1 << MAX_MISSES) {
            in_flight.begin(800, now);
            in_flight.end(800, writers(8), now);
        }
        in_flight.begin(800, now);
        assert_eq!(in_flight.enough(writers(8), now), MIN_ENOUGH);
        in_flight.end(800, writers(8), now);
        assert!(in_flight.until(now).is_some());
    }

    #[test]
    fn a_large_group_does_not_delay_others() {
        let (in_flight, now) = (InFlight::default(), Instant::now());
        in_flight.begin(LARGE + 1, now);
        assert_eq!(in_flight.enough(writers(8), now), 0);
        in_flight.end(LARGE + 1, writers(8), now);
        assert_eq!(in_flight.until(now), None);
    }

    #[test]
    fn a_lost_batch_delays_others_only_briefly() {
        let (in_flight, now) = (InFlight::default(), Instant::now());
        in_flight.begin(800, now);
        assert!(in_flight.enough(writers(8), now) > 0);
        assert_eq!(in_flight.enough(writers(8), now + STALL_TIMEOUT), 0);
    }

    #[test]
    fn minimum_batch_sizes_around_each_limit() {
        // The minimum while a batch is in flight, and just after it completes.
        let minimums = |bytes, pending| {
            let (tracker, now) = (InFlight::default(), Instant::now());
            tracker.begin(bytes, now);
            let during = tracker.enough(pending, now);
            tracker.end(bytes, pending, now);
            (during, tracker.enough(pending, now))
        };
        for groups in MIN_LINGER_GROUPS - 1..=MIN_LINGER_GROUPS + 1 {
            let expected = if groups < MIN_LINGER_GROUPS { (100, 0) } else { (MIN_ENOUGH, groups * 75) };
            assert_eq!(minimums(100, writers(groups)), expected);
        }
        for bytes in [MIN_ENOUGH, LARGE].into_iter().flat_map(|n| n - 1..=n + 1) {
            let expected = if bytes > LARGE { (0, 0) } else { (bytes.max(MIN_ENOUGH), MIN_ENOUGH) };
            let pending = Pending { groups: MIN_LINGER_GROUPS, commands: bytes / 50, bytes: 2 * bytes };
            assert_eq!(minimums(bytes, pending), expected);
        }
        let sizes =
            [(255, 16_384), (256, 16_384), (257, 16_448), (1023, 65_472), (1024, 65_536), (1025, 65_536)];
        for (size, expected) in sizes {
            let pending = Pending { groups: 100, commands: 100, bytes: 100 * size };
            assert_eq!(minimums(size, pending), (expected, expected), "commands of {size} bytes");
        }
    }
}
