//! Gives each command of a log entry its budget, and bounds the entry as a whole.
//!
//! Commands never share a limit with those of other clients. Instead, once an entry has used much, its remaining costly
//! commands are *deferred*: every node skips them, and the client's node proposes them again. So is a command
//! whose reply exceeds the memory that this node has reserved, after it has been rolled back. Whatever follows a
//! deferred command in its pipeline is deferred too, and so is what follows a blocking command that has found nothing.
//! A long read in a pipeline is *declined*: its client's node runs it outside the log, and then proposes the rest.
//! A command whose slot is changing owner is *held*: deferred until the move has advanced.

use adapter_api::batch::Commands;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::shard::is_moving;
use adapter_api::usage::{self, Usage};
use adapter_api::{Reply, version};

use super::meter::{Budget, Metering, ReplyBudget, Written, disk};
use super::{Handler, ReadBudget, Spec, attribution, blocking, legacy, resolve, scripting};

/// The reply to a deferred command. No command or script can return it.
pub const DEFERRED: Reply = Reply::Push(Vec::new());

/// The reply to a held command or transaction. No command or script can return it.
pub fn held() -> Reply {
    Reply::Push(vec![Reply::NullArray])
}

/// Whether this is the reply to a declined read. No command or script can return it.
pub fn is_declined(reply: &Reply) -> bool {
    matches!(reply, Reply::Push(items) if matches!(items[..], [Reply::Null]))
}

/// The first deferred command among the replies of a pipeline. All later ones are deferred too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deferral {
    /// The number of commands before it, which have run.
    pub answered: usize,
    /// The bytes that the replies have reached, if that is the reason.
    pub reply_bytes: Option<u64>,
}

impl Deferral {
    /// Returns `None` if all commands have run.
    pub fn of(replies: &[Reply]) -> Option<Self> {
        replies.iter().enumerate().find_map(|(answered, reply)| match reply {
            Reply::Push(items) => match items[..] {
                [] | [Reply::NullArray] => Some(Self { answered, reply_bytes: None }),
                [Reply::Integer(bytes)] => Some(Self { answered, reply_bytes: Some(bytes.unsigned_abs()) }),
                _ => None,
            },
            _ => None,
        })
    }
}

/// Whether the reply to one of the commands can be much larger than its arguments.
pub fn may_have_large_reply(mut commands: Commands<'_>) -> bool {
    let mut args = Vec::new();
    while let Ok(true) = commands.next_into(&mut args) {
        let args = attribution::called(&args);
        if resolve(args).is_ok_and(|spec| may_reply_at_length(spec, args)) {
            return true;
        }
    }
    false
}

/// Like [`may_have_large_reply`], for one command.
pub fn may_reply_at_length(spec: &Spec, args: &[&[u8]]) -> bool {
    Metering::of_common(spec, args, version::CURRENT) == Metering::Full
}

/// An entry that has used more is full. Changing this needs a new cluster version.
const FULL: Usage = Usage::new(32 << 20, 4_000_000, 32 << 20);

/// A read in a pipeline that needs more is declined, because writes wait for it on every node. Changing this needs a new
/// cluster version.
const SHORT_READ_MEMORY: u64 = 16 << 20;
const SHORT_READ_WORK: u64 = 100_000;

/// Whether the command that a client has called is a read that never blocks. Scripts are not.
fn is_plain_read(spec: &Spec, args: &[&[u8]]) -> bool {
    let inner = attribution::called(args);
    let spec = if inner.len() < args.len() { resolve(inner).unwrap_or(spec) } else { spec };
    matches!(spec.handler, Handler::Read(_)) && !blocking::waits(spec, inner)
}

/// Whether an entry that has used this much takes no further costly command.
pub(super) fn is_full(used: Usage, limits: Usage) -> bool {
    !used.is_within(FULL) || disk::is_notable(used.disk, limits.disk)
}

