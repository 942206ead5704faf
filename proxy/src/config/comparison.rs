//! The effective options of all members, side by side.

use std::collections::BTreeMap;

use conf::{ClusterConfig, options};
use raft::status::MemberStatus;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::cluster::respondent::{Topic, ask_reachable};
use crate::shared::Shared;

/// The members that have each value of an option.
pub(crate) type Values = BTreeMap<String, Vec<NodeId>>;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Comparison {
    /// By the option's name.
    pub(crate) options: BTreeMap<String, Values>,
    /// The options that are set for the whole cluster.
    pub(crate) cluster_wide: Vec<String>,
    /// The members that have not answered.
    pub(crate) silent: Vec<NodeId>,
}

/// One node's options by name, without secrets.
pub(crate) fn shown(config: &ClusterConfig) -> BTreeMap<String, String> {
    options::all().map(|option| (option.name(), option.shown(config))).collect()
}

impl Comparison {
    pub(crate) async fn of(shared: &Shared, members: &[MemberStatus]) -> Self {
        let own = shown(&shared.config.load());
        let answers = ask_reachable(&shared.handle, members, Topic::Options, own).await;
        let silent = members.iter().map(|member| member.id).filter(|id| !answers.contains_key(id)).collect();
        let mut all = Self { silent, cluster_wide: shared.reloader.overridden_options(), ..Self::default() };
        for (id, options) in answers {
            for (name, value) in options {
                all.options.entry(name).or_default().entry(value).or_default().push(id);
            }
        }
        all
    }
}
