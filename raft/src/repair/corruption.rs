//! A node whose log is corrupt is rebuilt from its peers.
//!
//! It records the corruption and exits. Its next start asks for a new id ([`super::replacement`]), before it opens
//! anything. Only when the other members have committed that does it set its files aside. If they cannot, it may hold
//! the last copy, and it starts on its files as they are.

use std::io;
use std::time::Duration;

use adapter::durable_file;
use conf::{ClusterConfig, Live};
use tokio::time::timeout;

use super::replacement::{self, CORRUPT_MARKER};
use crate::host::{self, PeerListener};
use crate::identity::Identity;
use crate::log_store::LogStore;
use crate::start_error::StartError;

/// How long a start waits for the other members to replace this node.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(20);

/// Whether a node with this configuration can be rebuilt.
pub(crate) fn is_repairable(config: &ClusterConfig) -> bool {
    config.cluster.enabled && config.cluster.rejoin
}

/// Schedules a repair for the next start if this start failed on a corrupt file.
pub(crate) fn note_failed_start(config: &ClusterConfig, error: &StartError) {
    if matches!(error, StartError::Corrupt(_)) || matches!(error, StartError::Log(log) if log.is_corruption())
    {
        note_corrupt(config);
    }
}

/// Schedules a repair for the next start if a log read has found corruption.
pub(crate) fn note_if_log_corrupt(config: &ClusterConfig, log: &LogStore) {
    if log.is_corrupt() {
        note_corrupt(config);
    }
}

fn note_corrupt(config: &ClusterConfig) {
    let data_dir = &config.node.data_dir;
    let is_own = || Identity::load(data_dir).is_ok_and(|found| found.is_some());
    if is_repairable(config) && is_own() && !data_dir.join(CORRUPT_MARKER).exists() {
        note(config, &[]);
    }
}

/// Schedules a repair for the next start, through the members at these addresses.
pub(crate) fn note(config: &ClusterConfig, members: &[String]) {
    match durable_file::write(&config.node.data_dir.join(CORRUPT_MARKER), members.join("\n").as_bytes()) {
        Ok(()) => tracing::warn!("the next start rebuilds this node from its peers, if they have a majority"),
        Err(error) => tracing::error!(%error, "cannot record the corruption"),
    }
}

/// Replaces a node that has recorded corruption, if its peers agree. To be called before its data is opened. Calls
/// `listen` only if there is something to repair.
pub async fn repair(
    live: &Live,
    listen: impl FnOnce() -> io::Result<PeerListener>,
) -> Result<(), StartError> {
    let config = ClusterConfig::clone(&live.load());
    let data_dir = &config.node.data_dir;
    let marker = data_dir.join(CORRUPT_MARKER);
    if !marker.exists() {
        return Ok(());
    }
    let unusable = |error: io::Error| StartError::Config(format!("{}: {error}", marker.display()));
    let answer = if is_repairable(&config) {
        let listener = listen().map_err(unusable)?;
        let answer =
            timeout(REPLACEMENT_TIMEOUT, replacement::obtain(live, listener, replacement::RETRIES)).await;
        answer.map_or_else(
            |_| Err("they have no leader".to_owned()),
            |answer| answer.map_err(|error| error.to_string()),
        )
    } else {
        Err("it requires cluster.rejoin".to_owned())
    };
    match answer {
        Ok(joined) => {
            let kind = if data_dir.join(replacement::FENCED_MARKER).exists() { "fenced" } else { "corrupt" };
            let aside = data_dir.join(format!("{kind}-{}-{}", host::unix_time().as_secs(), joined.id));
            replacement::vacate(data_dir, &[adapter::location(&config).directory()], &aside)?;
            tracing::warn!(directory = %aside.display(), "the {kind} data was moved aside; delete it when it is no longer needed");
            replacement::enroll(&config, joined).map(drop)
        }
        Err(reason) => {
            tracing::warn!(
                reason,
                "this node cannot be rebuilt from its peers, and starts with its existing data"
            );
            // Without an identity, an earlier start has set some files aside and must be finished.
            if Identity::read(data_dir)?.is_some() {
                std::fs::remove_file(&marker).map_err(unusable)?;
            }
            Ok(())
        }
    }
}
