//! A voided command, and an operator's request for one.

use std::fmt;
use std::num::{NonZeroU32, ParseIntError};
use std::ops::Range;
use std::str::FromStr;

use adapter::{Batch, StorageError};
use serde::{Deserialize, Serialize};

use crate::types::NodeId;

/// Added to a command's number if the rest of its transaction is voided too. Decisions about entries before cluster
/// version 8 lack it, because earlier releases apply those too.
const WITH_TRANSACTION: u32 = 1 << 31;

/// The decision that a logged command has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Void {
    /// The index of its entry.
    pub index: u64,
    /// The entry's random seed, which tells it from an entry of another history.
    pub seed: u64,
    /// Its number in the entry, from 1, counting skipped retries. `None` stands for all commands. The highest bit
    /// includes the rest of its transaction.
    pub command: Option<NonZeroU32>,
}

impl Void {
    /// Takes the fields. Command 0 stands for all commands.
    pub fn new(index: u64, seed: u64, command: u32) -> Self {
        Self { index, seed, command: NonZeroU32::new(command) }
    }

    /// Also voids the rest of the command's transaction, if it is in one.
    pub(crate) fn with_transaction(self) -> Self {
        Self { command: self.command.map(|number| number | WITH_TRANSACTION), ..self }
    }

    /// The positions, from 0, of the voided commands in the entry at `index`. `numbers` has the number of each command.
    pub fn positions(&self, index: u64, batch: &Batch, numbers: &[u32]) -> Result<Range<u32>, StorageError> {
        if (self.index, self.seed) != (index, batch.seed()) {
            return Ok(0..0);
        }
        let Some(command) = self.command.map(NonZeroU32::get) else { return Ok(0..batch.count()) };
        let own = (0..).zip(numbers).find(|(_, number)| **number == command & !WITH_TRANSACTION);
        let Some((own, _)) = own else { return Ok(0..0) };
        let (mut commands, mut args, mut voided) = (batch.commands(), Vec::new(), own..own + 1);
        let mut position = 0;
        while command & WITH_TRANSACTION != 0 && commands.next_into(&mut args)? {
            let so_far = position - commands.earlier_in_transaction().unwrap_or(0)..position + 1;
            if so_far.contains(&own) {
                voided = so_far;
            }
            position += 1;
        }
        Ok(voided)
    }
}

impl fmt::Display for Void {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.command {
            Some(number) => write!(f, "{}:{}", self.index, number.get() & !WITH_TRANSACTION),
            None => write!(f, "{}:all", self.index),
        }
    }
}

/// What an operator wants voided: `INDEX:NUMBER`, `INDEX:all`, or `INDEX` for what the parked node advises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoidTarget {
    pub(crate) index: u64,
    pub(crate) selection: Selection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Selection {
    Suspect,
    Command(NonZeroU32),
    All,
}

impl FromStr for VoidTarget {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        let (index, selection) = match text.split_once(':') {
            None => (text, Selection::Suspect),
            Some((index, all)) if all.eq_ignore_ascii_case("all") => (index, Selection::All),
            Some((index, number)) => (index, Selection::Command(number.parse()?)),
        };
        Ok(Self { index: index.parse()?, selection })
    }
}

/// The result of voiding a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voided {
    /// The decision.
    pub void: Void,
    /// The member that has saved the command.
    pub node: NodeId,
    /// The file with the command, on that member's machine.
    pub path: String,
    /// The members that do not know the decision yet.
    pub absent: Vec<NodeId>,
}

#[cfg(test)]
mod tests {
    use adapter::CommandBuffer;
    use adapter::batch::Scope;
    use adapter::usage::Usage;

    use super::*;

    #[test]
    fn a_pipeline_loses_only_the_transaction_of_the_voided_command() {
        let mut pipeline = CommandBuffer::default();
        for is_transaction in [true, true, false, true] {
            let mut two = CommandBuffer::default();
            (0..2).for_each(|_| two.push(&[b"INCR", b"k"]));
            let is_chained = !pipeline.is_empty();
            pipeline.append(&two.in_scope(Scope {
                is_transaction,
                is_chained,
                ..Scope::new(Usage::new(1, 2, 3))
            }));
        }
        let (batch, numbers) = (Batch::new(0, 9, [&pipeline]), [1, 2, 3, 4, 5, 6, 7, 8]);
        let voided =
            |number| Void::new(5, 9, number).with_transaction().positions(5, &batch, &numbers).unwrap();
        assert_eq!(numbers.map(voided), [0..2, 0..2, 2..4, 2..4, 4..5, 5..6, 6..8, 6..8]);
    }
}
