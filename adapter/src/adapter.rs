//! The storage as the state machine sees it.

use std::io::{Read, Write};
use std::path::Path;

use async_trait::async_trait;
use bytes::Bytes;

use crate::Reply;
use crate::batch::{Batch, CommandBuffer, LongArgument, WholeUpload};
use crate::error::StorageError;
use crate::events::Listeners;
use crate::import_source::ImportSource;
use crate::keyspace::{DatabaseKey, Lookups};
use crate::position::{Applied, Digest, Position};
use crate::snapshot::{Origin, Slice, SliceStart};

/// Committed entries, to be applied in order and as a whole.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The batches, in log order. Entries that carry no commands (blank, membership) have none.
    pub batches: Vec<Batch>,
    /// The position behind the last of them.
    pub position: Position,
}

impl Run {
    /// Whether a command of it may have this name, or one that such a command runs.
    pub(crate) fn names(&self, command: &str) -> bool {
        let finder = memchr::memmem::Finder::new(command);
        self.batches.iter().any(|batch| finder.find(batch.raw()).is_some())
    }
}

/// Ends with the work that [`Adapter::speculate`] has started.
pub type Speculating = std::pin::Pin<Box<dyn Future<Output = ()> + Send>>;

/// A reading command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadCall {
    /// The number of the database that it reads.
    pub database: u8,
    /// Its name and its arguments.
    pub args: Vec<Bytes>,
}

/// What a read answers.
#[derive(Clone, Debug)]
pub struct ReadOutcome {
    /// The reply.
    pub reply: Reply,
    /// Keys that the read skipped because they have expired by the reader's clock, though the log has not removed
    /// them yet. A linearizable read has them removed through the log before it answers.
    pub expired: Vec<DatabaseKey>,
    /// What the read has found of the keys that it has looked for.
    pub lookups: Lookups,
}

impl From<Reply> for ReadOutcome {
    /// Of a read that has found nothing besides.
    fn from(reply: Reply) -> Self {
        Self { reply, expired: Vec::new(), lookups: Lookups::default() }
    }
}

/// Whether a storage can serve.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Health {
    /// It can read and write.
    pub ok: bool,
    /// A sentence for people: what is wrong, or what the storage is.
    pub detail: String,
    /// Bytes that the data takes on disk, as far as the storage knows.
    pub bytes: u64,
}

/// What [`Adapter::detach`] has left behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detached {
    /// The log index of the content.
    pub index: u64,
    /// The keys on the storage, all verified.
    pub keys: u64,
    /// Those of them that have an expiry time.
    pub expiring_keys: u64,
    /// The keys that the storage cannot hold, or not in full.
    pub exported_keys: u64,
    /// The file that has those as `RESTORE` commands; none if there are none.
    pub export_path: Option<std::path::PathBuf>,
}

/// One thing to know about a storage, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// Its name, in words joined by underscores, with the unit: `cache_bytes`.
    pub name: &'static str,
    /// What it is now.
    pub value: FactValue,
}

/// The value of a [`Fact`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FactValue {
    /// A word or a sentence.
    Text(String),
    /// A number that only grows while the process lives.
    Count(u64),
    /// A number that goes up and down.
    Level(u64),
}

impl Fact {
    /// A word or a sentence.
    pub fn text(name: &'static str, text: impl Into<String>) -> Self {
        Self { name, value: FactValue::Text(text.into()) }
    }

    /// A number that only grows.
    pub const fn count(name: &'static str, count: u64) -> Self {
        Self { name, value: FactValue::Count(count) }
    }

    /// A number that goes up and down.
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

/// A storage that applies committed batches and answers reads.
///
/// One writer: `apply`, `flush`, `snapshot` and `install` are called by the state machine, one at a time.
/// Reads run beside them from any task.
#[async_trait]
pub trait Adapter: Send + Sync + 'static {
    /// What the storage contains now; after a crash, what survived.
    fn applied(&self) -> Applied;

    /// Applies a run and answers the replies, one list per batch. The position is stored atomically with the
    /// effects: after a crash, the data is that of some position, and [`Adapter::applied`] says which. The time
    /// of a batch is the later of its own and that of the batch before. [`StorageError::Lost`] and
    /// [`StorageError::DiskFull`] mean that nothing of the run was applied. Any other error leaves the storage at an
    /// unknown place in it, so that only [`Adapter::install`] may follow.
    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError>;

    /// Those who wait to hear what the runs do.
    fn listeners(&self) -> &Listeners;

    /// Takes the bytes of a long argument as they arrive, before the batch that they belong to is applied
    /// ([`Batch::upload`]). Nobody sees them until then, and the batch has all of them again: a storage may write them
    /// ahead, or do nothing. Called between runs, as `apply` is.
    async fn stage(&self, _arrived: LongArgument<'_>) -> Result<(), StorageError> {
        Ok(())
    }

    /// Whether the commands take so long that they should be proposed as an upload, for [`Self::speculate`].
    fn is_long(&self, _commands: &CommandBuffer) -> bool {
        false
    }

    /// Takes an upload that has arrived, before its batch is applied. A storage may start to execute its long commands
    /// in the background, so that applying the batch takes little time once the returned future has ended. Called
    /// between runs, as `apply` is.
    async fn speculate(&self, _upload: WholeUpload<'_>) -> Result<Option<Speculating>, StorageError> {
        Ok(None)
    }

