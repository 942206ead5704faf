//! Decides which writes there is [disk space](crate::disk_space) for, and reclaims space while the disk is full.
//!
//! Clients may write for as long as a majority of the voters has room, also through a node that has none.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use crate::disk_space::{Room, STUCK};
use crate::election::leadership::Route;
use crate::election::majority::is_quorum;
use crate::health::HealthMonitor;
use crate::host::spawn_blocking;
use crate::replica::Replica;
use crate::report::alarms::{Alarms, Kind};
use crate::snapshot::store::{Footprint, SnapshotStore};
use crate::types::NodeId;

/// The timeout for the other members' disk status.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// The alarms of the others are looked up once in this many measurements.
const CHECK_PEERS_EVERY: u64 = 5;
/// On a short disk, the checkpoint is measured once in this many measurements.
const RELEASE_EVERY: u64 = 2;
/// A checkpoint that keeps more than this on disk by itself is renewed. It exceeds the size of its manifest.
const MAX_PINNED_BYTES: u64 = 5 << 20;

pub(super) struct DiskWatch {
    pub(super) replica: Arc<Replica>,
    pub(super) snapshots: SnapshotStore,
    pub(super) alarms: Arc<Alarms>,
    pub(super) health: Arc<HealthMonitor>,
}

impl DiskWatch {
    pub(super) async fn run(self) {
        let (space, mut is_peer_full) = (self.replica.log.space(), false);
        let mut release: Option<AbortOnDropHandle<()>> = None;
        for tick in 0_u64.. {
            space.next_dump.note_log(self.replica.log.appended_bytes());
            let may_reclaim = space.measure(&self.replica.config, &*self.replica.adapter).await;
            self.alarms.set(Kind::DiskFull, space.alarm());
            space.quorum_headroom.set(self.quorum_headroom(space.headroom.get()));
            if tick.is_multiple_of(CHECK_PEERS_EVERY) {
                is_peer_full =
                    self.health.view().members.iter().any(|member| Kind::DiskFull.is_among(&member.alarms));
            }
            let is_release_due = space.is_short() && tick.is_multiple_of(RELEASE_EVERY);
            if is_release_due && release.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
                release = Some(super::spawn(release_files(self.snapshots.clone())));
            }
            let own = space.room();
            let is_any_full = own != Room::Enough || is_peer_full;
            space.set_for_clients(if is_any_full { self.room_for_clients(own).await } else { Room::Enough });
            if may_reclaim {
                self.reclaim().await;
            }
            space.schedule.wait().await;
        }
    }

    fn quorum_headroom(&self, own: u64) -> u64 {
        let leader = match self.replica.leadership.route() {
            Route::Here => Some(self.replica.id),
            Route::To(leader) => Some(leader),
            Route::Nowhere => None,
        };
        self.health.share_headroom(own, leader, &self.replica.leadership.voters())
    }

    /// Restricts writes if a majority would need a node whose disk is full.
    async fn room_for_clients(&self, own: Room) -> Room {
        let reports = self.replica.leadership.reports(ANSWER_TIMEOUT).await;
        let with_room = reports.iter().filter(|(_, report)| !Kind::DiskFull.is_among(&report.status.alarms));
        let with_room: Vec<NodeId> =
            with_room.map(|(id, _)| *id).chain((own == Room::Enough).then_some(self.replica.id)).collect();
        let is_any_full = with_room.len() <= reports.len();
        if !is_any_full || is_quorum(&self.replica.leadership.voters(), &with_room) {
            return Room::Enough;
        }
        let (route, stuck) = (self.replica.leadership.route(), Kind::DiskFull.alarm(STUCK));
        let (stuck, writing): (Vec<_>, Vec<_>) =
            reports.iter().partition(|(_, report)| report.status.alarms.contains(&stuck));
        let writing: Vec<NodeId> = writing.iter().map(|(id, _)| **id).chain([self.replica.id]).collect();
        let has_quorum = is_quorum(&self.replica.leadership.voters(), &writing);
        let is_needed_node_stuck = stuck.iter().any(|(id, _)| !has_quorum || route == Route::To(**id));
        if is_needed_node_stuck { Room::Exhausted } else { own.max(Room::ForDeletions) }
    }

    /// Takes a snapshot, so that the log can be purged and compacted files can be deleted.
    async fn reclaim(&self) {
        let (snapshots, progress) = (self.snapshots.clone(), *self.replica.progress.borrow());
        let Ok(footprint) = spawn_blocking(move || snapshots.footprint()).await else { return };
        if progress.applied > progress.snapshot || is_pinning(footprint) {
            // An error means that the node is stopping.
            let _ = self.replica.raft.trigger().snapshot().await;
        }
    }
}

/// Frees the files that compactions have replaced, so that the next ones have room.
async fn release_files(snapshots: SnapshotStore) {
    let measured = snapshots.clone();
    if spawn_blocking(move || measured.footprint()).await.is_ok_and(is_pinning) {
        snapshots.relink().await;
    }
}

/// Whether a new snapshot would free the files that only the current one keeps.
const fn is_pinning(footprint: Footprint) -> bool {
    footprint.next_is_checkpoint && footprint.newest.exclusive > MAX_PINNED_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_checkpoint_above_the_limit_is_renewed() {
        for next_is_checkpoint in [false, true] {
            let mut footprint = Footprint { next_is_checkpoint, ..Footprint::default() };
            let renewed = [MAX_PINNED_BYTES - 1, MAX_PINNED_BYTES, MAX_PINNED_BYTES + 1].map(|bytes| {
                footprint.newest.exclusive = bytes;
                is_pinning(footprint)
            });
            assert_eq!(renewed, [false, false, next_is_checkpoint]);
        }
    }
}
