//! What is wrong with the cluster. The command line, the probes, the console and the metrics all show this one list.

mod kind;
mod members;
mod options;
mod shards;
mod sites;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use adapter::command::follow::{self, Link};
use raft::Room;
use raft::health::MemberState;
use raft::status::{MemberStatus, Role};
use serde::{Deserialize, Serialize};

pub(crate) use self::kind::{CRITICAL, INFO};
pub(crate) use self::members::unavailability;
use crate::cluster::adoption::gate::Route;
use crate::cluster::content::Content;
use crate::cluster::respondent::{Topic, ask_reachable};
use crate::config::comparison::Comparison;
use crate::sharding::status::{ShardStatus, Status};
use crate::shared::Shared;

const SCRAPE_WAIT: Duration = Duration::from_millis(50);

/// One finding. Names and severities are text, so that a client can show those of a later release.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Condition {
    pub(crate) name: String,
    pub(crate) severity: String,
    /// `None` if it concerns the whole cluster.
    pub(crate) node: Option<u64>,
    pub(crate) message: String,
    /// A page of the manual.
    pub(crate) remedy: String,
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node.map(|id| format!("node {id}: ")).unwrap_or_default();
        write!(f, "{} ({}): {node}{}; see {}", self.name, self.severity, self.message, self.remedy)
    }
}

/// The reply to `RAFT.STATUS CONDITIONS`. The cluster is healthy if there is no condition above [`INFO`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Verdict {
    pub(crate) members: Vec<MemberStatus>,
    pub(crate) conditions: Vec<Condition>,
    /// Empty while the cluster does not hold the clients' data, as before an adoption.
    pub(crate) contents: BTreeMap<u64, Content>,
    /// The previous release has no shards.
    #[serde(default)]
    pub(crate) shards: Vec<ShardStatus>,
}

impl Verdict {
    /// The most severe conditions come first.
    pub(crate) async fn new(shared: &Shared, members: Vec<MemberStatus>) -> Self {
        let mut conditions = members::conditions(&members);
        let answers = |id| members.iter().any(|member| member.id == id && member.node.is_some());
        for member in shared.handle.health_view().members {
            if !answers(member.id) {
                // These are the last alarms that it has reported.
                conditions.extend(member.alarms.iter().map(|alarm| kind::ALARM.on(member.id, alarm)));
            } else if member.state == MemberState::Partitioned {
                conditions.push(kind::MEMBER_DOWN.on(member.id, "partitioned"));
            }
        }
        conditions.extend(of_cluster(shared, &members).await);
        for (id, causes) in
            ask_reachable(&shared.handle, &members, Topic::Replicas, shared.replicas.refusals.causes()).await
        {
            conditions.extend(causes.iter().map(|cause| kind::REPLICA_REFUSED.on(id, cause)));
        }
        conditions.extend(options::conditions(&Comparison::of(shared, &members).await));
        conditions.extend(sites::conditions(&shared.handle.sites()).chain(sites::of_zones(&members)));
        let sharding = Status::with_reports(shared).await;
        conditions.extend(shards::conditions(&sharding));
        conditions.sort_by_key(|condition| kind::ALL.iter().position(|kind| kind.0 == condition.name));
        Self { members, conditions, contents: BTreeMap::new(), shards: sharding.shards }
    }

    pub(crate) async fn with_contents(shared: &Shared, members: Vec<MemberStatus>) -> Self {
        let contents = match shared.adoption.gate.route(&shared.handle).await {
            Some(Route::Cluster) | None => Content::of_members(&shared.handle, &members).await,
            Some(_) => BTreeMap::new(),
        };
        Self { contents, ..Self::new(shared, members).await }
    }
}

