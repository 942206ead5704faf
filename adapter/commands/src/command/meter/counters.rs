//! The usage of one command, or of one script with all its calls.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::usage::{DISK_EXCEEDED, MEMORY_EXCEEDED, Measured, REPLY_EXCEEDED, Usage, WORK_EXCEEDED};

/// A smaller row is charged each time that it is written.
const MIN_TRACKED_ROW: u64 = 256;
/// So are the first rows, up to this size in total, so that short commands need no table.
const UNTRACKED_BYTES: u64 = 256 << 10;

/// Measuring a collection takes time, so the first ones of an entry are free.
pub(super) const UNMEASURED_KEYS: u64 = 256;

/// A script's commands may take one step for this many instructions of its limit. The default limits of scripts and of
/// commands then allow the same work.
const INSTRUCTIONS_PER_STEP: u64 = 4;

/// This much of each reply does not count for the reply limit, so that a long pipeline of short ones needs no reservation.
const FREE_REPLY_BYTES: u64 = 512;

/// A read that holds no more is within every connection's allowance, so it need not ask for memory at each element.
const UNREPORTED_BYTES: u64 = 4096;

/// The memory of a reply. Short elements take several times their size on the wire.
fn memory_of(reply: &Reply) -> u64 {
    const SLOT: u64 = 48;
    SLOT + match reply {
        Reply::Array(items) | Reply::Set(items) => items.iter().map(memory_of).sum(),
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Lists(pairs) => {
            pairs.iter().map(|(name, value)| memory_of(name) + memory_of(value)).sum()
        }
        other => other.size() as u64,
    }
}

/// What earlier writes of an entry mean for the price of later ones.
#[derive(Debug, Default)]
pub(in crate::command) struct Written {
    total: u64,
    /// The calls that have changed an existing hash, set or sorted set.
    pub(super) collections: u64,
    /// Those of them in the entry that `collections` leaves out.
    pub(super) earlier_collections: u64,
    /// The size that each large row has been charged for, by the hash of its name. Even an empty map is slow to drop.
    rows: Option<BTreeMap<u64, u64>>,
    /// A database was flushed, after which a storage may be unable to spill.
    pub(super) has_flushed: bool,
}

impl Written {
    /// The state for a run that may be repeated or abandoned. It is charged again for the rows of earlier ones.
    pub(super) fn without_rows(&self) -> Self {
        let earlier_collections = self.earlier_collections + self.collections;
        Self { earlier_collections, has_flushed: self.has_flushed, ..Self::default() }
    }

    /// Whether the entry has changed so few collections that their records are free.
    pub(super) fn has_few_collections(&self) -> bool {
        self.earlier_collections + self.collections <= UNMEASURED_KEYS
    }

    /// The part of a row's size that has not been charged yet. A row that is overwritten takes its memory only once.
    pub(super) fn growth(&mut self, row: impl FnOnce() -> u64, size: u64) -> u64 {
        self.total += size;
        if size < MIN_TRACKED_ROW || self.total <= UNTRACKED_BYTES {
            return size;
        }
        let charged = self.rows.get_or_insert_default().entry(row()).or_default();
        size.saturating_sub(std::mem::replace(charged, size.max(*charged)))
    }

    /// The size that a row has been charged for.
    pub(super) fn charged(&self, row: u64) -> u64 {
        self.rows.as_ref().and_then(|rows| rows.get(&row)).copied().unwrap_or(0)
    }

    /// Forgets the rows, because their names may now denote others.
    pub(super) fn forget_rows(&mut self) {
        self.rows = None;
    }
}

/// Counts resources against limits. Once one is exceeded, every further charge fails.
#[derive(Debug, Default)]
pub(in crate::command) struct Meter {
    limits: Usage,
    /// The part of the limits that the command's arguments have paid for.
    pub(super) allowance: Usage,
    /// The work that a script's own limit allows; `None` for a command.
    script_work: Option<u64>,
    /// The command is one of a transaction.
    pub(super) is_in_transaction: bool,
    /// What is left of the scope's reply limit, if it has one.
    pub(super) reply_limit: Option<u64>,
    reply: Cell<u64>,
    /// Memory that stays in use until the commit.
    kept: Cell<u64>,
    /// Memory that is freed when the running call ends.
    held: Cell<u64>,
    peak: Cell<u64>,
    work: Cell<u64>,
    disk: Cell<u64>,
    exceeded: Cell<Option<&'static str>>,
    pub(super) written: RefCell<Written>,
}

