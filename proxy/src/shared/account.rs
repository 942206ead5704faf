//! Reserves the memory of a client's replies in the node's [client memory](crate::clients), before they are built.
//!
//! A read [grows its reservation](adapter::read_memory) as it runs. A write cannot, because every node must decide alike.
//! So it carries its reservation through the log as a [reply limit](Scope::reply_limit). If that is too low, the write is
//! rolled back, and proposed again with a higher one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use adapter::batch::Scope;
use adapter::command::Deferral;
use adapter::read_memory::{Pool, Refused, Reservation};
use adapter::version::WITH_RESERVED_REPLIES;

use super::Shared;
use crate::clients::{Client, LARGE};

/// What a command may take without a reservation: a reply that is not yet [`LARGE`], and its encoding.
pub(crate) const ALLOWANCE: usize = 2 * LARGE;
/// The highest reply limit that is reserved on a guess. Sending more takes longer than a second attempt.
const MAX_GUESS: u64 = 16 << 20;
/// The idle memory is divided by this to give a reply limit, so that much of it remains for other clients.
const IDLE_PARTS: u64 = 16;
/// After a large reply, this many of the client's writes try the same limit first.
const GUESSED_WRITES: u64 = 256;

/// A client's access to the node's client memory.
pub(crate) struct Account {
    pub(crate) shared: Arc<Shared>,
    pub(crate) client: Arc<Client>,
    /// The reply limit that the client has needed last, and the writes that still try it.
    guess: AtomicU64,
    guesses_left: AtomicU64,
}

/// The reply limit of a write, and the memory that covers it.
#[derive(Default)]
pub(crate) struct ReplyMemory {
    pub(crate) limit: Option<u64>,
    pub(crate) reservation: Option<Reservation>,
}

impl Pool for Account {
    fn grow(&self, from: usize, to: usize) -> bool {
        self.shared.clients.grow_reservation(&self.client, from, to, self.shared.client_memory_bound())
    }

    fn release(&self, bytes: usize) {
        self.shared.clients.replies.release(bytes);
    }
}

impl Shared {
    /// Whether a proposal may hold several scopes and any read, because their replies share a limit.
    pub(crate) fn chains_scopes(&self) -> bool {
        self.cluster_version() >= WITH_RESERVED_REPLIES
    }

    /// `limits.max_client_memory` in bytes.
    pub(crate) fn client_memory_bound(&self) -> usize {
        self.clients.memory.bytes(self.config.load().limits.max_client_memory)
    }
}

impl Account {
    pub(crate) fn new(shared: Arc<Shared>, client: Arc<Client>) -> Arc<Self> {
        Arc::new(Self { shared, client, guess: 0.into(), guesses_left: 0.into() })
    }

    fn reservation(self: &Arc<Self>, bytes: usize) -> Reservation {
        Reservation::new(Arc::clone(self) as _, ALLOWANCE, bytes)
    }

    /// The reservation for the first run of a read.
    pub(crate) fn empty(self: &Arc<Self>) -> Reservation {
        self.reservation(0)
    }

