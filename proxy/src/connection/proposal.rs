//! The commands that a connection proposes together: single commands and transactions, in the order of their pipeline.

use adapter::batch::Scope;
use adapter::{CommandBuffer, StorageError};
use smallvec::SmallVec;

/// No copy is kept of a larger proposal. It is one command or transaction in an entry of its own, so it is never deferred.
pub(super) const MAX_DEFERRABLE_BYTES: usize = 8 << 20;

/// Commands without their limits.
#[derive(Default)]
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
        let count = commands.count() as usize;
        if count > 0 {
            for part in [(std::mem::take(&mut self.open), false), (commands, true)] {
                self.closed_bytes += part.0.bytes().len();
                self.closed.extend(Some(part).filter(|(commands, _)| !commands.is_empty()));
            }
        }
        count
    }

    /// Encodes the commands as a chain of scopes with the limits of `scope`.
    pub(super) fn encode(self, scope: Scope) -> CommandBuffer {
        let mut all = CommandBuffer::default();
        for (commands, is_transaction) in self.closed.into_iter().chain([(self.open, false)]) {
            let scoped = commands.in_scope(Scope { is_transaction, is_chained: !all.is_empty(), ..scope });
            if all.is_empty() { all = scoped } else { all.append(&scoped) }
        }
        all
    }

    /// The [encoded](Self::encode) commands after the first `count`, which must end outside a transaction.
    pub(super) fn after(count: usize, encoded: &CommandBuffer) -> Result<Self, StorageError> {
        let (mut commands, mut args, mut numbers) = (encoded.commands(), Vec::new(), 0..);
        let (mut rest, mut transaction) = (Self::default(), CommandBuffer::default());
        while commands.next_into(&mut args)? {
            if !commands.continues_scope() {
                rest.push_transaction(std::mem::take(&mut transaction));
            }
            if numbers.next() >= Some(count) {
                let is_transaction = commands.earlier_in_transaction().is_some();
                let scope = if is_transaction { &mut transaction } else { &mut rest.open };
                scope.push_in(commands.database(), &args);
            }
        }
        rest.push_transaction(transaction);
        Ok(rest)
    }
}
