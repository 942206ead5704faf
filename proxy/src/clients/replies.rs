//! Admits large replies to the [client memory](super::memory) before they are built.
//!
//! A command [reserves](crate::shared::account) what it needs. Once its reply is encoded, the connection's output counts
//! instead, until it is sent. A reservation is granted in three cases:
//!
//! * It fits within the limit, and no earlier one waits.
//! * It is large, no earlier one waits, and the other large replies take at most a [share](SHARES) of the limit. So
//!   one that exceeds the limit runs alone.
//! * It is [small](SMALL), and the other small replies take at most such a share. So these do not wait for large ones.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::client::Client;
use super::usage::LARGE;

/// The most that a small reply takes, together with its connection's output.
const SMALL: usize = 1 << 20;
/// The limit is divided by this to give a share.
const SHARES: usize = 8;
/// A client that reads nothing of a large output for this long is evicted, if others wait.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a waiting command looks for such clients.
const CHECK_EVERY: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Totals {
    /// Reservations, which the client memory does not count.
    reserved: usize,
    /// Reservations and outputs, by their size.
    small: usize,
    large: usize,
    /// The commands in the queue.
    waiting: usize,
}

impl Totals {
    fn class(&mut self, bytes: usize) -> &mut usize {
        if bytes <= SMALL { &mut self.small } else { &mut self.large }
    }

    fn resize(&mut self, from: usize, to: usize) {
        *self.class(from) -= from;
        *self.class(to) += to;
    }
}

/// The limit of the client memory, and how much of it is in use.
#[derive(Clone, Copy)]
pub(super) struct Level {
    pub(super) total: usize,
    pub(super) bound: usize,
}

/// The large replies of all clients, and the commands that wait for them to be sent.
#[derive(Default)]
pub(crate) struct Replies {
    totals: Mutex<Totals>,
    /// Held by the command that has waited longest.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
}

/// Counts a command as waiting until it is dropped.
struct Waiting<'a>(&'a Replies);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.totals().waiting -= 1;
    }
}

impl Replies {
    fn totals(&self) -> MutexGuard<'_, Totals> {
        self.totals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the memory of a connection's output. `has_moved` means that the client has read, or has been given more.
    pub(crate) fn count(&self, client: &Client, bytes: usize, has_moved: bool) {
        let usage = &client.usage;
        // These are never evicted here, so nothing may wait for them.
        let is_exempt = || client.is_replica() || usage.no_evict.load(Relaxed);
        let (before, bytes) =
            (usage.output.load(Relaxed), if bytes <= LARGE || is_exempt() { 0 } else { bytes });
        if before == 0 && bytes == 0 {
            return;
        }
        if has_moved || before == 0 {
            usage.moved_ms.store(client.connected().elapsed().as_millis() as u64, Relaxed);
        }
        if bytes != before {
            usage.output.store(bytes, Relaxed);
            self.totals().resize(before, bytes);
            self.freed.notify_waiters();
        }
    }

    /// Grows a reservation if that needs no wait.
    pub(super) fn grow(&self, client: &Client, from: usize, to: usize, level: Level) -> bool {
        // A large reservation has had its turn.
        self.grant(client, from, to, level, from > SMALL)
    }

    fn grant(&self, client: &Client, from: usize, to: usize, level: Level, has_turn: bool) -> bool {
        let (mut totals, share) = (self.totals(), level.bound / SHARES);
        totals.resize(from, 0);
        let reserved = totals.reserved - from + to;
        let is_next = has_turn || totals.waiting == 0;
        let is_granted = is_next && level.total + reserved <= level.bound
            || if to + client.usage.output.load(Relaxed) <= SMALL {
                totals.small <= share
            } else {
                is_next && to > SMALL && totals.large <= share
            };
        totals.resize(0, if is_granted { to } else { from });
        if is_granted {
            totals.reserved = reserved;
        }
        is_granted
    }

    /// What large replies leave of one share of the limit. It is 0 while a command waits.
    pub(crate) fn idle(&self, bound: usize) -> usize {
        let totals = self.totals();
        if totals.waiting > 0 { 0 } else { (bound / SHARES).saturating_sub(totals.small + totals.large) }
    }

