//! Opens a snapshot's stream and checks its cluster ID.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use adapter::StorageError;
use adapter::snapshot::read_header;

use super::checkpoints;

/// Opens a snapshot for installation. Rejects one from another cluster, but accepts one without a cluster ID, such as a
/// standalone node's.
pub(crate) fn open(path: &Path, cluster_id: &[u8]) -> Result<Box<dyn Read + Send>, StorageError> {
    let failed = || StorageError::engine::<std::io::Error>("open a snapshot");
    if path.is_dir() {
        check(path, cluster_id)?;
        return Ok(Box::new(checkpoints::stream(path).map_err(failed())?));
    }
    let mut file = File::open(path).map_err(failed())?;
    check_cluster(&read_header(&mut file)?.cluster_id, cluster_id)?;
    file.seek(SeekFrom::Start(0)).map_err(failed())?;
    Ok(Box::new(file))
}

/// Only rejects a snapshot from another cluster.
pub(crate) fn check(path: &Path, cluster_id: &[u8]) -> Result<(), StorageError> {
    if path.is_file() {
        return open(path, cluster_id).map(drop);
    }
    let from = checkpoints::cluster_id(path).map_err(StorageError::engine("open a snapshot"))?;
    check_cluster(&from, cluster_id)
}

fn check_cluster(from: &[u8], cluster_id: &[u8]) -> Result<(), StorageError> {
    if from.is_empty() || from == cluster_id {
        return Ok(());
    }
    let reason = format!(
        "it belongs to cluster {}, but this node belongs to {}",
        from.escape_ascii(),
        cluster_id.escape_ascii()
    );
    Err(StorageError::Malformed { what: "snapshot", reason })
}
