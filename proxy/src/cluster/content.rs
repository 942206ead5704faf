//! A summary of each member's data. Unlike the size of its files, it is about the same on equal replicas.

use std::collections::BTreeMap;

use raft::Handle;
use raft::status::MemberStatus;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};

use super::respondent::{Topic, ask_reachable};
use crate::local_commands::info::key_count;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) keys: u64,
    /// The logical size, if the storage knows it.
    pub(crate) bytes: Option<u64>,
    /// When a comparison last found no difference, since the member's start. Unix milliseconds.
    pub(crate) equal_ms: Option<u64>,
    /// The members that took part in that comparison. The previous release does not report them.
    #[serde(default)]
    pub(crate) compared: Vec<NodeId>,
}

impl Content {
    pub(super) async fn of(handle: &Handle) -> Self {
        let (equal_ms, compared) = handle.proxies().compared_equal().filter(|(_, ids)| ids.len() > 1).unzip();
        Self {
            keys: key_count(handle).await,
            bytes: handle.adapter().live_bytes(),
            equal_ms,
            compared: compared.unwrap_or_default(),
        }
    }

    /// Of those members that have answered a status request.
    pub(crate) async fn of_members(handle: &Handle, members: &[MemberStatus]) -> BTreeMap<NodeId, Self> {
        ask_reachable(handle, members, Topic::Content, Self::of(handle).await).await
    }
}
