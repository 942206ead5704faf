//! The way out when a committed command kills every node that applies it.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`monitor`] | watches the execution of a run: records where it is, and ends an endless loop |
//! | [`crash`] | the record of where the last process died |
//! | [`parking`] | the start after such deaths, which waits before the entry |
//! | [`suspect`] | describes and saves the commands of that entry |
//! | [`decision`] | a voided command, and an operator's request for one |
//! | [`ledger`] | this node's pledges and decisions, and the peers that share them |
//! | [`agreement`] | how members decide, and inform each other |
//!
//! The decision cannot go through the log, because nothing after the entry is applied and the cluster version cannot be
//! raised. So the log stays as it is, and every replay substitutes the voided commands.

mod agreement;
mod crash;
pub(crate) mod decision;
pub(crate) mod ledger;
pub(crate) mod monitor;
mod parking;
mod suspect;

use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use arc_swap::ArcSwapOption;
use conf::Live;
use tokio::sync::{Mutex, watch};

use self::ledger::Ledger;
use self::monitor::Monitor;
use self::parking::Parked;
use crate::network::peers::Peers;
use crate::state_machine::machine::Machine;
use crate::types::{Members, NodeId, Raft, ServerMetrics};

/// What a member's state machine consults for each run.
pub(crate) struct Guard {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) monitor: Arc<Monitor>,
}

/// A member's part in voiding. It answers peers from before the log is opened.
pub(crate) struct Voiding {
    id: NodeId,
    config: Live,
    peers: Peers,
    ledger: Arc<Ledger>,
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

impl Voiding {
    pub(crate) fn new(id: NodeId, config: Live, peers: Peers, ledger: Arc<Ledger>) -> Arc<Self> {
        let (machine, known_members, metrics, parked, quarantining) = Default::default();
        Arc::new(Self {
            id,
            config,
            peers,
            ledger,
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

    /// The last entry in the storage or the newest snapshot. Entries that a quarantine has skipped do not count.
    fn applied(&self) -> u64 {
        let Some(machine) = self.machine() else { return self.ledger.begun() };
        let snapshot = machine.files.newest().and_then(|(meta, _)| meta.last_log_id);
        machine.adapter.applied().position.index.max(snapshot.map_or(0, |last| last.index))
    }
}

type Membership = openraft::Membership<NodeId, crate::types::Peer>;

fn members_of(membership: &Membership) -> Members {
    membership.nodes().map(|(id, peer)| (*id, peer.clone())).collect()
}
