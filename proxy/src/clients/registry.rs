//! The registry of open connections, for `CLIENT LIST`, `CLIENT KILL`, client limits and shutdown.

use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use conf::Live;
use dashmap::DashMap;

use super::client::{Client, Directive};
use super::memory::ClientMemory;
use super::output_limits::OutputLimits;
use super::replies::{Level, Replies};

/// All connections.
#[derive(Default)]
pub(crate) struct Clients {
    by_id: DashMap<u64, Arc<Client>>,
    last_id: AtomicU64,
    output_limits: Arc<OutputLimits>,
    /// The total memory usage of all clients.
    pub(crate) memory: ClientMemory,
    /// The part of it that large replies take, or have reserved.
    pub(crate) replies: Replies,
}

impl Clients {
    /// Creates an empty registry with the output limits of `config`.
    pub(crate) fn new(config: Live) -> Self {
        Self { output_limits: Arc::new(OutputLimits::new(config)), ..Self::default() }
    }

    /// The number of clients closed for exceeding an output limit.
    pub(crate) fn closed_for_output(&self) -> u64 {
        self.output_limits.closed()
    }

    /// Resets the eviction and output limit counters.
    pub(crate) fn reset_closed(&self) {
        self.memory.reset_evicted();
        self.output_limits.reset_closed();
    }

    /// Adds a connection, with its file descriptor.
    pub(crate) fn add(&self, address: SocketAddr, local: SocketAddr, fd: RawFd) -> Arc<Client> {
        let id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let client = Arc::new(Client::new(id, (address, local), fd, Arc::clone(&self.output_limits)));
        self.by_id.insert(client.id, Arc::clone(&client));
        client
    }

    /// Removes a connection and subtracts its memory from the total.
    pub(crate) fn remove(&self, client: &Client) {
        self.by_id.remove(&client.id);
        self.memory.forget(client);
        self.replies.count(client, 0, false);
    }

    fn level(&self, bound: usize) -> Level {
        Level { total: self.memory.total(), bound }
    }

    /// Grows a reservation, if that needs no wait.
    pub(crate) fn grow_reservation(&self, client: &Client, from: usize, to: usize, bound: usize) -> bool {
        self.replies.grow(client, from, to, self.level(bound))
    }

    /// Waits until `bytes` are reserved, and evicts stalled clients meanwhile.
    pub(crate) async fn reserve(&self, client: &Client, bytes: usize, bound: impl Fn() -> usize) {
        let evict = || self.memory.evict_stalled(bound(), &self.by_id, Instant::now());
        self.replies.reserve(client, bytes, || self.level(bound()), evict).await;
    }

    /// Evicts the largest clients while the total memory exceeds `bound`.
    pub(crate) fn relieve(&self, bound: usize) {
        self.memory.keep_within(bound, &self.by_id);
    }

    /// The current sizes of the largest input buffer and the largest output buffer.
    pub(crate) fn largest_buffers(&self) -> (usize, usize) {
        self.by_id.iter().fold((0, 0), |(input, output), entry| {
            let holds = entry.value().usage.holdings();
            (input.max(holds.query + holds.query_free), output.max(holds.unsent()))
        })
    }

    /// The number of clients that watch a key.
    pub(crate) fn watching(&self) -> usize {
        self.by_id.iter().filter(|entry| entry.value().shown().watched > 0).count()
    }

    /// The number of clients with a subscription.
    pub(crate) fn subscribers(&self) -> usize {
        self.by_id.iter().filter(|entry| entry.value().is_subscriber()).count()
    }

    /// The number of connected clients.
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The client with this id, if it is still connected.
    pub(crate) fn get(&self, id: u64) -> Option<Arc<Client>> {
        self.by_id.get(&id).map(|client| Arc::clone(client.value()))
    }

