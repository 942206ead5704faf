//! Snapshot and purge policy. The log keeps the entries after the newest snapshot, and earlier ones that followers may
//! need.
//!
//! A returning follower catches up from the log if possible, and otherwise from a snapshot and the log after it, which
//! can take minutes. If that log were purged meanwhile, the follower would need snapshot after snapshot for as long as
//! clients write. So a leader retains the log for a follower that is catching up, limited by `raft.follower_log_bytes`
//! and free disk space. For offline followers it retains `raft.keep_entries` entries, limited by
//! `raft.snapshot_log_bytes`.
//!
//! A checkpoint is cheap, so one is made whenever the log has grown by `raft.snapshot_log_bytes`. A full dump also
//! waits until the log is as large as the last dump, which keeps the cost of dumps proportional to the writes.
//!
//! A checkpoint pins files that the engine has since compacted away, and a received dump is a second copy of the data.
//! When that takes too much space, the snapshot is *renewed*. A renewal does not purge the log, so offline followers do
//! not need a snapshot any sooner.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use conf::Live;
use tokio::sync::watch;

use crate::disk_space::Room;
use crate::host::spawn_blocking;
use crate::log_store::LogStore;
use crate::network::matched::Matched;
use crate::state_machine::{Footprint, Progress, SnapshotStore};
use crate::time::aligned_tick::beat;
use crate::types::{LogId, Raft};

const LOG_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A snapshot that pins no more than this is never renewed. It exceeds a checkpoint's own files: the manifest is
/// copied, and the storage starts a new one long before it has this size.
const MIN_PINNED_BYTES: u64 = 16 << 20;
/// A snapshot is renewed when it alone keeps more than this fraction of its size on disk.
const PINNED_DIVISOR: u64 = 8;

/// Why a snapshot is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// The log has grown, and is to be purged.
    Log,
    /// The newest snapshot takes too much space.
    Renewal,
}

/// Whether a snapshot is due. `log_bytes` is the growth of the log, `least` is `raft.snapshot_log_bytes`.
fn due(log_bytes: u64, least: u64, footprint: Footprint, free_disk: u64) -> Option<Reason> {
    let Footprint { newest, next_is_checkpoint } = footprint;
    // The next dump may be larger than the last by the log, and the log grows while it is written.
    let is_disk_tight = free_disk < newest.bytes.saturating_mul(2).saturating_add(log_bytes);
    if log_bytes >= least && (next_is_checkpoint || log_bytes >= newest.bytes || is_disk_tight) {
        return Some(Reason::Log);
    }
    let is_wasteful = newest.exclusive > least.max(newest.bytes / PINNED_DIVISOR).max(MIN_PINNED_BYTES);
    (next_is_checkpoint && is_wasteful).then_some(Reason::Renewal)
}

/// Makes snapshots when they are due, and purges the entries that are no longer needed. Runs until the node stops.
pub(super) async fn bound_log(
    raft: Raft,
    log: LogStore,
    keeper: SnapshotStore,
    followers: Arc<Matched>,
    mut progress: watch::Receiver<Progress>,
    config: Live,
) {
    let mut sizes = Sizes::default();
    // The newest snapshot, and the newest one that was not a renewal.
    let mut newest = progress.borrow().snapshot;
    let mut horizon = newest;
    let mut asked: Option<Reason> = None;
    loop {
        beat(LOG_CHECK_INTERVAL).await;
        sizes.note(log.last_log_id().map_or(0, |last| last.index), log.appended_bytes());
        let Progress { applied, snapshot } = *progress.borrow_and_update();
        if snapshot != newest {
            newest = snapshot;
            if asked.take() != Some(Reason::Renewal) {
                horizon = snapshot;
                log.snapshot_made();
            }
        }
        if !purge(&raft, &log, &followers, horizon, &mut sizes, &config.load().raft).await {
            return;
        }
        if asked.is_some() && applied > snapshot {
            // openraft ignores a trigger until it has handled the end of the previous build, so repeat it.
            let is_pending = progress.borrow().snapshot == snapshot;
            if is_pending && raft.trigger().snapshot().await.is_err() {
                return;
            }
            continue;
        }
        let (measured, disk) = (keeper.clone(), log.clone());
        let measuring = spawn_blocking(move || (measured.footprint(), disk.free_disk_bytes()));
        let Ok((footprint, free_disk)) = measuring.await else { return };
        let covered = snapshot.and_then(|snapshot| sizes.at(snapshot.index));
        log.space().next_dump.note_snapshot(footprint, covered.unwrap_or(0));
        let (log_bytes, least) = (log.log_bytes(), config.load().raft.snapshot_log_bytes);
        let Some(reason) = due(log_bytes, least, footprint, free_disk) else { continue };
        match reason {
            Reason::Log if applied > snapshot => {
                tracing::info!(log_bytes, "the log has grown: taking a snapshot")
            }
            Reason::Log => {
                // The newest snapshot holds everything already.
                if horizon != snapshot {
                    horizon = snapshot;
                    log.snapshot_made();
                }
                continue;
            }
            Reason::Renewal => {
                tracing::info!(
                    bytes = footprint.newest.exclusive,
                    "taking a new snapshot to free disk space"
                );
            }
        }
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
        // A renewal at the same position shows no progress to wait for.
        asked = (applied > snapshot).then_some(reason);
    }
}

