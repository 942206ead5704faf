//! Fetches the values that the [planner](crate::planner) names, before a command asks for them.
//!
//! A command stops at its first missing value, and so does the next pop of the same list. Without reading ahead, a
//! thousand pops would take a thousand round trips, and apply would wait for all of them.
//!
//! | module | finds values from |
//! |---|---|
//! | [`named`] | the keys in a command's arguments, and after a miss the rows around it and the next keys of its series |
//! | [`dry_run`] | running a write before it is proposed |
//! | [`warm_up`] | the whole index, after a start |

mod dry_run;
pub(super) mod named;
pub(super) mod warm_up;

pub(super) use dry_run::DryRuns;