/// Sets `raft_proxy_condition`. With silent members that takes longer than a scrape waits, and the next one gets the result.
pub(crate) async fn publish(shared: &Arc<Shared>) {
    let gauges = kind::ALL.map(|kind::Kind(name, severity, remedy)| (name, metrics::gauge!("raft_proxy_condition", "name" => name, "severity" => severity, "remedy" => remedy)));
    let shared = Arc::clone(shared);
    let update = tokio::spawn(async move {
        let Verdict { conditions, .. } = Verdict::new(&shared, shared.members().await).await;
        for (name, gauge) in gauges {
            gauge.set(u8::from(conditions.iter().any(|condition| condition.name == name)));
        }
    });
    let _ = tokio::time::timeout(SCRAPE_WAIT, update).await;
}

/// The conditions that concern no single member. It asks no other node.
pub(crate) async fn of_cluster(shared: &Shared, members: &[MemberStatus]) -> Vec<Condition> {
    of_service(shared).await.into_iter().flatten().chain(of_detaching(shared, members).await).collect()
}

/// What keeps healthy members from accepting writes or making backups.
async fn of_service(shared: &Shared) -> [Option<Condition>; 8] {
    let (handle, backups) = (&shared.handle, shared.backups.report());
    let sources =
        follow::read(handle.adapter()).await.ok().flatten().map(|state| state.sources).unwrap_or_default();
    let source = sources.first();
    let failure = |kind: kind::Kind, what, error: &str| {
        (!error.is_empty()).then(|| kind.with(format!("{what}: {error}")))
    };
    [
        (handle.status().role == Role::Removed)
            .then(|| kind::REMOVED.with("this node is no longer a member")),
        (source.is_none() && shared.eviction.is_full()).then(|| {
            kind::OUT_OF_MEMORY.with("the data exceeds maxmemory, so writes that add data are refused")
        }),
        (handle.room() != Room::Enough)
            .then(|| kind::DISKS_FULL.with("disks are full, so writes that add data are refused")),
        source.map(|source| {
            kind::READ_ONLY.with(format!("the cluster follows {}, so writes are refused", source.address()))
        }),
        sources.iter().find_map(|source| match &source.link {
            Link::Down(reason) => {
                Some(kind::SOURCE_DOWN.with(format!("the link to {} is down: {reason}", source.address())))
            }
            _ => source.stoppage().map(|text| kind::SOURCE_DOWN.with(text)),
        }),
        of_adoption(shared).await,
        failure(kind::BACKUP_FAILING, "scheduled backups are failing", &backups.error()),
        failure(kind::RESTORE_CHECK_FAILED, "the newest backup was not restored", &backups.verify_error),
    ]
}

async fn of_adoption(shared: &Shared) -> Option<Condition> {
    match shared.adoption.gate.route(&shared.handle).await? {
        Route::Source(node) => Some(kind::NOT_REPLICATED.with(format!(
            "the data is not replicated yet: only the storage of node {node} has it, until `raft-proxy ctl adopt` completes"
        ))),
        Route::Blocked(reason) => Some(kind::LOADING.with(format!("commands are refused: {reason}"))),
        Route::Cluster | Route::Unknown => None,
    }
}

/// The cluster has been closed to writes, or should have been.
async fn of_detaching(shared: &Shared, members: &[MemberStatus]) -> Option<Condition> {
    let storage = shared.handle.adapter();
    if follow::is_importing(storage).await {
        return Some(kind::IMPORTING.with(follow::IMPORTING.trim_start_matches("LOADING ")));
    }
    if follow::is_read_only(storage).await {
        let closed = "the cluster is closed to writes; `raft-proxy ctl read-only off` opens it";
        return follow::read(storage).await.ok()?.is_none().then(|| kind::READ_ONLY.with(closed));
    }
    let mut nodes = members.iter().flat_map(|member| &member.node);
    let id = nodes.find(|node| node.storage.detail.contains(adapter::DETACHED))?.id;
    Some(kind::DETACHED.with(format!(
        "the cluster accepts writes, which the detached Kiwi of node {id} lacks; `raft-proxy ctl read-only on` stops them"
    )))
}
