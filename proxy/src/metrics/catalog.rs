//! The table of all metrics, which is the source of the help texts, the buckets and `docs/metrics.md`.

/// The Prometheus type of a metric.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// A value that only increases during the life of the process.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A distribution, with the upper bounds of its buckets.
    Histogram(&'static [f64]),
}

/// The definition of a metric.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// The Prometheus name.
    pub name: &'static str,
    /// The Prometheus type.
    pub kind: Kind,
    /// The names of its labels.
    pub labels: &'static [&'static str],
    /// The help text.
    pub help: &'static str,
    /// Which nodes report the metric.
    pub scope: Scope,
    /// Whether a series is omitted until it has a sample or a non-zero value.
    pub sparse: bool,
}

/// Which nodes report a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// On every node.
    Every,
    /// On the nodes of a cluster.
    Cluster,
    /// On nodes whose storage is [external](adapter::Location::External).
    External,
}

/// Buckets for request latency, from 50 µs to 10 s.
pub const LATENCY: &[f64] = &[
    0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
    10.0,
];
/// Buckets for command latency, from 1 µs to 17 s. `LATENCY HISTOGRAM` reports these bounds, so they match Redis's.
const COMMAND_LATENCY: &[f64] = &[
    0.000001, 0.000002, 0.000004, 0.000008, 0.000016, 0.000033, 0.000066, 0.000132, 0.000264, 0.000528,
    0.001056, 0.002113, 0.004227, 0.008454, 0.016908, 0.033816, 0.067633, 0.135266, 0.270532, 0.541065,
    1.073741, 2.147483, 4.294967, 8.589934, 17.179869,
];
/// Buckets for snapshot durations, from 10 ms to an hour.
const LONG: &[f64] = &[0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 300.0, 1800.0, 3600.0];

const fn every(name: &'static str, kind: Kind, help: &'static str) -> Metric {
    Metric { name, kind, labels: &[], help, scope: Scope::Every, sparse: false }
}

const fn cluster(name: &'static str, kind: Kind, help: &'static str) -> Metric {
    Metric { scope: Scope::Cluster, ..every(name, kind, help) }
}

const fn external(name: &'static str, kind: Kind, help: &'static str) -> Metric {
    Metric { scope: Scope::External, ..every(name, kind, help) }
}

impl Metric {
    const fn by(self, labels: &'static [&'static str]) -> Self {
        Self { labels, ..self }
    }

    const fn sparse(self) -> Self {
        Self { sparse: true, ..self }
    }
}

use Kind::{Counter, Gauge, Histogram};

