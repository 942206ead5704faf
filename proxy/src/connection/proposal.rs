//! The commands that a connection proposes together: single commands and transactions, in the order of their pipeline.

use adapter::batch::Scope;
use adapter::command::may_have_large_reply;
use adapter::{CommandBuffer, StorageError};
use smallvec::SmallVec;

/// No copy is kept of a larger proposal. It is one command or transaction in an entry of its own, so it is never deferred.
pub(super) const MAX_DEFERRABLE_BYTES: usize = 8 << 20;

/// Commands without their limits.
#[derive(Clone, Default)]
pub(crate) struct Proposal {
    /// The commands of each scope before the last, and whether they are a transaction.
    closed: SmallVec<(CommandBuffer, bool), 1>,
    closed_bytes: usize,
    /// The single commands after the last transaction.
    open: CommandBuffer,
    pub(super) may_have_large_reply: bool,
}

impl Proposal {
    pub(super) fn is_empty(&self) -> bool {
        self.closed.is_empty() && self.open.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.closed_bytes + self.open.bytes().len()
    }

    pub(super) fn ends_in_transaction(&self) -> bool {
        self.open.is_empty() && !self.closed.is_empty()
    }

    /// The buffer for further single commands.
    pub(super) fn commands(&mut self) -> &mut CommandBuffer {
        &mut self.open
    }

    /// Appends a transaction, and returns its number of commands.
    pub(super) fn push_transaction(&mut self, commands: CommandBuffer) -> usize {
        self.may_have_large_reply = self.may_have_large_reply || may_have_large_reply(commands.commands());
        let count = commands.count() as usize;
        if count > 0 {
            for part in [(std::mem::take(&mut self.open), false), (commands, true)] {
                self.closed_bytes += part.0.bytes().len();
                self.closed.extend(Some(part).filter(|(commands, _)| !commands.is_empty()));
            }
        }
        count
    }

    fn into_scopes(self) -> impl Iterator<Item = (CommandBuffer, bool)> {
        self.closed.into_iter().chain([(self.open, false)])
    }

    /// Encodes the commands as a chain of scopes with the limits of `scope`.
    pub(super) fn encode(self, scope: Scope) -> CommandBuffer {
        let mut all = CommandBuffer::default();
        for (commands, is_transaction) in self.into_scopes() {
            let scoped = commands.in_scope(Scope { is_transaction, is_chained: !all.is_empty(), ..scope });
            if all.is_empty() { all = scoped } else { all.append(&scoped) }
        }
        all
    }

    /// The commands after the first `count`, which must end outside a transaction.
    pub(super) fn skip(self, count: usize) -> Result<Self, StorageError> {
        let mut rest = Self { may_have_large_reply: self.may_have_large_reply, ..Self::default() };
        let mut numbers = 0..;
        for (commands, is_transaction) in self.into_scopes() {
            let kept = commands.commands().rewrite(|_| numbers.next() >= Some(count))?;
            if is_transaction {
                rest.push_transaction(kept);
            } else {
                rest.open.append(&kept);
            }
        }
        Ok(rest)
    }
}
