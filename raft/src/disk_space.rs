//! The reserve for a full disk, and what a node may still write.
//!
//! The reserve is a preallocated file without a name, so it is also free when the node starts again. With a reserve of
//! `R`, and counting what it still holds as available:
//!
//! | Available | [`Room`] | The reserve holds |
//! |---|---|---|
//! | from `2 R` on, and until it falls below `1.5 R` | `Enough` | `R` |
//! | less | `ForDeletions` | `R / 4`; the storage gets the rest, to flush and compact |
//! | less than `R / 8` | `Exhausted` | what is left, for votes |
//!
//! The first row also needs room for what the storage has not flushed yet, and for the work that frees the space of deleted
//! data: a compaction, and the [next dump](next_dump).
//!
//! The log gets the last quarter a step at a time, when a write fails, so another program has little chance to take it.

mod next_dump;
mod schedule;

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

pub(crate) use adapter::disk::free_and_total;
use adapter::error::is_disk_full;
use adapter::{Adapter, Batch, Reply, Run, StorageError};

use self::next_dump::NextDump;
use self::schedule::Schedule;
use crate::apply::parts::{self, AppliedRun};
use crate::host;

/// How often the free space is measured at least, and a failed write is retried.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);
/// The reserve is at most one part in this many of the file system.
const PARTS: u64 = 16;
/// Space is reclaimed after this many measurements in a row with room for that. Another program may still be taking
/// the released reserve, and a flush that fails stops all writes of the storage.
const RECLAIM_EVERY: u64 = 20;
/// What a failed write of the log gets of the reserve at once.
pub(crate) const STEP_BYTES: u64 = 256 << 10;
/// The free space that an append needs beyond its size, because the log preallocates.
const APPEND_MARGIN: u64 = 2 << 20;
/// The detail of the alarm of a node that can write nothing. Peers compare it.
pub(crate) const STUCK: &str = "the disk of the data directory is full, and writes wait for space";

thread_local! {
    /// Set on the thread that writes the log.
    static OF_THREAD: RefCell<Option<Arc<DiskSpace>>> = const { RefCell::new(None) };
}

/// Which writes there is disk space for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    /// All.
    Enough,
    /// Those that add no data.
    ForDeletions,
    /// None.
    Exhausted,
}

impl Room {
    fn load(stored: &AtomicU8) -> Self {
        [Self::Enough, Self::ForDeletions, Self::Exhausted][usize::from(stored.load(Relaxed))]
    }

    fn next(self, available: u64, pending: u64, reserve: u64) -> Self {
        let enough = if self == Self::Enough { reserve + reserve / 2 } else { 2 * reserve };
        match available {
            _ if available.saturating_sub(pending) >= enough => Self::Enough,
            _ if available >= reserve / 8 => Self::ForDeletions,
            _ => Self::Exhausted,
        }
    }
}

/// The state of a node's disk.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    reserve: Mutex<Option<File>>,
    held: AtomicU64,
    measured: AtomicU8,
    shortage: Mutex<Shortage>,
    is_short: AtomicBool,
    pub(crate) next_dump: NextDump,
    pub(crate) schedule: Schedule,
    /// Whether the last append was declined.
    has_declined: AtomicBool,
    /// The [`Room`] for the writes of clients, which also depends on the other members.
    for_clients: AtomicU8,
    /// The free bytes beside the reserve, unflushed data and the storage's working space.
    pub(crate) headroom: Measurement,
    /// The same for the members that a write needs.
    pub(crate) quorum_headroom: Measurement,
    /// Writes that wait for space.
    waiting: AtomicUsize,
    is_closed: AtomicBool,
}

/// What has been measured while the disk was full.
#[derive(Debug, Default)]
struct Shortage {
    /// The measurements in a row with room for a flush and a compaction.
    streak: u64,
    /// It outlasts a shortage, because clients may delete keys between two.
    peak_live_bytes: u64,
}

impl Shortage {
    /// Returns whether it is time to reclaim space. A compaction takes some first, so it starts only after deletions.
    fn reclaim(&mut self, storage: &dyn Adapter, has_workspace: bool) -> bool {
        let live = storage.live_bytes().unwrap_or_default();
        self.peak_live_bytes = self.peak_live_bytes.max(live);
        self.streak = if has_workspace { self.streak + 1 } else { 0 };
        let is_due = has_workspace && self.streak.is_multiple_of(RECLAIM_EVERY);
        if is_due && live < self.peak_live_bytes.max(storage.health().bytes / 2) {
            storage.reclaim();
        }
        is_due
    }
}

