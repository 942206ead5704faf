//! Client memory accounting, and the limit on the total (Redis's `maxmemory-clients`).
//!
//! A connection updates its own [`Usage`](super::usage::Usage) after each read and around each pipeline. It updates the
//! shared total only when its usage has changed by [`STEP`] or more, so clients with short commands never contend for
//! it.
//!
//! Above the limit, the largest clients are evicted until the rest fit. A client is spared while it reads its replies
//! or its commands run: closing it would free nothing until they finish, and would lose the replies. Meanwhile, large
//! clients get backpressure: their input is not read, and replies are produced only as fast as they are consumed. So
//! the total exceeds the limit by at most one step per client.
//!
//! Large [replies](super::replies) do not get that far: they wait until they fit.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use conf::MemoryBound;
use dashmap::DashMap;
use metrics::{Counter, Gauge};
use raft::listener::LogLimiter;

use super::client::{Client, Directive};
use super::replies::{STALL_TIMEOUT, stalled_for};
use super::usage::{LARGE, MemoryUsage};
use crate::resources::available_memory::available;

/// The smallest change in a client's usage that updates the shared total.
pub(super) const STEP: usize = 16 * 1024;
/// Smaller limits are raised to this, as in Redis. Otherwise no client could stay connected to correct the setting.
const MIN_LIMIT: usize = 128 * 1024;
/// The minimum interval between log lines about evicted clients.
const EVICTIONS_EVERY: Duration = Duration::from_secs(1);

/// Memory totals over all clients.
pub(crate) struct ClientMemory {
    /// The memory available to the process; 0 if unknown.
    available: u64,
    total: AtomicUsize,
    moving: AtomicUsize,
    leaving: AtomicUsize,
    /// Clients that were closed to stay within the bound.
    evicted: AtomicU64,
    evictions: Counter,
    level: Gauge,
    bound: Gauge,
    /// Held by the task that is evicting clients.
    turn: Mutex<()>,
    quiet: LogLimiter,
}

impl Default for ClientMemory {
    fn default() -> Self {
        Self {
            available: available(),
            total: AtomicUsize::new(0),
            moving: AtomicUsize::new(0),
            leaving: AtomicUsize::new(0),
            evicted: AtomicU64::new(0),
            evictions: metrics::counter!("raft_proxy_evicted_clients_total"),
            level: metrics::gauge!("raft_proxy_client_memory_bytes"),
            bound: metrics::gauge!("raft_proxy_client_memory_limit_bytes"),
            turn: Mutex::default(),
            quiet: LogLimiter::new(EVICTIONS_EVERY),
        }
    }
}

impl ClientMemory {
    /// The total memory that clients have reported.
    pub(crate) fn total(&self) -> usize {
        self.total.load(Relaxed)
    }

    /// How many clients were closed to stay within the bound.
    pub(crate) fn evicted(&self) -> u64 {
        self.evicted.load(Relaxed)
    }

    /// Resets the count of evicted clients.
    pub(crate) fn reset_evicted(&self) {
        self.evicted.store(0, Relaxed);
    }

    /// Resolves a limit to bytes; `usize::MAX` if unlimited.
    pub(crate) fn bytes(&self, bound: MemoryBound) -> usize {
        bound.bytes(self.available).map_or(usize::MAX, |bytes| MIN_LIMIT.max(bytes as usize))
    }

    /// Records a connection's usage, and returns whether the total grew. `moving` means that its commands are running
    /// or the client is reading replies.
    pub(crate) fn count(&self, client: &Client, holdings: &MemoryUsage, moving: bool) -> bool {
        let usage = &client.usage;
        usage.show(holdings);
        client.keep_within_output_limit(usage.unsent());
        let before = usage.counted.load(Relaxed);
        let mut counted = before;
        if holdings.total().abs_diff(before) >= STEP {
            counted = holdings.total();
            usage.counted.store(counted, Relaxed);
            self.total.fetch_add(counted.wrapping_sub(before), Relaxed);
        }
        let moved = usage.moving.load(Relaxed);
        let moves = if moving && counted >= LARGE { counted } else { 0 };
        if moves != moved {
            usage.moving.store(moves, Relaxed);
            self.moving.fetch_add(moves.wrapping_sub(moved), Relaxed);
        }
        counted > before
    }

    /// Removes a connection from the totals.
    pub(crate) fn forget(&self, client: &Client) {
        for (sum, part) in [
            (&self.total, &client.usage.counted),
            (&self.moving, &client.usage.moving),
            (&self.leaving, &client.usage.leaving),
        ] {
            sum.fetch_sub(part.swap(0, Relaxed), Relaxed);
        }
    }

