//! A node's data directory: its identity, and the offline operations on it.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`identity`] | the node, cluster and log that a directory belongs to |
//! | [`data_id`] | the random ID by which other members recognize a directory |
//! | [`restore`] | creates a directory from a backup |
//! | [`recover`] | makes a single-node cluster after permanent loss of quorum |

pub mod data_id;
pub mod identity;
pub mod recover;
pub mod restore;
