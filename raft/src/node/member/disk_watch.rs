//! Decides which writes there is [disk space](crate::disk_space) for, and reclaims space while the disk is full.
//!
//! Clients may write for as long as a majority of the voters has room, also through a node that has none.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use crate::disk_space::{Room, STUCK};
use crate::election::leadership::Route;
use crate::election::majority::is_quorum;
use crate::host::spawn_blocking;
use crate::replica::Replica;
use crate::report::alarms::Kind;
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

pub(super) async fn run(replica: Arc<Replica>) {
    let (space, mut is_peer_full) = (replica.log.space(), false);
    let mut release: Option<AbortOnDropHandle<()>> = None;
    for tick in 0..u64::MAX {
        space.next_dump.note_log(replica.log.appended_bytes());
        let may_reclaim = space.measure(&replica.config, &*replica.adapter).await;
        replica.alarms.set(Kind::DiskFull, space.alarm());
        space.quorum_headroom.set(quorum_headroom(&replica, space.headroom.get()));
        if tick.is_multiple_of(CHECK_PEERS_EVERY) {
            is_peer_full =
                replica.health.view().members.iter().any(|member| Kind::DiskFull.is_among(&member.alarms));
        }
        let is_release_due = space.is_short() && tick.is_multiple_of(RELEASE_EVERY);
        if is_release_due && release.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
            release = Some(super::spawn(release_files(replica.snapshots.clone())));
        }
        let own = space.room();
        let is_any_full = own != Room::Enough || is_peer_full;
        space.set_for_clients(if is_any_full { room_for_clients(&replica, own).await } else { Room::Enough });
        if may_reclaim {
            reclaim(&replica).await;
        }
        space.schedule.wait().await;
    }
}

fn quorum_headroom(replica: &Replica, own: u64) -> u64 {
    let leader = match replica.leadership.route() {
        Route::Here => Some(replica.id),
        Route::To(leader) => Some(leader),
        Route::Nowhere => None,
    };
    replica.health.share_headroom(own, leader, &replica.leadership.voters())
}

/// Restricts writes if a majority would need a node whose disk is full.
async fn room_for_clients(replica: &Replica, own: Room) -> Room {
    let reports = replica.leadership.reports(ANSWER_TIMEOUT).await;
    let with_room = reports.iter().filter(|(_, report)| !Kind::DiskFull.is_among(&report.status.alarms));
    let with_room: Vec<NodeId> =
        with_room.map(|(id, _)| *id).chain((own == Room::Enough).then_some(replica.id)).collect();
    let is_any_full = with_room.len() <= reports.len();
    if !is_any_full || is_quorum(&replica.leadership.voters(), &with_room) {
        return Room::Enough;
    }
    let (route, stuck) = (replica.leadership.route(), Kind::DiskFull.alarm(STUCK));
    let (stuck, writing): (Vec<_>, Vec<_>) =
        reports.iter().partition(|(_, report)| report.status.alarms.contains(&stuck));
    let writing: Vec<NodeId> = writing.iter().map(|(id, _)| **id).chain([replica.id]).collect();
    let has_quorum = is_quorum(&replica.leadership.voters(), &writing);
    let is_needed_node_stuck = stuck.iter().any(|(id, _)| !has_quorum || route == Route::To(**id));
    if is_needed_node_stuck { Room::Exhausted } else { own.max(Room::ForDeletions) }
}

/// Takes a snapshot, so that the log can be purged and compacted files can be deleted.
async fn reclaim(replica: &Replica) {
    let (snapshots, progress) = (replica.snapshots.clone(), *replica.progress.borrow());
    let Ok(footprint) = spawn_blocking(move || snapshots.footprint()).await else { return };
    if progress.applied > progress.snapshot || is_pinning(footprint) {
        // An error means that the node is stopping.
        let _ = replica.raft.trigger().snapshot().await;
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
