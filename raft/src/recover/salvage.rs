//! Salvages the data of a surviving node whose log is corrupt or truncated.

use conf::ClusterConfig;
use openraft::storage::{RaftLogStorage, RaftStateMachine};

use super::RecoverError;
use crate::applied_metadata::AppliedMetadata;
use crate::log_store::LogStore;
use crate::state_machine::KiwiStateMachine;
use crate::types::LogId;

/// Makes a snapshot if the storage has applied entries that the log can no longer supply.
pub(super) async fn keep_storage(
    config: &ClusterConfig,
    cluster_id: &str,
    log: &LogStore,
) -> Result<(), RecoverError> {
    let data_dir = &config.node.data_dir;
    let name = adapter::location(config).directory();
    let end = log.last_log_id().map_or(0, |last| last.index + 1);
    let lost_from = log.reader().first_corrupt(|_| {}).map_or(end, |(index, _)| index);
    if !data_dir.join(name).exists() {
        return Ok(());
    }
    let Ok(adapter) =
        adapter::open(config).inspect_err(|error| tracing::warn!(%error, "the storage is not used"))
    else {
        return Ok(());
    };
    let applied = AppliedMetadata::of(&adapter.applied().position).ok().and_then(|mark| mark.applied);
    let mut kept = Ok(());
    if applied.is_some_and(|applied| applied.index >= lost_from) {
        kept = match KiwiStateMachine::open(adapter.clone(), data_dir, cluster_id, log.reader()).await {
            Ok(mut machine) => machine.get_snapshot_builder().await.build_once().await,
            Err(error) => Err(error.to_string()),
        };
    }
    adapter.close().await;
    kept.map_err(|error| {
        RecoverError::Entries(format!("it lacks applied entries, and no snapshot can be made: {error}"))
    })
}

/// Removes corrupt entries: purges the log up to the snapshot if that covers the entry, and otherwise truncates the log
/// at the entry.
pub(super) async fn drop_corrupt(log: &mut LogStore, snapshot: Option<LogId>) -> Result<(), RecoverError> {
    while let Some((index, error)) = log.reader().first_corrupt(|_| {}) {
        let removed = match snapshot.filter(|snapshot| snapshot.index >= index) {
            Some(snapshot) => log.purge(snapshot).await,
            None => {
                tracing::warn!(index, %error, "the log is corrupt: discarding the entries from this index on");
                log.truncate(LogId { index, ..LogId::default() }).await
            }
        };
        removed.map_err(|error| RecoverError::Entries(error.to_string()))?;
    }
    Ok(())
}
