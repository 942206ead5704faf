//! The size of a directory.

use std::collections::HashSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The total size of the files under a directory, ignoring those removed concurrently. Hard links count once.
pub fn size_of_all(dir: &Path) -> u64 {
    size_of_unseen(dir, &mut HashSet::new())
}

fn size_of_unseen(dir: &Path, inodes: &mut HashSet<u64>) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .map(|entry| match entry.metadata() {
            Ok(found) if found.is_dir() => size_of_unseen(&entry.path(), inodes),
            Ok(found) if inodes.insert(found.ino()) => found.len(),
            _ => 0,
        })
        .sum()
}
