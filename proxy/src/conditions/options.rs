//! The options in which the members differ.

use super::{Condition, kind};
use crate::config::comparison::{Comparison, Values};

/// Like the [cluster-wide options](crate::config::agreement), these decide results or safety. They need a restart.
const FIXED: [&str; 5] = [
    "limits.databases",
    "listen.sentinel_service",
    "raft.durability",
    "raft.lease_reads",
    "raft.max_clock_drift",
];

/// These change what a client sees after a failover, but may differ on purpose.
const NOTABLE: [&str; 14] = [
    "cluster.routing",
    "limits.command_memory",
    "limits.command_work",
    "limits.script_instructions",
    "limits.script_memory",
    "listen.consistency",
    "listen.failure_replies",
    "listen.followers_as_replicas",
    "listen.protected_mode",
    "listen.sentinel_auth",
    "raft.election_timeout_max",
    "raft.election_timeout_min",
    "raft.heartbeat_interval",
    "tls.mode",
];

pub(super) fn conditions(all: &Comparison) -> impl Iterator<Item = Condition> {
    all.options.iter().filter_map(|(name, effective)| {
        let own = all.own.get(name).filter(|_| effective.len() == 1 && !all.cluster_wide.contains(name));
        let values = Some(own.unwrap_or(effective)).filter(|values| values.len() > 1)?;
        let is_decisive = FIXED.contains(&&**name) || all.own.contains_key(name);
        let kind = if is_decisive { kind::OPTIONS_CONFLICT } else { kind::OPTIONS_DIFFER };
        let used = own.and(effective.keys().next()).map(|value| format!("; all nodes use {value:?}"));
        (is_decisive || NOTABLE.contains(&&**name))
            .then(|| kind.with(format!("{name} is {}{}", describe(values), used.unwrap_or_default())))
    })
}

fn describe(values: &Values) -> String {
    let parts = values.iter().map(|(value, nodes)| {
        let ids = Vec::from_iter(nodes.iter().map(u64::to_string)).join(", ");
        format!("{value:?} on node{} {ids}", if nodes.len() > 1 { "s" } else { "" })
    });
    Vec::from_iter(parts).join(", but ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_option_exists() {
        assert_eq!(
            FIXED.into_iter().chain(NOTABLE).find(|name| conf::options::by_name(name).is_none()),
            None
        );
    }
}
