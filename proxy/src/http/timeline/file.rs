//! The timeline on disk: one JSON object for each line, oldest first.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::Entry;

const NAME: &str = "events.jsonl";
const PARTIAL: &str = "events.jsonl.partial";

/// The stored entries, without lines that are corrupt or from a later version.
pub(super) fn read(directory: &Path) -> Vec<Entry> {
    let bytes = fs::read(directory.join(NAME)).unwrap_or_default();
    bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

/// Replaces the file. Like the metric history, it is not synced.
pub(super) fn write(directory: &Path, entries: &[Entry]) -> io::Result<()> {
    let mut bytes = Vec::new();
    for entry in entries {
        serde_json::to_writer(&mut bytes, entry)?;
        bytes.push(b'\n');
    }
    // Do not create the parents, which would recreate a removed data directory.
    match fs::create_dir(directory) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    fs::write(directory.join(PARTIAL), bytes)?;
    fs::rename(directory.join(PARTIAL), directory.join(NAME))
}
