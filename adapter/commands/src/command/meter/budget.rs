//! The resources that are left for a command or a transaction, and running commands within them.

use std::sync::atomic::{AtomicU64, Ordering};

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::usage::{MEMORY_EXCEEDED, Measured, Usage, WORK_EXCEEDED};

use super::counters::Written;
use super::writes::PAGE;
use super::{Limited, Meter};
use crate::command::{
    Call, Flags, Group, ReadFn, Spec, WriteFn, arg, entry_budget, legacy, long, shard, transaction,
};

/// Each element costs work in proportion to its key's length, so a command with a longer key is always metered.
const MAX_UNMETERED_KEY: usize = 1024;
/// Each member of a sorted set may rewrite a page, so a command with more arguments is always metered.
const MAX_COUNTED_ARGS: usize = 64;
/// The memory of an argument in a transaction beyond its bytes: its share of a row, a reply and their bookkeeping.
const ARGUMENT: u64 = 160;
/// A short argument is in the entry, in a row and in its commit. A long one can be spilled.
const ARGUMENT_COPIES: u64 = 3;
const UNLIMITED: Usage = Usage::new(u64::MAX, u64::MAX, u64::MAX);

static READ_MEMORY: AtomicU64 = AtomicU64::new(Usage::IMPLIED_LIMITS.memory);
static READ_WORK: AtomicU64 = AtomicU64::new(Usage::IMPLIED_LIMITS.work);

/// Sets the limits of reads outside the log, which run only on this node.
pub fn limit_reads(memory: u64, work: u64) {
    READ_MEMORY.store(memory, Ordering::Relaxed);
    READ_WORK.store(work, Ordering::Relaxed);
}

/// How much of the meter a write needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Metering {
    /// Its cost is bounded by its arguments, or it bounds itself.
    None,
    /// It also rewrites one record or a few pages. That counts for its entry or transaction, but needs no savepoint.
    Counted,
    /// It runs within a budget.
    Full,
}

impl Metering {
    pub(in crate::command) fn of(spec: &Spec, args: &[&[u8]], version: u16) -> Self {
        if is_metered(spec) { Self::of_common(spec, args, version) } else { Self::None }
    }

    /// Like [`Self::of`], but [`Self::Full`] for all other than the common writes.
    pub(in crate::command) fn of_common(spec: &Spec, args: &[&[u8]], version: u16) -> Self {
        let reads =
            |word: &&[u8]| ["get", "ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|it| arg::is(word, it));
        let rewrites = |metering| if legacy::has_free_rewrites(version) { Self::None } else { metering };
        match spec.name {
            "set" if !args[3..].iter().any(reads) => Self::None,
            "setex" | "psetex" | "setnx" | "mset" | "del" | "unlink" | "incr" | "decr" | "incrby"
            | "decrby" => Self::None,
            "zincrby" | "expire" | "pexpire" | "expireat" | "pexpireat" => rewrites(Self::Counted),
            _ if args.get(1).is_none_or(|key| key.len() > MAX_UNMETERED_KEY) => Self::Full,
            "lpush" | "rpush" => Self::None,
            "zadd" | "zrem" if args.len() > MAX_COUNTED_ARGS => rewrites(Self::Full),
            // A speculative run must be charged like a real one, and the record is small beside these arguments.
            "hset" | "hmset" | "hdel" | "sadd" | "srem" if args.len() as u64 >= long::ELEMENTS => Self::None,
            "hset" | "hmset" | "hdel" | "sadd" | "srem" | "zadd" | "zrem" => rewrites(Self::Counted),
            _ => Self::Full,
        }
    }
}

/// Whether a command's primitives are charged. Internal commands bound themselves, and what the commands for scripts
/// and functions read depends on each node's caches.
fn is_metered(spec: &Spec) -> bool {
    spec.group != Group::Scripting
        && (!spec.flags.has(Flags::INTERNAL) || spec.name == crate::command::generic::OWN)
}

/// What a command may use beyond the limits, so that it can always store its own arguments.
fn allowance(args: &[&[u8]]) -> Usage {
    let (count, bytes) = (args.len() as u64, args.iter().map(|arg| arg.len() as u64).sum::<u64>());
    Usage::new(2 * bytes + 256 * count, bytes + 16 * count, 2 * bytes + 32 * count)
}

/// The limits of a command or a transaction, and its usage so far.
#[derive(Debug)]
pub(in crate::command) struct Budget {
    limits: Usage,
    used: Usage,
    written: Written,
    /// Exceeding a limit rolls back all of its commands.
    pub(in crate::command) is_transaction: bool,
    /// The error with which a transaction has exceeded one.
    refusal: Option<Stop>,
    pub(in crate::command) replies: ReplyBudget,
}

/// The replies of a scope, and its [limit](adapter_api::batch::Scope::reply_limit) for them.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::command) struct ReplyBudget {
    limit: Option<u64>,
    used: u64,
}

