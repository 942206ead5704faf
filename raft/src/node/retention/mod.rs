//! Decides when to take a snapshot. [`purge`] decides which of the entries before it are kept.
//!
//! A checkpoint is cheap, so one is made whenever the log has grown by `raft.snapshot_log_bytes`. A full dump also
//! waits until the log is as large as the last dump, which keeps the cost of dumps proportional to the writes.
//!
//! A checkpoint pins files that the engine has since compacted away, and a received dump is a second copy of the data.
//! When that takes too much space, the snapshot is *renewed*. A renewal does not purge the log, so offline followers do
//! not need a snapshot any sooner.

mod purge;

use std::sync::Arc;
use std::time::Duration;

use self::purge::Purger;
use crate::apply::Progress;
use crate::host::spawn_blocking;
use crate::replica::Replica;
use crate::replication::matched::Matched;
use crate::snapshot::store::Footprint;
use crate::time::aligned_tick::beat;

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
pub(super) async fn bound_log(replica: Arc<Replica>, followers: Arc<Matched>) {
    let Replica { raft, log, snapshots, config, progress, .. } = &*replica;
    let (mut purger, mut compactions) = (Purger::new(followers), 0);
    // The newest snapshot, and the newest one that was not a renewal.
    let mut newest = progress.borrow().snapshot;
    let mut horizon = newest;
    let mut asked: Option<Reason> = None;
    loop {
        beat(LOG_CHECK_INTERVAL).await;
        purger.sizes.note(log.last_log_id().map_or(0, |last| last.index), log.appended_bytes());
        let Progress { applied, snapshot, .. } = *progress.borrow();
        if snapshot != newest {
            newest = snapshot;
            if asked.take() != Some(Reason::Renewal) {
                horizon = snapshot;
                log.snapshot_made();
            }
        }
        if !purger.purge(&replica, horizon, &config.load().raft).await {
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
        let (measured, disk) = (snapshots.clone(), log.clone());
        let incremental_from = config.load().raft.incremental_snapshot_bytes;
        let measuring = spawn_blocking(move || {
            measured.prepare_checkpoints(incremental_from);
            (
                measured.shared.adapter.engine_stats().full_compactions,
                measured.footprint(),
                disk.free_disk_bytes(),
            )
        });
        let Ok((compacted, footprint, free_disk)) = measuring.await else { return };
        purger.data_bytes = footprint.newest.bytes;
        let covered = snapshot.and_then(|snapshot| purger.sizes.at(snapshot.index));
        log.space().next_dump.note_snapshot(
            footprint.newest.bytes,
            footprint.next_is_checkpoint,
            covered.unwrap_or(0),
        );
        let (log_bytes, least) = (log.log_bytes(), config.load().raft.snapshot_log_bytes);
        // A compaction of all files frees nothing while the checkpoint has them.
        let is_obsolete = std::mem::replace(&mut compactions, compacted) != compacted
            && footprint.next_is_checkpoint
            && footprint.newest.exclusive > MIN_PINNED_BYTES;
        let reason = due(log_bytes, least, footprint, free_disk).or(is_obsolete.then_some(Reason::Renewal));
        let Some(reason) = reason else { continue };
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::files::Usage;

    const MB: u64 = 1 << 20;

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
}
