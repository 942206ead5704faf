//! What a node reports about itself.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`status`] | its state, for peers and operators |
//! | [`logger`] | Raft events as structured log lines |
//! | [`observer`] | callbacks for the audit log |
//! | [`alarms`] | faults that a node has found in itself |

pub(crate) mod alarms;
pub(crate) mod logger;
pub mod observer;
pub mod status;
