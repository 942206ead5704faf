//! The Raft log, in `<data_dir>/log`.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`claim`] | verifies the log's identity and completeness at open |
//! | [`options`] | configuration |
//! | [`core`] | state shared by the store, its readers and its writer |
//! | [`device`] | the disk interface, which the simulator replaces |
//! | [`disk`] | the real disk |
//! | [`segments`] | the append-only files that hold the log |
//! | [`append_file`], [`blocks`] | durable appends in one system call |
//! | [`extent`] | the log's high-water mark, in a separate file |
//! | [`hold`] | purges that wait for the log archive |
//! | [`offline`] | changes to the log of a stopped node |
//! | [`window`] | the in-memory tail of the log |
//! | [`early`] | completes a leader's appends before they are durable |
//! | [`durable`] | publishes the durable index |
//! | [`writer`], [`queue`] | group commit on the writer thread |
//! | [`reader`] | reads entries from memory or disk |
//! | [`simulated`] | opens the log on a simulated host |
//! | [`timing`] | latency metrics |
//! | [`error`] | errors from opening the log |
//!
//! Guarantees:
//! - A vote, a truncation and a purge are durable when the call returns, unless a [`hold`] postpones the purge. An
//!   append is durable when its callback runs, unless it completes [`early`]. With `durability = "os-cache"`, appended
//!   entries may still be in the page cache.
//! - An appended entry can be read as soon as `append` returns.
//! - A log that is missing, was swapped, or has lost synced data is not opened, so a node never votes without its
//!   earlier votes and acknowledged entries.
//! - **The vote guard.** A restarted leader must not resume its old term, or it could serve reads before it has
//!   relearned its commit index. A stored vote for this node is therefore loaded as uncommitted: the node must win a
//!   new election and commit an entry of the new term before it serves reads.
//! - The committed log ID is stored with the next write, or alone after 10 ms without one. Nothing waits for it,
//!   because with the vote guard no read depends on it. It lets a restarted node apply its log without waiting for a
//!   leader.

mod append_file;
mod blocks;
mod claim;
mod core;
pub mod device;
mod disk;
pub(crate) mod durable;
mod early;
mod error;
mod extent;
mod hold;
mod offline;
mod options;
mod queue;
mod reader;
pub(crate) mod segments;
pub mod simulated;
mod timing;
mod window;
mod writer;

#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{AnyError, LogState, OptionalSend, RaftLogReader, StorageIOError};
use tokio::sync::oneshot;
use tokio::time::Instant;

pub(crate) use self::disk::{LOCK_FILE, directory, lock};
pub use self::error::OpenError;
pub use self::hold::LogHold;
pub use self::options::Options;
pub use self::reader::LogReader;

use self::core::{Core, Counters};
use self::disk::Disk;
use self::durable::Durable;
use self::early::EarlyCompletion;
use self::hold::Postponed;
use self::timing::Timing;
use self::window::Window;
use self::writer::{Done, Job, Writer};
use crate::data_id::DataId;
use crate::disk_space::DiskSpace;
use crate::types::{Entry, LogId, NodeId, StorageError, Vote};
use crate::{TypeConfig, host};
use adapter::durable_file;

/// The Raft log. Clones are cheap and share the same log. It is flushed and closed when the last clone and the last
/// [`LogReader`] are dropped.
#[derive(Clone)]
pub struct LogStore {
    shared: Arc<Core>,
    writer: Arc<Writer>,
    postponed: Option<Arc<Postponed>>,
}

impl LogStore {
    /// Opens or creates the log in `<data_dir>/log`. Blocking: recovery reads the newest segment.
    pub fn open(data_dir: &Path, options: Options) -> Result<Self, OpenError> {
        let path = directory(data_dir);
        let (disk, recovered) = match simulated::host() {
            Some(host) => host.open_log(&path)?,
            None => Disk::open(&path, &options).map(|(disk, recovered)| (Box::new(disk) as _, recovered))?,
        };
        let (data, extent) = claim::identify(&path, &extent::path(data_dir), &*disk, &recovered, &options)?;
        // A vote is durable only if the log's directory entry is.
        durable_file::sync_directory(data_dir)
            .map_err(|error| OpenError::Other { path: path.clone(), reason: error.to_string() })?;
        let window = Window::new(options.cache_bytes, &recovered);
        let durable = Arc::new(Durable::at(window.durable_upto()));
        let early = EarlyCompletion::new(recovered.reach().end);
        let vote = recovered.vote.map(|vote| guarded(vote, options.node_id));
        let counters = Counters { appended: AtomicU64::new(recovered.bytes), ..Counters::default() };
        let (window, vote, extent) = (Mutex::new(window), Mutex::new(vote), Mutex::new(extent));
        let timing = Timing::new();
        let (space, is_corrupt, appends) = Default::default();
        let shared = Arc::new(Core {
            options,
            disk,
            data,
            extent,
            window,
            appends,
            durable,
            early,
            vote,
            counters,
            timing,
            space,
            is_corrupt,
        });
        let writer = Writer::start(Arc::clone(&shared)).map_err(|error| OpenError::Other {
            path,
            reason: format!("cannot start its writer thread: {error}"),
        })?;
        Ok(Self { shared, writer: Arc::new(writer), postponed: None })
    }

