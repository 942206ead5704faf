//! The storage interface that the state machine uses.

use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::Reply;
use crate::batch::{Batch, CommandBuffer, LongArgument, WholeUpload};
use crate::cluster::ClusterAccess;
use crate::engine_stats::EngineStats;
use crate::error::StorageError;
use crate::events::Listeners;
use crate::import_source::ImportSource;
use crate::keyspace::{DatabaseKey, Keyspace, Lookups};
use crate::position::{Applied, Digest, Position};
use crate::shard::Ownership;
use crate::snapshot::{Origin, Slice, SliceStart};

/// Committed entries, to be applied in order and as a whole.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The batches, in log order. Entries that carry no commands (blank, membership) have none.
    pub batches: Vec<Batch>,
    /// The log position after the last entry.
    pub position: Position,
}

impl Run {
    /// Whether the run may call `command`, directly or nested. Searches the raw bytes, so false positives are possible.
    pub fn names(&self, command: &str) -> bool {
        let finder = memchr::memmem::Finder::new(command);
        self.batches.iter().any(|batch| finder.find(batch.raw()).is_some())
    }
}

/// Resolves when the work started by [`Adapter::speculate`] or [`Adapter::prefetch`] has finished.
pub type Speculating = std::pin::Pin<Box<dyn Future<Output = ()> + Send>>;

/// A read command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadCall {
    /// The number of the database that it reads.
    pub database: u8,
    /// The command name and arguments.
    pub args: Vec<Bytes>,
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct ReadOutcome {
    /// The reply.
    pub reply: Reply,
    /// Keys that the read skipped because they have expired by the reader's clock, though the log has not removed
    /// them yet. A linearizable read has them removed through the log before it replies.
    pub expired: Vec<DatabaseKey>,
    /// The read's keyspace hits and misses.
    pub lookups: Lookups,
}

impl From<Reply> for ReadOutcome {
    /// An outcome with no expired keys and no lookups.
    fn from(reply: Reply) -> Self {
        Self { reply, expired: Vec::new(), lookups: Lookups::default() }
    }
}

/// Whether a storage can serve requests.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Health {
    /// The storage can read and write.
    pub ok: bool,
    /// A human-readable description of the problem or, if there is none, of the storage.
    pub detail: String,
    /// Bytes that the data takes on disk, as far as the storage knows.
    pub bytes: u64,
}

/// How to [detach](Adapter::detach) a storage.
#[derive(Clone, Copy, Debug)]
pub struct DetachOptions {
    /// How long pending changes may take to reach the storage.
    pub drain_timeout: std::time::Duration,
    /// Only checks. The storage stays in use, and no file is written.
    pub is_dry_run: bool,
    /// Keys that the storage cannot hold in full go to a file. Otherwise they are an error.
    pub may_export: bool,
}

/// The result of [`Adapter::detach`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detached {
    /// The log index of the content.
    pub index: u64,
    /// The keys on the storage.
    pub keys: u64,
    /// The storage was compared with the node's content. Only a dry run may skip that, while changes are pending.
    pub is_verified: bool,
    /// How many of those keys have an expiry time.
    pub expiring_keys: u64,
    /// The keys that the storage cannot hold, or not in full.
    pub exported_keys: u64,
    /// The first of those keys, each with the reason.
    pub exports: Vec<String>,
    /// The file with the exported keys as `RESTORE` commands, if there are any.
    pub export_path: Option<std::path::PathBuf>,
}

/// A status field of a storage, shown to operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The name in snake case, including the unit: `cache_bytes`.
    pub name: &'static str,
    /// The current value.
    pub value: FactValue,
}

/// The value of a [`Fact`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FactValue {
    /// Free text.
    Text(String),
    /// A counter, monotonic for the life of the process.
    Count(u64),
    /// A gauge.
    Level(u64),
}

