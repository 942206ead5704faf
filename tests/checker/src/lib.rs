//! Consistency checkers for client histories.
//!
//! `make prove` and the simulator share this crate: the checkers below, the [`history`] that they check, the fault
//! [`plan`] generated from a seed, and the kinds of [`failure`].
//!
//! | Module | Property |
//! |---|---|
//! | [`register`] | per-key linearizability, by searching for an order that explains all replies |
//! | [`collections`] | lists, sets and counters: no acknowledged write is lost, and none is applied twice |
//! | [`levels`] | the guarantee of each read consistency level |
//! | [`expiry`] | keys expire neither early nor late |
//! | [`transactions`] | strict serializability, by searching for dependency cycles |
//! | [`transfers`] | transaction atomicity: the sum of all balances is constant |
//! | [`revisions`] | at most one conditional write succeeds per revision |
//! | [`queues`] | each element is delivered to only one blocked client |
//! | [`pipelines`] | the commands of a pipeline take effect in order, and its reads see no later write |
//! | [`once`] | a retried command is applied once, and returns the reply of that execution |

pub mod collections;
mod cycle;
pub mod expiry;
pub mod failure;
pub mod history;
pub mod levels;
pub mod once;
pub mod pipelines;
pub mod plan;
pub mod queues;
pub mod register;
pub mod revisions;
pub mod transactions;
pub mod transfers;

use std::fmt::Debug;

use crate::failure::Failure;
use crate::history::Operation;

/// A checker's result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history satisfies the property.
    Holds,
    /// The history violates the property, as described.
    Broken(String),
    /// The search budget ran out before a verdict. This does not count as a pass.
    Unknown(String),
}

impl Verdict {
    /// Converts any verdict but `Holds` to a failure.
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

/// Checks that ranks respect real-time order: no operation may complete before a lower-ranked one starts.
fn in_real_time<'a, C: Debug + 'a, R: Debug + 'a>(
    ranked: impl Iterator<Item = (i64, &'a Operation<C, R>)>,
) -> Result<(), String> {
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, operation)| (*rank, operation.invoked));
    // The last-started operation of lower or equal rank.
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