    /// All clients, oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<Client>> {
        let mut all: Vec<_> = self.by_id.iter().map(|entry| Arc::clone(entry.value())).collect();
        all.sort_unstable_by_key(|client| client.id);
        all
    }

    /// Sends a directive to every client.
    pub(crate) fn ask_all(&self, directive: Directive) {
        for entry in &self.by_id {
            entry.value().ask(directive);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;
    use std::time::Duration;

    use super::super::memory::STEP;
    use super::super::replies::STALL_TIMEOUT;
    use super::super::usage::{LARGE, MemoryUsage};
    use super::*;

    fn holding(bytes: usize) -> MemoryUsage {
        MemoryUsage { input: bytes, ..MemoryUsage::default() }
    }

    fn client(clients: &Clients, bytes: usize, moving: bool) -> Arc<Client> {
        let address = ([127, 0, 0, 1], 1).into();
        let client = clients.add(address, address, -1);
        clients.memory.count(&client, &holding(bytes), moving);
        client
    }

    #[test]
    fn the_largest_are_closed_until_the_others_are_within_the_bound() {
        let clients = Clients::default();
        let [small, large, largest] = [1 << 20, 2 << 20, 4 << 20].map(|bytes| client(&clients, bytes, false));
        clients.relieve(8 << 20);
        assert_eq!(clients.memory.evicted(), 0);
        clients.relieve(2 << 20);
        assert_eq!(
            [&small, &large, &largest].map(|client| client.directive()),
            [Directive::Serve, Directive::Close, Directive::Close]
        );
        // Memory that is about to be freed causes no further evictions.
        clients.relieve(2 << 20);
        assert_eq!(clients.memory.evicted(), 2);
        for client in [small, large, largest] {
            clients.remove(&client);
        }
        assert_eq!(clients.memory.total(), 0);
        assert!(!clients.memory.exceeds(0));
    }

    #[test]
    fn busy_and_no_evict_clients_are_spared_and_large_clients_are_throttled() {
        let clients = Clients::default();
        let [busy, resting] = [true, false].map(|moving| client(&clients, 8 << 20, moving));
        let exempt = client(&clients, 16 << 20, false);
        exempt.usage.no_evict.store(true, Relaxed);
        let bound = 24 << 20;
        clients.relieve(bound);
        assert_eq!(
            [&busy, &resting, &exempt].map(|client| client.directive()),
            [Directive::Serve, Directive::Close, Directive::Serve]
        );
        let next = client(&clients, LARGE, false);
        assert!(clients.memory.holds_back(&next, bound) && !clients.memory.holds_back(&exempt, bound));
        let small = client(&clients, LARGE / 2, false);
        assert!(!clients.memory.holds_back(&small, bound));
        clients.memory.count(&busy, &MemoryUsage::default(), false);
        assert!(!clients.memory.holds_back(&next, bound));
    }

    #[test]
    fn a_large_output_is_evicted_once_it_has_not_moved_for_too_long() {
        for (bytes, no_evict) in [(LARGE, false), (LARGE + 1, false), (LARGE + 1, true)] {
            let clients = Clients::default();
            let client = client(&clients, bytes, true);
            client.usage.no_evict.store(no_evict, Relaxed);
            clients.replies.count(&client, bytes, true);
            let due = client.connected()
                + STALL_TIMEOUT
                + Duration::from_millis(client.usage.moved_ms.load(Relaxed));
            let evicts = [due - Duration::from_nanos(1), due, due]
                .map(|now| clients.memory.evict_stalled(0, &clients.by_id, now));
            let is_evicted = bytes > LARGE && !no_evict;
            assert_eq!(
                (evicts, clients.memory.evicted()),
                ([false, is_evicted, is_evicted], is_evicted.into())
            );
        }
    }

    #[test]
    fn small_changes_do_not_touch_the_sum() {
        let clients = Clients::default();
        let client = client(&clients, STEP, false);
        let before = clients.memory.total();
        assert!(!clients.memory.count(&client, &holding(STEP + STEP / 2), true));
        assert_eq!(clients.memory.total(), before);
        assert_eq!(client.usage.holdings(), holding(STEP + STEP / 2));
    }

    #[test]
    fn client_is_counted_from_one_step_and_throttled_once_it_is_large() {
        for n in [STEP, LARGE].into_iter().flat_map(|limit| limit - 1..=limit + 1) {
            let clients = Clients::default();
            let client = client(&clients, n - holding(0).total(), false);
            assert_eq!(clients.memory.total(), if n >= STEP { n } else { 0 });
            assert_eq!(clients.memory.holds_back(&client, 0), n >= LARGE, "{n}");
        }
    }
}
