//! Server statistics, for `INFO` and the metrics.
//!
//! | Module | Contents |
//! |---|---|
//! | [`commands`] | calls and latencies by command |
//! | [`errors`] | error replies by their first word |
//! | [`rates`] | instantaneous throughput |
//! | [`slow_log`], [`monitors`] | `SLOWLOG` and `MONITOR` |
//! | [`script_calls`] | counts and shows the commands that scripts call |

pub(crate) mod commands;
pub(crate) mod errors;
pub(crate) mod monitors;
pub(crate) mod rates;
pub(crate) mod script_calls;
pub(crate) mod slow_log;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use adapter::Activity;
use metrics::{Counter, Gauge, Histogram, Key};

use self::commands::CommandStats;
use self::errors::ErrorStats;
use self::rates::{Rates, Totals};
use crate::metrics::Registry;

/// A counter that `CONFIG RESETSTAT` can reset. Its metric stays monotonic.
pub(crate) struct Count {
    value: AtomicU64,
    metric: Option<Counter>,
}

impl Count {
    fn of(metric: Counter) -> Self {
        Self { value: AtomicU64::new(0), metric: Some(metric) }
    }

    /// A counter without a metric of its own.
    fn plain() -> Self {
        Self { value: AtomicU64::new(0), metric: None }
    }

    /// Increments the counter and its metric.
    pub(crate) fn add(&self, amount: u64) {
        self.value.fetch_add(amount, Ordering::Relaxed);
        if let Some(metric) = &self.metric {
            metric.increment(amount);
        }
    }

    /// The value since the last reset.
    pub(crate) fn get(&self) -> u64 {
        self.value.load(Ordering::Relaxed)
    }

    fn reset(&self) {
        self.value.store(0, Ordering::Relaxed);
    }
}

/// All counters of a server.
pub(crate) struct Stats {
    /// Connections that were accepted.
    pub(crate) connections: Count,
    /// Connections rejected by a client limit or by protected mode.
    pub(crate) rejected: Count,
    /// Full synchronizations started for replicas.
    pub(crate) full_syncs: Count,
    /// Requests to resume a stream that were accepted.
    pub(crate) partial_syncs: Count,
    /// Those that were refused.
    pub(crate) refused_partial_syncs: Count,
    /// Commands that were answered, and those that scripts have called.
    pub(crate) commands: Count,
    /// Bytes that came in as commands.
    pub(crate) input_bytes: Count,
    /// Bytes that went out as replies.
    pub(crate) output_bytes: Count,
    /// Error replies.
    pub(crate) errors: Count,
    /// Connections that were closed because they broke the protocol.
    pub(crate) protocol_errors: Count,
    /// Connections closed because a request exceeded `limits.query_buffer_bytes`. They are protocol errors too.
    pub(crate) oversized_requests: Count,
    /// Key lookups by reads that found the key.
    pub(crate) hits: Count,
    /// Key lookups by reads that found no key.
    pub(crate) misses: Count,
    /// Calls by command.
    pub(crate) by_command: CommandStats,
    /// Errors by kind.
    pub(crate) by_kind: ErrorStats,
    rates: Rates,
    connected: Gauge,
    writes: Histogram,
    reads: Histogram,
    /// The number of expired keys at the last reset.
    expired_before: AtomicU64,
    /// The number of evicted keys at the last reset.
    evicted_before: AtomicU64,
    /// The number of evicted scripts at the last reset.
    evicted_scripts_before: AtomicU64,
    /// The number of lazily freed keys at the last reset.
    freed_before: AtomicU64,
}

