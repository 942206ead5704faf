//! Keeps the content of a diverged storage as a backup file, before it is rebuilt.

use std::fs;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use adapter::durable_file::{self, LargeFile};
use adapter::{Snapshot, StorageError};
use bytes::Bytes;

use crate::applied_metadata::AppliedMetadata;
use crate::snapshot::reserve::{Reserve, ReserveCheckingWriter};
use crate::types::SnapshotFile;

/// A node that diverges again and again keeps this many files: the first, and the newest.
const MAX_FILES: usize = 3;

fn path(data_dir: &Path, index: u64) -> PathBuf {
    data_dir.join(format!("diverged-{index}.snap"))
}

fn index_of(name: &str) -> Option<u64> {
    name.strip_prefix("diverged-")?.strip_suffix(".snap")?.parse().ok()
}

/// Writes the file, unless there is one of this position, and returns its path. Blocking.
pub(crate) fn keep(
    content: Box<dyn Snapshot>,
    data_dir: &Path,
    cluster_id: Bytes,
) -> Result<PathBuf, StorageError> {
    const WHAT: &str = "keep its diverged content";
    let position = &content.applied().position;
    let (kept, mark) =
        (path(data_dir, position.index), AppliedMetadata::of(position).map_err(StorageError::engine(WHAT))?);
    if kept.exists() {
        return Ok(kept);
    }
    prune(data_dir).map_err(StorageError::io(WHAT))?;
    let unfinished = SnapshotFile { path: durable_file::unfinished(&path(data_dir, 0)), temporary: true };
    let file = LargeFile::create(&unfinished.path).map_err(StorageError::io(WHAT))?;
    let mut out = BufWriter::new(ReserveCheckingWriter(file, Reserve::beside(data_dir)));
    content.write(mark.origin(cluster_id), &mut out)?;
    let synced = out.flush().and_then(|()| out.get_ref().0.finish());
    synced.and_then(|_| durable_file::rename(&unfinished.path, &kept)).map_err(StorageError::io(WHAT))?;
    Ok(kept)
}

/// Makes room for one more file.
fn prune(data_dir: &Path) -> std::io::Result<()> {
    let names = fs::read_dir(data_dir)?.flatten().map(|entry| entry.file_name());
    let mut indices: Vec<u64> = names.filter_map(|name| index_of(name.to_str()?)).collect();
    indices.sort_unstable();
    let excess = (indices.len() + 1).saturating_sub(MAX_FILES);
    indices.iter().skip(1).take(excess).try_for_each(|index| fs::remove_file(path(data_dir, *index)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_and_the_newest_files_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        for (index, kept) in [(8, &[8][..]), (9, &[8, 9]), (10, &[8, 9, 10]), (11, &[8, 10, 11])] {
            prune(dir.path()).unwrap();
            fs::write(path(dir.path(), index), "").unwrap();
            assert_eq!((0..20).filter(|index| path(dir.path(), *index).exists()).collect::<Vec<_>>(), kept);
        }
    }
}
