//! Detects the memory limit of the process.

use std::path::Path;

/// The smaller of the machine's memory and the cgroup limit, in bytes; 0 if neither is known.
pub(crate) fn available() -> u64 {
    let machine = std::fs::read_to_string("/proc/meminfo").ok().and_then(|text| machine_memory(&text));
    let cgroup = std::fs::read_to_string("/proc/self/cgroup").ok();
    let group = cgroup.and_then(|text| group_memory(&text, Path::new("/sys/fs/cgroup")));
    [machine, group].into_iter().flatten().min().unwrap_or(0)
}

fn machine_memory(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib * 1024)
}

/// The lowest limit of the cgroup and its ancestors. Inside a container, the root is the container's own cgroup.
fn group_memory(cgroup: &str, mounts: &Path) -> Option<u64> {
    let files = cgroup.lines().flat_map(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (controllers, path) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
        let (root, files): (_, &[&str]) = match controllers {
            // Above `memory.high`, the kernel throttles the process.
            "" => (mounts.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                (mounts.join(controllers), &["memory.limit_in_bytes"])
            }
            _ => return Vec::new(),
        };
        let groups = Path::new(path).ancestors();
        let groups = groups.map(|group| group.strip_prefix("/").unwrap_or(group));
        let groups = groups.map(|group| root.join(group));
        groups.flat_map(|group| files.iter().map(move |file| group.join(file))).collect()
    });
    let limits = files.filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse::<u64>().ok());
    limits.min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_the_machine_is_found() {
        assert_eq!(machine_memory("MemTotal:       2048 kB\nMemFree: 1 kB\n"), Some(2 << 20));
        assert!(available() > 0);
    }

    #[test]
    fn the_lowest_limit_of_nested_groups_applies() {
        let mounts = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("pod/memory.max", "500\n"),
            ("pod/node/memory.max", "max\n"),
            ("pod/throttled/memory.high", "200\n"),
            ("memory/memory.limit_in_bytes", "900\n"),
            ("memory/pod/memory.limit_in_bytes", "400\n"),
            ("memory/pod/node/memory.limit_in_bytes", "9223372036854771712\n"),
            ("cpu,memory/node/memory.limit_in_bytes", "300\n"),
        ] {
            let path = mounts.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, limit).unwrap();
        }
        for (cgroup, limit) in [
            ("0::/pod/node\n", Some(500)),
            ("0::/pod/throttled\n", Some(200)),
            ("5:cpu:/\n4:memory:/pod/node\n0::/\n", Some(400)),
            ("4:cpu,memory:/node\n", Some(300)),
            // A container sees its own group as the root.
            ("4:memory:/docker/1234\n", Some(900)),
            ("0::/other\n", None),
        ] {
            assert_eq!(group_memory(cgroup, mounts.path()), limit, "{cgroup}");
        }
    }
}
