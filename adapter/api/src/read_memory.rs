//! Reserves the memory of a client's read, before the read allocates it.
//!
//! A read runs with a [`Reservation`], which grows as the meter and the storage report what they need. If the [`Pool`]
//! refuses, the read is abandoned and frees everything. So nothing ever waits for memory while it holds some.
//!
//! The functions here do nothing outside [`Reservation::run`]. Applying the log must never run inside it.

use std::cell::RefCell;
use std::pin::pin;
use std::sync::Arc;

use crate::error::{Outcome, Stop};
use crate::usage::MEMORY_EXCEEDED;

/// The memory that reads share.
pub trait Pool: Send + Sync {
    /// Grows a reservation, or returns false. Must not block.
    fn grow(&self, from: usize, to: usize) -> bool;

    /// Ends a reservation.
    fn release(&self, bytes: usize);
}

/// The memory of one read. Dropping it returns the memory to the pool.
pub struct Reservation {
    pool: Arc<dyn Pool>,
    /// A read that needs no more than this does not ask the pool.
    allowance: usize,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.pool.release(self.bytes);
        }
    }
}

/// A pool that grants nothing. It keeps what it wraps until its last reservation ends.
struct Fixed<T>(T);

impl<T: Send + Sync> Pool for Fixed<T> {
    fn grow(&self, _: usize, _: usize) -> bool {
        false
    }

    fn release(&self, _: usize) {}
}

/// A read was abandoned. It should run again once this many bytes are reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refused(pub usize);

impl Reservation {
    /// Takes over `bytes` that the pool has granted.
    pub fn new(pool: Arc<dyn Pool>, allowance: usize, bytes: usize) -> Self {
        Self { pool, allowance, bytes }
    }

    /// For a read within the [`covered`] bytes of another node.
    pub fn fixed(bytes: usize) -> Self {
        Self::new(Arc::new(Fixed(())), bytes, 0)
    }

    /// Reservations for several replies, which together keep this one until the last of them ends.
    pub fn shares(self) -> impl Iterator<Item = Self> {
        let (bytes, pool) = (self.bytes, Arc::new(Fixed(self)));
        std::iter::repeat_with(move || Self::new(Arc::clone(&pool) as _, 0, bytes))
    }

    /// The bytes that it holds of the pool.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Runs a read. Returns its result, and the reservation that covers it.
    pub async fn run<T>(self, read: impl Future<Output = T>) -> Result<(T, Self), Refused> {
        let began_with = self.bytes.max(self.allowance);
        let running = Running { reservation: self, began_with, kept: 0, held: 0, fetched: 0, refused: None };
        let mut scope = pin!(RUNNING.scope(RefCell::new(running), read));
        let result = scope.as_mut().await;
        match scope.take_value().map(RefCell::into_inner) {
            Some(Running { reservation, refused: None, .. }) => Ok((result, reservation)),
            running => Err(running.and_then(|running| running.refused).unwrap_or(Refused(0))),
        }
    }
}

struct Running {
    reservation: Reservation,
    /// The bytes that were covered when this run began.
    began_with: usize,
    /// The replies of the transaction's earlier commands.
    kept: u64,
    /// The peak of the current command.
    held: u64,
    fetched: u64,
    refused: Option<Refused>,
}

tokio::task_local! {
    static RUNNING: RefCell<Running>;
}

impl Running {
    /// Whether the reservation covers the read, and `extra` bytes that the command is about to hold.
    fn covers(&mut self, extra: u64) -> bool {
        // A reply exists twice while it is encoded.
        let reply = self.kept.saturating_add(self.held).saturating_add(extra).saturating_mul(2);
        // No allocation is that large, and sums of reservations must not overflow.
        let needed = reply.saturating_add(self.fetched).min(usize::MAX as u64 >> 24) as usize;
        let Reservation { pool, allowance, bytes } = &mut self.reservation;
        if self.refused.is_none() && needed > *allowance.max(bytes) {
            let stepped = needed + needed / 8;
            if pool.grow(*bytes, stepped) {
                *bytes = stepped;
            } else {
                // Doubling keeps the work of all abandoned runs linear. The first asks for no more than it needs,
                // because its wait may evict clients.
                self.refused = Some(Refused(stepped.max(self.began_with.saturating_mul(2))));
            }
        }
        self.refused.is_none()
    }
}