    /// The upload whose arguments were staged was given up.
    async fn unstage(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// Runs a reading command of a database on what is applied. `now_ms` is the reader's clock: keys that are due at
    /// the later of it and the last batch's time are hidden.
    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome;

    /// The same with arguments that are only lent, if the read does not have to wait; none otherwise.
    fn read_now(&self, _database: u8, _args: &[&[u8]], _now_ms: u64) -> Option<ReadOutcome> {
        None
    }

    /// Runs reading commands on one view of the content, which no write changes meanwhile; one outcome for each, in their
    /// order. `now_ms` is as for [`Self::read`].
    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome>;

    /// The length of the string at a key; 0 if there is nothing or something else. None if the string is long, or if it
    /// takes longer to say.
    fn string_len(&self, _database: u8, _key: &[u8]) -> Option<u64> {
        None
    }

    /// Whether a read may have to wait for another process: then it pays to begin several at once.
    fn reads_wait(&self) -> bool {
        false
    }

    /// Keys of all databases that are due at `now_ms` by the deadlines that are stored, at most `limit`.
    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError>;

    /// Makes most of what is applied durable while more is being applied, so that the next [`Self::flush`] takes little
    /// time.
    async fn flush_ahead(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// Makes everything applied durable and answers the position that is now safe.
    async fn flush(&self) -> Result<Position, StorageError>;

    /// Takes a snapshot of the current content, to be written to a stream later while writes go on.
    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError>;

    /// Whether [`Self::checkpoint`] works inside this directory without copying the data. Blocking.
    fn can_checkpoint(&self, _directory: &Path) -> bool {
        false
    }

    /// Durably creates a checkpoint of the last flushed position in the new directory `path`, and returns that
    /// position. [`open_checkpoint`](crate::embedded::open_checkpoint) reads it. May run beside `apply`. Blocking.
    fn checkpoint(&self, _path: &Path) -> Result<Applied, StorageError> {
        Err(StorageError::Engine { what: "create a checkpoint", reason: "it has none".to_owned() })
    }

    /// Reads and verifies a snapshot stream, and only then replaces all content, durably. A failure or a crash
    /// leaves the old content.
    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError>;

    /// The hash of the logical content at the current position.
    async fn digest(&self) -> Result<(Position, Digest), StorageError>;

    /// Stops the storage's background work, while what that needs still exists. No calls follow.
    async fn close(&self) {}

    /// Gives a storage that is a process of its own back to its user, complete and verified, and stops using it.
    /// Fails if pending changes have not reached it within `drain_timeout`. The error is a sentence for the operator.
    async fn detach(&self, _drain_timeout: std::time::Duration) -> Result<Detached, String> {
        Err("this node's storage is not a Kiwi".to_owned())
    }

    /// A source of data that the storage already has and that belongs to no cluster yet.
    fn import_source(&self) -> Option<Box<dyn ImportSource>> {
        None
    }

    /// The corruption that the storage has met in its files since its content was last installed.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Whether the storage has met a full disk, and cannot write to its files again yet.
    fn is_out_of_space(&self) -> bool {
        false
    }

    /// About how much disk space the changes will take that are only in memory so far.
    fn unflushed_bytes(&self) -> u64 {
        0
    }

    /// Whether the storage can serve.
    fn health(&self) -> Health;

    /// About how many bytes the data takes, as [`Health::bytes`], for who asks several times a second.
    fn data_bytes(&self) -> u64 {
        self.health().bytes
    }

    /// The uncompressed size of the live data, which falls as soon as a key is removed. None while it is not known: the
    /// first call may start to measure it in the background.
    fn live_bytes(&self) -> Option<u64> {
        None
    }

    /// The data takes more than it may: gives back in the background what removed data still takes.
    fn reclaim(&self) {}

    /// Facts about the storage, in the order in which they are shown.
    fn facts(&self) -> Vec<Fact> {
        let Health { ok, detail, bytes } = self.health();
        vec![
            Fact::text("state", if ok { "up" } else { "failed" }),
            Fact::text("detail", detail),
            Fact::level("bytes", bytes),
        ]
    }

    /// Resolves when the storage is found to have lost data, with a sentence on how that shows. To recover,
    /// [`Adapter::install`] an earlier position and apply what follows it.
    async fn lost(&self) -> String {
        std::future::pending().await
    }

    /// Announces that the content may go back to a position before what reads have seen, so reads are refused; or
    /// that this is over.
    fn set_rebuilding(&self, _rebuilding: bool) {}
}

/// A snapshot: a storage's content at one position.
pub trait Snapshot: Send {
    /// What is in it.
    fn applied(&self) -> &Applied;

    /// Writes it as a snapshot stream; answers the digest of the content. Blocking: call it on a thread that may
    /// block.
    fn write(self: Box<Self>, origin: Origin, out: &mut (dyn Write + Send)) -> Result<Digest, StorageError>;

    /// Reads the digests of the keys from `from` on, as [`Slice::of`] does. Blocking.
    fn slice(self: Box<Self>, _from: SliceStart) -> Result<Slice, StorageError> {
        Err(StorageError::Engine { what: "compare its content", reason: "it is not supported".to_owned() })
    }
}
