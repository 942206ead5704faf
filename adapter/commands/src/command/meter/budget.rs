//! The resources that are left for a command or a transaction, and running commands within them.

use std::sync::atomic::{AtomicU64, Ordering};

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::usage::{Measured, Usage, WORK_EXCEEDED};

use super::counters::Written;
use super::{Limited, Meter};
use crate::command::{Call, Flags, Group, ReadFn, Spec, WriteFn, arg, long};

/// Each element costs work in proportion to its key's length, so a command with a longer key is always metered.
const MAX_UNMETERED_KEY: usize = 1024;

static READ_MEMORY: AtomicU64 = AtomicU64::new(Usage::IMPLIED_LIMITS.memory);
static READ_WORK: AtomicU64 = AtomicU64::new(Usage::IMPLIED_LIMITS.work);

/// Sets the limits of reads outside the log, which run only on this node.
pub fn limit_reads(memory: u64, work: u64) {
    READ_MEMORY.store(memory, Ordering::Relaxed);
    READ_WORK.store(work, Ordering::Relaxed);
}

/// Whether a call's cost is bounded by its arguments, so that it needs neither a meter nor a savepoint.
pub(in crate::command) fn writes_only_arguments(spec: &Spec, args: &[&[u8]]) -> bool {
    match spec.name {
        "set" => args[3..]
            .iter()
            .all(|word| !["get", "ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|reads| arg::is(word, reads))),
        "hset" | "hmset" | "hdel" | "sadd" | "srem" | "zadd" | "zrem" | "lpush" | "rpush" => {
            args[1].len() <= MAX_UNMETERED_KEY
        }
        "setex" | "psetex" | "setnx" | "mset" | "del" | "unlink" | "incr" | "decr" | "incrby" | "decrby"
        | "zincrby" | "expire" | "pexpire" | "expireat" | "pexpireat" => true,
        _ => false,
    }
}

/// Whether a command's primitives are charged. Internal commands bound themselves, and what the commands for scripts
/// and functions read depends on each node's caches.
fn is_metered(spec: &Spec) -> bool {
    spec.group != Group::Scripting
        && (!spec.flags.has(Flags::INTERNAL) || spec.name == crate::command::generic::OWN)
}

/// Whether a write runs within a budget.
pub(in crate::command) fn applies_to_write(spec: &Spec, args: &[&[u8]]) -> bool {
    is_metered(spec) && !writes_only_arguments(spec, args)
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
}

impl Budget {
    pub(in crate::command) fn new(limits: Usage) -> Self {
        Self { limits, used: Usage::default(), written: Written::default() }
    }

    /// The budget of a read outside the log.
    pub(in crate::command) fn local() -> Self {
        Self::new(Usage::new(READ_MEMORY.load(Ordering::Relaxed), READ_WORK.load(Ordering::Relaxed), 0))
    }

    pub(in crate::command) fn unlimited() -> Self {
        Self::new(Usage::new(u64::MAX, u64::MAX, u64::MAX))
    }

    pub(in crate::command) fn used(&self) -> Usage {
        self.used
    }

    pub(in crate::command) fn has_flushed(&self) -> bool {
        self.written.has_flushed
    }

    /// A meter for the next command or script. It is charged again for the rows that earlier ones have written.
    pub(in crate::command) fn meter(&self, args: &[&[u8]]) -> Meter {
        let mut written = Written::default();
        written.has_flushed = self.written.has_flushed;
        Meter::new(self.limits.saturating_sub(self.used), allowance(args), written)
    }

    /// Adds what a meter has counted. Of a command that was rolled back, only the work counts.
    pub(in crate::command) fn settle(&mut self, meter: Meter, is_kept: bool) {
        let used = meter.measured().kept.saturating_sub(meter.allowance);
        if is_kept {
            (self.used, self.written) = (self.used.saturating_add(used), meter.written.into_inner());
        } else {
            self.add_work(used.work);
        }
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
        let reply = meter.end_call(Ok(reply), true)?;
        self.add(meter.measured(), &meter);
        Ok(reply)
    }

    fn add(&mut self, measured: Measured, meter: &Meter) {
        self.used = self.used.saturating_add(measured.kept.saturating_sub(meter.allowance));
    }

    /// Runs a read.
    pub(in crate::command) fn read(
        &mut self,
        keyspace: &dyn Keyspace,
        spec: &Spec,
        run: ReadFn,
        call: &Call<'_>,
    ) -> Outcome<Reply> {
        if !is_metered(spec) {
            let reply = run(keyspace, call)?;
            return if spec.flags.has(Flags::INTERNAL) { Ok(reply) } else { self.take(reply) };
        }
        let meter = self.meter(call.args);
        let reply = meter.end_call(run(&Limited::new(keyspace, &meter), call), true);
        self.add(meter.measured(), &meter);
        reply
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
        }
        let database = keyspace.selected();
        keyspace.mark();
        let reply = meter.end_call(run(&mut Limited::new(&mut *keyspace, &meter), call), true);
        if meter.check().is_err() {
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

    /// Adopts a speculative result, if running the command now would stay within the limits.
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
    use super::*;
    use crate::command::resolve;

    #[test]
    fn a_call_that_reads_values_or_has_a_long_key_is_metered() {
        let is_exempt = |line: &str| {
            let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            writes_only_arguments(resolve(&args).unwrap(), &args)
        };
        assert_eq!(
            ["SET get get EX 1", "SET k v get", "SET k v IFEQ w"].map(is_exempt),
            [true, false, false]
        );
        for len in MAX_UNMETERED_KEY..=MAX_UNMETERED_KEY + 1 {
            assert_eq!(is_exempt(&format!("SADD {} m", "k".repeat(len))), len == MAX_UNMETERED_KEY);
        }
    }
}
