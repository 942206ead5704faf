//! Every version gate: the cluster version from which a format may be written, or a command behaves in a new way.
//!
//! A log entry is replayed with the behavior of its own version, so a gate never changes after its release. The version
//! that introduced a command is in that command's row of the command table.

pub use crate::legacy::*;

/// The first version, which is assumed for positions and logs that record none.
pub const FIRST: u16 = 1;

/// The newest version of the previous release, which is the oldest that a node serves clients at.
pub const PREVIOUS: u16 = 7;

/// The newest implemented version.
pub const CURRENT: u16 = 8;

// Version 8.

/// The commands of a script are charged only by the meter of commands.
pub const WITH_SINGLE_METER: u16 = 8;