/// Purges the entries that are no longer needed. Returns false if Raft has stopped.
async fn purge(
    raft: &Raft,
    log: &LogStore,
    followers: &Matched,
    horizon: Option<LogId>,
    sizes: &mut Sizes,
    config: &conf::Raft,
) -> bool {
    let (snapshot, purged) = {
        let metrics = raft.data_metrics();
        let metrics = metrics.borrow();
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        (index(metrics.snapshot).min(index(horizon)), index(metrics.purged))
    };
    sizes.forget(purged);
    let mut upto =
        if log.space().room() == Room::Enough { unneeded(snapshot, sizes, config) } else { snapshot };
    if let Some(taken) = followers.taken_from(purged).filter(|taken| *taken < upto) {
        let log = log.clone();
        let free = spawn_blocking(move || log.free_disk_bytes()).await.unwrap_or(0);
        upto = upto.min(held(taken, config.follower_log_bytes.min(free), sizes));
    }
    upto <= purged || raft.trigger().purge_log(upto).await.is_ok()
}

/// The index up to which the log can be purged if no follower is catching up.
fn unneeded(snapshot: u64, sizes: &Sizes, config: &conf::Raft) -> u64 {
    let kept = sizes.before(snapshot, config.snapshot_log_bytes);
    snapshot.saturating_sub(config.keep_entries).max(kept)
}

/// The index after which the log is retained for a follower at index `taken`, within a budget of `room` bytes.
fn held(taken: u64, room: u64, sizes: &Sizes) -> u64 {
    taken.max(sizes.before(u64::MAX, room))
}

/// Samples of the last log index and the total bytes appended by then, in ascending order.
#[derive(Default)]
struct Sizes(VecDeque<(u64, u64)>);

impl Sizes {
    /// The minimum log growth between two samples.
    const APART: u64 = 1 << 20;

    /// Records the last log index and the total bytes appended since startup.
    fn note(&mut self, last: u64, bytes: u64) {
        // The log may have been truncated.
        while self.0.back().is_some_and(|(index, _)| *index > last) {
            self.0.pop_back();
        }
        if self.0.back().is_none_or(|(_, before)| bytes >= before + Self::APART) {
            self.0.push_back((last, bytes));
        }
    }

    /// The bytes that were appended up to the last sample at or before `end`.
    fn at(&self, end: u64) -> Option<u64> {
        let behind = self.0.partition_point(|(index, _)| *index <= end);
        behind.checked_sub(1).map(|at| self.0[at].1)
    }

    /// The last sampled index that is at least `bytes` before `end`; 0 if there is none.
    fn before(&self, end: u64, bytes: u64) -> u64 {
        let Some(at_end) = self.at(end) else { return 0 };
        let found = self.0.partition_point(|(_, size)| size + bytes <= at_end);
        found.checked_sub(1).map_or(0, |at| self.0[at].0)
    }

