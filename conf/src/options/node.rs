//! The options of `[node]`.

use std::path::PathBuf;

use super::{ConfigOption, Form, GIB, Section, non_empty, put};
use crate::expected::Expected;
use crate::value;

pub(super) static SECTION: Section =
    Section { name: "node", summary: "This node's identity, files and resources.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!("node" "id", "number", "1 to 2^53; 0 to be assigned one when joining a cluster", Bare,
        "The node's id. It is never reused, even after the node is removed.",
        |c| c.node.id.to_string(),
        |c, t| put(&mut c.node.id, value::number(t, 0..=crate::MAX_NODE_ID))),
    option!("node" "data_dir", "path", "any directory", Text,
        "The directory of the Raft log, the snapshots, the identity and the embedded storage.",
        |c| c.node.data_dir.display().to_string(),
        |c, t| put(&mut c.node.data_dir, non_empty_path(t))),
    option!("node" "watch_config", "boolean", "true or false", Bare,
        "Whether to watch the configuration file and reload it when it changes, as on SIGHUP.",
        |c| c.node.watch_config.to_string(),
        |c, t| put(&mut c.node.watch_config, value::boolean(t))),
    option!("node" "threads", "number", "0 to 1024; 0 for one per CPU, at least 2", Bare,
        "Threads for clients and consensus. Fewer threads lower the CPU cost of a write, and the read throughput.",
        |c| c.node.threads.to_string(),
        |c, t| put(&mut c.node.threads, value::number(t, 0..=1024).map(|n| n as usize))),
    option!("node" "cache_memory", "size or percent", "auto; 0 to 1024GiB, 0 for no budget; or 1% to 100%", Text,
        "The memory budget for all caches and buffers of the storage and the Raft log, including their overhead. A size or percentage scales every cache option in proportion. auto is 60% of the cgroup limit or of physical memory, and adjusts only the cache options that are not set.",
        |c| value::write_memory(c.node.cache_memory),
        |c, t| put(&mut c.node.cache_memory, value::memory_budget(t, 1024 * GIB))),
    live!("node" "disk_reserve", "size", "0 to 1024GiB; 0 for none", Text,
        "The disk space that is set aside for deletions on a full disk, but at most a sixteenth of the file system. Writes that add data are refused when less than half as much is free beside it.",
        |c| value::write_size(c.node.disk_reserve),
        |c, t| put(&mut c.node.disk_reserve, value::size(t, 0..=1024 * GIB))),
];

fn non_empty_path(text: &str) -> Result<PathBuf, Expected> {
    non_empty(text).map(PathBuf::from)
}