/// All metrics.
pub static CATALOG: &[Metric] = &[
    every("raft_proxy_build_info", Gauge, "Always 1; the label holds the version.").by(&["version"]),
    // Consensus
    cluster("raft_proxy_has_leader", Gauge, "1 if this node knows a leader."),
    cluster("raft_proxy_is_leader", Gauge, "1 if this node is the leader."),
    cluster("raft_proxy_has_quorum", Gauge, "1 if this node and the voters that it reaches are a majority."),
    cluster("raft_proxy_leader_changes_seen_total", Counter, "Leader changes that this node has seen."),
    cluster("raft_proxy_term", Gauge, "The current term."),
    cluster("raft_proxy_members", Gauge, "Members by state; see docs/monitoring.md for the states.").by(&["state"]),
    cluster("raft_proxy_proposals_committed_total", Counter, "The index of the last entry known to be committed."),
    cluster("raft_proxy_proposals_applied_total", Counter, "The index of the last entry that the storage has applied."),
    cluster("raft_proxy_proposals_pending", Gauge, "Groups of writes in flight."),
    cluster("raft_proxy_proposals_pending_bytes", Gauge, "Bytes of the writes in flight; limited by limits.max_inflight_bytes."),
    cluster("raft_proxy_proposals_failed_total", Counter, "Groups of writes that were answered with CLUSTERDOWN, BUSY, NOCLUSTER or TIMEOUT."),
    cluster("raft_proxy_proposals_retried_total", Counter, "Write attempts with an unknown outcome that this node retried."),
    cluster("raft_proxy_read_index_rounds_total", Counter, "Read index rounds that this node ran as the leader; all waiting reads share one."),
    cluster("raft_proxy_read_index_failed_total", Counter, "Read index rounds that reached no quorum."),
    cluster("raft_proxy_read_index_duration_seconds", Histogram(LATENCY), "Duration of a read index round."),
    cluster("raft_proxy_apply_lag_seconds", Gauge, "How long the oldest unapplied entry has been in this node's log."),
    cluster("raft_proxy_proposal_delay_seconds", Gauge, "On the leader: the delay that it adds to each entry, so that followers can catch up."),
    cluster("raft_proxy_replication_lag_entries", Gauge, "On the leader: entries that a member does not have yet. 0 elsewhere.").by(&["to"]),
    cluster("raft_proxy_clock_skew_seconds", Gauge, "How far a member's wall clock is ahead of the median of all members'.").by(&["member"]),
    cluster("raft_proxy_log_time_skew_seconds", Gauge, "How far the log time, which decides expiry, is ahead of the median wall clock."),
    cluster("raft_proxy_diverged_voters", Gauge, "Voters whose applied entries or data differ from this node's."),
    cluster("raft_proxy_last_comparison_time_seconds", Gauge, "When this node last completed a comparison of all content, as Unix time; 0 if it has not since its start."),
    cluster("raft_proxy_storage_repairs_total", Counter, "Completed rebuilds of this node's corrupt or diverged storage."),
    cluster("raft_proxy_forwarded_reads_total", Counter, "Reads that a peer has answered, because this node's storage could not."),
    every("raft_proxy_condition", Gauge, "1 while this condition holds, as of the last scrape.").by(&["name", "severity", "remedy"]),
    cluster("raft_proxy_alarm", Gauge, "1 while this alarm is raised on this node.").by(&["name"]),
    cluster("raft_proxy_scrubs_total", Counter, "Completed scrubs of this node's files."),
    // The log
    cluster("raft_proxy_append_log_duration_seconds", Histogram(LATENCY), "Duration of a log append, including the fsync."),
    cluster("raft_proxy_commit_log_duration_seconds", Histogram(LATENCY), "Time from an append until this node knows that it is committed."),
    cluster("raft_proxy_apply_log_duration_seconds", Histogram(LATENCY), "Time that the storage takes to apply a run of entries."),
    cluster("raft_proxy_disk_wal_fsync_duration_seconds", Histogram(LATENCY), "Duration of a synced log write."),
    cluster("raft_proxy_log_last_index", Gauge, "The index of the last entry in the log."),
    cluster("raft_proxy_log_purged_index", Gauge, "The index up to which the log is purged."),
    cluster("raft_proxy_log_bytes", Gauge, "Log growth since the last snapshot, in bytes."),
    // Snapshots
    cluster("raft_proxy_snapshot_index", Gauge, "The index of the last entry in the newest snapshot."),
    cluster("raft_proxy_snapshot_making_index", Gauge, "The index of the snapshot in progress; 0 if there is none."),
    every("raft_proxy_snapshot_time_seconds", Gauge, "When the newest snapshot was created or received, in Unix time; standalone, when SAVE last synced all data.").sparse(),
    every("raft_proxy_unsaved_changes", Gauge, "Key changes since the newest snapshot, or since the process started."),
    cluster("raft_proxy_snapshot_bytes", Gauge, "The size of the last snapshot created.").sparse(),
    cluster("raft_proxy_snapshot_make_duration_seconds", Histogram(LONG), "Time to create a snapshot.").sparse(),
    cluster("raft_proxy_snapshot_last_duration_seconds", Gauge, "Time that the last snapshot took to create.").sparse(),
    cluster("raft_proxy_snapshot_make_failures_total", Counter, "Snapshots whose first attempt failed.").sparse(),
    cluster("raft_proxy_snapshot_install_duration_seconds", Histogram(LONG), "Time to install a received snapshot.").sparse(),
    cluster("raft_proxy_snapshot_sent_total", Counter, "Snapshots sent to and installed by another member.").sparse(),
    cluster("raft_proxy_snapshot_sent_bytes_total", Counter, "Snapshot bytes sent, excluding those that a resumed transfer skipped.").sparse(),
    cluster("raft_proxy_snapshot_received_total", Counter, "Snapshots received.").sparse(),
    cluster("raft_proxy_snapshot_received_bytes_total", Counter, "Snapshot bytes received, excluding those that a resumed transfer skipped.").sparse(),
    // Between nodes
    cluster("raft_proxy_network_peer_round_trip_time_seconds", Histogram(LATENCY), "Round-trip time of the health monitor's probes to a member.").by(&["to"]).sparse(),
    cluster("raft_proxy_network_peer_sent_bytes_total", Counter, "Body bytes of requests sent to a member.").by(&["to"]),
    cluster("raft_proxy_network_peer_received_bytes_total", Counter, "Body bytes of requests and replies received from a member.").by(&["from"]),
    cluster("raft_proxy_network_peer_sent_failures_total", Counter, "Requests to a member that got no reply or were refused.").by(&["to"]),
    cluster("raft_proxy_network_peer_protocol_version", Gauge, "The peer protocol version negotiated with a member.").by(&["to"]).sparse(),
    cluster("raft_proxy_network_refused_connections_total", Counter, "Connections to the Raft port that were closed because they did not authenticate as part of this cluster, by reason.").by(&["reason"]).sparse(),
    cluster("raft_proxy_network_link_up", Gauge, "1 if the first member reaches the second, as far as this node knows.").by(&["from", "to"]),
    cluster("raft_proxy_site_lag_seconds", Gauge, "How far the most advanced node of a standby site is behind; 0 for the active site.").by(&["site"]),
    // The storage
    every("raft_proxy_storage_up", Gauge, "1 if the storage can read and write."),
    every("raft_proxy_storage_bytes", Gauge, "The size of the data on disk, as estimated by the storage."),
    every("raft_proxy_data_bytes", Gauge, "The size of the data that maxmemory counts."),
    every("raft_proxy_data_limit_bytes", Gauge, "The value of maxmemory; 0 for no limit."),
    every("raft_proxy_eviction_enabled", Gauge, "1 if keys are evicted at that limit."),
    every("raft_proxy_storage_file_reads_total", Counter, "Look-ups and seeks that have missed the block cache and read a table file."),
    every("raft_proxy_storage_reads_wait", Gauge, "1 if recent reads of table files have waited for the disk."),
    every("raft_proxy_storage_write_stalled", Gauge, "1 while RocksDB slows or stops writes."),
    every("raft_proxy_storage_compaction_debt_bytes", Gauge, "The bytes that RocksDB still has to compact."),
    every("raft_proxy_storage_full_compactions_total", Counter, "Completed compactions of all files."),
    external("raft_proxy_storage_connections_limit", Gauge, "The maximum number of connections to the storage server."),
    external("raft_proxy_storage_request_arguments_limit", Gauge, "The maximum number of arguments in a request to the storage server."),
    external("raft_proxy_storage_request_bytes_limit", Gauge, "The maximum size of a request to the storage server."),
    external("raft_proxy_storage_reply_bytes_limit", Gauge, "The maximum size of a reply from the storage server."),
    external("raft_proxy_storage_pending_changes", Gauge, "Changes not yet written to the storage server."),
    external("raft_proxy_storage_pending_changes_limit", Gauge, "The number of pending changes at which writes wait."),
    external("raft_proxy_storage_flushes_total", Counter, "Batches of changes written to the storage server."),
    external("raft_proxy_storage_refilling", Gauge, "1 while the storage server is being refilled with all data."),
    external("raft_proxy_storage_rebuilding", Gauge, "1 while the node is being rebuilt because the storage server has lost data."),
    external("raft_proxy_storage_repaired_keys_total", Counter, "Keys that were repaired after a change or deletion on the storage server."),
    external("raft_proxy_storage_apply_fetches_total", Counter, "Times that applying the log has waited for values from the storage server."),
    external("raft_proxy_storage_cache_hits_total", Counter, "Values found in the cache."),
    external("raft_proxy_storage_cache_misses_total", Counter, "Values fetched from the storage server."),
    external("raft_proxy_storage_cache_bytes", Gauge, "Memory used by cached values."),
    external("raft_proxy_storage_cache_bytes_limit", Gauge, "storage.cache_size."),
    external("raft_proxy_storage_index_bytes", Gauge, "The size on disk of the local index."),
    external("raft_proxy_storage_archive_bytes", Gauge, "The size on disk of the values that are archived for incremental snapshots."),
    every("raft_proxy_expired_keys_total", Counter, "Keys removed because they expired."),
    every("raft_proxy_evicted_keys_total", Counter, "Keys that were evicted to keep the data within its limit."),
    every("raft_proxy_eviction_tracked_keys", Gauge, "Keys whose use is remembered for an LRU or LFU policy."),
    every("raft_proxy_expire_duration_seconds", Histogram(LATENCY), "Duration of an active expiry cycle on the leader.").sparse(),
    every("raft_proxy_keyspace_hits_total", Counter, "Successful key lookups by reads on this node."),
    every("raft_proxy_keyspace_misses_total", Counter, "Failed key lookups by reads on this node."),
    // Clients
    every("raft_proxy_connected_clients", Gauge, "Client connections."),
    every("raft_proxy_connections_total", Counter, "Client connections that were accepted."),
    every("raft_proxy_rejected_connections_total", Counter, "Client connections rejected because of the connection limit."),
    every("raft_proxy_connections_turned_away_total", Counter, "Connections rejected or dropped by a port: full, address (too many from one address), silent (it had sent nothing when another needed its slot), unproven (it did not authenticate in time).").by(&["port", "reason"]).sparse(),
    every("raft_proxy_client_memory_bytes", Gauge, "Memory of requests and unsent replies of all clients."),
    every("raft_proxy_client_memory_limit_bytes", Gauge, "limits.max_client_memory in bytes; 0 for no limit."),
    every("raft_proxy_evicted_clients_total", Counter, "Clients disconnected because total client memory exceeded limits.max_client_memory."),
    every("raft_proxy_tracking_clients", Gauge, "Connections with CLIENT TRACKING enabled."),
    every("raft_proxy_tracking_keys", Gauge, "Keys tracked for these connections; limited by limits.tracking_table_max_keys."),
    every("raft_proxy_tracking_items", Gauge, "Pairs of a tracked key and a connection."),
    every("raft_proxy_tracking_prefixes", Gauge, "Key prefixes tracked in BCAST mode."),
    every("raft_proxy_output_limit_disconnections_total", Counter, "Clients disconnected because their output buffer exceeded limits.client_output."),
    every("raft_proxy_pubsub_clients", Gauge, "Clients with at least one subscription."),
    every("raft_proxy_pubsub_channels", Gauge, "Channels that clients of this node are subscribed to, excluding patterns and shard channels."),
    every("raft_proxy_pubsub_patterns", Gauge, "Patterns that clients of this node are subscribed to."),
    every("raft_proxy_pubsub_shard_channels", Gauge, "Shard channels that clients of this node are subscribed to."),
    cluster("raft_proxy_shards", Gauge, "Shards that this one knows, including itself.").sparse(),
    cluster("raft_proxy_shard_slots", Gauge, "Slots that this shard owns.").sparse(),
    cluster("raft_proxy_shard_moving_slots", Gauge, "Slots that are moving from or to this shard.").sparse(),
    cluster("raft_proxy_shard_hidden_keys", Gauge, "Keys that this shard stores in the slots of others, during and after a move.").sparse(),
    cluster("raft_proxy_pubsub_lost_total", Counter, "Pub/Sub messages and queries from this node that another member did not receive or answer."),
    every("raft_proxy_protocol_errors_total", Counter, "Connections closed because of a protocol error."),
    every("raft_proxy_input_bytes_total", Counter, "Bytes of commands received."),
    every("raft_proxy_output_bytes_total", Counter, "Bytes of replies sent."),
    every("raft_proxy_commands_total", Counter, "Commands by name.").by(&["cmd"]).sparse(),
    every("raft_proxy_command_duration_seconds", Histogram(COMMAND_LATENCY), "Command duration, by name. Pipelined commands that run together each count the duration of the whole group.").by(&["cmd"]).sparse(),
    every("raft_proxy_error_replies_total", Counter, "Error replies by error code; OTHER for unknown codes.").by(&["kind"]).sparse(),
    every("raft_proxy_write_duration_seconds", Histogram(LATENCY), "Duration of a group of pipelined writes until its replies, including the reads in its log entry."),
    every("raft_proxy_read_duration_seconds", Histogram(LATENCY), "Duration of a group of pipelined reads, including its read barrier."),
    every("raft_proxy_tls_certificate_expiry_timestamp_seconds", Gauge, "When a port's certificate expires, in Unix time.").by(&["port"]).sparse(),
    every("raft_proxy_tls_failed_handshakes_total", Counter, "TLS handshakes that failed or timed out, for example because of a missing or untrusted certificate.").by(&["port"]).sparse(),
    every("raft_proxy_audit_lines_total", Counter, "Audit log lines, by event.").by(&["event"]).sparse(),
    every("raft_proxy_audit_lost_total", Counter, "Audit log lines dropped because the file was unwritable for too long.").sparse(),
    every("raft_proxy_audit_failing", Gauge, "1 while the audit log cannot be written.").sparse(),
    // Scheduled backups
    every("raft_proxy_backup_enabled", Gauge, "1 if backup.destination is set."),
    every("raft_proxy_backup_interval_seconds", Gauge, "backup.interval; 0 without scheduled backups."),
    every("raft_proxy_backup_last_success_timestamp_seconds", Gauge, "When the newest stored backup was taken, Unix time; 0 for none."),
    every("raft_proxy_backup_last_bytes", Gauge, "The size of that backup."),
    every("raft_proxy_backup_failing", Gauge, "1 while backups or the log archive fail; INFO backup has the error."),
    every("raft_proxy_backup_archived_index", Gauge, "The last log entry in the archive."),
    every("raft_proxy_backup_log_lag_seconds", Gauge, "How long log archiving is overdue."),
    every("raft_proxy_backup_last_verified_timestamp_seconds", Gauge, "When a test restore last succeeded, in Unix time; 0 for never."),
    every("raft_proxy_backup_log_gaps", Gauge, "Gaps in the archived log between the kept backups."),
    // The process
    every("process_start_time_seconds", Gauge, "When the process started, in Unix time."),
    every("process_resident_memory_bytes", Gauge, "Resident memory of the process."),
    every("process_open_fds", Gauge, "Open files and connections."),
];

