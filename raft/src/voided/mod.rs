//! The commands that have no effect. [`crate::voiding`] decides about them.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`decision`] | a voided command, and an operator's request for one |
//! | [`ledger`] | this node's pledges and decisions, and the peers that share them |

pub(crate) mod decision;
pub(crate) mod ledger;
