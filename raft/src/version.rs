//! The cluster version, which selects the formats that members store and send.
//!
//! Every persistent or wire format (log entries, the position stored with the data, snapshots, peer requests) belongs
//! to a version. A binary reads all versions from [`FIRST`] to [`newest`], and the cluster version decides which it
//! *writes*. That number is in the log and in every snapshot, so all members agree on it at every index. It is raised
//! only by an operator (`RAFT.CLUSTER VERSION FINALIZE`), and only when every member supports the new version. Until
//! then any node can be rolled back to the previous binary; afterwards that binary refuses to start. etcd calls this
//! the cluster version, and CockroachDB calls the step finalization.
//!
//! A node serves clients at the newest version, or at [`PREVIOUS`] until finalization. Below that it only replays, and
//! the leader raises the version by itself. A new cluster starts at the newest version, which its first entry names.
//!
//! [`adapter::version`] lists the features of each version.

pub use adapter::version::*;

/// The newest version that this binary supports.
#[cfg(not(debug_assertions))]
pub const fn newest() -> u16 {
    CURRENT
}

/// The newest version that this binary supports. With debug assertions, `SPEAK_CLUSTER_VERSION` lowers it, so that
/// tests can emulate the previous release.
#[cfg(debug_assertions)]
pub fn newest() -> u16 {
    use std::sync::OnceLock;

    static SPOKEN: OnceLock<u16> = OnceLock::new();
    *SPOKEN.get_or_init(|| {
        let asked = std::env::var("SPEAK_CLUSTER_VERSION").ok().and_then(|version| version.parse().ok());
        asked.unwrap_or(CURRENT).clamp(PREVIOUS, CURRENT)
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

/// The version to which a leader that supports `newest` raises a cluster, or why it cannot. Each member comes with its ID,
/// its address, and the newest version that it has reported.
///
/// A cluster that serves clients goes to `newest`, and needs every member. One that does not yet must not depend on an
/// absent minority, and takes the newest version of the members that answer.
pub(crate) fn next<'a>(
    version: u16,
    mut newest: u16,
    members: impl Iterator<Item = (u64, &'a str, Option<u16>)>,
) -> Result<u16, String> {
    let is_serving = version >= PREVIOUS;
    let needed = if is_serving { newest } else { PREVIOUS };
    for (id, address, known) in members {
        match known {
            Some(known) if known >= needed => newest = newest.min(known),
            Some(known) => {
                return Err(format!(
                    "node {id} at {address} supports cluster versions up to {known}, not {needed}: upgrade it first"
                ));
            }
            None if is_serving => {
                return Err(format!(
                    "node {id} at {address} does not report its supported versions: start it, or remove it first"
                ));
            }
            None => {}
        }
    }
    Ok(newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_that_serves_no_client_is_raised_without_all_members() {
        let next = |version, other| {
            next(version, CURRENT, [(1, "a", Some(CURRENT)), (2, "b", other)].into_iter()).ok()
        };
        let others = [Some(CURRENT + 1), Some(CURRENT), Some(PREVIOUS), Some(PREVIOUS - 1), None];
        assert_eq!(
            others.map(|other| next(PREVIOUS, other)),
            [Some(CURRENT), Some(CURRENT), None, None, None]
        );
        for older in [FIRST, PREVIOUS - 1] {
            let expected = [Some(CURRENT), Some(CURRENT), Some(PREVIOUS), None, Some(CURRENT)];
            assert_eq!(others.map(|other| next(older, other)), expected);
        }
    }

    #[test]
    fn cluster_versions_around_the_newest() {
        let newest = newest();
        assert_eq!(
            [newest - 1, newest, newest + 1].map(check),
            [Ok(()), Ok(()), Err(TooNew { found: newest + 1, newest })]
        );
    }
}
