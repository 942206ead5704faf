//! Snapshots: how they are built, stored, verified and sent to peers.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`store`] | the handle to this node's snapshots; stores a received one before it is installed |
//! | [`builder`] | builds a snapshot while writes continue |
//! | [`verify`] | checks the snapshot and the storage for corruption |
//! | [`shared`] | the state that those three share with the state machine |
//! | [`transfer`] | sends and receives snapshots |
//! | [`files`] | the snapshots directory |
//! | [`checkpoints`] | snapshots that share the engine's files, and their streams |
//! | [`stream`] | opens a snapshot and checks its cluster ID |
//! | [`incoming_files`] | the files of a peer's checkpoint while they arrive |
//! | [`provenance`] | whether this node's content is an unconfirmed copy |
//! | [`reserve`] | disk space that snapshots leave free for the log |
//! | [`attempts`] | retries of failed snapshot work |
//!
//! The [state machine](crate::state_machine) installs snapshots, and [`crate::node::retention`] decides when to take
//! one.

pub(crate) mod attempts;
pub(crate) mod builder;
pub(crate) mod checkpoints;
pub(crate) mod files;
pub(crate) mod incoming_files;
pub(crate) mod provenance;
pub(crate) mod reserve;
pub(crate) mod shared;
pub(crate) mod store;
pub(crate) mod stream;
pub(crate) mod transfer;
mod verify;