#[inline]
fn report(extra: u64, update: impl FnOnce(&mut Running)) -> Outcome<()> {
    let is_covered = RUNNING.try_with(|running| {
        let running = &mut *running.borrow_mut();
        update(running);
        running.covers(extra)
    });
    // No client sees this error, because the result of an abandoned read is discarded.
    if is_covered.unwrap_or(true) { Ok(()) } else { Err(Stop::text(MEMORY_EXCEEDED)) }
}

/// A command starts, after others of its transaction whose replies take `kept` bytes.
#[inline]
pub fn begin_command(kept: u64) -> Outcome<()> {
    report(0, |running| (running.kept, running.held) = (kept, 0))
}

/// The command holds this many bytes in all.
#[inline]
pub fn hold(bytes: u64) -> Outcome<()> {
    report(0, |running| running.held = bytes)
}

/// The storage is about to build a value of this size for the command.
#[inline]
pub fn prepare(bytes: u64) -> Outcome<()> {
    report(bytes, |_| {})
}

/// The values from another process are about to take this many bytes in all.
pub fn fetch(bytes: u64) -> Outcome<()> {
    report(0, |running| running.fetched = bytes)
}

/// The bytes that the read may take without asking the pool.
pub fn covered() -> usize {
    let of = |it: &Reservation| it.bytes.max(it.allowance);
    RUNNING.try_with(|running| of(&running.borrow().reservation)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use super::*;

    const ALLOWANCE: usize = 100;

    /// Grants up to 900 bytes, which covers a need of 800.
    #[derive(Default)]
    struct Small(AtomicUsize);

    impl Pool for Small {
        fn grow(&self, from: usize, to: usize) -> bool {
            (to <= 900).then(|| self.0.fetch_add(to - from, Relaxed)).is_some()
        }

        fn release(&self, bytes: usize) {
            self.0.fetch_sub(bytes, Relaxed);
        }
    }

    async fn reserved(read: impl FnOnce() -> Outcome<()>) -> Result<usize, Refused> {
        let pool = Arc::new(Small::default());
        let ran = Reservation::new(Arc::clone(&pool) as _, ALLOWANCE, 0).run(async { read().is_ok() }).await;
        let bytes = ran.map(|(is_ok, reservation)| {
            assert!(is_ok && reservation.bytes() == pool.0.load(Relaxed));
            reservation.bytes()
        });
        assert_eq!(pool.0.load(Relaxed), 0);
        bytes
    }

    #[tokio::test]
    async fn a_read_reserves_beyond_its_allowance_until_the_pool_refuses() {
        for (bytes, expected) in [(100, Ok(0)), (101, Ok(113)), (800, Ok(900)), (801, Err(Refused(901)))] {
            assert_eq!(reserved(|| fetch(bytes)).await, expected);
        }
    }

    #[tokio::test]
    async fn each_further_run_at_least_doubles_the_reservation() {
        for (bytes, expected) in [(1001, 2000), (1778, 2000), (1779, 2001)] {
            let reservation = Reservation::new(Arc::new(Small(1000.into())), ALLOWANCE, 1000);
            assert_eq!(reservation.run(async { fetch(bytes) }).await.err(), Some(Refused(expected)));
        }
    }

    #[test]
    fn a_reservation_lasts_as_long_as_its_last_share() {
        let pool = Arc::new(Small(10.into()));
        let mut shares = Vec::from_iter(Reservation::new(Arc::clone(&pool) as _, 0, 10).shares().take(2));
        let left = [(); 2].map(|()| {
            shares.pop();
            pool.0.load(Relaxed)
        });
        assert_eq!(left, [10, 0]);
    }

    #[tokio::test]
    async fn the_parts_of_a_read_add_up_and_a_refusal_lasts() {
        for (last, expected) in [(100, Ok(900)), (101, Err(Refused(902)))] {
            let read = || {
                begin_command(100).and(hold(100)).and(fetch(200))?;
                let _ = prepare(last);
                begin_command(0)
            };
            assert_eq!(reserved(read).await, expected);
        }
        assert!(hold(u64::MAX).is_ok());
    }
}
