//! The statistics sections of `INFO`. Counters run from startup or the last `CONFIG RESETSTAT`.

use std::fmt::Write as _;

use super::lines;
use crate::pubsub::Kind;
use crate::shared::Shared;
use crate::users::Reason;

pub(super) fn write(shared: &Shared, text: &mut String) {
    let (stats, tracking) = (&shared.stats, shared.tracking.totals());
    let [commands, input, output] = stats.rates();
    let kilobytes = |bytes: f64| format!("{:.2}", bytes / 1024.0);
    let expired = stats.expired(shared.handle.adapter().listeners().activity());
    lines(
        text,
        &[
            ("total_connections_received", &stats.connections.get()),
            ("total_commands_processed", &stats.commands.get()),
            ("instantaneous_ops_per_sec", &commands.round()),
            ("total_net_input_bytes", &stats.input_bytes.get()),
            ("total_net_output_bytes", &stats.output_bytes.get()),
            ("total_net_repl_input_bytes", &0),
            ("total_net_repl_output_bytes", &0),
            ("instantaneous_input_kbps", &kilobytes(input)),
            ("instantaneous_output_kbps", &kilobytes(output)),
            ("instantaneous_input_repl_kbps", &"0.00"),
            ("instantaneous_output_repl_kbps", &"0.00"),
            ("rejected_connections", &stats.rejected.get()),
            ("sync_full", &stats.full_syncs.get()),
            ("sync_partial_ok", &stats.partial_syncs.get()),
            ("sync_partial_err", &stats.refused_partial_syncs.get()),
            ("expired_keys", &expired),
            ("expired_stale_perc", &"0.00"),
            ("expired_time_cap_reached_count", &0),
            ("evicted_keys", &stats.evicted(shared.handle.adapter().listeners().activity())),
            ("evicted_clients", &shared.clients.memory.evicted()),
            ("evicted_scripts", &stats.evicted_scripts(shared.handle.adapter().listeners().activity())),
            ("total_eviction_exceeded_time", &0),
            ("current_eviction_exceeded_time", &0),
            ("keyspace_hits", &stats.hits.get()),
            ("keyspace_misses", &stats.misses.get()),
            ("pubsub_channels", &shared.pubsub.here.len(Kind::Channel)),
            ("pubsub_patterns", &shared.pubsub.here.len(Kind::Pattern)),
            ("pubsubshard_channels", &shared.pubsub.here.len(Kind::Shard)),
            ("latest_fork_usec", &0),
            ("total_forks", &0),
            ("migrate_cached_sockets", &0),
            ("slave_expires_tracked_keys", &0),
            ("active_defrag_hits", &0),
            ("active_defrag_misses", &0),
            ("active_defrag_key_hits", &0),
            ("active_defrag_key_misses", &0),
            ("total_active_defrag_time", &0),
            ("current_active_defrag_time", &0),
            ("tracking_total_keys", &tracking.keys),
            ("tracking_total_items", &tracking.items),
            ("tracking_total_prefixes", &tracking.prefixes),
            ("unexpected_error_replies", &0),
            ("total_error_replies", &stats.errors.get()),
            ("client_query_buffer_limit_disconnections", &stats.oversized_requests.get()),
            ("client_output_buffer_limit_disconnections", &shared.clients.closed_for_output()),
            ("protocol_errors", &stats.protocol_errors.get()),
            ("acl_access_denied_auth", &shared.users.denials.count(Reason::Login)),
            ("acl_access_denied_cmd", &shared.users.denials.count(Reason::Command)),
            ("acl_access_denied_key", &shared.users.denials.count(Reason::Key)),
            ("acl_access_denied_channel", &shared.users.denials.count(Reason::Channel)),
            ("acl_access_denied_tls_cert", &shared.users.denials.count(Reason::Certificate)),
        ],
    );
}

pub(super) fn commands(shared: &Shared, text: &mut String) {
    for seen in shared.stats.by_command.seen() {
        let (calls, usec) = (seen.calls.count(), seen.calls.sum * 1e6);
        let each = if calls > 0 { usec / calls as f64 } else { 0.0 };
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "cmdstat_{}:calls={calls},usec={usec:.0},usec_per_call={each:.2},rejected_calls={},failed_calls={}\r\n",
            seen.name, seen.rejected, seen.failed
        );
    }
}

pub(super) fn errors(shared: &Shared, text: &mut String) {
    for (kind, count) in shared.stats.by_kind.seen() {
        let _ = write!(text, "errorstat_{kind}:count={count}\r\n");
    }
}

pub(super) fn latencies(shared: &Shared, text: &mut String) {
    let config = shared.config.load();
    if !config.log.latency_tracking {
        return;
    }
    for seen in shared.stats.by_command.seen().into_iter().filter(|seen| seen.calls.count() > 0) {
        let percentile = |percent: &f64| {
            let seconds = seen.calls.quantile(percent / 100.0).unwrap_or(0.0);
            format!("p{percent}={:.3}", seconds * 1e6)
        };
        let percentiles: Vec<String> = config.log.latency_percentiles.iter().map(percentile).collect();
        let _ = write!(text, "latency_percentiles_usec_{}:{}\r\n", seen.name, percentiles.join(","));
    }
}