    /// The state of the log's disk.
    pub(crate) fn space(&self) -> &Arc<DiskSpace> {
        &self.shared.space
    }

    /// Whether a read has detected corruption. Needed because openraft propagates the error only as text.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.shared.is_corrupt.load(Ordering::Acquire)
    }

    /// Postpones purges for `hold`. Clones that exist already are not affected.
    pub(crate) fn set_hold(&mut self, hold: Arc<LogHold>) {
        self.postponed = Some(Postponed::new(hold));
    }

    /// The newest durable vote. It is updated before openraft, and so any candidate or leader, learns that it is saved.
    pub fn current_vote(&self) -> Option<Vote> {
        *self.shared.vote.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The id of the last entry, whether it is on disk yet or not.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.shared.window().last
    }

    /// Whether the log has never held an entry or a vote.
    pub(crate) fn is_new(&self) -> bool {
        self.last_log_id().is_none() && self.current_vote().is_none()
    }

    /// The error for a non-empty log whose data ID is absent from the identity file.
    pub(crate) fn unnamed(&self) -> OpenError {
        let path = self.shared.disk.path().to_owned();
        OpenError::Unnamed { path, found: self.data() }
    }

    /// The log's data ID.
    pub fn data(&self) -> DataId {
        self.shared.data
    }

    /// About how many bytes the log has grown since it was opened.
    pub fn appended_bytes(&self) -> u64 {
        self.shared.counters.appended.load(Ordering::Relaxed)
    }

    /// The approximate bytes appended since the last call of [`Self::snapshot_made`].
    pub fn log_bytes(&self) -> u64 {
        let at_snapshot = self.shared.counters.at_snapshot.load(Ordering::Relaxed);
        self.appended_bytes() - at_snapshot
    }

    /// Resets [`Self::log_bytes`] to zero.
    pub fn snapshot_made(&self) {
        self.shared.counters.at_snapshot.store(self.appended_bytes(), Ordering::Relaxed);
    }

    /// The free space on the log's file system, or `u64::MAX` if unknown. Blocking.
    pub(crate) fn free_disk_bytes(&self) -> u64 {
        self.shared.disk.free_bytes().unwrap_or(u64::MAX)
    }

    /// The numbers of writes and syncs since the log was opened.
    pub fn writes_and_syncs(&self) -> (u64, u64) {
        let Counters { writes, syncs, .. } = &self.shared.counters;
        (writes.load(Ordering::Relaxed), syncs.load(Ordering::Relaxed))
    }

    /// The number of truncations since the log was opened. It is incremented before openraft notifies the proposers of
    /// truncated entries.
    pub(crate) fn truncations(&self) -> u64 {
        self.shared.counters.truncations.load(Ordering::Acquire)
    }

    /// The last entry that is known to be committed.
    pub fn committed(&self) -> Option<LogId> {
        self.shared.window().committed
    }

    /// The number and total size of the entries in memory.
    pub fn cached(&self) -> (usize, usize) {
        self.shared.window().usage()
    }

    /// The last durable index. With `os-cache`, the last index written to the page cache.
    pub fn durable_upto(&self) -> u64 {
        self.shared.window().durable_upto()
    }

    /// A handle for waiting on the durable index.
    pub(crate) fn durable(&self) -> &Arc<Durable> {
        &self.shared.durable
    }

    /// Creates a reader that can run concurrently with writes.
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    /// Carries out the postponed purges that need not wait any longer.
    async fn purge_due(&self) -> Result<(), StorageError> {
        match self.postponed.as_ref().and_then(|postponed| postponed.take_due(self.appended_bytes())) {
            Some(log_id) => self.purge_now(log_id).await,
            None => Ok(()),
        }
    }

    async fn purge_now(&self, log_id: LogId) -> Result<(), StorageError> {
        let first = self.shared.change_window(|window| {
            let first = window.purged.map_or(0, |purged| purged.index + 1);
            window.purge(log_id);
            first
        });
        if log_id.index < first {
            return Ok(());
        }
        let purged = self.write(|done| Job::Purge(log_id, done)).await;
        purged.map_err(|error| StorageIOError::write_log_entry(log_id, error).into())
    }

    /// Sends a job and waits until it is on disk.
    async fn write(&self, job: impl FnOnce(Done) -> Job) -> Result<(), AnyError> {
        let (done, told) = oneshot::channel();
        self.writer.send(job(done));
        match told.await {
            Ok(result) => result.map_err(|error| AnyError::new(&error)),
            Err(_) => Err(AnyError::error("the Raft log's writer thread has exited")),
        }
    }
}

