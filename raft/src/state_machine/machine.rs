//! State that the state machine shares with the other parts of a member.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use adapter::Adapter;
use metrics::Histogram;
use tokio::sync::watch;

use crate::apply::applying::Applying;
use crate::apply::awaited::Awaited;
use crate::apply::quarantine::Quarantine;
use crate::apply::read_view::ReadViews;
use crate::apply::{Guard, Progress};
use crate::history::History;
use crate::integrity::effects::EffectLog;
use crate::log_store::LogReader;
use crate::read::watermark::Watermark;
use crate::report::alarms::Alarms;
use crate::report::logger::RaftLogger;
use crate::snapshot::shared::Snapshots;
use crate::snapshot::store::SnapshotStore;
use crate::voided::decision::Void;

pub(crate) struct Machine {
    pub(crate) adapter: Arc<dyn Adapter>,
    /// The apply lock, which must be held to modify the adapter.
    pub(crate) turn: Arc<tokio::sync::Mutex<()>>,
    pub(crate) read_views: Arc<ReadViews>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) log: LogReader,
    pub(super) logger: RaftLogger,
    /// Runs below this index are skipped, because a rebuild has already installed a snapshot that contains them.
    pub(crate) restored: AtomicU64,
    pub(crate) progress: watch::Sender<Progress>,
    pub(crate) history: Arc<History>,
    pub(crate) effects: Arc<EffectLog>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) watermark: Arc<Watermark>,
    pub(super) applying: Histogram,
    pub(crate) busy: Arc<Applying>,
    pub(crate) awaited: Arc<Awaited>,
    pub(crate) alarms: Arc<Alarms>,
    /// Set when the state machine becomes part of a member.
    pub(crate) guard: Arc<OnceLock<Guard>>,
}

impl Machine {
    pub(crate) fn snapshot_store(&self) -> SnapshotStore {
        SnapshotStore { shared: Arc::clone(&self.snapshots) }
    }

    /// Waits until the entries up to `last` may be applied, and returns the voided commands.
    pub(crate) async fn begin_run(&self, last: u64) -> Vec<Void> {
        match self.guard.get() {
            Some(guard) => guard.ledger.begin(last).await,
            None => Vec::new(),
        }
    }
}
