//! Fetches values before a command asks for them.
//!
//! A command stops at its first missing value, and so does the next pop of the same list. Without reading ahead, a
//! thousand pops would take a thousand round trips, and apply would wait for all of them.
//!
//! | module | finds values from |
//! |---|---|
//! | [`named`] | the keys that the [planner](crate::planner) names |
//! | [`dry_run`] | running a write before it is proposed |
//! | [`neighbors`] | a miss: the rows around it, and the keys that the planner expects next |
//! | [`warm_up`] | the whole index, after a start |

mod dry_run;
pub(super) mod named;
mod neighbors;
pub(super) mod warm_up;

pub(super) use dry_run::DryRuns;
pub(super) use neighbors::{ClientSeries, ReadAhead};

/// The most values read ahead per round.
const MAX_WINDOW: u64 = 16 * 1024;
/// Bytes read ahead per round.
const MAX_BYTES: u64 = 16 << 20;
