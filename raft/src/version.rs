//! The cluster version, which selects the formats that members store and send.
//!
//! Every persistent or wire format (log entries, the position stored with the data, snapshots, peer requests) belongs
//! to a version. A binary reads all versions from [`FIRST`] to [`newest`], and the cluster version decides which it
//! *writes*. That number is in the log and in every snapshot, so all members agree on it at every index. It is raised
//! only by an operator (`RAFT.CLUSTER VERSION FINALIZE`), and only when every member supports the new version. Until
//! then any node can be rolled back to the previous binary; afterwards that binary refuses to start. etcd calls this
//! the cluster version, and CockroachDB calls the step finalization.
//!
//! [`adapter::version`] lists the features of each version.
//!
//! A new cluster has no data to roll back to, so it starts at the newest version that its members support.

pub use adapter::version::*;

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_versions_around_the_newest() {
        let newest = newest();
        assert_eq!(
            [newest - 1, newest, newest + 1].map(check),
            [Ok(()), Ok(()), Err(TooNew { found: newest + 1, newest })]
        );
    }
}
