//! What each member knows about data to adopt.

use std::collections::BTreeMap;

use adapter::{Claim, ImportProgress};
use raft::Handle;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use super::{Adoption, has_keys, local_state};
use crate::cluster::respondent::{Topic, ask_each};

/// One member's part of the reply to `RAFT.STATUS ADOPTION`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    /// `host:port` for clients.
    pub(crate) address: String,
    pub(crate) claim: Claim,
    /// The node for whose data the cluster is reserved.
    pub(crate) source: Option<NodeId>,
    /// The cluster has data of its own.
    pub(crate) has_data: bool,
    /// A client has been given the cluster's own data, even if that was none.
    pub(crate) has_served: bool,
    /// An adoption is running on this member.
    pub(crate) is_running: bool,
    pub(crate) progress: Option<ImportProgress>,
}

pub(crate) type Reports = BTreeMap<NodeId, Report>;

/// The members with this claim.
pub(crate) fn claiming(reports: &Reports, claim: Claim) -> Vec<NodeId> {
    reports.iter().filter(|(_, report)| report.claim == claim).map(|(id, _)| *id).collect()
}

/// The members whose data could be adopted: only the one for which the cluster is reserved, if it is.
pub(crate) fn candidates(reports: &Reports) -> Vec<NodeId> {
    let reserved = reports.values().find_map(|report| report.source);
    reserved.map_or_else(|| claiming(reports, Claim::Unowned), |node| vec![node])
}

impl Adoption {
    pub(crate) async fn report(&self, handle: &Handle) -> Report {
        let (has_keys, import) = (has_keys(handle).await, handle.adapter().import_source());
        let source = local_state(handle).await.ok().flatten().map(|state| state.node);
        let live = import.as_ref().and_then(|import| import.live());
        Report {
            address: handle.status().resp,
            claim: live.map_or(Claim::Claimed, |live| live.claim()),
            source,
            has_data: has_keys && source.is_none(),
            has_served: self.gate.is_open(),
            is_running: self.is_running(),
            progress: live.and_then(|live| live.progress()),
        }
    }

    /// Of this member, and of the others that answer.
    pub(crate) async fn reports(&self, handle: &Handle) -> Reports {
        let mut reports = ask_each(handle, handle.others(), Topic::Adoption).await;
        reports.insert(handle.status().id, self.report(handle).await);
        reports
    }
}