impl ReplyBudget {
    pub(in crate::command) fn new(limit: Option<u64>) -> Self {
        Self { limit, used: 0 }
    }

    /// The bytes that the replies need, if the last one has exceeded the limit.
    pub(in crate::command) fn shortage(self) -> Option<u64> {
        self.limit.is_some_and(|limit| self.used > limit).then_some(self.used)
    }
}

impl Budget {
    pub(in crate::command) fn new(limits: Usage) -> Self {
        Self {
            limits,
            used: Usage::default(),
            written: Written::default(),
            is_transaction: false,
            refusal: None,
            replies: ReplyBudget::default(),
        }
    }

    /// Exchanges what has been rewritten with the entry's record of it. A flush counts only for its own command.
    pub(in crate::command) fn swap_written(&mut self, written: &mut Written) {
        self.written.has_flushed = false;
        std::mem::swap(&mut self.written, written);
    }

    /// Gives the full limits to one of the commands or transactions that a command carries. Returns the usage so far, for
    /// [`Self::end_part`].
    pub(in crate::command) fn begin_part(&mut self, is_transaction: bool) -> Usage {
        self.is_transaction = is_transaction;
        std::mem::take(&mut self.used)
    }

    /// Adds the earlier usage again. The caller rolls back a part that has failed.
    pub(in crate::command) fn end_part(&mut self, earlier: Usage) {
        (self.is_transaction, self.refusal) = (false, None);
        self.used = self.used.saturating_add(earlier);
    }

    /// Whether further parts must wait for another entry.
    pub(in crate::command) fn fills_entry(&self) -> bool {
        entry_budget::is_full(self.used, self.limits) || self.has_flushed()
    }

    /// The budget of a read outside the log.
    pub(in crate::command) fn local() -> Self {
        Self::new(Usage::new(READ_MEMORY.load(Ordering::Relaxed), READ_WORK.load(Ordering::Relaxed), 0))
    }

    pub(in crate::command) fn unlimited() -> Self {
        Self::new(UNLIMITED)
    }

    pub(in crate::command) fn used(&self) -> Usage {
        self.used
    }

    pub(in crate::command) fn has_flushed(&self) -> bool {
        self.written.has_flushed
    }

    /// A meter for the next command or script. It is charged again for the rows that earlier ones have written.
    pub(in crate::command) fn meter(&self, args: &[&[u8]]) -> Meter {
        self.meter_within(self.limits.saturating_sub(self.used), args)
    }

    fn meter_within(&self, left: Usage, args: &[&[u8]]) -> Meter {
        let mut meter = Meter::new(left, allowance(args), self.written.without_rows());
        meter.is_in_transaction = self.is_transaction;
        meter.reply_limit = self.replies.limit.map(|limit| limit.saturating_sub(self.replies.used));
        meter
    }

    /// Charges the arguments of a transaction's command. Unlike those of one command, their number has no other bound.
    pub(in crate::command) fn admit(&mut self, args: &[&[u8]]) -> Outcome<()> {
        if self.is_transaction {
            let short = args.iter().map(|arg| arg.len() as u64).filter(|len| *len <= PAGE);
            self.used.memory += ARGUMENT * args.len() as u64 + ARGUMENT_COPIES * short.sum::<u64>();
        }
        self.check_transaction()
    }

