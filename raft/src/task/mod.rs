//! Helpers for futures and tasks.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`boxed`] | the boxed future type of trait objects |
//! | [`spawn`] | spawns a boxed task, to shorten the build |
//! | [`finishing`] | shared work that outlives the task that started it |

pub mod boxed;
pub(crate) mod finishing;
pub(crate) mod spawn;
