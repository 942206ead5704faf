//! What the shards tell each other about their health and size.

use std::collections::BTreeMap;
use std::time::Duration;

use adapter::shard::{Ownership, Shard, ShardId};
use conf::Live;
use futures_util::future::{join, join_all};
use raft::Handle;
use raft::status::Role;
use serde::{Deserialize, Serialize};

use super::common::Common;
use super::status::MoveStatus;
use crate::cluster::respondent::{self, Topic};
use crate::local_commands::info::key_count;

const TIMEOUT: Duration = Duration::from_secs(1);

/// A shard, as its leader sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) term: u64,
    pub(crate) is_claimed: bool,
    pub(crate) keys: u64,
    /// The size of its data, including hidden keys.
    pub(crate) bytes: u64,
    /// How much more its disks and `maxmemory` allow.
    pub(crate) free_bytes: u64,
    /// The [digests](Common::digests) of its users, functions and settings.
    pub(crate) digests: [u64; 3],
    pub(crate) current_move: Option<MoveStatus>,
}

/// The answers of a shard's members.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Answers {
    /// `None` if no leader with a majority has answered.
    pub(crate) leader: Option<Report>,
    /// The members that have not answered.
    pub(crate) silent: Vec<u64>,
}

impl Report {
    /// `None` unless this node leads.
    pub(crate) async fn of(handle: &Handle, config: &Live) -> Option<Self> {
        let (status, storage) = (handle.status(), handle.adapter());
        let record =
            storage.ownership().filter(|_| status.role == Role::Leader && handle.proxies().has_majority())?;
        let (bytes, limit) = (data_bytes(handle), config.load().limits.max_data_bytes);
        Some(Self {
            term: status.term,
            is_claimed: handle.has_claimed(&record),
            keys: key_count(handle).await,
            bytes,
            free_bytes: handle.disk_headroom().min(if limit == 0 {
                u64::MAX
            } else {
                limit.saturating_sub(bytes)
            }),
            digests: Common::of(handle).await.ok()?.digests(),
            current_move: MoveStatus::current(&record),
        })
    }
}

/// The logical size if the storage knows it, or else that of its files.
fn data_bytes(handle: &Handle) -> u64 {
    handle.adapter().live_bytes().unwrap_or_else(|| handle.adapter().data_bytes())
}

/// Asks the members of one shard, which may be this node's.
pub(crate) async fn ask(handle: &Handle, config: &Live, record: &Ownership, id: ShardId) -> Answers {
    let members = record.map.shards.get(&id).map_or(&[][..], |Shard { members, .. }| members);
    let own = (id == record.id).then(|| handle.status().id);
    let others = Vec::from_iter(members.iter().map(|member| member.id).filter(|member| Some(*member) != own));
    let ask = |member: &u64| match (own, respondent::question(Topic::Shard, &[])) {
        (Some(_), question) => handle.ask(*member, question, TIMEOUT),
        (None, question) => handle.ask_shard(id, *member, question, TIMEOUT),
    };
    let here = async { if own.is_some() { Report::of(handle, config).await } else { None } };
    let (leader, answers) = join(here, join_all(others.iter().map(ask))).await;
    let mut all = Answers { leader, silent: Vec::new() };
    for (member, answer) in others.into_iter().zip(answers) {
        match answer.ok().and_then(|answer| serde_json::from_slice::<Option<Report>>(&answer).ok()) {
            Some(report) => {
                all.leader = all.leader.into_iter().chain(report).max_by_key(|report| report.term)
            }
            None => all.silent.push(member),
        }
    }
    all
}

/// Asks all shards.
pub(crate) async fn ask_all(
    handle: &Handle,
    config: &Live,
    record: &Ownership,
) -> BTreeMap<ShardId, Answers> {
    let ids = || record.map.shards.keys().copied();
    ids().zip(join_all(ids().map(|id| ask(handle, config, record, id))).await).collect()
}