/// Marks a stored vote for this node as uncommitted, so that a restarted leader must win a new election.
fn guarded(vote: Vote, own: NodeId) -> Vote {
    let committed = vote.committed && vote.leader_id.voted_for() != Some(own);
    Vote { committed, ..vote }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, StorageError>
    where
        RB: std::ops::RangeBounds<u64> + Clone + std::fmt::Debug + OptionalSend,
    {
        self.reader().try_get_log_entries(range).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        self.reader().limited_get_log_entries(start, end).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let window = self.shared.window();
        Ok(LogState { last_purged_log_id: window.purged, last_log_id: window.last })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader().following()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.write(|done| Job::Vote(*vote, done)).await.map_err(StorageIOError::write_vote)?;
        *self.shared.vote.lock().unwrap_or_else(PoisonError::into_inner) = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.current_vote())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        let is_news = self.shared.window().commit(committed);
        if let Some(committed) = committed {
            self.shared.timing.committed(committed.index);
        }
        if is_news {
            self.writer.send(Job::Committed);
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(self.shared.window().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut entries: Vec<Entry> = entries.into_iter().collect();
        self.purge_due().await?;
        let appended = {
            let mut window = self.shared.window();
            // Skip entries that a snapshot has already replaced.
            let purged = window.purged;
            entries.retain(|entry| purged.is_none_or(|purged| entry.log_id.index > purged.index));
            window.append(&entries)
        };
        let (ticket, bytes) = appended.map_err(|error| StorageIOError::write_logs(AnyError::new(&error)))?;
        self.shared.counters.appended.fetch_add(bytes as u64, Ordering::Relaxed);
        if let Some(last) = entries.last() {
            self.shared.timing.appending(last.log_id.index);
        }
        let is_early = self.shared.early.allows(&entries, self.shared.options.node_id, self.current_vote());
        let (flushed, at_once) = if is_early { (None, Some(callback)) } else { (Some(callback), None) };
        self.writer.send(Job::Append { entries, ticket, came: Instant::now(), flushed });
        // Fails without subscribers.
        let _ = self.shared.appends.send(());
        if let Some(callback) = at_once {
            callback.log_io_completed(Ok(()));
        }
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let since = log_id.index;
        let (last, purged) = {
            let window = self.shared.window();
            (window.last, window.purged)
        };
        if last.is_none_or(|last| last.index < since) {
            return Ok(());
        }
        let before = match since.checked_sub(1) {
            Some(index) if purged.is_none_or(|purged| purged.index < index) => {
                self.reader().log_id(index).await?.or(purged)
            }
            _ => purged,
        };
        self.shared.counters.truncations.fetch_add(1, Ordering::AcqRel);
        self.shared.change_window(|window| window.truncate(since, before));
        self.shared.timing.truncated(since);
        let truncated = self.write(|done| Job::Truncate(since, done)).await;
        truncated.map_err(|error| StorageIOError::write_log_entry(log_id, error).into())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let Some(postponed) = &self.postponed else { return self.purge_now(log_id).await };
        // If the log lacks the snapshot's last entry, the snapshot replaces the log immediately.
        if self.reader().log_id(log_id.index).await.ok().flatten() != Some(log_id) {
            postponed.clear();
            return self.purge_now(log_id).await;
        }
        let log = self.clone();
        let free_disk = host::spawn_blocking(move || log.free_disk_bytes()).await.unwrap_or(0);
        postponed.push(log_id, self.appended_bytes(), free_disk);
        self.purge_due().await
    }
}
