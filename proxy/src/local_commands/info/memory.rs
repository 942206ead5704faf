//! `INFO memory`. The allocator has no usage statistics, so used memory is reported as the resident size.

use conf::MemoryBound;

use super::lines;
use crate::metrics::resident_now_and_most;
use crate::shared::Shared;

/// The memory usage of the process, in bytes.
pub(in crate::local_commands) struct Memory {
    /// The resident size.
    pub(in crate::local_commands) used: u64,
    /// The peak resident size.
    pub(in crate::local_commands) peak: u64,
    /// The resident size at startup, before any client connected or data was read.
    pub(in crate::local_commands) startup: u64,
    /// Requests and unsent replies of clients.
    pub(in crate::local_commands) clients: u64,
}

impl Memory {
    pub(in crate::local_commands) fn now(shared: &Shared) -> Self {
        let (used, peak) = resident_now_and_most();
        let startup = shared.startup_bytes.min(used);
        Self { used, peak, startup, clients: shared.clients.memory.total() as u64 }
    }

    /// Memory that does not hold data.
    pub(in crate::local_commands) fn overhead(&self) -> u64 {
        (self.startup + self.clients).min(self.used)
    }

    /// Memory attributed to data: the buffers and caches of the storage and the log.
    pub(in crate::local_commands) fn dataset(&self) -> u64 {
        self.used - self.overhead()
    }

    /// The dataset as a percentage of the growth since startup.
    pub(in crate::local_commands) fn dataset_percent(&self) -> f64 {
        percent(self.dataset(), self.used - self.startup)
    }
}

/// `part` as a percentage of `whole`, or 0 if `whole` is 0.
pub(in crate::local_commands) fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

pub(super) fn write(shared: &Shared, scripts: i64, text: &mut String) {
    let memory = Memory::now(shared);
    let total = shared.clients.memory.bytes(MemoryBound::Percent(100)) as u64;
    let config = shared.config.load();
    let (most, counted) = (config.limits.max_data_bytes, shared.eviction.counted_bytes());
    let freed = shared.stats.freed_later(shared.handle.adapter().listeners().activity());
    lines(
        text,
        &[
            ("used_memory", &memory.used),
            ("used_memory_human", &human(memory.used)),
            ("used_memory_rss", &memory.used),
            ("used_memory_rss_human", &human(memory.used)),
            ("used_memory_peak", &memory.peak),
            ("used_memory_peak_human", &human(memory.peak)),
            ("used_memory_peak_perc", &format!("{:.2}%", percent(memory.used, memory.peak))),
            ("used_memory_overhead", &memory.overhead()),
            ("used_memory_startup", &memory.startup),
            ("used_memory_dataset", &memory.dataset()),
            ("used_memory_dataset_perc", &format!("{:.2}%", memory.dataset_percent())),
            ("total_system_memory", &total),
            ("total_system_memory_human", &human(total)),
            ("number_of_cached_scripts", &scripts),
            ("maxmemory", &most),
            ("maxmemory_human", &human(most)),
            ("maxmemory_used", &counted),
            ("maxmemory_used_perc", &format!("{:.2}%", percent(counted, most))),
            ("maxmemory_policy", &config.limits.eviction_policy.name()),
            ("mem_fragmentation_ratio", &"1.00"),
            ("mem_fragmentation_bytes", &0),
            ("mem_not_counted_for_evict", &memory.used.saturating_sub(counted)),
            ("mem_replication_backlog", &0),
            ("mem_total_replication_buffers", &0),
            ("mem_clients_slaves", &0),
            ("mem_clients_normal", &memory.clients),
            ("mem_cluster_links", &0),
            ("mem_aof_buffer", &0),
            ("mem_allocator", &"mimalloc"),
            ("active_defrag_running", &0),
            ("lazyfree_pending_objects", &0),
            ("lazyfreed_objects", &freed),
        ],
    );
}

/// Formats a byte count as Redis does: `1.37M`.
pub(in crate::local_commands) fn human(bytes: u64) -> String {
    let mut value = bytes as f64;
    for unit in ["B", "K", "M", "G"] {
        if value < 1024.0 {
            return if unit == "B" { format!("{bytes}B") } else { format!("{value:.2}{unit}") };
        }
        value /= 1024.0;
    }
    format!("{value:.2}T")
}
