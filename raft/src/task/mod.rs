//! Helpers for futures and tasks.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`boxed`] | the boxed future type of trait objects |
//! | [`finishing`] | shared work that outlives the task that started it |

pub mod boxed;
pub(crate) mod finishing;
