//! The sites, as operators see them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Sites;
use super::lost::Saved;
use super::peer::Standing;
use crate::types::{NodeId, Peer};

/// What a site is to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SiteRole {
    /// It has voters. During a switch, two sites do.
    Active,
    /// It has only learners.
    Standby,
    /// Another site has taken over, and these nodes serve nothing until they rejoin.
    Fenced,
}

impl SiteRole {
    /// The name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Standby => "standby",
            Self::Fenced => "fenced",
        }
    }
}

/// A site and its members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SiteStatus {
    /// The members' `node.site`.
    pub name: String,
    /// Its role.
    pub role: SiteRole,
    /// The lag of its most advanced member, which bounds what a takeover loses.
    pub lag_seconds: f64,
    /// Its members.
    pub nodes: Vec<SiteNode>,
}

/// A member of a site.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SiteNode {
    /// The node id.
    pub id: NodeId,
    /// `host:port` for clients.
    pub address: String,
    /// Its `node.zone`.
    pub zone: String,
    /// `leader`, `voter`, `learner`, `fenced` or `unreachable`.
    pub state: String,
    /// For how long it has lacked a committed write, or has been unreachable.
    pub lag_seconds: f64,
    /// The writes that a takeover has lost, if it is fenced and has any.
    pub lost: Option<Saved>,
}

impl SiteNode {
    /// Whether it is reachable, and not fenced.
    pub fn takes_part(&self) -> bool {
        !matches!(&*self.state, "unreachable" | "fenced")
    }

    pub(super) fn new(id: NodeId, peer: &Peer, is_voter: bool, standing: Option<&Standing>) -> Self {
        let state = match standing {
            None => "unreachable",
            Some(standing) if standing.is_fenced => "fenced",
            Some(standing) if standing.lags.is_some() => "leader",
            Some(_) if is_voter => "voter",
            Some(_) => "learner",
        };
        let (address, zone) = (peer.resp.clone(), peer.zone.clone());
        let lost = standing.and_then(|standing| standing.saved.clone());
        Self { id, address, zone, state: state.to_owned(), lag_seconds: 0.0, lost }
    }
}

impl Sites {
    /// The sites after the last exchange. Empty if no member names one.
    pub(crate) fn status(&self) -> Vec<SiteStatus> {
        let (members, mut sites) = (self.known_members(), BTreeMap::new());
        if members.nodes().all(|(_, peer)| peer.site.is_empty()) {
            return Vec::new();
        }
        let state = self.state();
        let lags = state.lags.all();
        for (id, peer) in members.nodes() {
            let (is_voter, standing) = (members.voter_ids().any(|voter| voter == *id), state.heard.get(id));
            let lag_seconds = lags.get(id).map_or(0.0, |lag| lag.as_millis() as f64 / 1000.0);
            let (name, role) = (peer.site.clone(), SiteRole::Standby);
            let site =
                sites.entry(&peer.site).or_insert(SiteStatus { name, role, lag_seconds, nodes: Vec::new() });
            if is_voter {
                site.role = SiteRole::Active;
            } else if site.role == SiteRole::Standby && standing.is_some_and(|standing| standing.is_fenced) {
                site.role = SiteRole::Fenced;
            }
            site.lag_seconds = site.lag_seconds.min(lag_seconds);
            site.nodes.push(SiteNode { lag_seconds, ..SiteNode::new(*id, peer, is_voter, standing) });
        }
        sites.into_values().collect()
    }

    pub(crate) fn publish_metrics(&self) {
        for SiteStatus { name, role, lag_seconds, .. } in self.status() {
            let lag = if role == SiteRole::Active { 0.0 } else { lag_seconds };
            metrics::gauge!("raft_proxy_site_lag_seconds", "site" => name).set(lag);
        }
    }
}
