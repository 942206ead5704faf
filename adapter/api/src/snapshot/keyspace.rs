//! A snapshot of any storage that has immutable views.

use std::io::Write;

use super::{Digest, Origin, SnapshotWriter, walk};
use crate::{Applied, Keyspace, Snapshot, StorageError};

/// A [`Snapshot`] that reads its content through the keyspace primitives.
pub struct KeyspaceSnapshot<K> {
    /// A view that later writes do not change. Its clock must be at 0, so that it includes expired keys.
    pub keyspace: K,
    /// The log position of the view.
    pub applied: Applied,
}

impl<K: Keyspace + Send> Snapshot for KeyspaceSnapshot<K> {
    fn applied(&self) -> &Applied {
        &self.applied
    }

    fn write(self: Box<Self>, origin: Origin, out: &mut (dyn Write + Send)) -> Result<Digest, StorageError> {
        let header = origin.header(self.applied);
        let mut writer = SnapshotWriter::new(out, &header)?;
        walk(&self.keyspace, &mut writer)?;
        writer.finish().map(|(_, digest)| digest)
    }

    fn read(&self, read: &mut dyn FnMut(&dyn Keyspace)) -> Result<(), StorageError> {
        read(&self.keyspace);
        Ok(())
    }
}