    /// Notes the error of a command, which may make its transaction fail.
    pub(in crate::command) fn note_failure(&mut self, stop: &Stop) {
        if self.is_transaction && transaction::is_refused(stop) {
            self.refusal = Some(stop.clone());
        }
    }

    pub(in crate::command) fn take_refusal(&mut self) -> Option<Stop> {
        self.refusal.take()
    }

    fn check_transaction(&self) -> Outcome<()> {
        let is_over = self.is_transaction && self.used.memory > self.limits.memory;
        if is_over { Err(Stop::text(MEMORY_EXCEEDED)) } else { Ok(()) }
    }

    /// Adds what a meter has counted. Of a command that was rolled back, only the work and the reply count.
    pub(in crate::command) fn settle(&mut self, meter: Meter, is_kept: bool) {
        if is_kept {
            self.add(meter.measured(), &meter);
            self.written = meter.written.into_inner();
        } else {
            self.add_rolled_back(meter.measured(), &meter);
        }
    }

    fn add_rolled_back(&mut self, measured: Measured, meter: &Meter) {
        self.add(Measured { kept: Usage::new(0, measured.kept.work, 0), ..measured }, meter);
    }

    /// Adds work that is already done.
    pub(in crate::command) fn add_work(&mut self, steps: u64) {
        self.used.work = self.used.work.saturating_add(steps);
    }

    /// Fails if no work is left.
    pub(in crate::command) fn check_work(&self) -> Outcome<()> {
        if self.used.work < self.limits.work { Ok(()) } else { Err(Stop::text(WORK_EXCEEDED)) }
    }

    /// Charges a reply that no meter has seen.
    pub(in crate::command) fn take(&mut self, reply: Reply) -> Outcome<Reply> {
        let meter = self.meter(&[]);
        let reply = meter.end_call(Ok(reply), true);
        match reply {
            Ok(_) => self.add(meter.measured(), &meter),
            Err(_) => self.add_rolled_back(meter.measured(), &meter),
        }
        reply
    }

    fn add(&mut self, measured: Measured, meter: &Meter) {
        self.used = self.used.saturating_add(measured.kept.saturating_sub(meter.allowance));
        self.replies.used = self.replies.used.saturating_add(measured.reply);
    }

    /// Runs a read.
    pub(in crate::command) fn read(
        &mut self,
        keyspace: &dyn Keyspace,
        spec: &Spec,
        run: ReadFn,
        call: &Call<'_>,
    ) -> Outcome<Reply> {
        adapter_api::read_memory::begin_command(self.used.memory)?;
        if !is_metered(spec) {
            let reply = run(keyspace, call)?;
            return if spec.flags.has(Flags::INTERNAL) { Ok(reply) } else { self.take(reply) };
        }
        let meter = self.meter(call.args);
        let reply = meter.end_call(run(&Limited::new(keyspace, &meter), call), true);
        self.add(meter.measured(), &meter);
        reply
    }

    /// Runs a write that is only [counted](Metering::Counted).
    pub(in crate::command) fn count(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        run: WriteFn,
        call: &Call<'_>,
    ) -> Outcome<Reply> {
        if self.written.has_few_collections() {
            self.written.collections += 1;
            return run(keyspace, call);
        }
        let mut meter = self.meter_within(UNLIMITED, call.args);
        std::mem::swap(meter.written.get_mut(), &mut self.written);
        let reply = run(&mut Limited::new(keyspace, &meter), call);
        self.settle(meter, true);
        reply.and_then(|reply| self.check_transaction().map(|()| reply))
    }

