//! The way out when a committed command kills every node that applies it.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`parking`] | the start after such deaths, which waits before the entry |
//! | [`suspect`] | describes and saves the commands of that entry |
//! | [`agreement`] | how members decide, and inform each other |
//!
//! The [monitor](crate::apply::monitor) records where a process dies, and [`crate::voided`] holds the decisions.
//!
//! The decision cannot go through the log, because nothing after the entry is applied and the cluster version cannot be
//! raised. So the log stays as it is, and every replay substitutes the voided commands.

mod agreement;
mod parking;
mod suspect;

use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use adapter::Position;
use arc_swap::ArcSwapOption;
use conf::Live;
use tokio::sync::{Mutex, watch};

use self::parking::Parked;
use crate::generation;
use crate::identity::Identity;
use crate::network::peers::Peers;
use crate::snapshot::files::Files;
use crate::start_error::{StartError, failed};
use crate::state_machine::machine::Machine;
use crate::types::{Members, Membership, NodeId, Raft, ServerMetrics};
use crate::voided::ledger::{self, Ledger};

/// A member's part in voiding. It answers peers from before the log is opened.
pub(crate) struct Voiding {
    id: NodeId,
    config: Live,
    peers: Peers,
    ledger: Arc<Ledger>,
    /// That of the storage at startup.
    first_generation: u64,
    machine: OnceLock<Weak<Machine>>,
    /// The members that the log named at startup.
    known_members: OnceLock<Members>,
    /// The source of the members once Raft runs.
    metrics: OnceLock<watch::Receiver<ServerMetrics>>,
    parked: ArcSwapOption<Parked>,
    /// Held while an overruled storage is handed to the repair.
    quarantining: Mutex<()>,
    started: Instant,
}

/// Opens the ledger of a node whose storage is at index `applied`.
pub(crate) fn open_ledger(data_dir: &Path, applied: u64) -> Result<Arc<Ledger>, StartError> {
    let (path, snapshots) = (data_dir.join(ledger::FILE), data_dir.join("snapshots"));
    // Decisions belong to a log. The next one may be that of another cluster.
    if path.exists() && Identity::load(data_dir)?.is_none_or(|identity| identity.data.is_none()) {
        std::fs::remove_file(&path).map_err(failed(&path))?;
    }
    // The state machine reports a directory that cannot be opened.
    let snapshot = snapshots.exists().then(|| Files::open(snapshots).ok()?.newest()?.0.last_log_id).flatten();
    Ledger::open(data_dir, applied.max(snapshot.map_or(0, |last| last.index))).map_err(failed(&path))
}

impl Voiding {
    pub(crate) fn new(
        id: NodeId,
        config: Live,
        peers: Peers,
        ledger: Arc<Ledger>,
        position: &Position,
    ) -> Arc<Self> {
        let (machine, known_members, metrics, parked, quarantining) = Default::default();
        Arc::new(Self {
            id,
            config,
            peers,
            ledger,
            first_generation: generation::of_position(position),
            machine,
            known_members,
            metrics,
            parked,
            quarantining,
            started: Instant::now(),
        })
    }

    /// Takes the members from Raft from now on.
    pub(crate) fn follow(&self, raft: &Raft) {
        self.metrics.get_or_init(|| raft.server_metrics());
    }

    fn machine(&self) -> Option<Arc<Machine>> {
        self.machine.get()?.upgrade()
    }

    fn members(&self) -> Members {
        match self.metrics.get() {
            Some(metrics) => members_of(metrics.borrow().membership_config.membership()),
            None => self.known_members.get().cloned().unwrap_or_default(),
        }
    }

    /// The newest generation of which this node has applied an entry.
    fn generation(&self) -> u64 {
        let now = self.machine().map(|machine| generation::of_position(&machine.adapter.applied().position));
        self.first_generation.max(now.unwrap_or(0))
    }

    /// The last entry in the storage or the newest snapshot. Entries that a quarantine has skipped do not count.
    fn applied(&self) -> u64 {
        let Some(machine) = self.machine() else { return self.ledger.begun() };
        let snapshot = machine.snapshots.files.newest().and_then(|(meta, _)| meta.last_log_id);
        machine.adapter.applied().position.index.max(snapshot.map_or(0, |last| last.index))
    }
}

fn members_of(membership: &Membership) -> Members {
    membership.nodes().map(|(id, peer)| (*id, peer.clone())).collect()
}
