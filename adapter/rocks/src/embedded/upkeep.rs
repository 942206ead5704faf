//! The thread that does a store's [chores](super::db::chores): it compacts ranges in which scans meet many tombstones or
//! a burst of deletes has ended, packs collections that have become small, moves the scores of older sorted sets into trees,
//! and fills the [scan cache](super::db::scan_cache).
//!
//! A conversion commits one slice at a time between runs, and every slice leaves a valid set. So a crash loses nothing,
//! and the next command on the set requests the rest.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use adapter_api::error::{Outcome, StorageError};
use arc_swap::ArcSwap;
use parking_lot::Mutex;

use crate::embedded::background::Background;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::schema::{Family, KeyBuf, join};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::reclaim::Reclaimer;
use crate::embedded::writer::Writer;

/// Members that are converted at once, while runs wait.
const SLICE: usize = 1024;
/// The pause between two slices.
pub(crate) const CHORE_PAUSE: Duration = Duration::from_millis(1);

/// The interval in which a burst of deletes must have stopped. It spans the pause between two cycles of active expiry, or
/// each cycle would end a burst.
const QUIET: Duration = Duration::from_millis(250);
/// How often an idle thread checks for deleted data.
const IDLE: Duration = Duration::from_secs(5);
/// In the long run, compactions of bursts pause for this many times their duration. RocksDB rewrites whole files, so
/// steady deletes with short gaps would otherwise keep a core busy.
const PAUSE_FACTOR: u32 = 9;
/// Up to this much of those pauses is postponed. A gap in a bulk removal starts a compaction, which must not delay the
/// one at its end.
const MAX_POSTPONED_PAUSE: Duration = Duration::from_secs(20);
/// The range of a burst is compacted if its files have no more bytes than this for each delete.
const BYTES_PER_DELETE: u64 = 1024;

/// The adapter's store and its writer, for background threads.
pub(crate) struct Host {
    pub(super) store: Arc<ArcSwap<Store>>,
    pub(super) writer: Arc<Mutex<Writer>>,
}

impl Host {
    /// The current generation.
    pub(crate) fn store(&self) -> Arc<Store> {
        self.store.load_full()
    }

    /// Runs `work` while no run is applied.
    pub(crate) fn between_runs<T>(&self, work: impl FnOnce() -> T) -> T {
        let _writer = self.writer.lock();
        work()
    }
}

/// Dropping it stops the thread.
pub(super) struct Upkeep {
    thread: Thread,
    _background: Background,
}

impl Upkeep {
    pub(super) fn start(host: Host, reclaimer: Arc<Reclaimer>) -> std::io::Result<Self> {
        let background = Background::default();
        let thread = background.run("upkeep", move |is_stopping| {
            let (mut next_look, mut throttle) =
                (Instant::now() + QUIET, Throttle { rested_at: Instant::now() });
            while !is_stopping.load(Ordering::Acquire) {
                let began = Instant::now();
                if began >= next_look {
                    reclaimer.start_after_deletions(host.store());
                    compact_bursts(&host.store());
                    host.store().scan_cache.expire(began);
                    host.store().charge_name_index();
                    let ended = Instant::now();
                    next_look = ended + QUIET.max(throttle.pause_after(began, ended));
                }
                if do_one(&host) {
                    thread::sleep(CHORE_PAUSE);
                } else if host.store().chores.has_burst() {
                    thread::park_timeout(QUIET);
                } else {
                    thread::park_timeout(IDLE);
                }
            }
        })?;
        Ok(Self { thread, _background: background })
    }

    /// Registers this thread to be woken by the store's requests.
    pub(super) fn serve(&self, store: &Store) {
        store.chores.set_worker(&self.thread);
    }
}

/// Limits the share of time that compactions of bursts take.
struct Throttle {
    /// When the pauses for all compactions so far would end.
    rested_at: Instant,
}

impl Throttle {
    /// Counts a compaction, and returns the pause that must follow it.
    fn pause_after(&mut self, began: Instant, ended: Instant) -> Duration {
        self.rested_at = self.rested_at.max(began) + (ended - began) * (1 + PAUSE_FACTOR);
        (self.rested_at - ended).saturating_sub(MAX_POSTPONED_PAUSE)
    }
}

/// Performs one step of the requested work. Returns false if there was none.
fn do_one(host: &Host) -> bool {
    let store = host.store();
    let chores = &store.chores;
    if let Some(name) = chores.conversion() {
        let has_more = host.between_runs(|| convert_slice(&store, &name, SLICE)).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot convert a collection; its next command retries");
            false
        });
        if !has_more {
            chores.converted(&name);
        }
        return true;
    }
    let Some((family, range)) = chores.compaction() else { return store.fill_scan_cache() };
    let began = Instant::now();
    compact(&store, family, &range);
    chores.compacted(began.elapsed());
    true
}

/// Compacts after bulk removals, so that the next scan need not. Sparse deletes in much data are left to RocksDB.
fn compact_bursts(store: &Store) {
    for (family, deletes) in store.chores.take_ended_bursts() {
        let Some((first, last)) = deletes.ends() else { continue };
        if store.file_bytes(family, first, last) <= deletes.count.saturating_mul(BYTES_PER_DELETE) {
            compact(store, family, &KeyRange::new(KeyBuf::from(first), join(&[last, b"\0"])));
        }
    }
}

fn compact(store: &Store, family: Family, range: &KeyRange) {
    if let Err(error) = store.compact(family, range) {
        tracing::warn!(%error, "cannot compact a range with many tombstones");
    }
}

/// Converts a collection, or a slice of a sorted set. Returns whether more is left. The caller must hold the writer
/// lock.
pub(super) fn convert_slice(store: &Store, name: &[u8], members: usize) -> Result<bool, StorageError> {
    commit_chore(store, |txn| txn.convert(name, members))
}

/// Commits a change of layout at the current position. The caller must hold the writer lock.
pub(crate) fn commit_chore<T>(
    store: &Store,
    work: impl FnOnce(&mut Txn<'_>) -> Outcome<T>,
) -> Result<T, StorageError> {
    let mut txn = Txn::begin(store, None);
    let result = work(&mut txn)?;
    let position = txn.source.state.applied.position.clone();
    txn.commit(position)?;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn only_a_bounded_pause_is_postponed_however_long_the_thread_was_idle() {
        let pauses = |millis| {
            let mut throttle = Throttle { rested_at: Instant::now() };
            let began = throttle.rested_at + Duration::from_secs(3600);
            !throttle.pause_after(began, began + Duration::from_millis(millis)).is_zero()
        };
        assert_eq!(
            around((MAX_POSTPONED_PAUSE / PAUSE_FACTOR).as_millis() as u64).map(pauses),
            [false, false, true]
        );
    }

    #[test]
    fn continuous_compactions_take_a_tenth_of_the_time() {
        let (mut now, took) = (Instant::now(), Duration::from_secs(1));
        let mut throttle = Throttle { rested_at: now };
        let pauses = [(); 5].map(|()| {
            let pause = throttle.pause_after(now, now + took);
            now += took + pause;
            pause.as_secs()
        });
        assert_eq!(pauses, [0, 0, 7, 9, 9]);
    }
}
