//! Divides the memory budget (`node.cache_memory`) among a node's caches and write buffers.
//!
//! Under load a process takes more than the sizes of its caches: a full memtable stays while it is flushed, runs and
//! snapshots have buffers, and the allocator keeps freed memory for a second. So the caches get only part of the budget.

use adapter::Location;
use conf::origin::Origin;
use conf::{ClusterConfig, Loaded, MemoryBound};

const MIB: u64 = 1024 * 1024;
/// The smallest size of a cache or buffer that is not switched off.
const MIN_CACHE_BYTES: usize = 1024 * 1024;
/// The part of a budget that is left for the program, its threads and its buffers of fixed size.
const RESERVE: u64 = 160 * MIB;
/// The caches' share of the rest. The remainder covers overhead that grows with them.
const CACHE_PERCENT: u64 = 70;
/// Up to this much memory, the default caches leave no more than the largest command needs.
const RAISED_FROM: u64 = 2048 * MIB;
/// Their total beside a storage server, where that command needs more.
const SIDECAR_CACHES: u64 = 320 * MIB;

/// The options that share the budget.
fn parts(config: &mut ClusterConfig) -> [(&'static str, &mut usize); 5] {
    let (raft, storage) = (&mut config.raft, &mut config.storage);
    [
        ("raft.entry_cache_bytes", &mut raft.entry_cache_bytes),
        ("storage.cache_size", &mut storage.cache_size),
        ("storage.block_cache_bytes", &mut storage.block_cache_bytes),
        ("storage.record_cache_bytes", &mut storage.record_cache_bytes),
        ("storage.write_buffer_bytes", &mut storage.write_buffer_bytes),
    ]
}

/// The sum of the sizes in `sizes` of those caches and buffers that a node with `config` has.
fn total(config: &ClusterConfig, sizes: &ClusterConfig) -> u64 {
    let (raft, storage) = (&sizes.raft, &sizes.storage);
    let log = if config.cluster.enabled { raft.entry_cache_bytes + raft.log_buffer_bytes() } else { 0 };
    let values = if adapter::location(config) == Location::External { storage.cache_size } else { 0 };
    (log + values + storage.block_cache_bytes + storage.record_cache_bytes + storage.write_buffer_bytes)
        as u64
}

/// The caches' part of a budget. They get a third of one that is too small for the reserve.
fn for_caches(budget: u64) -> u64 {
    (budget.saturating_sub(RESERVE) * CACHE_PERCENT / 100).max(budget / 3)
}

/// The configuration with each cache and buffer at its share of the budget. `available` is the memory that the process
/// may use, or 0 if that is unknown.
///
/// An explicit budget scales all options in proportion. The automatic one changes only those that are not set.
pub(crate) fn divide(loaded: &Loaded, available: u64) -> ClusterConfig {
    let mut config = loaded.config.clone();
    let Some(budget) = config.node.cache_memory.bytes(available) else { return config };
    let is_automatic = config.node.cache_memory == MemoryBound::Auto;
    let asked =
        if is_automatic { total(&config, &ClusterConfig::default()) } else { total(&config, &config) };
    let is_sidecar = adapter::location(&config) == Location::External;
    let most = if is_sidecar { SIDECAR_CACHES + available.saturating_sub(RAISED_FROM) } else { asked };
    let granted = if is_automatic { for_caches(budget).min(asked).min(most) } else { for_caches(budget) };
    for (name, part) in parts(&mut config) {
        if *part > 0 && (!is_automatic || *loaded.origin(name) == Origin::Default) {
            *part = ((*part as u128 * u128::from(granted) / u128::from(asked)) as usize).max(MIN_CACHE_BYTES);
        }
    }
    if is_automatic {
        raise(&mut config, loaded, available.saturating_sub(RAISED_FROM));
    }
    config
}

/// Raises the storage's options that are not set to their shares of the `spare` memory. The rest is left to the page
/// cache, which holds compressed blocks, and to a storage server.
fn raise(config: &mut ClusterConfig, loaded: &Loaded, spare: u64) {
    let spare = if adapter::location(config) == Location::External { spare / 4 } else { spare };
    for (name, part) in parts(config).into_iter().filter(|(name, _)| *loaded.origin(name) == Origin::Default)
    {
        let share = match name {
            "storage.block_cache_bytes" => (spare / 4).min(1 << 40),
            "storage.record_cache_bytes" => (spare / 64).min(1024 * MIB),
            "storage.write_buffer_bytes" => (spare / 512).min(256 * MIB),
            _ => 0,
        };
        *part = (*part).max((share / MIB * MIB) as usize);
    }
}

/// Copies the effective cache sizes into a changed configuration. They change only at a restart.
pub(crate) fn keep_sizes(config: &mut ClusterConfig, in_force: &ClusterConfig) {
    for ((_, part), (_, size)) in parts(config).into_iter().zip(parts(&mut in_force.clone())) {
        *part = *size;
    }
}

#[cfg(test)]
mod tests {
    use conf::options::by_name;

    use super::*;

    fn divided(settings: &[(&str, &str)], available_mib: u64) -> ClusterConfig {
        let mut loaded = Loaded::from(ClusterConfig::default());
        for (name, value) in settings {
            loaded.change(by_name(name).unwrap(), value).unwrap();
        }
        divide(&loaded, available_mib * MIB)
    }

    fn sizes(mut config: ClusterConfig) -> [usize; 5] {
        parts(&mut config).map(|(_, part)| *part)
    }

    fn total_mib(config: &ClusterConfig) -> u64 {
        (total(config, config) + MIB / 2) / MIB
    }

    #[test]
    fn an_explicit_budget_leaves_room_for_overhead() {
        for kind in ["embedded", "kiwi"] {
            for (budget, caches) in [("96MiB", 32), ("460MiB", 210), ("660MiB", 350), ("6%", 82)] {
                let config = divided(&[("storage.kind", kind), ("node.cache_memory", budget)], 4096);
                assert_eq!(total_mib(&config), caches, "{kind}, {budget}");
            }
        }
    }

    #[test]
    fn the_default_budget_follows_the_memory_limit() {
        for kind in ["embedded", "kiwi"] {
            assert_eq!(total_mib(&divided(&[("storage.kind", kind)], 512)), 103, "{kind}");
        }
        for available in [0, 2048, 3072] {
            assert_eq!(sizes(divided(&[], available)), sizes(ClusterConfig::default()), "{available}");
        }
    }

    #[test]
    fn the_default_budget_enlarges_the_storage_caches_on_a_large_machine() {
        let mib = |settings: &[_], available| sizes(divided(settings, available)).map(|size| size >> 20);
        assert_eq!(mib(&[], 3076)[2], 257);
        assert_eq!(mib(&[], 66 << 10)[2..], [16_384, 1024, 128]);
        assert_eq!([10_240, 10_304].map(|available| mib(&[], available)[3]), [128, 129]);
        assert_eq!(mib(&[], 1 << 20)[3..], [1024, 256]);
        assert_eq!(mib(&[("storage.kind", "kiwi")], 66 << 10)[2], 4096);
        assert_eq!(mib(&[("storage.block_cache_bytes", "256MiB")], 66 << 10)[2], 256);
    }

    #[test]
    fn the_default_caches_of_a_sidecar_leave_room_for_the_largest_command() {
        let total = |available| total_mib(&divided(&[("storage.kind", "kiwi")], available));
        assert_eq!([2047, 2048, 2049, 2512, 0].map(total), [320, 320, 321, 784, 784]);
    }

    #[test]
    fn the_default_budget_leaves_explicit_sizes_alone() {
        let mut expected = divided(&[], 512);
        (expected.storage.block_cache_bytes, expected.storage.write_buffer_bytes) = (400 << 20, 64 << 20);
        let settings = [("storage.block_cache_bytes", "400MiB"), ("storage.write_buffer_bytes", "64MiB")];
        assert_eq!(sizes(divided(&settings, 512)), sizes(expected));
        assert_eq!(sizes(divided(&[("node.cache_memory", "0")], 512)), sizes(ClusterConfig::default()));
    }

    #[test]
    fn every_cache_gets_some_memory_unless_it_is_switched_off() {
        let config = divided(&[("node.cache_memory", "1"), ("storage.cache_size", "0")], 0);
        assert_eq!(sizes(config), [MIN_CACHE_BYTES, 0, MIN_CACHE_BYTES, MIN_CACHE_BYTES, MIN_CACHE_BYTES]);
    }
}
