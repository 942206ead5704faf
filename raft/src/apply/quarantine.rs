//! The state of a storage that is corrupt or has diverged, until it is rebuilt.
//!
//! The log and the vote are sound, so the node stays a member and counts for the majority. Peers answer its reads.
//!
//! A corrupt storage applies entries for as long as it can, because it may be the last copy. Otherwise the storage is
//! *suspended*: the state machine advances its position without it, and takes no snapshot, so the log keeps every entry
//! that the rebuild will replay.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

use tokio::sync::{RwLock, RwLockWriteGuard, watch};

use super::dispute::Dispute;
use crate::report::alarms::{Alarms, Kind};
use crate::types::NodeId;

/// Why a storage is not trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// [`Kind::Corrupt`] or [`Kind::Diverged`].
    pub(crate) kind: Kind,
    pub(crate) detail: String,
    /// The members that are known to have the right content.
    pub(crate) sources: Vec<NodeId>,
    /// An operator has chosen the source during a dispute, which confirms the copy.
    pub(crate) settles_dispute: bool,
}

impl Fault {
    pub(crate) fn corrupt(reason: impl std::fmt::Display) -> Self {
        Self {
            kind: Kind::Corrupt,
            detail: format!("the storage: {reason}"),
            sources: Vec::new(),
            settles_dispute: false,
        }
    }

    pub(crate) fn diverged(detail: String, sources: Vec<NodeId>) -> Self {
        Self { kind: Kind::Diverged, detail, sources, settles_dispute: false }
    }
}

/// Shared by the state machine, the read path and the repair.
#[derive(Debug, Default)]
pub(crate) struct Quarantine {
    alarms: Arc<Alarms>,
    pub(crate) dispute: Dispute,
    fault: watch::Sender<Option<Fault>>,
    /// Whether there is a fault, for the read path.
    is_active: AtomicBool,
    is_suspended: AtomicBool,
    epoch: AtomicU64,
    /// The last entry that was skipped during a suspension.
    skipped: AtomicU64,
    deciding: RwLock<()>,
}

impl Quarantine {
    pub(crate) fn new(alarms: Arc<Alarms>, dispute: Dispute) -> Self {
        Self { alarms, dispute, ..Self::default() }
    }

    /// Raises the alarm and starts the repair. A divergence replaces an earlier fault, and suspends the storage.
    pub(crate) fn enter(&self, fault: Fault) {
        let is_diverged = fault.kind == Kind::Diverged;
        self.fault.send_if_modified(|current| {
            if current.is_some() && !is_diverged {
                return false;
            }
            self.is_active.store(true, SeqCst);
            if is_diverged {
                self.suspend();
            }
            self.alarms.hold(fault.kind, &fault.detail);
            *current = Some(fault);
            true
        });
    }

    /// Keeps peers from choosing this storage as their source, while this node decides whether to give it up.
    pub(crate) async fn begin_deciding(&self) -> RwLockWriteGuard<'_, ()> {
        self.deciding.write().await
    }

    pub(crate) fn can_be_source(&self) -> bool {
        self.deciding.try_read().is_ok_and(|_guard| !self.is_active())
    }

    /// Whether this node reports a dispute, or is being rebuilt to settle one.
    pub(crate) fn is_in_dispute(&self) -> bool {
        self.fault().map_or_else(|| self.alarms.is_raised(Kind::Diverged), |fault| fault.settles_dispute)
    }

    /// Stops applying entries to a storage that is in quarantine.
    pub(crate) fn suspend(&self) {
        self.is_suspended.store(true, SeqCst);
        self.epoch.fetch_add(1, SeqCst);
    }

    /// Ends the quarantine, unless another fault has replaced this one. The caller holds the turn.
    pub(crate) fn lift(&self, fault: &Fault) -> bool {
        self.fault.send_if_modified(|current| {
            if current.take_if(|current| current == fault).is_none() {
                return false;
            }
            self.epoch.fetch_add(1, SeqCst);
            self.is_suspended.store(false, SeqCst);
            self.is_active.store(false, SeqCst);
            self.alarms.release();
            true
        })
    }

    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(SeqCst)
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.is_suspended.load(SeqCst)
    }

    /// Changes when a suspension begins or ends. What was read of the storage in another epoch is void.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(SeqCst)
    }

    pub(crate) fn fault(&self) -> Option<Fault> {
        self.fault.borrow().clone()
    }

    /// Returns once [`Self::is_active`] has this value.
    pub(crate) async fn until_active(&self, is_active: bool) {
        // The sender is a field of `self`.
        let _ = self.fault.subscribe().wait_for(|fault| fault.is_some() == is_active).await;
    }

    /// Those of the other `members` that may stand in for this storage, and whether the fault names them.
    pub(crate) fn sources(&self, members: Vec<NodeId>) -> (Vec<NodeId>, bool) {
        let mut named = self.fault().map(|fault| fault.sources).unwrap_or_default();
        named.retain(|source| members.contains(source));
        if named.is_empty() { (members, false) } else { (named, true) }
    }

    pub(crate) fn note_skipped(&self, index: u64) {
        self.skipped.store(index, SeqCst);
    }

    /// Whether the entry at `index` may have been skipped, so that its replies are unknown here.
    pub(crate) fn may_have_skipped(&self, index: u64) -> bool {
        index <= self.skipped.load(SeqCst)
    }
}
