//! The snapshots and backups of a node.

use adapter::snapshot::Digest;

use crate::apply::read_view::DigestError;
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::task::boxed::Boxed;

/// Takes snapshots, backups and digests of the content.
pub trait BackupService: Send + Sync + 'static {
    /// Starts a background snapshot, if this node has a log.
    fn make_snapshot(&self) -> Boxed<'_, ()>;

    /// Takes a snapshot of everything applied so far, waits for it and returns whether it succeeded. Without a log, all
    /// data is synced to disk instead.
    fn save(&self) -> Boxed<'_, bool>;

    /// The digest of the content at exactly `index`. Waits for that index up to the request timeout.
    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>>;

    /// Starts a snapshot that includes every write acknowledged before the call.
    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>>;

    /// The backup snapshots that are being read.
    fn backups(&self) -> &Backups;
}