impl Fact {
    /// Creates a text field.
    pub fn text(name: &'static str, text: impl Into<String>) -> Self {
        Self { name, value: FactValue::Text(text.into()) }
    }

    /// Creates a counter.
    pub const fn count(name: &'static str, count: u64) -> Self {
        Self { name, value: FactValue::Count(count) }
    }

    /// Creates a gauge.
    pub const fn level(name: &'static str, level: u64) -> Self {
        Self { name, value: FactValue::Level(level) }
    }
}

impl std::fmt::Display for FactValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Count(number) | Self::Level(number) => number.fmt(f),
        }
    }
}

/// A storage that applies committed batches and serves reads.
///
/// There is one writer: the state machine calls `apply`, `flush`, `snapshot` and `install`, one at a time. Reads run
/// concurrently, from any task.
#[async_trait]
pub trait Adapter: Send + Sync + 'static {
    /// The applied state of the storage; after a crash, that of the recovered data.
    fn applied(&self) -> Applied;

    /// Applies a run and returns the replies, one list per batch. The position is stored atomically with the effects:
    /// after a crash, the data corresponds to the position that [`Adapter::applied`] reports. The time of a batch is
    /// the later of its own and that of the previous batch. [`StorageError::Lost`] and [`StorageError::DiskFull`] mean
    /// that nothing of the run was applied. After any other error the run may be partly applied, and only
    /// [`Adapter::install`] may follow.
    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError>;

    /// The listeners for events that applied commands emit.
    fn listeners(&self) -> &Listeners;

    /// Receives the bytes of a long argument as they arrive, before their batch is applied ([`Batch::upload`]). They
    /// stay invisible until then. The batch contains them too, so a storage may write them ahead or ignore them. Called
    /// between runs, as `apply` is.
    async fn stage(&self, _arrived: LongArgument<'_>) -> Result<(), StorageError> {
        Ok(())
    }

    /// Whether the commands take so long that they should be proposed as an upload, for [`Self::speculate`].
    fn is_long(&self, _commands: &CommandBuffer) -> bool {
        false
    }

    /// Receives a complete upload before its batch is applied. A storage may start to execute its slow commands in the
    /// background, so that applying the batch is fast once the returned future has resolved. Called between runs, as
    /// `apply` is.
    async fn speculate(&self, _upload: WholeUpload<'_>) -> Result<Option<Speculating>, StorageError> {
        Ok(None)
    }

    /// Looks for values that commands will need from another process, before the commands are proposed. Returns the
    /// work of fetching them, or `None` if neither this node nor its peers need to prepare. Changes no content. Called
    /// from any task, and only if [`Self::reads_wait`].
    async fn prefetch(&self, _commands: &CommandBuffer, _now_ms: u64) -> Option<Speculating> {
        None
    }

    /// Whether reads that miss the storage's caches wait for a disk at present. Called often.
    fn has_slow_disk(&self) -> bool {
        false
    }

    /// Receives a batch before its turn, so that the storage can load its data together with that of earlier ones. It is
    /// only a hint: the batch may never be committed, and another may follow with its index. Called in log order, only
    /// while [`Self::has_slow_disk`], and must not block.
    fn announce(&self, _index: u64, _batch: &Batch) {}

    /// Brings the data of reads that will follow into memory. Called only while [`Self::has_slow_disk`].
    async fn preload(&self, _calls: &[ReadCall]) {}

    /// [`Keyspace::prefetch_keys`] for the next reads of a pipeline. It must not wait.
    fn prefetch_keys(&self, _keys: &mut dyn Iterator<Item = (u8, &[u8])>) {}

    /// Called when the node has become a running member.
    fn join(&self, _cluster: Arc<dyn ClusterAccess>) {}

    /// Discards the staged arguments of an abandoned upload.
    async fn unstage(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// Runs a read command against the applied state of a database. `now_ms` is the reader's clock: keys that have
    /// expired by the later of `now_ms` and the last batch's time are hidden.
    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome;

    /// A synchronous `read` with borrowed arguments. Returns `None` if the read would have to wait.
    fn read_now(&self, _database: u8, _args: &[&[u8]], _now_ms: u64) -> Option<ReadOutcome> {
        None
    }

    /// Runs read commands against one consistent view and returns their outcomes in order. `now_ms` is as for
    /// [`Self::read`].
    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome>;

    /// Whether reads may wait for another process, in which case it pays to issue several concurrently.
    fn reads_wait(&self) -> bool {
        false
    }

    /// The ownership record as of the last applied entry, if there is one. It is cheap, and only a hint: commands are
    /// checked against the record of their own view.
    fn ownership(&self) -> Option<Arc<Ownership>> {
        None
    }

    /// Up to `limit` keys, from all databases, whose stored expiry time is due at `now_ms`. A shard lists only its own.
    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError>;

    /// Makes most applied data durable concurrently with `apply`, so that the next [`Self::flush`] is fast.
    async fn flush_ahead(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// Makes all applied data durable and returns the durable position.
    async fn flush(&self) -> Result<Position, StorageError>;

    /// Takes a snapshot of the current content, to be written to a stream later while writes go on.
    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError>;

    /// Like [`Self::snapshot`], for a caller that retries. Writing it may fail rather than delay the storage's own work.
    fn retryable_snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        self.snapshot()
    }

    /// Whether [`Self::checkpoint`] works inside this directory without copying the data. Blocking.
    fn can_checkpoint(&self, _directory: &Path) -> bool {
        false
    }

    /// Lets a storage that needs preparation for checkpoints inside `directory` begin it, once its data has `min_bytes`.
    /// Called every second from cluster version 7 on, unless [`Self::can_checkpoint`]. Blocking.
    fn prepare_checkpoints(&self, _directory: &Path, _min_bytes: u64) {}

    /// Whether that preparation is complete, so that [`Self::checkpoint`] works.
    fn has_prepared_checkpoints(&self) -> bool {
        false
    }

    /// Names the format of checkpoints, if another node's storage with the same one can use their files as they are.
    fn checkpoint_format(&self) -> Option<&'static str> {
        None
    }

    /// Like [`Self::install`], for a verified checkpoint in the [own format](Self::checkpoint_format). Leaves the
    /// checkpoint unchanged.
    async fn install_checkpoint(&self, _path: &Path) -> Result<Applied, StorageError> {
        Err(StorageError::Engine { what: "install a checkpoint", reason: "it is not supported".to_owned() })
    }

    /// Durably creates a checkpoint of the last flushed position in the new directory `path`, and returns that
    /// position. `open_checkpoint` reads it. May overlap `apply`. Blocking.
    fn checkpoint(&self, _path: &Path) -> Result<Applied, StorageError> {
        Err(StorageError::Engine { what: "create a checkpoint", reason: "it has none".to_owned() })
    }

    /// Reads and verifies a snapshot stream, and only then replaces all content, durably. A failure or a crash
    /// leaves the old content.
    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError>;

    /// The hash of the logical content at the current position.
    async fn digest(&self) -> Result<(Position, Digest), StorageError>;

    /// Stops the storage's background work while its dependencies still exist. No calls follow.
    async fn close(&self) {}

    /// Hands an external storage back to the operator, complete and verified, and stops using it. The error is a
    /// message for the operator.
    async fn detach(&self, _options: DetachOptions) -> Result<Detached, String> {
        Err("this node's storage is not a Kiwi".to_owned())
    }

    /// A source of data that the storage already has and that belongs to no cluster yet.
    fn import_source(&self) -> Option<Box<dyn ImportSource>> {
        None
    }

    /// Any corruption detected in the storage's files since the last snapshot install.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Verifies the files on disk, and returns [`StorageError::Corrupt`] if they are corrupt. Runs periodically beside
    /// writes, and should pass the size of each read to `pace`, which sleeps to limit the rate. Blocking.
    ///
    /// A storage with checkpoints needs no scrub of its own: the node reads a checkpoint instead.
    fn scrub(&self, _pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        Ok(())
    }

    /// Whether the storage has hit a full disk and has not yet resumed writing.
    fn is_out_of_space(&self) -> bool {
        false
    }

    /// An estimate of the disk space needed by changes that are still only in memory.
    fn unflushed_bytes(&self) -> u64 {
        0
    }

    /// An estimate of the free disk space that the storage needs to reclaim the space of deleted data. Clients may not
    /// fill it.
    fn compaction_bytes(&self) -> u64 {
        0
    }

    /// Whether the storage can serve requests.
    fn health(&self) -> Health;

    /// The approximate data size, as in [`Health::bytes`], for callers that poll several times a second.
    fn data_bytes(&self) -> u64 {
        self.health().bytes
    }

    /// The uncompressed size of the live data, which falls as soon as a key is removed. None while it is not known: the
    /// first call may start to measure it in the background.
    fn live_bytes(&self) -> Option<u64> {
        None
    }

    /// Reclaims the space of deleted data in the background. Called when the data exceeds its size limit.
    fn reclaim(&self) {}

    /// Reclaims the space of all deleted data, and returns when that is done. The error is a message for the operator.
    async fn compact(&self) -> Result<(), String> {
        Err("this node's storage does not support it".to_owned())
    }

    /// The reads and compactions of the storage's files.
    fn engine_stats(&self) -> EngineStats {
        EngineStats::default()
    }

    /// The storage's status fields, in display order.
    fn facts(&self) -> Vec<Fact> {
        let Health { ok, detail, bytes } = self.health();
        vec![
            Fact::text("state", if ok { "up" } else { "failed" }),
            Fact::text("detail", detail),
            Fact::level("bytes", bytes),
        ]
    }

    /// Resolves with a description of the evidence when the storage is found to have lost data. To recover,
    /// [`Adapter::install`] an earlier position and replay the log from there.
    async fn lost(&self) -> String {
        std::future::pending().await
    }

    /// Marks the start or end of a rebuild. Reads are rejected during it, because the content may be older than what
    /// earlier reads returned.
    fn set_rebuilding(&self, _rebuilding: bool) {}
}

