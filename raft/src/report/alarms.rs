//! Alarms: faults that a running node has found in itself. They appear in its status, in every member's health view,
//! in the metrics and in the log, and they clear when the fault ends.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// A longer detail is truncated, so that all alarms of a node fit into a health message.
const MAX_DETAIL_CHARS: usize = 500;

/// An active alarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// The kind of fault, such as `slow-disk`. Later versions may add names.
    pub name: String,
    /// What was observed.
    pub detail: String,
}

impl Alarm {
    /// Whether the node waits before an entry that it cannot apply.
    pub fn is_parked(&self) -> bool {
        self.name == Kind::Parked.name()
    }
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.detail)
    }
}

/// The kinds of alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    SnapshotFailed,
    CatchUpFailed,
    SlowDisk,
    StalledDisk,
    StalledStorage,
    StorageDown,
    ClockSkew,
    Corrupt,
    Diverged,
    Refused,
    ReplicaofStopped,
    DiskFull,
    Parked,
    CatchingUp,
    ApplyLag,
    WritesThrottled,
    CompactionStall,
    CopiedDirectory,
    DirectClient,
    Fenced,
}

impl Kind {
    pub(crate) const ALL: [Self; 20] = [
        Self::SnapshotFailed,
        Self::CatchUpFailed,
        Self::SlowDisk,
        Self::StalledDisk,
        Self::StalledStorage,
        Self::StorageDown,
        Self::ClockSkew,
        Self::Corrupt,
        Self::Diverged,
        Self::Refused,
        Self::ReplicaofStopped,
        Self::DiskFull,
        Self::Parked,
        Self::CatchingUp,
        Self::ApplyLag,
        Self::WritesThrottled,
        Self::CompactionStall,
        Self::CopiedDirectory,
        Self::DirectClient,
        Self::Fenced,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::SnapshotFailed => "snapshot-failed",
            Self::CatchUpFailed => "catch-up-failed",
            Self::SlowDisk => "slow-disk",
            Self::StalledDisk => "stalled-disk",
            Self::StalledStorage => "stalled-storage",
            Self::StorageDown => "storage-down",
            Self::ClockSkew => "clock-skew",
            Self::Corrupt => "corrupt",
            Self::Diverged => "diverged",
            Self::Refused => "refused",
            Self::ReplicaofStopped => "replicaof-stopped",
            Self::DiskFull => "disk-full",
            Self::Parked => "parked",
            Self::CatchingUp => "catching-up",
            Self::ApplyLag => "apply-lag",
            Self::WritesThrottled => "writes-throttled",
            Self::CompactionStall => "compaction-stall",
            Self::CopiedDirectory => "copied-directory",
            Self::DirectClient => "direct-client",
            Self::Fenced => "fenced",
        }
    }

    pub(crate) fn is_among(self, alarms: &[Alarm]) -> bool {
        alarms.iter().any(|alarm| alarm.name == self.name())
    }

    pub(crate) fn alarm(self, detail: &str) -> Alarm {
        Alarm { name: self.name().to_owned(), detail: detail.chars().take(MAX_DETAIL_CHARS).collect() }
    }
}

/// Whether a node with these alarms would hold up writes as the leader.
pub(crate) fn impair_leading(alarms: &[Alarm]) -> bool {
    let impairing =
        [Kind::CatchUpFailed, Kind::SlowDisk, Kind::StalledDisk, Kind::StalledStorage, Kind::DiskFull];
    impairing.iter().any(|kind| kind.is_among(alarms))
}

/// The active alarms of one node.
#[derive(Debug, Default)]
pub(crate) struct Alarms {
    raised: Mutex<BTreeMap<Kind, Alarm>>,
    /// The alarm of a quarantine. It takes precedence over a raised one of its kind.
    held: Mutex<Option<(Kind, Alarm)>>,
    /// When [`Kind::CatchingUp`] was last updated.
    progressed: Mutex<Option<Instant>>,
}

impl Alarms {
    pub(crate) fn raise(&self, kind: Kind, detail: impl fmt::Display) {
        let detail = detail.to_string();
        if self.lock().insert(kind, kind.alarm(&detail)).is_none() {
            tracing::warn!(alarm = kind.name(), detail, "alarm raised");
        }
    }

    pub(crate) fn clear(&self, kind: Kind) {
        if self.lock().remove(&kind).is_some() {
            tracing::info!(alarm = kind.name(), "alarm cleared");
        }
    }

    /// Raises the alarm if there is a fault, and clears it otherwise.
    pub(crate) fn set(&self, kind: Kind, fault: Option<impl fmt::Display>) {
        match fault {
            Some(detail) => self.raise(kind, detail),
            None => self.clear(kind),
        }
    }

    /// Shows the progress of a snapshot from the leader.
    pub(crate) fn show_progress(&self, detail: impl fmt::Display) {
        *self.progressed.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        self.raise(Kind::CatchingUp, detail);
    }

    /// Clears the progress of a transfer that was abandoned at least `age` ago.
    pub(crate) fn expire_progress(&self, age: Duration) {
        let mut progressed = self.progressed.lock().unwrap_or_else(PoisonError::into_inner);
        if progressed.take_if(|at| at.elapsed() >= age).is_some() {
            self.clear(Kind::CatchingUp);
        }
    }

    /// Raises an alarm that only [`Self::release`] clears.
    pub(crate) fn hold(&self, kind: Kind, detail: &str) {
        *self.held() = Some((kind, kind.alarm(detail)));
        tracing::warn!(alarm = kind.name(), detail, "alarm raised");
    }

    pub(crate) fn release(&self) {
        if let Some((kind, _)) = self.held().take() {
            tracing::info!(alarm = kind.name(), "alarm cleared");
        }
    }

    /// Whether this node would hold up writes as the leader.
    pub(crate) fn impair_leading(&self) -> bool {
        impair_leading(&self.active()) || self.held().is_some()
    }

    pub(crate) fn is_raised(&self, kind: Kind) -> bool {
        self.lock().contains_key(&kind) || self.held().as_ref().is_some_and(|(held, _)| *held == kind)
    }

    pub(crate) fn active(&self) -> Vec<Alarm> {
        let mut all = self.lock().clone();
        all.extend(self.held().clone());
        all.into_values().collect()
    }

    fn held(&self) -> MutexGuard<'_, Option<(Kind, Alarm)>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Kind, Alarm>> {
        self.raised.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Serializes a list in JSON, and as nothing in the binary format between nodes.
pub(crate) mod in_json_only {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Alarm;

    pub(crate) fn serialize<S: Serializer>(alarms: &[Alarm], serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            alarms.serialize(serializer)
        } else {
            serializer.serialize_unit()
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Alarm>, D::Error> {
        if deserializer.is_human_readable() {
            Vec::deserialize(deserializer)
        } else {
            <()>::deserialize(deserializer).map(|()| Vec::new())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_details_around_the_length_limit() {
        for chars in MAX_DETAIL_CHARS - 1..=MAX_DETAIL_CHARS + 1 {
            assert_eq!(
                Kind::Corrupt.alarm(&"é".repeat(chars)).detail,
                "é".repeat(chars.min(MAX_DETAIL_CHARS))
            );
        }
    }
}