    /// Reserves memory if that needs no wait.
    pub(crate) fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        self.grow(0, bytes).then(|| self.reservation(bytes))
    }

    /// Waits for memory. The client must hold no other reservation, and any large output of its own must keep moving.
    pub(crate) async fn reserve(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.shared.clients.reserve(&self.client, bytes, || self.shared.client_memory_bound()).await;
        self.reservation(bytes)
    }

    /// Runs a read, and [waits](Self::reserve) for memory as often as it is refused.
    pub(crate) async fn read<T, F: Future<Output = T>>(
        self: &Arc<Self>,
        read: impl Fn() -> F,
    ) -> (T, Reservation) {
        let mut reservation = self.empty();
        loop {
            match reservation.run(read()).await {
                Ok(ran) => return ran,
                Err(Refused(bytes)) => reservation = self.reserve(bytes).await,
            }
        }
    }

    /// The reply limit that needs no reservation. Before finalization there is none.
    pub(crate) fn free_reply_limit(&self) -> Option<u64> {
        (self.shared.cluster_version() >= WITH_RESERVED_REPLIES).then_some(Scope::MIN_REPLY_LIMIT)
    }

    /// The memory for the first attempt of a write, which does not wait. If its replies `may_be_large`, it takes some of
    /// the memory that is idle, which usually saves a second attempt.
    pub(crate) fn guess_replies(self: &Arc<Self>, may_be_large: bool) -> ReplyMemory {
        let is_recent = self.guesses_left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok();
        let recent = is_recent.then(|| self.guess.load(Relaxed));
        let limit = recent.max(may_be_large.then(|| self.idle_reply_limit()).flatten());
        match limit.and_then(|limit| self.try_reserve(reserved_for(limit))) {
            Some(reservation) => ReplyMemory { limit, reservation: Some(reservation) },
            None => ReplyMemory { limit: self.free_reply_limit(), reservation: None },
        }
    }

    /// The reply limit that a part of the idle memory covers, if it is above the free one.
    fn idle_reply_limit(&self) -> Option<u64> {
        let idle = self.shared.clients.replies.idle(self.shared.client_memory_bound()) as u64;
        let limit = MAX_GUESS.min(1 << (idle / IDLE_PARTS).checked_ilog2()?);
        (limit > self.free_reply_limit()?).then_some(limit)
    }

    /// The limit for the next attempt of the deferred `commands`, if the replies have exceeded the `last` one.
    pub(crate) fn next_reply_limit(
        &self,
        deferral: Deferral,
        commands: usize,
        last: Option<u64>,
    ) -> Option<u64> {
        let bytes = deferral.reply_bytes?;
        // While commands get through, a high limit need not grow.
        let least = if deferral.answered == 0 { bytes } else { last.unwrap_or(0) };
        let limit = Scope::reply_limit_for(bytes.saturating_mul(commands as u64).min(MAX_GUESS).max(least));
        if limit <= MAX_GUESS {
            self.guess.store(limit, Relaxed);
            self.guesses_left.store(GUESSED_WRITES, Relaxed);
        }
        Some(limit)
    }
}

/// The memory that covers a reply limit. A reply exists twice while it is encoded.
pub(crate) fn reserved_for(reply_limit: u64) -> usize {
    usize::try_from(reply_limit.saturating_mul(2)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn first_attempts_share_at_most_an_eighth_of_the_client_memory() {
        let node = Fixture::start().await;
        let account = Account::new(Arc::clone(&node.shared), Arc::clone(&node.client));
        let attempts: Vec<_> = (0..10_000).map(|_| account.guess_replies(true)).collect();
        let reserved = attempts.iter().flat_map(|it| &it.reservation).map(Reservation::bytes).sum::<usize>();
        assert!((1..=node.shared.client_memory_bound() / 8).contains(&reserved), "{reserved}");
        assert!(attempts[0].limit > Some(Scope::MIN_REPLY_LIMIT));
        assert_eq!(attempts[9_999].limit, Some(Scope::MIN_REPLY_LIMIT));
    }

    #[tokio::test]
    async fn a_raised_limit_is_tried_again_for_a_while_unless_it_is_high() {
        let node = Fixture::start().await;
        for (answered, bytes, commands, limit, guessed) in [
            (0, 100_000, 1, 128 << 10, GUESSED_WRITES),
            (0, 100_000, 2, 256 << 10, GUESSED_WRITES),
            (0, 100_000, 1000, MAX_GUESS, GUESSED_WRITES),
            (0, MAX_GUESS + 1, 1000, 2 * MAX_GUESS, 0),
            (1, MAX_GUESS + 1, 1000, MAX_GUESS, GUESSED_WRITES),
        ] {
            let account = Account::new(Arc::clone(&node.shared), Arc::clone(&node.client));
            let deferral = Deferral { answered, reply_bytes: Some(bytes) };
            assert_eq!(
                account.next_reply_limit(deferral, commands, Some(Scope::MIN_REPLY_LIMIT)),
                Some(limit)
            );
            assert!((0..guessed).all(|_| account.guess_replies(false).limit == Some(limit)));
            let usual = account.guess_replies(false);
            assert!(usual.limit == Some(Scope::MIN_REPLY_LIMIT) && usual.reservation.is_none());
        }
    }
}