    /// Ends a reservation.
    pub(crate) fn release(&self, bytes: usize) {
        let mut totals = self.totals();
        totals.resize(bytes, 0);
        totals.reserved -= bytes;
        drop(totals);
        self.freed.notify_waiters();
    }

    /// Waits in order of arrival until `bytes` are reserved. `evict` closes a stalled client, and returns whether
    /// one is being closed.
    pub(super) async fn reserve(
        &self,
        client: &Client,
        bytes: usize,
        level: impl Fn() -> Level,
        evict: impl Fn() -> bool,
    ) {
        if self.grow(client, 0, bytes, level()) {
            return;
        }
        self.totals().waiting += 1;
        let _waiting = Waiting(self);
        let _turn = self.queue.lock().await;
        let mut next_check = Instant::now();
        loop {
            let freed = self.freed.notified();
            if self.grant(client, 0, bytes, level(), true) {
                return;
            }
            if Instant::now() >= next_check && !evict() {
                next_check = Instant::now() + CHECK_EVERY;
            }
            let _ = tokio::time::timeout(CHECK_EVERY, freed).await;
        }
    }
}

/// For how long the client has read nothing of a large output; none if it has no such output.
pub(super) fn stalled_for(client: &Client, now: Instant) -> Option<Duration> {
    let moved = client.connected() + Duration::from_millis(client.usage.moved_ms.load(Relaxed));
    let is_stalled = client.usage.output.load(Relaxed) > 0 && !client.usage.is_busy.load(Relaxed);
    is_stalled.then(|| now.saturating_duration_since(moved))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt;

    use super::*;

    const BOUND: usize = 64 * SMALL;
    const SHARE: usize = BOUND / SHARES;
    const EMPTY: Level = Level { total: 0, bound: BOUND };
    const FULL: Level = Level { total: BOUND, bound: BOUND };

    fn client() -> Client {
        let address = ([127, 0, 0, 1], 1).into();
        Client::new(1, (address, address), -1, Arc::default())
    }

    #[test]
    fn reservations_and_client_memory_share_the_limit() {
        for n in BOUND / 4 - 1..=BOUND / 4 + 1 {
            let (replies, level) = (Replies::default(), Level { total: BOUND / 2, ..EMPTY });
            assert!(replies.grow(&client(), 0, BOUND / 4, level));
            assert_eq!(replies.grow(&client(), 0, n, level), n <= BOUND / 4);
        }
    }

    #[test]
    fn a_read_exceeds_the_limit_only_beside_few_large_replies() {
        for n in SHARE - 1..=SHARE + 1 {
            let replies = Replies::default();
            replies.count(&client(), n, true);
            assert_eq!(replies.grow(&client(), 0, 2 * BOUND, EMPTY), n <= SHARE);
            assert!(!replies.grow(&client(), 0, 2 * BOUND, EMPTY));
        }
    }

    #[test]
    fn small_reads_pass_large_ones_within_their_share() {
        let (replies, sending) = (Replies::default(), client());
        assert!(replies.grow(&client(), 0, 2 * BOUND, EMPTY));
        assert!(!replies.grow(&client(), 0, SMALL + 1, FULL));
        replies.count(&sending, SMALL, true);
        assert!(!replies.grow(&sending, 0, 1, FULL));
        let granted = (0..100).filter(|_| replies.grow(&client(), 0, SMALL, FULL)).count();
        assert_eq!(granted, SHARE / SMALL);
    }

    #[tokio::test]
    async fn reads_wait_in_order_and_a_cancelled_one_leaves_the_queue() {
        let (replies, client) = (Replies::default(), client());
        let reserve = |bytes| Box::pin(replies.reserve(&client, bytes, || EMPTY, || false));
        assert!(replies.grow(&client, 0, BOUND / 2, EMPTY));
        let (mut first, mut second) = (reserve(BOUND), reserve(2 * SMALL));
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        assert!(replies.grow(&client, BOUND / 2, BOUND, EMPTY));
        replies.release(BOUND);
        assert!((&mut second).now_or_never().is_none() && first.now_or_never().is_some());
        assert!(second.now_or_never().is_none());
        replies.release(BOUND);
        assert!(replies.grow(&client, 0, BOUND, EMPTY));
    }
}
