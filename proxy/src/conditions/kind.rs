//! The kinds of condition.

use super::Condition;

/// The cluster does not accept ordinary writes, and nobody has asked for that.
pub(crate) const CRITICAL: &str = "critical";
const WARNING: &str = "warning";
/// Needs attention in time. The cluster is healthy, so a script that waits for that can go on.
pub(crate) const INFO: &str = "info";

/// A name, a severity, and the page of the manual with the remedy.
#[derive(Clone, Copy)]
pub(super) struct Kind(pub(super) &'static str, pub(super) &'static str, pub(super) &'static str);

pub(super) const NO_CLUSTER: Kind = Kind("no-cluster", CRITICAL, "docs/deploy.md");
pub(super) const REMOVED: Kind = Kind("removed", CRITICAL, "docs/membership.md");
pub(super) const PARKED: Kind = Kind("parked", CRITICAL, "docs/voiding.md");
pub(super) const NO_QUORUM: Kind = Kind("no-quorum", CRITICAL, "docs/troubleshooting.md#there-is-no-leader");
pub(super) const NO_LEADER: Kind = Kind("no-leader", CRITICAL, "docs/troubleshooting.md#there-is-no-leader");
pub(super) const OUT_OF_MEMORY: Kind = Kind("out-of-memory", CRITICAL, "docs/eviction.md");
pub(super) const DISKS_FULL: Kind = Kind("disks-full", CRITICAL, "docs/full-disk.md#free-space");
pub(super) const READ_ONLY: Kind = Kind("read-only", WARNING, "docs/from-redis.md");
pub(super) const SOURCE_DOWN: Kind = Kind("source-down", WARNING, "docs/from-redis.md#replicaof");
pub(super) const LOADING: Kind = Kind("loading", WARNING, "docs/kiwi-migration.md");
pub(super) const IMPORTING: Kind = Kind("importing", WARNING, "docs/import.md#failures");
pub(super) const NOT_REPLICATED: Kind = Kind("not-replicated", WARNING, "docs/kiwi-migration.md");
pub(super) const DETACHED: Kind =
    Kind("detached", WARNING, "docs/kiwi-migration.md#go-back-to-a-single-kiwi");
pub(super) const MEMBER_DOWN: Kind = Kind("member-down", WARNING, "docs/monitoring.md#health");
pub(super) const STORAGE_DOWN: Kind = Kind("storage-down", WARNING, "docs/monitoring.md#alarms");
pub(super) const ALARM: Kind = Kind("alarm", WARNING, "docs/monitoring.md#alarms");
pub(super) const BUSY: Kind = Kind("busy", WARNING, "docs/performance.md#large-commands");
pub(super) const BACKUP_FAILING: Kind =
    Kind("backup-failing", WARNING, "docs/backup.md#when-the-destination-fails");
pub(super) const RESTORE_CHECK_FAILED: Kind =
    Kind("restore-check-failed", WARNING, "docs/backup.md#test-restores");
pub(super) const REPLICA_REFUSED: Kind = Kind("replica-refused", WARNING, "docs/export.md");
pub(super) const UNCLAIMED: Kind = Kind("unclaimed", CRITICAL, "docs/sharding.md#restore");
pub(super) const SHARD_DOWN: Kind = Kind("shard-down", CRITICAL, "docs/sharding.md#health");
pub(super) const SHARD_DEGRADED: Kind = Kind("shard-degraded", WARNING, "docs/sharding.md#health");
pub(super) const SHARDS_DIFFER: Kind =
    Kind("shards-differ", WARNING, "docs/sharding.md#users-functions-and-settings");
pub(super) const FENCED: Kind = Kind("fenced", WARNING, "docs/disaster-recovery.md#bring-the-old-site-back");
pub(super) const STANDBY_LAG: Kind =
    Kind("standby-lag", WARNING, "docs/disaster-recovery.md#watch-the-standby");
pub(super) const ZONE_MAJORITY: Kind = Kind("zone-majority", WARNING, "docs/disaster-recovery.md#zones");
pub(super) const OPTIONS_CONFLICT: Kind =
    Kind("options-conflict", WARNING, "docs/operations.md#cluster-wide-settings");
pub(super) const OPTIONS_DIFFER: Kind =
    Kind("options-differ", INFO, "docs/operations.md#cluster-wide-settings");
pub(super) const NOT_FINALIZED: Kind = Kind("not-finalized", INFO, "docs/upgrading.md#rolling-upgrade");

/// The most severe come first.
pub(super) const ALL: [Kind; 30] = [
    NO_CLUSTER,
    REMOVED,
    NO_QUORUM,
    NO_LEADER,
    PARKED,
    UNCLAIMED,
    SHARD_DOWN,
    OUT_OF_MEMORY,
    DISKS_FULL,
    SOURCE_DOWN,
    READ_ONLY,
    LOADING,
    IMPORTING,
    NOT_REPLICATED,
    DETACHED,
    FENCED,
    OPTIONS_CONFLICT,
    SHARDS_DIFFER,
    MEMBER_DOWN,
    SHARD_DEGRADED,
    STORAGE_DOWN,
    ALARM,
    BUSY,
    BACKUP_FAILING,
    RESTORE_CHECK_FAILED,
    REPLICA_REFUSED,
    STANDBY_LAG,
    ZONE_MAJORITY,
    NOT_FINALIZED,
    OPTIONS_DIFFER,
];

impl Kind {
    /// A condition of the whole cluster.
    pub(super) fn with(self, message: impl ToString) -> Condition {
        let [name, severity, remedy] = [self.0, self.1, self.2].map(str::to_owned);
        Condition {
            name,
            severity,
            node: None,
            message: message.to_string().replace(char::is_control, " "),
            remedy,
        }
    }

    /// A condition of one member.
    pub(super) fn on(self, node: u64, message: impl ToString) -> Condition {
        Condition { node: Some(node), ..self.with(message) }
    }
}

#[cfg(test)]
mod tests {
    /// The link checker verifies the links of that page.
    #[test]
    fn the_manual_lists_each_kind_with_its_remedy() {
        for super::Kind(name, severity, remedy) in super::ALL {
            let row = format!("| [`{name}`]({}) | {severity} |", remedy.trim_start_matches("docs/"));
            assert!(include_str!("../../../docs/monitoring.md").contains(&row), "{row}");
        }
    }
}