    /// Drops the samples of purged entries, except the newest.
    fn forget(&mut self, purged: u64) {
        while self.0.get(1).is_some_and(|(index, _)| *index <= purged) {
            self.0.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::files::Usage;

    const MB: u64 = 1 << 20;

    /// A log of 1,000 entries of one MiB each.
    fn sizes() -> Sizes {
        let mut sizes = Sizes::default();
        for index in 0..=1000 {
            sizes.note(index, index * MB);
        }
        sizes
    }

    fn config(keep_entries: u64) -> conf::Raft {
        conf::Raft { snapshot_log_bytes: 100 * MB, keep_entries, ..conf::Raft::default() }
    }

    #[test]
    fn retention_for_offline_followers_is_limited_by_entries_and_bytes() {
        assert_eq!(unneeded(900, &sizes(), &config(30)), 870);
        assert_eq!(unneeded(900, &sizes(), &config(20_000)), 800);
        assert_eq!(unneeded(0, &Sizes::default(), &config(30)), 0);
    }

    fn footprint(bytes: u64, exclusive: u64, next_is_checkpoint: bool) -> Footprint {
        Footprint { newest: Usage { bytes: bytes * MB, exclusive: exclusive * MB }, next_is_checkpoint }
    }

    #[test]
    fn a_dump_waits_for_as_much_log_as_the_last_dump_unless_the_disk_is_tight() {
        let due = |log, dump, free| due(log * MB, 512 * MB, footprint(dump, dump, false), free * MB);
        assert_eq!(due(511, 0, 100_000), None);
        assert_eq!(due(512, 100, 100_000), Some(Reason::Log));
        assert_eq!(due(3999, 4000, 100_000), None);
        assert_eq!(due(4000, 4000, 100_000), Some(Reason::Log));
        assert_eq!(due(600, 4000, 8600), None);
        assert_eq!(due(600, 4000, 8599), Some(Reason::Log));
        assert_eq!(due(511, 4000, 1), None);
    }

    #[test]
    fn a_checkpoint_follows_the_log_and_is_renewed_when_it_pins_too_much() {
        let due = |log, bytes, pinned| due(log * MB, 512 * MB, footprint(bytes, pinned, true), u64::MAX);
        assert_eq!(due(512, 8000, 0), Some(Reason::Log));
        assert_eq!(due(100, 8000, 1000), None);
        assert_eq!(due(100, 8000, 1001), Some(Reason::Renewal));
        assert_eq!(due(100, 500, 500), None);
        assert_eq!(due(0, 600, 600), Some(Reason::Renewal), "a received dump");
    }

    #[test]
    fn retention_for_a_catching_up_follower_is_limited_by_bytes() {
        assert_eq!(held(600, 500 * MB, &sizes()), 600);
        assert_eq!(held(600, 300 * MB, &sizes()), 700);
        assert_eq!(held(600, 0, &sizes()), 1000);
    }

    #[test]
    fn truncation_replaces_the_size_samples() {
        let mut sizes = sizes();
        sizes.note(500, 1000 * MB);
        sizes.note(510, 1100 * MB);
        assert_eq!(sizes.before(510, 50 * MB), 500);
        sizes.forget(505);
        assert_eq!(sizes.before(510, 200 * MB), 0);
    }

    #[test]
    fn pinned_bytes_around_each_renewal_limit() {
        let large = 2 * MIN_PINNED_BYTES;
        for (limit, log_limit, bytes) in
            [(MIN_PINNED_BYTES, 1, large), (large, large, 2 * large), (large, 1, large * PINNED_DIVISOR)]
        {
            let reason = |exclusive| {
                let footprint = Footprint { newest: Usage { bytes, exclusive }, next_is_checkpoint: true };
                due(0, log_limit, footprint, u64::MAX)
            };
            assert_eq!([limit - 1, limit, limit + 1].map(reason), [None, None, Some(Reason::Renewal)]);
        }
    }

    #[test]
    fn log_growth_around_the_sampling_distance() {
        for growth in Sizes::APART - 1..=Sizes::APART + 1 {
            let mut sizes = Sizes::default();
            sizes.note(1, 0);
            sizes.note(2, growth);
            assert_eq!(sizes.before(2, 1), u64::from(growth >= Sizes::APART));
        }
    }
}
