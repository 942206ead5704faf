//! The state of scheduled backups. The leader writes it, and the other members copy it from the leader.

use std::sync::{Mutex, MutexGuard, PoisonError};

use adapter::clock::unix_ms;
use bytes::Bytes;
use conf::ClusterConfig;
use serde::{Deserialize, Serialize};

/// Times are Unix milliseconds, and 0 stands for never.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    pub(crate) timeline: String,
    /// When the newest backup was taken.
    pub(crate) last_success_ms: u64,
    pub(crate) last_index: u64,
    pub(crate) last_bytes: u64,
    pub(crate) archived_index: u64,
    /// When the archive last had every applied entry.
    pub(super) caught_up_ms: u64,
    pub(crate) gaps: usize,
    /// The error of the last attempt; empty after a success.
    pub(super) backup_error: String,
    pub(super) log_error: String,
    /// When a test restore last succeeded, when one was last tried, and why that one failed.
    pub(super) verified_ms: u64,
    pub(super) verify_attempt_ms: u64,
    pub(crate) verify_error: String,
}

impl Report {
    /// What is failing now, as one line; empty if nothing is.
    pub(crate) fn error(&self) -> String {
        let error = if self.backup_error.is_empty() { &self.log_error } else { &self.backup_error };
        error.replace(char::is_control, " ")
    }

    /// By how many seconds archiving the log is overdue.
    pub(crate) fn log_lag_seconds(&self, config: &ClusterConfig) -> u64 {
        let due_ms = self.caught_up_ms + config.backup.log_interval.as_millis() as u64;
        if archives_log(config) { unix_ms().saturating_sub(due_ms) / 1000 } else { 0 }
    }
}

/// A standalone node has no log.
pub(super) fn archives_log(config: &ClusterConfig) -> bool {
    config.backup.destination().is_some() && config.cluster.enabled && !config.backup.log_interval.is_zero()
}

/// This node's copy of the backup report.
pub(crate) struct Status {
    is_enabled: bool,
    report: Mutex<Report>,
}

impl Status {
    pub(crate) fn new(config: &ClusterConfig) -> Self {
        let report = Report { caught_up_ms: unix_ms(), ..Report::default() };
        Self { is_enabled: config.backup.destination().is_some(), report: Mutex::new(report) }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    pub(crate) fn report(&self) -> Report {
        self.lock().clone()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Report> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The report for another member; none if backups are off here.
    pub(crate) fn encode(&self) -> Option<Bytes> {
        serde_json::to_vec(&self.report()).ok().filter(|_| self.is_enabled).map(Bytes::from)
    }

    /// Replaces the report with the one that the leader sent.
    pub(super) fn adopt(&self, answer: &[u8]) {
        match serde_json::from_slice(answer) {
            Ok(report) => *self.lock() = report,
            Err(_) => "the leader has no backup.destination".clone_into(&mut self.lock().backup_error),
        }
    }

    pub(crate) fn publish(&self, config: &ClusterConfig) {
        let report = self.report();
        let interval = if self.is_enabled { config.backup.interval.as_secs_f64() } else { 0.0 };
        metrics::gauge!("raft_proxy_backup_enabled").set(u8::from(self.is_enabled));
        metrics::gauge!("raft_proxy_backup_interval_seconds").set(interval);
        metrics::gauge!("raft_proxy_backup_last_success_timestamp_seconds")
            .set(report.last_success_ms as f64 / 1000.0);
        metrics::gauge!("raft_proxy_backup_last_bytes").set(report.last_bytes as f64);
        metrics::gauge!("raft_proxy_backup_failing").set(u8::from(!report.error().is_empty()));
        metrics::gauge!("raft_proxy_backup_archived_index").set(report.archived_index as f64);
        metrics::gauge!("raft_proxy_backup_log_lag_seconds").set(report.log_lag_seconds(config) as f64);
        metrics::gauge!("raft_proxy_backup_last_verified_timestamp_seconds")
            .set(report.verified_ms as f64 / 1000.0);
        metrics::gauge!("raft_proxy_backup_log_gaps").set(report.gaps as f64);
    }
}
