//! Membership changes and leadership transfer.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`change`] | requests, replies and errors |
//! | [`plan`] | validates a change and computes its next step |
//! | [`sites`] | the same for a switch of the active site |
//! | [`manager`] | accepts and completes changes on the leader |
//! | [`request`] | forwards a change to the leader and waits for its completion |
//! | [`transfer`] | moves leadership to a chosen member in milliseconds |
//! | [`dead`] | optional removal of long-unreachable voters |
//!
//! **Target roles are stored in the membership.** Accepting a change commits the node's [`crate::types::TargetRole`],
//! which puts it in the log and in every snapshot. The leader compares actual roles with target roles and takes one
//! step at a time: it leaves a joint configuration, promotes a learner that has caught up, demotes and then drops a
//! departing voter, or transfers leadership if it is departing itself. If the requester or the leader dies at any step,
//! the next leader completes the change without further state.
//!
//! Only one change runs at a time: others are rejected while any member differs from its target role.

pub(crate) mod change;
pub(crate) mod dead;
mod lag;
pub(crate) mod manager;
mod plan;
pub(crate) mod request;
pub(crate) mod sites;
pub(crate) mod transfer;

#[cfg(test)]
mod tests;
