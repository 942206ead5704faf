//! Whether a history keeps what was promised.
//!
//! `make prove` and the simulator share this crate: the checkers below, the [`history`] that they judge, the [`plan`] of
//! faults that a seed draws, and the kinds of [`failure`].
//!
//! | module | what it checks |
//! |---|---|
//! | [`register`] | linearizability of each key, by search for an order that explains all replies |
//! | [`collections`] | lists, sets and counters: nothing acknowledged is lost, nothing is done twice |
//! | [`levels`] | the promise of each level of reads |
//! | [`expiry`] | keys live as long as they were told to |
//! | [`transactions`] | strict serialisability, by a search for transactions that each come before the next, in a circle |
//! | [`transfers`] | nobody sees half of a transaction: a sum that never changes |
//! | [`revisions`] | what depends on a revision is done once for each revision |
//! | [`queues`] | what clients wait for goes to one of them |
//! | [`once`] | commands that are repeated until they are answered are done once, and answered what that one did |

pub mod collections;
mod cycle;
pub mod expiry;
pub mod failure;
pub mod history;
pub mod levels;
pub mod once;
pub mod plan;
pub mod queues;
pub mod register;
pub mod revisions;
pub mod transactions;
pub mod transfers;

use std::fmt::Debug;

use crate::failure::Failure;
use crate::history::Operation;

/// What a checker says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history keeps the promise.
    Holds,
    /// It does not, and why.
    Broken(String),
    /// The budget ran out before it was known. This is no pass.
    Unknown(String),
}

impl Verdict {
    /// A pass, or why it is none.
    pub fn into_result(self) -> Result<(), Failure> {
        match self {
            Self::Holds => Ok(()),
            Self::Broken(why) => Err(Failure::Broken(why)),
            Self::Unknown(why) => Err(Failure::Undecided(why)),
        }
    }
}

impl From<Result<(), String>> for Verdict {
    fn from(result: Result<(), String>) -> Self {
        match result {
            Ok(()) => Self::Holds,
            Err(why) => Self::Broken(why),
        }
    }
}

/// Ranks must grow with time: none may have ended before a lower one had begun.
fn in_real_time<'a, C: Debug + 'a, R: Debug + 'a>(
    ranked: impl Iterator<Item = (i64, &'a Operation<C, R>)>,
) -> Result<(), String> {
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, operation)| (*rank, operation.invoked));
    // Of those with a lower rank, or the same.
    let mut latest_beginning: Option<&Operation<C, R>> = None;
    for (_, operation) in ranked {
        if let Some(earlier) = latest_beginning.filter(|earlier| operation.completed < earlier.invoked) {
            return Err(format!("answers go back in time:\n  {}\n  {}", operation.line(), earlier.line()));
        }
        if latest_beginning.is_none_or(|latest| operation.invoked > latest.invoked) {
            latest_beginning = Some(operation);
        }
    }
    Ok(())
}