/// A number of free bytes, which is unlimited until it has been measured.
#[derive(Debug)]
pub(crate) struct Measurement(AtomicU64);

impl Default for Measurement {
    fn default() -> Self {
        Self(u64::MAX.into())
    }
}

impl Measurement {
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    pub(crate) fn set(&self, bytes: u64) {
        self.0.store(bytes, Relaxed);
    }
}

/// Counts a write as waiting for space.
struct Waiting<'s>(&'s DiskSpace);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}

impl DiskSpace {
    /// The room on this node's disk.
    pub(crate) fn room(&self) -> Room {
        if self.waiting.load(Relaxed) > 0 { Room::Exhausted } else { Room::load(&self.measured) }
    }

    /// Whether the disk is full, or has room for only a few compactions.
    pub(crate) fn is_short(&self) -> bool {
        self.room() != Room::Enough || self.is_short.load(Relaxed)
    }

    pub(crate) fn for_clients(&self) -> Room {
        Room::load(&self.for_clients)
    }

    pub(crate) fn set_for_clients(&self, room: Room) {
        self.for_clients.store(room as u8, Relaxed);
    }

    /// Whether this node cannot follow the log while its cluster goes on writing.
    pub(crate) fn is_left_behind(&self) -> bool {
        self.is_stuck() && self.for_clients() == Room::Enough
    }

    fn is_stuck(&self) -> bool {
        self.room() == Room::Exhausted || self.room() != Room::Enough && self.has_declined.load(Relaxed)
    }

    /// Whether to decline an append of this size. The last part of the reserve is not spent on entries that the others
    /// can commit without this node.
    pub(crate) fn declines(&self, bytes: usize, free: impl FnOnce() -> u64) -> bool {
        let may_decline = self.room() != Room::Enough && self.for_clients() == Room::Enough;
        self.has_declined.store(may_decline && free() < bytes as u64 + APPEND_MARGIN, Relaxed);
        self.is_left_behind()
    }