impl Meter {
    pub(super) fn new(left: Usage, allowance: Usage, written: Written) -> Self {
        Self { limits: left.saturating_add(allowance), allowance, written: written.into(), ..Self::default() }
    }

    /// Makes this the meter of a script whose limit is this many instructions.
    pub(in crate::command) fn for_script(mut self, instructions: u64) -> Self {
        let work = (instructions / INSTRUCTIONS_PER_STEP).saturating_add(self.allowance.work);
        (self.limits.work, self.script_work) = (self.limits.work.min(work), Some(work));
        self
    }

    pub(super) fn is_for_script(&self) -> bool {
        self.script_work.is_some()
    }

    /// Whether a script's commands have done more work than its own limit allows.
    pub(in crate::command) fn is_over_script_limit(&self) -> bool {
        self.script_work.is_some_and(|limit| self.work.get() > limit)
    }

    /// Fails if a limit has been exceeded.
    #[inline]
    pub(in crate::command) fn check(&self) -> Outcome<()> {
        self.exceeded.get().map_or(Ok(()), |text| Err(Stop::text(text)))
    }

    #[inline]
    fn add(&self, counter: &Cell<u64>, amount: u64, limit: u64, error: &'static str) -> Outcome<()> {
        self.check()?;
        counter.set(counter.get().saturating_add(amount));
        if counter.get() <= limit {
            return Ok(());
        }
        self.exceeded.set(Some(error));
        Err(Stop::text(error))
    }

    /// Charges steps of work.
    #[inline]
    pub(super) fn work(&self, steps: u64) -> Outcome<()> {
        self.add(&self.work, steps, self.limits.work, WORK_EXCEEDED)
    }

    /// Charges memory until the end of the call.
    #[inline]
    pub(super) fn hold(&self, bytes: u64) -> Outcome<()> {
        self.add(&self.held, bytes, self.limits.memory.saturating_sub(self.kept.get()), MEMORY_EXCEEDED)?;
        let total = self.kept.get().saturating_add(self.held.get());
        if total <= self.peak.get() {
            return Ok(());
        }
        self.peak.set(total);
        if total <= UNREPORTED_BYTES {
            return Ok(());
        }
        adapter_api::read_memory::hold(total).inspect_err(|_| self.exceeded.set(Some(MEMORY_EXCEEDED)))
    }

    pub(super) fn release(&self, bytes: u64) {
        self.held.set(self.held.get().saturating_sub(bytes));
    }

    /// Charges memory until the commit.
    #[inline]
    pub(super) fn keep(&self, bytes: u64) -> Outcome<()> {
        self.hold(bytes)?;
        self.release(bytes);
        self.kept.set(self.kept.get().saturating_add(bytes));
        Ok(())
    }

    /// Charges a reply that stays in memory until the commit.
    pub(in crate::command) fn keep_reply(&self, reply: &Reply) -> Outcome<()> {
        let bytes = memory_of(reply);
        self.keep(bytes)?;
        let limit = self.reply_limit.unwrap_or(u64::MAX);
        self.add(&self.reply, bytes.saturating_sub(FREE_REPLY_BYTES), limit, REPLY_EXCEEDED)
    }

    /// Charges disk space.
    pub(super) fn store(&self, bytes: u64) -> Outcome<()> {
        self.add(&self.disk, bytes, self.limits.disk, DISK_EXCEEDED)
    }

    /// What may still be charged.
    pub(super) fn left(&self) -> Usage {
        let memory = self.kept.get().saturating_add(self.held.get());
        self.limits.saturating_sub(Usage::new(memory, self.work.get(), self.disk.get()))
    }

