//! A snapshot of the content at one position, written as a stream while writes go on.

use std::io::Write;
use std::sync::Arc;

use adapter_api::error::StorageError;
use adapter_api::snapshot::{Digest, Origin, SnapshotWriter, digest_keyspace, walk};
use adapter_api::{Applied, Keyspace, Position, Snapshot, blocking};

use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::remote::RemoteValues;

/// The source of a snapshot's remote values.
pub(crate) type Remote = Option<Box<dyn RemoteValues + Send>>;

/// A snapshot of a store.
pub(crate) struct StoreSnapshot {
    snapshot: SharedSnapshot,
    remote: Remote,
    /// Whether the archive had all remote values before the snapshot was taken.
    is_archived: bool,
}

impl StoreSnapshot {
    /// Takes a snapshot of the current content, and reports it to `remote`.
    pub(crate) fn new(store: Arc<Store>, remote: Remote) -> Result<Self, StorageError> {
        let is_archived = store.archive.is_complete();
        let snapshot = SharedSnapshot::take(store)?;
        remote.iter().for_each(|remote| remote.scan_began(&snapshot));
        Ok(Self { snapshot, remote, is_archived })
    }

    /// The digest of the content. Blocking.
    pub(crate) fn digest(self) -> Result<(Position, Digest), StorageError> {
        Ok((self.applied().position.clone(), digest_keyspace(&self.view())?))
    }

    fn view(&self) -> View<'_> {
        View::for_walk(&self.snapshot).with(self.remote.as_deref().map(|remote| remote as &dyn RemoteValues))
    }
}

impl Snapshot for StoreSnapshot {
    fn applied(&self) -> &Applied {
        &self.snapshot.state().applied
    }

    /// These reads are not in the order of the store, so they report no progress to the source of remote values.
    fn read(&self, read: &mut dyn FnMut(&dyn Keyspace)) -> Result<(), StorageError> {
        blocking(|| read(&self.view()));
        Ok(())
    }

    fn write(
        mut self: Box<Self>,
        origin: Origin,
        out: &mut (dyn Write + Send),
    ) -> Result<Digest, StorageError> {
        // A stream takes long, so it uses the archive. A slice does not, because the comparison is to check Kiwi.
        if self.is_archived {
            self.remote = None;
        }
        let mut writer = SnapshotWriter::new(out, &origin.header(self.applied().clone()))?;
        blocking(|| walk(&self.view(), &mut writer))?;
        Ok(writer.finish()?.1)
    }
}
