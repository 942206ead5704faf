//! Rolls back a transaction in which a command exceeds a limit, or uses a key that its shard refuses.
//!
//! Any other error leaves the remaining commands running, as in Redis. But Redis has no such limits, so no client expects
//! the holes that they would leave.

use adapter_api::Reply;
use adapter_api::batch::Commands;
use adapter_api::error::Stop;
use adapter_api::keyspace::KeyspaceMut;
use adapter_api::usage;
use script::Limit;

use super::{legacy, shard};

/// The error of a transaction that was refused as a whole, given the replies to its commands.
pub fn refusal(replies: &[Reply]) -> Option<&Reply> {
    replies.iter().find_map(|reply| if let Reply::Push(error) = reply { error.first() } else { None })
}

/// Whether a command has exceeded a limit of the meter or a script one of its own, or the gate has refused it.
pub(super) fn is_refused(stop: &Stop) -> bool {
    let is_of_script =
        |text: &str| [Limit::Instructions, Limit::Memory].iter().any(|it| text.starts_with(&it.to_string()));
    usage::is_exceeded(stop)
        || shard::is_refusal(stop)
        || matches!(stop, Stop::Error(text) if is_of_script(text))
}

/// The transaction that the commands of a batch are in. `raft.exec` is a single command, and rolls itself back.
#[derive(Clone, Copy, Default)]
pub(super) enum Transaction {
    #[default]
    None,
    /// It has a savepoint, and its first reply has this index.
    Open(usize),
    /// Its remaining commands are skipped.
    Refused,
}

impl Transaction {
    /// Advances to the command that was just read, whose reply has this index.
    #[inline]
    pub(super) fn advance(&mut self, keyspace: &mut dyn KeyspaceMut, commands: &Commands<'_>, index: usize) {
        if commands.continues_scope() {
            return;
        }
        self.end(keyspace);
        if commands.scope().is_some_and(|scope| scope.is_transaction)
            && !legacy::refuses_single_commands(keyspace.cluster_version())
        {
            keyspace.mark();
            *self = Self::Open(index);
        }
    }

    /// Replaces the last reply by `refusal`. In a transaction, rolls that back, and replaces its first reply; the others
    /// become null.
    pub(super) fn refuse(&mut self, keyspace: &mut dyn KeyspaceMut, refusal: Reply, replies: &mut [Reply]) {
        let mut first = replies.len().saturating_sub(1);
        if let Self::Open(index) = *self {
            keyspace.undo();
            (*self, first) = (Self::Refused, index);
        }
        if let Some([first, others @ ..]) = replies.get_mut(first..) {
            *first = refusal;
            others.fill(Reply::Null);
        }
    }

    /// Keeps the changes of an open transaction.
    pub(super) fn end(&mut self, keyspace: &mut dyn KeyspaceMut) {
        if let Self::Open(_) = std::mem::take(self) {
            keyspace.keep();
        }
    }
}
