//! Applies a new configuration at run time. Live options take effect; the others require a restart.

use crate::config::ClusterConfig;
use crate::options::{self, ConfigOption};

/// The differences between two configurations.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Applied changes, such as `raft.keep_entries: 20000 -> 10`.
    pub made: Vec<String>,
    /// Rejected changes, such as `listen.resp (it is bound when the node starts)`.
    pub refused: Vec<String>,
}

/// Copies the options that can change at run time from `wanted` to `config`.
pub(crate) fn take_over(config: &mut ClusterConfig, wanted: &ClusterConfig) -> Changes {
    let mut changes = Changes::default();
    for option in options::all() {
        let text = (option.get)(wanted);
        if text == (option.get)(config) {
            continue;
        }
        if !option.live {
            changes.refused.push(format!("{} (it {})", option.name(), option.fixed_because()));
            continue;
        }
        let before = option.shown(config);
        match (option.set)(config, &text) {
            Ok(()) => changes.made.push(describe(option, &before, config)),
            // Not expected: a test checks that every option parses its own output.
            Err(wanted) => changes.refused.push(format!("{} (it must be {wanted})", option.name())),
        }
    }
    let name = config.storage.kind.name();
    if config.storage.tables.get(name) != wanted.storage.tables.get(name) {
        changes.refused.push(format!("storage.{name} (it is passed to the storage at startup)"));
    }
    changes
}

fn describe(option: &ConfigOption, before: &str, config: &ClusterConfig) -> String {
    if option.secret {
        return option.name();
    }
    format!("{}: {before} -> {}", option.name(), option.shown(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_options_are_applied_and_others_are_rejected_with_a_reason() {
        let mut wanted = ClusterConfig::default();
        wanted.raft.keep_entries = 7;
        wanted.listen.password = "hunter2".to_owned();
        wanted.node.id = 9;
        let mut config = ClusterConfig::default();
        let changes = take_over(&mut config, &wanted);
        assert_eq!(changes.made, ["listen.password", "raft.keep_entries: 20000 -> 7"]);
        assert_eq!(changes.refused, ["node.id (it identifies the node)"]);
        assert_eq!((config.raft.keep_entries, &*config.listen.password, config.node.id), (7, "hunter2", 0));
    }
}