    /// Ends a call, and charges its reply in place of its reads. A script drops the reply; a client's `is_kept`.
    pub(in crate::command) fn end_call(&self, outcome: Outcome<Reply>, is_kept: bool) -> Outcome<Reply> {
        self.held.set(0);
        match &outcome {
            Ok(reply) if is_kept => self.keep_reply(reply)?,
            Ok(reply) => self.hold(memory_of(reply))?,
            Err(Stop::Error(_)) => self.check()?,
            Err(Stop::Pending | Stop::Storage(_)) => {}
        }
        self.held.set(0);
        outcome
    }

    pub(in crate::command) fn measured(&self) -> Measured {
        let kept = Usage::new(self.kept.get(), self.work.get(), self.disk.get());
        Measured { kept, peak_memory: self.peak.get(), reply: self.reply.get() }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use adapter_api::read_memory::Reservation;

    use super::*;

    #[test]
    fn each_limit_admits_exactly_its_amount_and_a_failure_lasts() {
        type Charge = fn(&Meter, u64) -> Outcome<()>;
        for charge in [Meter::hold as Charge, Meter::keep, Meter::work, Meter::store] {
            let meter = Meter::new(Usage::new(7, 7, 7), Usage::new(3, 3, 3), Written::default());
            assert_eq!([9, 1, 1].map(|amount| charge(&meter, amount).is_ok()), [true, true, false]);
            meter.release(11);
            assert!(meter.hold(0).is_err());
        }
    }

    #[test]
    fn only_the_part_of_a_reply_beyond_its_free_bytes_counts_for_the_reply_limit() {
        let empty = memory_of(&Reply::bulk(b""));
        for (counted, fits) in [(7, true), (8, false)] {
            let mut meter = Meter::new(Usage::IMPLIED_LIMITS, Usage::default(), Written::default());
            meter.reply_limit = Some(7);
            let reply = Reply::bulk(&vec![0; (FREE_REPLY_BYTES + counted - empty) as usize]);
            assert_eq!((meter.keep_reply(&reply).is_ok(), meter.measured().reply), (fits, counted));
        }
    }

    #[test]
    fn a_script_has_the_lower_of_its_own_limit_and_that_of_a_command() {
        for (steps, most, is_own) in [(6, 9, true), (7, 10, true), (8, 10, false)] {
            let meter = Meter::new(Usage::new(7, 7, 7), Usage::new(3, 3, 3), Written::default())
                .for_script(steps * INSTRUCTIONS_PER_STEP);
            assert!(meter.work(most).is_ok() && !meter.is_over_script_limit());
            assert_eq!((meter.work(1).is_err(), meter.is_over_script_limit()), (true, is_own));
        }
    }

    #[test]
    fn the_default_limit_of_a_script_allows_the_work_of_a_command() {
        assert_eq!(
            script::Limits::default().instructions / INSTRUCTIONS_PER_STEP,
            Usage::IMPLIED_LIMITS.work
        );
    }

    #[test]
    fn a_read_asks_for_memory_only_above_the_unreported_size() {
        for bytes in UNREPORTED_BYTES - 1..=UNREPORTED_BYTES + 1 {
            let meter = Meter::new(Usage::IMPLIED_LIMITS, Usage::default(), Written::default());
            let read = pin!(Reservation::fixed(0).run(async { meter.hold(bytes).is_ok() }));
            let Poll::Ready(ran) = read.poll(&mut Context::from_waker(Waker::noop())) else { unreachable!() };
            assert_eq!(ran.is_ok_and(|(is_held, _)| is_held), bytes <= UNREPORTED_BYTES);
        }
    }

    #[test]
    fn an_overwritten_row_is_charged_once_beyond_both_thresholds() {
        let mut written = Written::default();
        let half = UNTRACKED_BYTES / 2;
        assert_eq!(
            [half, half, half, half, half + 1].map(|size| written.growth(|| 1, size)),
            [half, half, half, 0, 1]
        );
        let sizes = [MIN_TRACKED_ROW - 1, MIN_TRACKED_ROW];
        assert_eq!(sizes.map(|size| written.growth(|| 1, size)), [MIN_TRACKED_ROW - 1, 0]);
    }
}