/// A metric by its name.
pub fn find(name: &str) -> Option<&'static Metric> {
    CATALOG.iter().find(|metric| metric.name == name)
}

/// Whether a metric is omitted until it has a sample or a non-zero value.
pub(super) fn is_sparse(name: &str) -> bool {
    find(name).is_some_and(|metric| metric.sparse)
}

/// The buckets of a histogram.
pub(crate) fn bounds(name: &str) -> &'static [f64] {
    match find(name).map(|metric| metric.kind) {
        Some(Histogram(bounds)) => bounds,
        _ => LATENCY,
    }
}

/// `docs/metrics.md`'s table.
pub fn table() -> String {
    let mut text =
        String::from("| Metric | Type | Labels | Description | Reported |\n|---|---|---|---|---|\n");
    for metric in CATALOG {
        let kind = match metric.kind {
            Counter => "counter",
            Gauge => "gauge",
            Histogram(_) => "histogram",
        };
        let place = match metric.scope {
            Scope::Every => "every node",
            Scope::Cluster => "in a cluster",
            Scope::External => "with a storage server",
        };
        let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
        let row =
            format!("| `{}` | {kind} | {} | {} | {place} |\n", metric.name, labels.join(", "), metric.help);
        text.push_str(&row);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_prometheus() {
        for metric in CATALOG {
            let name = metric.name;
            assert_eq!(name.ends_with("_total"), metric.kind == Counter, "{name}");
            assert!(name.starts_with("raft_proxy_") || name.starts_with("process_"), "{name}");
            if let Histogram(bounds) = metric.kind {
                assert!(name.ends_with("_seconds"), "{name}");
                assert!(bounds.is_sorted() && !bounds.is_empty(), "{name}");
            }
            assert_eq!(CATALOG.iter().filter(|other| other.name == name).count(), 1, "{name}");
        }
    }

    #[test]
    fn the_page_has_exactly_the_metrics_of_the_table() {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/metrics.md");
        let page = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            page.contains(&table()),
            "docs/metrics.md must contain this table; `raft-proxy config metrics` prints it\n{}",
            table()
        );
    }
}