    /// Runs a write, and rolls it back if it exceeds a limit.
    pub(in crate::command) fn write(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        spec: &Spec,
        run: WriteFn,
        call: &Call<'_>,
    ) -> Outcome<Reply> {
        // A flush must not fail for the size of the scripts and users that it writes back.
        if matches!(spec.name, "flushall" | "flushdb") {
            self.written.has_flushed = true;
            return run(keyspace, call);
        }
        let mut meter = self.meter(call.args);
        // A speculative run knows nothing of earlier commands, and must be charged like a real one.
        let may_be_speculated = long::is_candidate(call.args);
        if !may_be_speculated {
            std::mem::swap(meter.written.get_mut(), &mut self.written);
        } else if let Some(reply) = self.adopt(keyspace, call.args, &meter)? {
            return Ok(reply);
        } else {
            meter.written.get_mut().earlier_collections = 0;
            meter.is_in_transaction = false;
        }
        let database = keyspace.selected();
        keyspace.mark();
        let reply = meter.end_call(run(&mut Limited::new(&mut *keyspace, &meter), call), true);
        if meter.check().is_err() || reply.as_ref().is_err_and(shard::is_refusal) {
            keyspace.undo();
            keyspace.select(database);
            self.settle(meter, false);
        } else {
            keyspace.keep();
            if may_be_speculated { self.add(meter.measured(), &meter) } else { self.settle(meter, true) }
        }
        // After a failure, the run is abandoned.
        if !matches!(reply, Err(Stop::Storage(_))) {
            keyspace.spill()?;
        }
        reply
    }

    /// Adopts a speculative result, if running the command now would stay within the limits. Its reply is a number.
    fn adopt(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        args: &[&[u8]],
        meter: &Meter,
    ) -> Outcome<Option<Reply>> {
        let left = meter.left();
        let fits =
            |it: &Measured| it.kept.is_within(left) && it.peak_memory <= left.memory && !self.has_flushed();
        let Some(measured) = keyspace.speculated_usage(args).filter(fits) else { return Ok(None) };
        Ok(keyspace.adopt_speculated(args)?.inspect(|_| self.add(measured, meter)))
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::version::{CURRENT, PREVIOUS};

    use super::*;
    use crate::command::resolve;

    fn metering(line: &str, version: u16) -> Metering {
        let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
        Metering::of(resolve(&args).unwrap(), &args, version)
    }

    #[test]
    fn a_call_that_reads_values_or_has_a_long_key_is_metered() {
        let is_exempt = |line: &str| metering(line, CURRENT) != Metering::Full;
        assert_eq!(
            ["SET get get EX 1", "SET k v get", "SET k v IFEQ w"].map(is_exempt),
            [true, false, false]
        );
        for len in MAX_UNMETERED_KEY..=MAX_UNMETERED_KEY + 1 {
            assert_eq!(is_exempt(&format!("SADD {} m", "k".repeat(len))), len == MAX_UNMETERED_KEY);
        }
    }

    #[test]
    fn a_change_of_a_collection_is_counted_by_its_number_of_arguments() {
        for (name, count, expected) in [
            ("ZREM", MAX_COUNTED_ARGS, Metering::Counted),
            ("ZREM", MAX_COUNTED_ARGS + 1, Metering::Full),
            ("SREM", long::ELEMENTS as usize - 1, Metering::Counted),
            ("SREM", long::ELEMENTS as usize, Metering::None),
        ] {
            let line = name.to_owned() + &" m".repeat(count - 1);
            assert_eq!(
                [PREVIOUS, CURRENT].map(|version| metering(&line, version)),
                [Metering::None, expected]
            );
        }
    }

    #[test]
    fn a_transaction_is_charged_for_the_bytes_of_short_arguments() {
        let (short, long) = (vec![0; PAGE as usize], vec![0; PAGE as usize + 1]);
        let cost = 2 * ARGUMENT + ARGUMENT_COPIES * PAGE;
        for (limit, fits) in [(cost, true), (cost - 1, false)] {
            let mut budget = Budget { is_transaction: true, ..Budget::new(Usage::new(limit, 0, 0)) };
            assert_eq!(budget.admit(&[&short, &long]).is_ok(), fits);
        }
        assert!(Budget::new(Usage::default()).admit(&[&short]).is_ok());
    }
}