impl Stats {
    /// Registers the metrics with the recorder that is installed at this moment.
    pub(crate) fn new(registry: &Registry) -> Self {
        let histogram = |name| Histogram::from_arc(registry.histogram(&Key::from_static_name(name)));
        Self {
            connections: Count::of(metrics::counter!("raft_proxy_connections_total")),
            rejected: Count::of(metrics::counter!("raft_proxy_rejected_connections_total")),
            full_syncs: Count::plain(),
            partial_syncs: Count::plain(),
            refused_partial_syncs: Count::plain(),
            commands: Count::plain(),
            input_bytes: Count::of(metrics::counter!("raft_proxy_input_bytes_total")),
            output_bytes: Count::of(metrics::counter!("raft_proxy_output_bytes_total")),
            errors: Count::plain(),
            protocol_errors: Count::of(metrics::counter!("raft_proxy_protocol_errors_total")),
            oversized_requests: Count::plain(),
            hits: Count::of(metrics::counter!("raft_proxy_keyspace_hits_total")),
            misses: Count::of(metrics::counter!("raft_proxy_keyspace_misses_total")),
            by_command: CommandStats::new(registry),
            by_kind: ErrorStats::new(),
            rates: Rates::new(),
            connected: metrics::gauge!("raft_proxy_connected_clients"),
            writes: histogram("raft_proxy_write_duration_seconds"),
            reads: histogram("raft_proxy_read_duration_seconds"),
            expired_before: AtomicU64::new(0),
            evicted_before: AtomicU64::new(0),
            evicted_scripts_before: AtomicU64::new(0),
            freed_before: AtomicU64::new(0),
        }
    }

    /// Counts a new connection.
    pub(crate) fn connected(&self) {
        self.connections.add(1);
        self.connected.increment(1);
    }

    /// Counts a closed connection.
    pub(crate) fn disconnected(&self) {
        self.connected.decrement(1);
    }

    /// Counts a rejected connection.
    pub(crate) fn turned_away(&self) {
        self.rejected.add(1);
    }

    /// Counts a protocol error.
    pub(crate) fn protocol_error(&self) {
        self.protocol_errors.add(1);
    }

    /// Records the latency of a group of writes.
    pub(crate) fn wrote(&self, took: Duration) {
        self.writes.record(took);
    }

    /// Records the latency of a group of reads.
    pub(crate) fn read(&self, took: Duration) {
        self.reads.record(took);
    }

    /// Takes a throughput sample if one is due. Called after each pipeline.
    pub(crate) fn worked(&self, now: Instant) {
        self.rates.note(now, || self.totals());
    }

    /// Commands, input bytes and output bytes per second.
    pub(crate) fn rates(&self) -> [f64; 3] {
        self.rates.now(Instant::now(), self.totals())
    }

    fn totals(&self) -> Totals {
        [&self.commands, &self.input_bytes, &self.output_bytes].map(Count::get)
    }

    /// How many keys have expired since the counts were reset.
    pub(crate) fn expired(&self, activity: &Activity) -> u64 {
        activity.expired().saturating_sub(self.expired_before.load(Ordering::Relaxed))
    }

    /// How many keys were evicted since the counts were reset.
    pub(crate) fn evicted(&self, activity: &Activity) -> u64 {
        activity.evicted().saturating_sub(self.evicted_before.load(Ordering::Relaxed))
    }

    /// How many scripts were evicted since the counts were reset.
    pub(crate) fn evicted_scripts(&self, activity: &Activity) -> u64 {
        activity.evicted_scripts().saturating_sub(self.evicted_scripts_before.load(Ordering::Relaxed))
    }

    /// How many keys were freed lazily since the counts were reset.
    pub(crate) fn freed_later(&self, activity: &Activity) -> u64 {
        activity.freed_later().saturating_sub(self.freed_before.load(Ordering::Relaxed))
    }

    /// Resets the counters, for `CONFIG RESETSTAT`.
    pub(crate) fn reset(&self, activity: &Activity) {
        for count in [
            &self.connections,
            &self.rejected,
            &self.full_syncs,
            &self.partial_syncs,
            &self.refused_partial_syncs,
            &self.commands,
            &self.input_bytes,
            &self.output_bytes,
            &self.errors,
            &self.protocol_errors,
            &self.oversized_requests,
            &self.hits,
            &self.misses,
        ] {
            count.reset();
        }
        self.by_command.reset();
        self.by_kind.reset();
        self.expired_before.store(activity.expired(), Ordering::Relaxed);
        self.evicted_before.store(activity.evicted(), Ordering::Relaxed);
        self.evicted_scripts_before.store(activity.evicted_scripts(), Ordering::Relaxed);
        self.freed_before.store(activity.freed_later(), Ordering::Relaxed);
    }
}