/// A snapshot: a storage's content at one position.
pub trait Snapshot: Send {
    /// The applied state that the snapshot captures.
    fn applied(&self) -> &Applied;

    /// Writes the snapshot stream and returns the digest of the content. Blocking.
    fn write(self: Box<Self>, origin: Origin, out: &mut (dyn Write + Send)) -> Result<Digest, StorageError>;

    /// Reads everything, to detect corruption. `pace` is as for [`Adapter::scrub`]; without it, the call should be as
    /// fast as possible. Blocking.
    fn verify(self: Box<Self>, pace: Option<&mut (dyn FnMut(usize) + Send)>) -> Result<(), StorageError> {
        self.write(Origin::anywhere(), &mut PacedSink(pace)).map(drop)
    }

    /// Calls `read` once with a keyspace of the content, whose clock is 0. Blocking.
    fn read(&self, _read: &mut dyn FnMut(&dyn Keyspace)) -> Result<(), StorageError> {
        Err(StorageError::Engine { what: "read a snapshot by key", reason: "it is not supported".to_owned() })
    }

    /// Reads the digests of the keys from `from` on, as [`Slice::of`] does. Blocking.
    fn slice(self: Box<Self>, from: SliceStart) -> Result<Slice, StorageError> {
        let mut slice = Ok(Slice::default());
        self.read(&mut |keyspace| slice = Slice::of(keyspace, from))?;
        slice
    }
}

/// Discards bytes, and reports their number.
struct PacedSink<'p>(Option<&'p mut (dyn FnMut(usize) + Send)>);

impl Write for PacedSink<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if let Some(pace) = &mut self.0 {
            pace(bytes.len());
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
