//! Adoption without downtime: the storage serves clients through its node while its data is copied.

use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::{ImportError, Op, Reply};

/// Part of the health of a storage that has been given back to its user.
pub const DETACHED: &str = "it was detached";

/// An [`ImportSource`](crate::ImportSource) that can run client commands on the data that it has.
#[async_trait]
pub trait LiveSource: Send + Sync {
    /// Whose data the storage holds.
    fn claim(&self) -> Claim;

    /// The other clients that stay connected to a storage that this node owns.
    fn direct_clients(&self) -> Vec<SocketAddr>;

    /// Whether [`Self::relay`] runs commands.
    fn is_relaying(&self) -> bool;

    /// Starts to run commands, if the data is unowned. No earlier copy may be able to become the cluster's data.
    fn start_relaying(&self);

    /// Runs a client's command on the unowned data.
    async fn relay(&self, args: Vec<Bytes>) -> Relayed;

    /// Copies and verifies all data, and then the relayed changes. For the last of them, it holds writes for at most
    /// `max_hold`. On success the copy is complete, and relaying has stopped.
    async fn copy(&self, loader: &dyn Loader, max_hold: Duration) -> Result<(), ImportError>;

    /// The current step of a copy.
    fn progress(&self) -> Option<ImportProgress>;
}

/// The destination of a copy.
#[async_trait]
pub trait Loader: Send + Sync {
    /// Commits chunks until their sender is dropped, and waits until this node has applied them.
    async fn load(&self, chunks: mpsc::Receiver<Op>) -> Result<(), ImportError>;

    /// Waits until the other members could serve what has been loaded.
    async fn wait_for_members(&self);
}

/// Whose data a storage holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Claim {
    /// The node has never used the storage, and cannot read it yet.
    #[default]
    Unknown,
    /// The node has used the storage, but has not read it since its start.
    Unchecked,
    /// There is data that no node owns.
    Unowned,
    /// There is data of another node, or of a lost or newer copy of this node's data directory.
    Foreign,
    /// There is nothing to adopt.
    Claimed,
}

/// The outcome of a relayed command.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Relayed {
    /// The storage's reply.
    Reply(Reply),
    /// The command has not run, because writes are held.
    Held,
    /// The command has not run: the storage is down, or no longer serves clients.
    NotRun,
    /// The command may have run.
    Unknown,
}

/// How far one step of a copy is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportProgress {
    /// What is being done, for operators.
    pub step: String,
    /// The keys that are done.
    pub keys: u64,
    /// All keys of this step; 0 if that is unknown.
    pub total_keys: u64,
    /// The bytes that have been read.
    pub bytes: u64,
}
