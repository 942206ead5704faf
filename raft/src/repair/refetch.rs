//! The start of a member whose log is sound, but whose storage is corrupt or missing.
//!
//! The storage is restored from the node's own snapshot. If that is missing or corrupt too, as a checkpoint of corrupt
//! files is, the node first fetches one from a peer. It keeps its id, its log and its vote.

use std::sync::Arc;
use std::time::Duration;

use adapter::{Adapter, Location, OpenError, durable_file};
use conf::ClusterConfig;
use openraft::storage::RaftLogStorage;

use crate::enrollment::{EnrollmentKind, known_members};
use crate::log_store::LogStore;
use crate::network::peers::Peers;
use crate::snapshot::attempts;
use crate::snapshot::files::Files;
use crate::snapshot::transfer::fetch::{self, Wanted};
use crate::start_error::{StartError, failed};
use crate::state_machine::rebuild::is_corruption;
use crate::types::{LogId, NodeId, index_after};
use crate::{host, state_machine};

/// Opens the configured storage. A member sets aside one that is too corrupt to open, and starts with an
/// empty one. Must be called on a runtime.
pub fn open_storage(config: &ClusterConfig) -> Result<Arc<dyn Adapter>, OpenError> {
    let is_replaceable = config.cluster.enabled && adapter::location(config) != Location::Volatile;
    match adapter::open(config) {
        Err(OpenError::Damaged { dir, reason }) if is_replaceable => {
            let aside = config.node.data_dir.join(format!("corrupt-{}-data", host::unix_ms()));
            durable_file::rename(&dir, &aside).map_err(|source| OpenError::Io { path: dir, source })?;
            tracing::warn!(reason, directory = %aside.display(), "the corrupt storage was moved aside, and is rebuilt");
            adapter::open(config)
        }
        opened => opened,
    }
}

/// Whether a sound snapshot would let the node start.
pub(crate) fn may_cure(error: &StartError) -> bool {
    match error {
        StartError::StateMachine(state_machine::OpenError::Restore(error)) => is_corruption(error),
        other => matches!(other, StartError::Gap { .. }),
    }
}

/// Waits until a peer has supplied a snapshot from which the log continues. Returns `cause` if no peer is known.
pub(crate) async fn snapshot(
    config: &ClusterConfig,
    (id, cluster_id, how): (NodeId, &str, &EnrollmentKind),
    log: &mut LogStore,
    peers: &Peers,
    cause: StartError,
) -> Result<(), StartError> {
    let directory = config.node.data_dir.join("snapshots");
    let files = Files::open(directory.clone()).map_err(failed(&directory))?;
    let own = files.newest().map(|(meta, _)| meta).unwrap_or_default();
    let purged = log.get_log_state().await.map_err(StartError::raft)?.last_purged_log_id;
    let base = own.last_log_id.max(purged);
    let members = known_members(log, base, &own.last_membership, how).await?;
    let others = members.iter().filter(|(other, _)| **other != id);
    let others: Vec<_> = others.map(|(other, peer)| peers.at(*other, &peer.raft)).collect();
    if others.is_empty() {
        return Err(cause);
    }
    tracing::warn!("neither the storage nor its snapshot is usable: fetching a snapshot from a peer");
    let (wanted, mut failures) = (Wanted { index: base.map_or(0, |base| base.index), is_chosen: false }, 0);
    loop {
        match fetch::from_any(&others, wanted, &files, cluster_id.as_bytes()).await {
            Ok((mark, file)) => return files.publish_copy(&mark, file).map(drop).map_err(failed(&directory)),
            Err(error) => tracing::warn!(error, %cause, "this node waits for a snapshot from a peer"),
        }
        failures += 1;
        tokio::time::sleep(attempts::pause(failures, Duration::ZERO)).await;
    }
}

/// Removes the uncommitted end of a log that does not lead to a peer's snapshot, as openraft does when it installs one.
pub(crate) async fn drop_superseded(log: &mut LogStore, snapshot: Option<LogId>) -> Result<(), StartError> {
    let purged = log.get_log_state().await.map_err(StartError::raft)?.last_purged_log_id;
    let uncommitted = index_after(log.committed().max(purged));
    let Some(snapshot) = snapshot.filter(|snapshot| snapshot.index >= uncommitted) else { return Ok(()) };
    let conflicts = match log.reader().log_id(snapshot.index).await.map_err(StartError::raft)? {
        Some(own) => own != snapshot,
        None => log.last_log_id() > Some(snapshot),
    };
    if conflicts {
        log.truncate(LogId { index: uncommitted, ..LogId::default() }).await.map_err(StartError::raft)?;
    }
    Ok(())
}