    /// The detail of the alarm, if the disk is full.
    pub(crate) fn alarm(&self) -> Option<&'static str> {
        match self.room() {
            Room::Enough => None,
            Room::Exhausted => Some(STUCK),
            _ if self.is_stuck() => {
                Some("the disk of the data directory is full, and this node falls behind")
            }
            _ => Some("the disk of the data directory is full, and its reserve is in use"),
        }
    }

    /// Measures the disk, resizes the reserve, and has a full storage compact its deleted data. Returns whether it is time
    /// to reclaim other space too.
    pub(crate) async fn measure(self: &Arc<Self>, config: &conf::Live, storage: &dyn Adapter) -> bool {
        let Some([free, total]) = free_and_total(&config.load().node.data_dir) else { return false };
        let (reserve, held) = (config.load().node.disk_reserve.min(total / PARTS), self.held.load(Relaxed));
        self.schedule.restart(reserve);
        // The log can be purged only after a flush, so there must always be room for one.
        let unflushed = storage.unflushed_bytes();
        // After a failed flush, a storage resumes only once a write buffer fits, which a small reserve does not cover.
        let uncovered =
            (config.load().storage.write_buffer_bytes as u64).saturating_sub(reserve).min(4 * reserve);
        let compaction = storage.compaction_bytes();
        self.is_short.store(adapter::disk::is_short(free, compaction), Relaxed);
        let workspace = uncovered.max(compaction + self.next_dump.bytes(free, || storage.live_bytes()));
        self.headroom.set((free + held).saturating_sub(reserve + unflushed + workspace));
        let room = Room::load(&self.measured).next(free + held, unflushed + workspace, reserve);
        // A failed flush removes its file, so the disk may look as if it had room.
        let room = if storage.is_out_of_space() { room.max(Room::ForDeletions) } else { room };
        self.measured.store(room as u8, Relaxed);
        let wanted = match room {
            Room::Enough => reserve,
            _ if free >= reserve / 2 => reserve / 4,
            _ => held.min(reserve / 4),
        };
        if wanted != held {
            let (space, directory) = (Arc::clone(self), config.load().node.data_dir.clone());
            if let Err(error) = host::blocking_io(move || space.resize(&directory, wanted)).await {
                tracing::debug!(%error, "cannot resize the disk reserve");
            }
        }
        let mut shortage = self.shortage.lock().unwrap_or_else(PoisonError::into_inner);
        if room == Room::Enough {
            shortage.streak = 0;
        }
        room != Room::Enough && shortage.reclaim(storage, free >= unflushed.max(reserve / 2))
    }

    fn resize(&self, directory: &Path, bytes: u64) -> io::Result<()> {
        let mut reserve = self.reserve.lock().unwrap_or_else(PoisonError::into_inner);
        let file = match &mut *reserve {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(directory)?),
        };
        let held = self.held.load(Relaxed);
        if bytes <= held {
            file.set_len(bytes)?;
        } else if let Err(error) = nix::fcntl::posix_fallocate(&*file, 0, bytes.cast_signed()) {
            return file.set_len(held).and(Err(error.into()));
        }
        self.held.store(bytes, Relaxed);
        Ok(())
    }

    /// Frees a step of the reserve. Returns whether there was any.
    fn release_step(&self) -> bool {
        let reserve = self.reserve.lock().unwrap_or_else(PoisonError::into_inner);
        let rest = self.held.load(Relaxed).saturating_sub(STEP_BYTES);
        self.held.swap(rest, Relaxed) > 0 && reserve.as_ref().is_some_and(|file| file.set_len(rest).is_ok())
    }

    fn wait(&self) -> Waiting<'_> {
        self.waiting.fetch_add(1, Relaxed);
        Waiting(self)
    }

    /// Applies a run, and waits for as long as the disk is too full for it.
    pub(crate) async fn apply(&self, adapter: &dyn Adapter, run: &Run) -> Result<AppliedRun, StorageError> {
        self.schedule.note_write(run.batches.iter().map(|batch| batch.raw().len() as u64).sum());
        parts::apply_all(adapter, run, |start| self.apply_from(adapter, run, start)).await
    }

    async fn apply_from(
        &self,
        adapter: &dyn Adapter,
        run: &Run,
        start: usize,
    ) -> Result<Vec<Vec<Reply>>, StorageError> {
        let is_committed = || {
            let (reached, ends) =
                (adapter.applied().position, run.batches[start..].iter().filter_map(Batch::end_position));
            ends.chain([&run.position]).any(|end| *end == reached)
        };
        let mut waiting = None;
        loop {
            match adapter.apply(parts::rest(run, start)).await {
                Err(StorageError::DiskFull(_)) if !is_committed() => {}
                applied => return applied,
            }
            waiting.get_or_insert_with(|| self.wait());
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Lets [`retry`] use this reserve on the current thread.
    pub(crate) fn serve_thread(self: &Arc<Self>) {
        OF_THREAD.set(Some(Arc::clone(self)));
    }

    /// Makes [`retry`] fail instead of waiting, for a shutdown.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }
}

/// Repeats an idempotent write of the log's thread until there is space for it. Never use it for a sync alone: after a
/// failed sync, the data must be written again.
pub(crate) fn retry<T>(mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    OF_THREAD.with_borrow(|space| {
        let mut waiting = None;
        loop {
            match (write(), space) {
                (Err(error), Some(space)) if is_disk_full(&error) && !space.is_closed.load(Relaxed) => {
                    if !space.release_step() {
                        waiting.get_or_insert_with(|| space.wait());
                        std::thread::sleep(INTERVAL);
                    }
                }
                (written, _) => return written,
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::Room::{Enough, Exhausted, ForDeletions};

    #[test]
    fn the_room_changes_at_its_thresholds() {
        let around = |at: u64, before: super::Room| {
            [at - 1, at, at + 1].map(|available| before.next(available, 50, 800))
        };
        assert_eq!(around(1250, Enough), [ForDeletions, Enough, Enough]);
        assert_eq!(around(1650, ForDeletions), [ForDeletions, Enough, Enough]);
        assert_eq!(around(100, ForDeletions), [Exhausted, ForDeletions, ForDeletions]);
        assert_eq!(Exhausted.next(0, 50, 0), Enough);
    }

    #[test]
    fn a_full_follower_declines_an_append_that_leaves_no_margin() {
        let space = super::DiskSpace::default();
        space.measured.store(ForDeletions as u8, super::Relaxed);
        let declines = |bytes| space.declines(bytes, || super::APPEND_MARGIN + 100);
        assert_eq!([99, 100, 101].map(declines), [false, false, true]);
    }

    #[test]
    fn space_is_reclaimed_only_after_an_unbroken_streak_with_room() {
        let (mut shortage, storage) = (super::Shortage::default(), adapter::memory::MemoryAdapter::default());
        for (streak, times) in (super::RECLAIM_EVERY - 1..).zip([0, 1, 1]) {
            assert!(!shortage.reclaim(&storage, false));
            assert_eq!((0..streak).filter(|_| shortage.reclaim(&storage, true)).count(), times);
        }
    }
}
