//! Refuses what needs a newer cluster version than the cluster has.

use adapter::Stop;
use adapter::error::Outcome;
use raft::{Consistency, Handle};

use crate::resp::errors::RespError;

/// Fails unless the cluster has reached `version`. A node that has just started or joined catches up first, so that it
/// does not refuse what other nodes accept.
pub(crate) async fn require(handle: &Handle, version: u16) -> Outcome<()> {
    // The first barrier waits for membership, the second for the log.
    for level in [Consistency::Eventual, Consistency::Linearizable] {
        if handle.cluster_version() < version {
            handle.read_barrier(level, 0).await.map_err(|error| error.stop())?;
        }
    }
    if handle.cluster_version() >= version {
        return Ok(());
    }
    Err(Stop::say(format!(
        "ERR this command is not available until the cluster version is {version} or later: upgrade all nodes, \
         then call RAFT.CLUSTER VERSION FINALIZE"
    )))
}

#[cfg(test)]
mod tests {
    use raft::version::newest;

    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn only_a_newer_version_is_refused() {
        let node = Fixture::start().await;
        for version in newest() - 1..=newest() + 1 {
            let result = require(&node.shared.handle, version).await;
            let is_refused = matches!(&result, Err(Stop::Error(text)) if text.contains("VERSION FINALIZE"));
            assert_eq!((result.is_ok(), is_refused), (version <= newest(), version > newest()), "{version}");
        }
    }
}
