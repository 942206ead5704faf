//! A limit on the memory of a node, including the page cache that it fills.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use tests::cluster::Node;

const LIMIT: u64 = 512 << 20;

/// The cgroups of version 1 that have been created, below this process's own. Drop it after the nodes.
#[derive(Default)]
pub(super) struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    /// Makes a node start in a cgroup of its own. With version 2, systemd creates that.
    pub(super) fn confine(&mut self, node: &mut Node) {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let launcher = match own.lines().find_map(|line| line.split_once(":memory:")) {
            None => format!("exec systemd-run --quiet --scope -p MemoryMax={LIMIT}"),
            Some((_, path)) => {
                let group = PathBuf::from(format!("/sys/fs/cgroup/memory{path}/raft-proxy-{}", node.port));
                fs::create_dir(&group).unwrap();
                self.0.push(group.clone());
                fs::write(group.join("memory.limit_in_bytes"), LIMIT.to_string()).unwrap();
                format!("echo $$ > '{}/cgroup.procs' && exec", group.display())
            }
        };
        let script = node.dir.with_extension("sh");
        fs::write(&script, format!("#!/bin/sh\n{launcher} '{}' \"$@\"\n", node.engine.program().display()))
            .unwrap();
        fs::set_permissions(&script, Permissions::from_mode(0o755)).unwrap();
        node.program = Some(script);
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        self.0.iter().for_each(|group| drop(fs::remove_dir(group)));
    }
}
