//! State that is shared with the task that applies batches, in a cluster or standalone.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`applying`] | whether the storage is busy with a long run |
//! | [`awaited`] | the batches whose replies this node needs |
//! | [`parts`] | runs that the storage commits in several parts |
//! | [`active_expiry`] | the switch for background removal of expired keys |
//! | [`read_view`] | the content between two runs, for backups and digests |
//! | [`dispute`] | whether replicas differ without a majority |
//! | [`quarantine`] | the state of a storage that is not trusted |
//! | [`monitor`] | watches the execution of a run: records where it is, and ends an endless loop |
//! | [`crash`] | the record of where the last process died |

pub mod active_expiry;
pub(crate) mod applying;
pub(crate) mod awaited;
pub(crate) mod crash;
pub(crate) mod dispute;
pub(crate) mod monitor;
pub(crate) mod parts;
pub(crate) mod quarantine;
pub mod read_view;

use std::sync::Arc;

use self::monitor::Monitor;
use crate::types::LogId;
use crate::voided::ledger::Ledger;

/// The applied and snapshot positions of the local storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The last applied entry: reads see it.
    pub(crate) applied: Option<LogId>,
    /// The last entry in the newest snapshot.
    pub(crate) snapshot: Option<LogId>,
    /// The cluster version at the last applied entry.
    pub(crate) version: u16,
}

impl Progress {
    pub(crate) fn applied_index(&self) -> u64 {
        self.applied.map_or(0, |applied| applied.index)
    }

    /// Whether the node has yet to apply a cluster version at which it [serves clients](crate::version).
    pub(crate) fn is_loading(&self) -> bool {
        self.version < crate::version::PREVIOUS
    }
}

/// What a member's state machine consults for each run.
pub(crate) struct Guard {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) monitor: Arc<Monitor>,
}
