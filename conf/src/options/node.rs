//! The options of `[node]`.

use std::path::PathBuf;

use super::codec::parsed;
use super::codec::{Codec, boolean, custom, number, path, size};
use super::{ConfigOption, Form, GIB, Section, non_empty};
use crate::value;
use crate::value::label;

pub(super) static SECTION: Section =
    Section { name: "node", summary: "This node's identity, files and resources.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(node.id: number(0..=crate::MAX_NODE_ID), "number", "1 to 2^53; 0 to be assigned one when joining a cluster", Bare,
        "The node's id. It is never reused, even after the node is removed."),
    option!(node.data_dir: directory(), "path", "any directory", Text,
        "The directory of the Raft log, the snapshots, the identity and the embedded storage."),
    option!(node.zone: parsed(label), "name", "up to 63 letters, digits, -, _ and .; empty for none", Text,
        "The node's failure domain, such as an availability zone; see docs/disaster-recovery.md."),
    option!(node.site: parsed(label), "name", "as node.zone", Text,
        "The node's data center or region. A node that joins from a site without voters stays a learner."),
    option!(node.watch_config: boolean(), "boolean", "true or false", Bare,
        "Whether to watch the configuration file and reload it when it changes, as on SIGHUP."),
    option!(node.threads: number(0..=1024), "number", "0 to 1024; 0 for one per CPU, at least 2", Bare,
        "Threads for clients and consensus. Fewer threads lower the CPU cost of a write, and the read throughput."),
    option!(node.cache_memory: custom(|text| value::memory_budget(text, 1024 * GIB), |bound| value::write_memory(*bound)), "size or percent", "auto; 0 to 1024GiB, 0 for no budget; or 1% to 100%", Text,
        "The memory budget for all caches and buffers of the storage and the Raft log, including their overhead. A size or percentage scales every cache option in proportion. auto is 60% of the cgroup limit or of physical memory, and adjusts only the cache options that are not set."),
    live!(node.disk_reserve: size(0..=1024 * GIB), "size", "0 to 1024GiB; 0 for none", Text,
        "The disk space that is set aside for deletions on a full disk, but at most a sixteenth of the file system. Writes that add data are refused when less than half as much is free beside it."),
];

fn directory() -> Codec<PathBuf> {
    custom(|text| non_empty(text).map(PathBuf::from), path().write)
}
