//! Reads of data that is only on a [slow disk](super::db::disk).
//!
//! A look-up or a scan with a [`MissHandler`] first tries the caches. On a miss, the handler has reader threads bring
//! the data into the caches, together with whatever else is likely to be needed. They return nothing, and the command
//! then reads as it always does, so a wrong guess cannot change a result.
//!
//! | module | contents |
//! |---|---|
//! | [`load`] | one piece of data to bring into the caches |
//! | [`readers`], [`pool`] | the threads that run loads |
//! | [`hints`] | the loads for what the [planner](crate::planner) names |
//! | [`retry`] | for reads, which stop at a miss and start again |
//! | [`lookahead`] | for runs, which wait at a miss and load for later commands too |
//! | [`walk`] | for walks over all content |

pub(crate) mod hints;
mod load;
pub(crate) mod lookahead;
mod pool;
pub(crate) mod readers;
pub(crate) mod retry;
pub(crate) mod walk;

use adapter_api::error::{Outcome, Stop};

pub(crate) use self::load::Load;

/// Decides what happens when a read would wait for a slow disk.
pub(crate) trait MissHandler {
    /// Receives what the read lacks. An error stops the read; otherwise it goes on, and may wait.
    fn missed(&self, loads: Vec<Load>) -> Outcome<()>;
}

impl<F: Fn(Vec<Load>) -> Outcome<()>> MissHandler for F {
    fn missed(&self, loads: Vec<Load>) -> Outcome<()> {
        self(loads)
    }
}

/// Without a handler, a read waits for the disk.
pub(crate) type OnMiss<'a> = Option<&'a dyn MissHandler>;

/// Stops a read at its first miss.
pub(crate) const STOP: OnMiss<'static> = Some(&|_| Err(Stop::Pending));
