//! The cluster version, which selects the formats that members store and send.
//!
//! Every persistent or wire format (log entries, the position stored with the data, snapshots, peer requests) belongs
//! to a version. A binary reads all versions from [`FIRST`] to [`newest`], and the cluster version decides which it
//! *writes*. That number is in the log and in every snapshot, so all members agree on it at every index. It is raised
//! only by an operator (`RAFT.CLUSTER VERSION FINALIZE`), and only when every member supports the new version. Until
//! then any node can be rolled back to the previous binary; afterwards that binary refuses to start. etcd calls this
//! the cluster version, and CockroachDB calls the step finalization.
//!
//! | Version | Adds |
//! |---|---|
//! | 1 | the formats without a cluster version |
//! | 2 | the cluster version in the position, and the log entry that raises it; large commands in chunks |
//! | 3 | key revisions, in records and in snapshots; databases other than 0, in commands and keys |
//! | 4 | streams, HyperLogLog, geo, hash field expiry, a memory limit for data; the process that proposed a script |
//! | 5 | tickets and the deduplication table; replicated subscriptions and settings; `TIME` in microseconds and eviction for scripts; checkpoints as snapshots; the log in segment files; the order of small collections; the running hash of the log; the clock offset; replacement at the same address; the commands and options of Redis 8 and Valkey 9 |
//! | 6 | `RAFT.NODE REBUILD`, which the rules of a stored user may name |
//!
//! A new cluster has no data to roll back to, so it starts at the newest version that its members support.

/// The first version, which is assumed for positions and logs that record none.
pub const FIRST: u16 = 1;

/// From this version on, commands that are too large for one log entry are proposed in chunks.
pub(crate) const WITH_CHUNKS: u16 = 2;

/// From this version on, keys have revisions.
pub const WITH_REVISIONS: u16 = 3;

/// From this version on, commands may use databases other than 0.
pub const WITH_DATABASES: u16 = 3;

/// From this version on, writes carry tickets and are deduplicated.
pub(crate) const WITH_TICKETS: u16 = 5;

/// From this version on, the log holds subscription counts and cluster-wide settings.
pub const WITH_SHARED_STATE: u16 = 5;

/// From this version on, a snapshot may be a checkpoint of the engine, which is sent without a known length.
pub(crate) const WITH_CHECKPOINTS: u16 = 5;

/// From this version on, the position holds a running hash of the log.
pub(crate) const WITH_HISTORY: u16 = 5;

/// From this version on, a new node may replace a member at the same address.
pub(crate) const WITH_REJOIN: u16 = 5;

/// From this version on, the log is written to segment files.
pub(crate) const WITH_SEGMENTS: u16 = 5;

/// From this version on, small hashes and sets keep their order, and the engine writes its extended format.
pub(crate) const WITH_ORDER: u16 = adapter::keyspace::ORDERED_FROM_VERSION;

/// The newest version that this binary supports.
#[cfg(not(debug_assertions))]
pub const fn newest() -> u16 {
    CURRENT
}

/// The newest version that this binary supports. With debug assertions, `SPEAK_CLUSTER_VERSION` lowers it, so that
/// tests can emulate an older binary.
#[cfg(debug_assertions)]
pub fn newest() -> u16 {
    use std::sync::OnceLock;

    static SPOKEN: OnceLock<u16> = OnceLock::new();
    *SPOKEN.get_or_init(|| {
        let asked = std::env::var("SPEAK_CLUSTER_VERSION").ok().and_then(|version| version.parse().ok());
        asked.unwrap_or(CURRENT).clamp(FIRST, CURRENT)
    })
}

/// The newest implemented version.
const CURRENT: u16 = 6;

/// The data or log belongs to a cluster version that this binary does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster has been finalized at version {found}, but this binary supports versions up to {newest}: \
     run the newer binary on this node"
)]
pub struct TooNew {
    /// The cluster's version.
    pub found: u16,
    /// The newest version that this binary supports.
    pub newest: u16,
}

/// Checks that this binary supports a cluster version.
pub fn check(found: u16) -> Result<(), TooNew> {
    let newest = newest();
    if found <= newest { Ok(()) } else { Err(TooNew { found, newest }) }
}
