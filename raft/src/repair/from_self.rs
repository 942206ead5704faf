//! Rebuilds a corrupt storage from this node's own snapshot and log, when no peer supplies a snapshot.
//!
//! A fault that all members share leaves no sound peer, and is rarely corruption: their disks may have failed together
//! for a moment. Each would wait for the others for ever. The storage may also be the last copy, so it is replaced only
//! after the snapshot and the log have been read to their ends.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::time::Instant;

use crate::apply::quarantine::Fault;
use crate::disk_space::free_and_total;
use crate::host;
use crate::report::alarms::Kind;
use crate::snapshot::store::verified_mark;
use crate::state_machine::machine::Machine;
use crate::state_machine::rebuild::rebuild;

/// The pause after an attempt, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 9;

/// This node's snapshot and log, as the source of one repair.
pub(super) struct OwnFiles {
    data_dir: PathBuf,
    next_attempt: Instant,
}

impl OwnFiles {
    pub(super) fn new(data_dir: PathBuf) -> Self {
        Self { data_dir, next_attempt: Instant::now() }
    }

    /// Makes one attempt, if one is due. Returns whether the quarantine has ended.
    pub(super) async fn rebuild(&mut self, shared: &Arc<Machine>, fault: &Fault) -> bool {
        let began = Instant::now();
        // The snapshot of a diverged storage may have diverged too.
        if fault.kind != Kind::Corrupt || began < self.next_attempt {
            return false;
        }
        let (machine, data_dir) = (Arc::clone(shared), self.data_dir.clone());
        let checked = host::spawn_blocking(move || is_possible(&machine, &data_dir)).await;
        let has_ended = checked.unwrap_or(false) && replace(shared, fault).await;
        self.next_attempt = Instant::now() + began.elapsed() * PAUSE_FACTOR;
        has_ended
    }
}

async fn replace(shared: &Machine, fault: &Fault) -> bool {
    let _turn = shared.turn.lock().await;
    shared.quarantine.suspend();
    let rebuilt = rebuild(shared, "it is corrupt, and no peer has supplied a snapshot").await;
    rebuilt
        .inspect_err(|error| tracing::warn!(%error, "the storage cannot be rebuilt from this node's files"))
        .is_ok()
        && shared.quarantine.lift(fault)
}

/// Whether the snapshot and the log are intact, and a second copy of the storage fits. Blocking.
fn is_possible(shared: &Machine, data_dir: &Path) -> bool {
    let newest = || shared.snapshots.files.newest().map(|(_, file)| file.path.clone());
    let snapshot = newest();
    free_and_total(data_dir).is_none_or(|[free, _]| free > shared.adapter.health().bytes)
        && snapshot.as_ref().is_none_or(|path| verified_mark(path, &shared.snapshots.cluster_id).is_ok())
        && shared.log.first_corrupt(|_| {}).is_none()
        && newest() == snapshot
}