    /// Updates the metrics. A limit of 0 means unlimited.
    pub(crate) fn publish(&self, bound: MemoryBound) {
        self.level.set(self.total() as f64);
        let bound = Some(self.bytes(bound)).filter(|bytes| *bytes != usize::MAX);
        self.bound.set(bound.unwrap_or(0) as f64);
    }

    /// Whether the total exceeds `bound`, excluding clients that are being evicted.
    pub(crate) fn exceeds(&self, bound: usize) -> bool {
        self.total().saturating_sub(self.leaving.load(Relaxed)) > bound
    }

    /// Whether reading from this client must pause, because it is large and the total exceeds `bound`.
    pub(crate) fn holds_back(&self, client: &Client, bound: usize) -> bool {
        client.usage.is_large() && self.exceeds(bound) && !client.usage.no_evict.load(Relaxed)
    }

    /// Evicts clients until the total is within `bound`. Clients that make progress are neither counted nor evicted.
    pub(crate) fn keep_within(&self, bound: usize, clients: &DashMap<u64, Arc<Client>>) {
        let resting = || {
            let others = self.moving.load(Relaxed) + self.leaving.load(Relaxed);
            self.total().saturating_sub(others)
        };
        if resting() <= bound {
            return;
        }
        let Ok(_turn) = self.turn.try_lock() else { return };
        while resting() > bound {
            let Some(client) = largest(clients) else { return };
            self.evict(&client, bound, "total client memory exceeds");
        }
    }

    /// Evicts the client that has left a large output unread for longest, once that is too long. Returns whether such a
    /// client is being closed.
    pub(super) fn evict_stalled(
        &self,
        bound: usize,
        clients: &DashMap<u64, Arc<Client>>,
        now: Instant,
    ) -> bool {
        let stalled = clients.iter().filter_map(|entry| {
            let stalled = stalled_for(entry.value(), now).filter(|stalled| *stalled >= STALL_TIMEOUT)?;
            Some((stalled, Arc::clone(entry.value())))
        });
        let Some((_, client)) = stalled.max_by_key(|(stalled, client)| (*stalled, client.id)) else {
            return false;
        };
        if client.directive() != Directive::Close {
            self.evict(&client, bound, "it does not read its replies, and others wait for memory within");
        }
        true
    }

    fn evict(&self, client: &Client, bound: usize, reason: &str) {
        let bytes = client.usage.counted.load(Relaxed);
        self.leaving.fetch_add(bytes.wrapping_sub(client.usage.leaving.swap(bytes, Relaxed)), Relaxed);
        client.ask(Directive::Close);
        self.evicted.fetch_add(1, Relaxed);
        self.evictions.increment(1);
        if let Some(untold) = self.quiet.line() {
            let (client, address, all) = (client.id, client.address, self.total());
            tracing::warn!(client, %address, bytes, all, bound, untold, "a client was disconnected: {reason} limits.max_client_memory");
        }
    }
}

/// The evictable client that uses the most memory.
fn largest(clients: &DashMap<u64, Arc<Client>>) -> Option<Arc<Client>> {
    let mut found: Option<(usize, Arc<Client>)> = None;
    for entry in clients {
        let usage = &entry.value().usage;
        let bytes = usage.counted.load(Relaxed);
        let stays = usage.moving.load(Relaxed) > 0
            || usage.leaving.load(Relaxed) > 0
            || usage.no_evict.load(Relaxed)
            || bytes == 0;
        if !stays && found.as_ref().is_none_or(|(most, _)| bytes > *most) {
            found = Some((bytes, Arc::clone(entry.value())));
        }
    }
    found.map(|(_, client)| client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentage_limit_is_relative_to_available_memory() {
        let memory = ClientMemory { available: 1_000_000, ..ClientMemory::default() };
        assert_eq!(memory.bytes(MemoryBound::Percent(25)), 250_000);
        assert_eq!(memory.bytes(MemoryBound::Bytes(700_000)), 700_000);
        assert_eq!(memory.bytes(MemoryBound::Bytes(7)), MIN_LIMIT);
        assert_eq!(memory.bytes(MemoryBound::Unbounded), usize::MAX);
    }

    #[test]
    fn limit_is_raised_to_the_minimum() {
        for n in MIN_LIMIT - 1..=MIN_LIMIT + 1 {
            assert_eq!(ClientMemory::default().bytes(MemoryBound::Bytes(n as u64)), n.max(MIN_LIMIT));
        }
    }
}
