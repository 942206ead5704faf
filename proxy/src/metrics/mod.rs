//! Metrics for Prometheus.
//!
//! | module | subject |
//! |---|---|
//! | [`catalog`] | the definitions of all metrics |
//! | [`mod@registry`] | their current values |
//! | [`histogram`] | lock-free histograms |
//! | [`latency`] | the latency monitor |
//! | [`exporter`] | the bridge to the Prometheus exporter |
//! | [`history`] | the history on disk |
//! | [`text`] | Prometheus's text format |
//! | [`performance`] | the periodic performance summary in the log |
//!
//! Events are counted with the macros of the `metrics` crate. Metrics that reflect state are sampled on demand
//! ([`publish`]).

pub mod catalog;
mod exporter;
pub(crate) mod histogram;
pub(crate) mod history;
pub(crate) mod latency;
pub(crate) mod performance;
pub(crate) mod registry;
pub(crate) mod text;

use std::sync::{Arc, OnceLock};

use adapter::clock::unix_time;
use adapter::{Fact, FactValue};
use raft::Handle;

use crate::shared::Shared;
pub(crate) use registry::Registry;

static REGISTRY: OnceLock<Arc<Registry>> = OnceLock::new();

/// The registry of the process.
pub(crate) fn registry() -> Arc<Registry> {
    Arc::clone(REGISTRY.get_or_init(Arc::default))
}

/// Installs the global recorder. Call it early: metric handles created before it remain no-ops.
pub(crate) fn install() -> Arc<Registry> {
    let registry = registry();
    if metrics::set_global_recorder(Arc::clone(&registry)).is_err() {
        tracing::debug!("a metrics recorder is already installed");
    } else if let Err(error) = registry.exporter.start_upkeep() {
        tracing::error!(%error, "the metrics maintenance thread cannot start, so samples use memory until each scrape");
    }
    metrics::gauge!("raft_proxy_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1);
    metrics::gauge!("process_start_time_seconds").set(unix_time().as_secs_f64());
    registry
}

/// Updates all of a server's metrics that are sampled on demand.
pub(crate) fn refresh(shared: &Shared) {
    publish(&shared.handle);
    shared.tracking.publish();
    crate::sharding::publish_metrics(shared);
    shared.eviction.publish_metrics();
    shared.backups.publish(&shared.config.load());
    shared.clients.memory.publish(shared.config.load().limits.max_client_memory);
    shared.pubsub.here.publish_metrics(shared.clients.subscribers());
}

/// Updates the node, storage and process metrics that are sampled on demand.
pub(crate) fn publish(node: &Handle) {
    node.publish_metrics();
    let storage = node.adapter().health();
    metrics::gauge!("raft_proxy_storage_up").set(u8::from(storage.ok));
    metrics::gauge!("raft_proxy_storage_bytes").set(storage.bytes as f64);
    let engine = node.adapter().engine_stats();
    metrics::counter!("raft_proxy_storage_file_reads_total").absolute(engine.file_reads);
    metrics::gauge!("raft_proxy_storage_reads_wait").set(u8::from(node.adapter().has_slow_disk()));
    metrics::gauge!("raft_proxy_storage_write_stalled").set(u8::from(engine.is_write_stalled));
    metrics::gauge!("raft_proxy_storage_compaction_debt_bytes").set(engine.compaction_debt as f64);
    metrics::counter!("raft_proxy_storage_full_compactions_total").absolute(engine.full_compactions);
    let activity = node.adapter().listeners().activity();
    metrics::gauge!("raft_proxy_unsaved_changes").set(activity.unsaved() as f64);
    metrics::counter!("raft_proxy_expired_keys_total").absolute(activity.expired());
    metrics::counter!("raft_proxy_evicted_keys_total").absolute(activity.evicted());
    publish_facts(node.adapter().facts());
    publish_process();
}

/// Publishes a storage's numeric statistics as `raft_proxy_storage_<name>`.
fn publish_facts(facts: Vec<Fact>) {
    for Fact { name, value } in facts {
        match value {
            FactValue::Text(_) => {}
            FactValue::Count(count) => {
                metrics::counter!(format!("raft_proxy_storage_{name}_total")).absolute(count);
            }
            FactValue::Level(level) => {
                metrics::gauge!(format!("raft_proxy_storage_{name}")).set(level as f64);
            }
        }
    }
}

/// Publishes process statistics from `/proc`, where available.
fn publish_process() {
    metrics::gauge!("process_resident_memory_bytes").set(resident_bytes() as f64);
    if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
        metrics::gauge!("process_open_fds").set(open.count() as f64);
    }
}

/// The resident set size of the process; 0 if it is unavailable.
pub(crate) fn resident_bytes() -> u64 {
    resident_now_and_most().0
}

/// The current and the peak resident set size, in bytes.
pub(crate) fn resident_now_and_most() -> (u64, u64) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let bytes = |name| {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        let kib = line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
        kib.unwrap_or(0) * 1024
    };
    let now = bytes("VmRSS:");
    (now, bytes("VmHWM:").max(now))
}
