//! The space that the data directory takes, as `du` counts it.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::Serialize;

/// The unit of [`MetadataExt::blocks`].
const BLOCK_BYTES: u64 = 512;

/// Bytes on disk. A file that a snapshot shares with the data counts as data.
#[derive(Serialize)]
pub(super) struct DiskUsage {
    data: u64,
    log: u64,
    snapshots: u64,
    other: u64,
}

impl DiskUsage {
    /// Blocks while it reads the directories.
    pub(super) fn of(data_dir: &Path) -> Self {
        let mut seen = HashSet::new();
        let [data, index, log, snapshots, other] =
            ["data", "index", "log", "snapshots", ""].map(|name| size(&data_dir.join(name), &mut seen));
        Self { data: data + index, log, snapshots, other }
    }
}

/// Skips files that have been seen, or have vanished. It follows links, because a directory may be on another disk.
fn size(path: &Path, seen: &mut HashSet<(u64, u64)>) -> u64 {
    let Some(file) = fs::metadata(path).ok().filter(|file| seen.insert((file.dev(), file.ino()))) else {
        return 0;
    };
    let entries = file.is_dir().then(|| fs::read_dir(path).ok()).flatten().into_iter().flatten().flatten();
    file.blocks() * BLOCK_BYTES + entries.map(|entry| size(&entry.path(), seen)).sum::<u64>()
}
