//! The memory of the process. The allocator does not say how much of it is in use, so the kernel's numbers stand for
//! both: what is used and what is resident are the same.

use conf::MemoryBound;

use super::lines;
use crate::metrics::resident_now_and_most;
use crate::shared::Shared;

/// What is known of it.
pub(in crate::front) struct Memory {
    /// All of it.
    pub(in crate::front) used: u64,
    /// The most that there was.
    pub(in crate::front) peak: u64,
    /// When the server was made, before it had clients or read any data.
    pub(in crate::front) startup: u64,
    /// Requests and unsent replies of clients.
    pub(in crate::front) clients: u64,
}

impl Memory {
    pub(in crate::front) fn now(shared: &Shared) -> Self {
        let (used, peak) = resident_now_and_most();
        let startup = shared.startup_bytes.min(used);
        Self { used, peak, startup, clients: shared.clients.memory.total() as u64 }
    }

    /// What is no data.
    pub(in crate::front) fn overhead(&self) -> u64 {
        (self.startup + self.clients).min(self.used)
    }

    /// What is left for data: buffers and caches of the storage and of the log.
    pub(in crate::front) fn dataset(&self) -> u64 {
        self.used - self.overhead()
    }

    /// How many percent data is of what has come since the start.
    pub(in crate::front) fn dataset_percent(&self) -> f64 {
        percent(self.dataset(), self.used - self.startup)
    }
}

/// How many percent a part is of a whole.
pub(in crate::front) fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

pub(super) fn write(shared: &Shared, scripts: i64, text: &mut String) {
    let memory = Memory::now(shared);
    let total = shared.clients.memory.bytes(MemoryBound::Percent(100)) as u64;
    let config = shared.config.load();
    let most = config.limits.max_data_bytes;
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
            ("maxmemory_policy", &config.limits.eviction_policy.name()),
            ("mem_fragmentation_ratio", &"1.00"),
            ("mem_fragmentation_bytes", &0),
            ("mem_not_counted_for_evict", &0),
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

/// Bytes for people, as Redis writes them: `1.37M`.
pub(in crate::front) fn human(bytes: u64) -> String {
    let mut value = bytes as f64;
    for unit in ["B", "K", "M", "G"] {
        if value < 1024.0 {
            return if unit == "B" { format!("{bytes}B") } else { format!("{value:.2}{unit}") };
        }
        value /= 1024.0;
    }
    format!("{value:.2}T")
}
