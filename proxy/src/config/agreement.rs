//! The options that decide results or safety have one value on all nodes, even if no command has set it.
//!
//! That value is the last one that a majority of the voters had in their own configuration, and at first the built-in
//! default. It is stored in the log. Only a node whose own value differs asks the others, so equal nodes do no work.

use std::collections::BTreeMap;

use adapter::version::WITH_SITES;
use conf::ClusterConfig;
use conf::options::{ConfigOption, by_name};

use super::cluster_settings::OPTIONS;
use super::comparison::{Comparison, Values};
use crate::shared::Shared;

/// Values by the option's name.
pub(crate) type Settings = BTreeMap<String, String>;

/// A sorted set of `option=value`.
pub(super) const KEY: &[u8] = b"agreed";

/// The values of these options in a configuration.
pub(super) fn decisive(config: &ClusterConfig) -> Settings {
    OPTIONS.into_iter().filter_map(by_name).map(|option| (option.name(), (option.get)(config))).collect()
}

/// The values that override a node's `own`, given those that did `before` and the `stored` ones.
///
/// A node that starts with another value than the default keeps it until one is stored. So a new or upgraded cluster
/// never runs on a default that none of its nodes has.
pub(super) fn in_effect(before: &Settings, own: &Settings, mut stored: Settings) -> Settings {
    for (name, default) in decisive(&ClusterConfig::default()) {
        if before.contains_key(&name) || own.get(&name) == Some(&default) {
            stored.entry(name).or_insert(default);
        }
    }
    stored
}

/// Stores the majority's values, if this node's own differ from those in effect.
pub(super) async fn reconcile(shared: &Shared) {
    let agreed = shared.reloader.agreed();
    let mut open = shared.reloader.own_settings();
    open.retain(|name, own| agreed.get(name) != Some(own));
    let is_ready =
        || shared.has_version(WITH_SITES) && shared.is_clustered() && shared.handle.proxies().has_majority();
    if open.is_empty() || !is_ready() {
        return;
    }
    let members = shared.handle.members().await;
    let voters = Vec::from_iter(members.iter().filter(|member| member.voter).map(|member| member.id));
    let all = Comparison::of(shared, &members).await;
    // A node that lags must not take a stored value for a missing one.
    if shared.handle.read_barrier(conf::Consistency::Linearizable, 0).await.is_err() {
        return;
    }
    shared.settings.refresh().await;
    let agreed = shared.reloader.agreed();
    let change = |option: &'static ConfigOption| {
        let (name, default) = (option.name(), (option.get)(&ClusterConfig::default()));
        let value = choose(all.own.get(&name)?, &voters, agreed.get(&name).unwrap_or(&default))?;
        (agreed.get(&name) != Some(&value)).then_some((option, value))
    };
    let changes = Vec::from_iter(open.keys().filter_map(|name| by_name(name)).filter_map(change));
    if !changes.is_empty()
        && let Err(error) = shared.settings.store(KEY, &changes).await
    {
        tracing::debug!(?error, "the majority's options are not stored yet");
    }
}

/// The value of a majority of the voters, or else the `current` one. None if no majority has answered.
fn choose(values: &Values, voters: &[raft::types::NodeId], current: &str) -> Option<String> {
    let votes = |nodes: &Vec<_>| nodes.iter().filter(|node| voters.contains(node)).count();
    let is_majority = |votes: usize| 2 * votes > voters.len();
    let chosen =
        values.iter().find(|(_, nodes)| is_majority(votes(nodes))).map_or(current, |(value, _)| value);
    is_majority(values.values().map(votes).sum()).then(|| chosen.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_of_the_voters_changes_a_value() {
        let chosen = |new: &[u64], other: &[u64]| {
            let values = [("new", new), ("other", other)].map(|(value, nodes)| (value.into(), nodes.into()));
            choose(&values.into(), &[1, 2, 3, 4], "old")
        };
        assert_eq!(chosen(&[1, 2, 3], &[]).as_deref(), Some("new"));
        assert_eq!(chosen(&[1, 2, 5, 6], &[3, 4]).as_deref(), Some("old"));
        assert_eq!(chosen(&[1, 5, 6], &[2]), None);
    }

    #[test]
    fn a_node_keeps_the_value_of_its_start_until_one_is_stored() {
        let (name, none) = ("raft.consistency", Settings::new());
        let with = |value: &str| Settings::from([(name.to_owned(), value.to_owned())]);
        assert_eq!(in_effect(&none, &with("eventual"), none.clone()).get(name), None);
        assert_eq!(in_effect(&none, &with("eventual"), with("session"))[name], "session");
        let before_reload = in_effect(&none, &with("linearizable"), none.clone());
        assert_eq!(in_effect(&before_reload, &with("eventual"), none)[name], "linearizable");
    }
}
