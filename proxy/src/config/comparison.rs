//! The effective options of all members, side by side.

use std::collections::BTreeMap;

use conf::options;
use raft::status::MemberStatus;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use super::agreement::Settings;
use super::reload::Reloader;
use crate::cluster::respondent::{Topic, ask_reachable};
use crate::shared::Shared;

/// The members that have each value of an option.
pub(crate) type Values = BTreeMap<String, Vec<NodeId>>;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Comparison {
    /// By the option's name.
    pub(crate) options: BTreeMap<String, Values>,
    /// The members' own values of the options that the [majority decides](super::agreement).
    #[serde(skip)]
    pub(crate) own: BTreeMap<String, Values>,
    /// The options that are set for the whole cluster.
    pub(crate) cluster_wide: Vec<String>,
    /// The members that have not answered.
    pub(crate) silent: Vec<NodeId>,
}

/// One node's options, without secrets.
#[derive(Serialize, Deserialize)]
pub(crate) struct Shown {
    effective: Settings,
    own: Settings,
}

impl Shown {
    pub(super) fn of(reloader: &Reloader) -> Self {
        let config = reloader.live().load();
        let effective = options::all().map(|option| (option.name(), option.shown(&config))).collect();
        Self { effective, own: reloader.own_settings() }
    }
}

impl Comparison {
    pub(crate) async fn of(shared: &Shared, members: &[MemberStatus]) -> Self {
        let answers = ask_reachable(&shared.handle, members, Topic::Options, shared.settings.shown()).await;
        let silent = members.iter().map(|member| member.id).filter(|id| !answers.contains_key(id)).collect();
        let mut all = Self { silent, cluster_wide: shared.reloader.overridden_options(), ..Self::default() };
        for (id, Shown { effective, own }) in answers {
            for (table, settings) in [(&mut all.options, effective), (&mut all.own, own)] {
                for (name, value) in settings {
                    table.entry(name).or_default().entry(value).or_default().push(id);
                }
            }
        }
        all
    }
}
