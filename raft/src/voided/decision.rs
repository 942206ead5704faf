//! A voided command, and an operator's request for one.

use std::fmt;
use std::num::{NonZeroU32, ParseIntError};
use std::str::FromStr;

use adapter::Batch;
use serde::{Deserialize, Serialize};

use crate::types::NodeId;

/// The decision that a logged command has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Void {
    /// The index of its entry.
    pub index: u64,
    /// The entry's random seed, which tells it from an entry of another history.
    pub seed: u64,
    /// Its number in the entry, from 1, counting skipped retries. `None` stands for all commands.
    pub command: Option<NonZeroU32>,
}

impl Void {
    /// Takes the fields. Command 0 stands for all commands.
    pub fn new(index: u64, seed: u64, command: u32) -> Self {
        Self { index, seed, command: NonZeroU32::new(command) }
    }

    /// Whether this voids the command with this number in the entry at `index`.
    pub fn covers(&self, index: u64, batch: &Batch, number: u32) -> bool {
        (self.index, self.seed) == (index, batch.seed()) && self.command.is_none_or(|own| own.get() == number)
    }
}

impl fmt::Display for Void {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.command {
            Some(number) => write!(f, "{}:{number}", self.index),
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