/// How a command of an entry runs.
pub(super) enum Turn<'b> {
    Deferred,
    /// Only on the nodes that need its reply.
    Optional(&'b mut ReadBudget),
    Required(&'b mut ReadBudget),
}

/// The budgets of an entry's commands.
#[derive(Default)]
pub(super) struct EntryBudget {
    version: u16,
    optional: ReadBudget,
    /// It can affect what is written, so it must be independent of the reads that only some nodes run.
    required: ReadBudget,
    /// What the ended commands and transactions have rewritten. That takes its memory only once in an entry.
    written: Written,
    used: Usage,
    /// The replies of the pipeline's commands before the running one.
    replies: ReplyBudget,
    /// The [total](disk::total) before the entry.
    large_writes: u64,
    /// The lowest disk limit of its commands.
    disk_limit: u64,
    has_flushed: bool,
    is_deferring: bool,
    /// The running command is a read that is declined if it exceeds its limits.
    may_decline: bool,
    /// The running command can be deferred, and runs on every node.
    may_hold: bool,
}

impl EntryBudget {
    /// The budgets of the entry that the keyspace is about to apply.
    pub(super) fn begin(keyspace: &dyn Keyspace, version: u16) -> Outcome<Self> {
        let large_writes = if legacy::is_unmetered(version) { 0 } else { disk::total(keyspace)? };
        Ok(Self { version, large_writes, disk_limit: u64::MAX, ..Self::default() })
    }

    /// Decides how the command runs that was just read. `spec` is `None` if the call is invalid.
    pub(super) fn next(&mut self, commands: &Commands<'_>, spec: Option<&Spec>, args: &[&[u8]]) -> Turn<'_> {
        let read = spec.filter(|spec| matches!(spec.handler, Handler::Read(_)));
        if legacy::is_unmetered(self.version) {
            return if read.is_some() {
                Turn::Optional(&mut self.optional)
            } else {
                Turn::Required(&mut self.required)
            };
        }
        let (scope, mut limits) = (commands.scope(), disk::limits_at(self.large_writes, commands.limits()));
        self.may_decline = self.is_pipelined(commands)
            && scope.is_some_and(|scope| scope.reply_limit.is_some())
            && spec.is_some_and(|spec| is_plain_read(spec, args));
        if self.may_decline {
            limits.memory = limits.memory.min(SHORT_READ_MEMORY);
            limits.work = limits.work.min(SHORT_READ_WORK);
        }
        let is_transaction = scope.is_some_and(|scope| scope.is_transaction);
        if !commands.continues_scope() {
            self.end_unit();
            (self.optional, self.required) = Default::default();
        }
        if !commands.continues_pipeline() {
            self.is_deferring = false;
            self.replies = ReplyBudget::new(scope.and_then(|scope| scope.reply_limit));
        }
        if !(is_transaction && commands.continues_scope()) {
            self.end_unit();
            let common = spec.filter(|_| !is_transaction);
            let metering =
                common.map_or(Metering::Full, |spec| Metering::of_common(spec, args, self.version));
            if metering != Metering::None {
                let is_full = self.is_full_for(metering, limits);
                self.is_deferring |= is_full && scope.is_some_and(|scope| scope.is_deferrable);
                self.begin_unit(limits, is_transaction);
            }
        }
        // A read whose reply can defer later commands, or roll back a transaction, must run on every node.
        let is_counted = is_transaction || self.is_pipelined(commands);
        self.may_hold = false;
        if self.is_deferring {
            Turn::Deferred
        } else if read.is_some_and(|spec| !is_counted || scripting::is_reading_run(spec.name)) {
            self.optional.metered.get_or_insert_with(|| Budget::new(limits));
            Turn::Optional(&mut self.optional)
        } else {
            self.may_hold = scope.is_some_and(|scope| scope.is_deferrable);
            Turn::Required(&mut self.required)
        }
    }

    /// Whether the command that was just read is one of a pipeline, outside its transactions.
    fn is_pipelined(&self, commands: &Commands<'_>) -> bool {
        self.version >= version::WITH_RESERVED_REPLIES
            && commands.scope().is_some_and(|scope| scope.is_deferrable && !scope.is_transaction)
    }

    /// Defers the rest of the pipeline if the last command's client now blocks, or if that command is declined or held.
    #[inline]
    pub(super) fn review(&mut self, commands: &Commands<'_>, args: &[&[u8]], reply: &mut Outcome<Reply>) {
        match reply {
            Ok(Reply::Null | Reply::NullArray) if !self.may_decline && self.is_pipelined(commands) => {
                let args = attribution::called(args);
                self.is_deferring |= resolve(args).is_ok_and(|spec| blocking::waits(spec, args));
            }
            // A later command of a transaction is held by the refusal of the whole.
            Err(stop) if self.may_hold && is_moving(stop) && commands.earlier_in_transaction() <= Some(0) => {
                (*reply, self.is_deferring) = (Ok(held()), true);
            }
            Err(stop) if self.may_decline && usage::is_exceeded(stop) => {
                // A reply that only lacks reserved memory gets another attempt.
                let shortage = self.required.metered.as_ref().and_then(|budget| budget.replies.shortage());
                if shortage.is_none_or(|bytes| bytes > SHORT_READ_MEMORY) {
                    (*reply, self.is_deferring) = (Ok(Reply::Push(vec![Reply::Null])), true);
                }
            }
            _ => {}
        }
    }

    /// The reply that replaces that of the last command, or those of its transaction, because a limit is exceeded. It is
    /// a push, which no command or script can return.
    pub(super) fn take_refusal(&mut self) -> Option<Reply> {
        let error = self.required.take_refusal();
        if self.may_hold && error.as_ref().is_some_and(is_moving) {
            self.is_deferring = true;
            return Some(held());
        }
        let shortage = self.required.metered.as_ref()?.replies.shortage().filter(|_| !self.is_deferring);
        self.is_deferring |= shortage.is_some();
        shortage.map(Reply::count).or(error.map(Reply::from)).map(|refusal| Reply::Push(vec![refusal]))
    }

    /// Whether a command of this kind must wait for another entry.
    fn is_full_for(&self, metering: Metering, limits: Usage) -> bool {
        if metering == Metering::Counted {
            return self.used.memory > FULL.memory;
        }
        is_full(self.used, limits) || self.has_flushed
    }

    fn begin_unit(&mut self, limits: Usage, is_transaction: bool) {
        self.disk_limit = self.disk_limit.min(limits.disk);
        let budget = self.required.metered.insert(Budget::new(limits));
        budget.replies = self.replies;
        budget.is_transaction = is_transaction && !legacy::refuses_single_commands(self.version);
        if !legacy::has_free_rewrites(self.version) {
            budget.swap_written(&mut self.written);
        }
    }

    /// Adds the usage of the last command or transaction.
    #[inline]
    fn end_unit(&mut self) {
        if let Some(budget) = &mut self.required.metered {
            self.used = self.used.saturating_add(budget.used());
            self.has_flushed |= budget.has_flushed();
            self.replies = budget.replies;
            budget.swap_written(&mut self.written);
            self.required.metered = None;
        }
    }

    /// Records the usage of the whole entry.
    pub(super) fn finish(mut self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        self.end_unit();
        let usage = &mut keyspace.gathered().usage;
        *usage = usage.saturating_add(self.used);
        if disk::is_notable(self.used.disk, self.disk_limit) {
            disk::set_total(keyspace, self.large_writes.saturating_add(self.used.disk))?;
        }
        Ok(())
    }
}
