//! This node's shard. Any member serves the requests of other shards, and forwards their steps to its leader.

use std::sync::Arc;

use adapter::command::shard::{Comparison, Step, TargetStep};
use adapter::failpoint;
use adapter::shard::{Member, Ownership, Progress, Shard, ShardId, SlotMap, State};
use adapter::snapshot::Digest;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Group, ShardError, digest_of_copy};
use crate::disk_space::Room;
use crate::host;
use crate::network::wire;
use crate::replica::Replica;
use crate::task::boxed::Boxed;
use crate::types::is_standby;
use crate::types::{NodeId, Peer};
use crate::version::WITH_SHARDS;

/// A request of another shard. The first field names the shard that it is meant for.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Makes an empty cluster a shard of the caller's. The answer is its record.
    Join(SlotMap),
    /// The answer is whether the group serves the shard, and the committed record.
    Identify,
    /// Tells the caller's map. The answer is the shard's own, which may be outdated.
    Exchange(ShardId, SlotMap),
    /// The answer is that of this node's proxy.
    Proxy(ShardId, Bytes),
    /// The answer is that of [`Group::step`].
    Step(ShardId, Step),
    /// The answer is that of [`Group::digest`].
    Digest(ShardId, Comparison, Progress),
}

/// Serves a request. The answer is an encoded result with a [`ShardError`].
pub(crate) async fn answer(replica: &Replica, request: Request) -> Vec<u8> {
    let is_meant = |id| {
        let record = record(replica).filter(|record| record.id == id);
        record.ok_or_else(|| ShardError::unavailable("this node is not a member of that shard"))
    };
    match request {
        Request::Join(map) => wire::encode(&join(replica, map).await),
        Request::Identify => {
            wire::encode(&replica.step(Step::Read).await.map(|record| (replica.has_claimed(&record), record)))
        }
        Request::Exchange(id, map) => {
            wire::encode(&async { learn(replica, &*is_meant(id)?, &map).await }.await)
        }
        Request::Proxy(id, question) => {
            let outcome = async {
                is_meant(id)?;
                let proxy =
                    replica.proxies.respondent().ok_or_else(|| ShardError::unavailable("it is starting"))?;
                Ok::<_, ShardError>(proxy.respond(0, question).await)
            };
            wire::encode(&outcome.await)
        }
        Request::Step(id, step) => {
            let outcome = async {
                is_meant(id).and_then(|record| admit(replica, &record, &step))?;
                replica.step(step).await
            };
            wire::encode(&outcome.await)
        }
        Request::Digest(id, comparison, at) => {
            let outcome = async {
                is_meant(id)?;
                replica.digest(comparison, at).await
            };
            wire::encode(&outcome.await)
        }
    }
}

/// Checks a step that another shard asks for.
fn admit(replica: &Replica, record: &Ownership, step: &Step) -> Result<(), ShardError> {
    let is_parcel = matches!(step, Step::Target(_, TargetStep::Receive(_)));
    match step {
        Step::Target(_, TargetStep::Receive(_)) => failpoint::reached("shard-parcel"),
        Step::Target(_, TargetStep::Seal(_)) => failpoint::reached("shard-seal"),
        Step::Target(_, TargetStep::Activate(_)) => failpoint::reached("shard-activate"),
        _ => {}
    }
    if is_parcel && replica.log.space().for_clients() != Room::Enough {
        return Err(ShardError::Refused("the target's disk is full".to_owned()));
    }
    if (is_parcel || matches!(step, Step::Accept(..))) && !replica.has_claimed(record) {
        return Err(ShardError::Refused("the target has not claimed its slots".to_owned()));
    }
    Ok(())
}

/// Commits the news in a map, if it has any, and returns the shard's own.
pub(super) async fn learn(
    replica: &Replica,
    record: &Ownership,
    told: &SlotMap,
) -> Result<SlotMap, ShardError> {
    let mut map = record.map.clone();
    map.merge(told, record.id);
    if map == record.map { Ok(map) } else { Ok(replica.step(Step::Learn(told.clone())).await?.map) }
}

async fn join(replica: &Replica, map: SlotMap) -> Result<Ownership, ShardError> {
    let record = record(replica);
    if record.as_ref().is_some_and(|record| !replica.has_claimed(record)) {
        return Err(ShardError::Refused("the new shard is a restored copy of a shard".to_owned()));
    }
    let own = record.map(|record| record.id);
    // The names of nodes in `CLUSTER NODES` come from it.
    if map.shards.iter().any(|(id, shard)| Some(*id) != own && shard.cluster_id == replica.cluster_id) {
        return Err(ShardError::Refused("another shard has the same cluster.id".to_owned()));
    }
    enable(replica, true).await?;
    replica.step(Step::Join(map)).await
}

pub(super) async fn enable(replica: &Replica, must_be_empty: bool) -> Result<Ownership, ShardError> {
    replica.step(Step::Enable { id: host::random(), shard: describe(replica, 1), must_be_empty }).await
}

/// Commits a step. Returns `None` if sharding is not enabled afterwards.
pub(super) async fn commit(replica: &Replica, step: &Step) -> Result<Option<Ownership>, ShardError> {
    if replica.cluster_version() < WITH_SHARDS {
        return Err(ShardError::Refused(format!(
            "sharding needs cluster version {WITH_SHARDS}: upgrade all nodes, then call RAFT.CLUSTER VERSION FINALIZE"
        )));
    }
    let reply = replica.proposer.propose(step.command()).await?.replies.pop();
    Ok(Step::outcome(reply.ok_or_else(|| ShardError::unavailable("the reply to a step is lost"))?)?)
}

/// The record that this node has applied, unless its data is being repaired.
pub(super) fn record(replica: &Replica) -> Option<Arc<Ownership>> {
    replica.adapter.ownership().filter(|record| record.is_enabled && !replica.quarantine.is_active())
}

/// This shard's entry in the map, with the leader first.
pub(super) fn describe(replica: &Replica, version: u64) -> Shard {
    let membership = replica.membership();
    let member = |(id, peer): (&NodeId, &Peer)| Member {
        id: *id,
        resp: peer.resp.clone(),
        raft: peer.raft.clone(),
        is_standby: is_standby(&membership, &peer.site),
    };
    let mut members: Vec<_> = membership.nodes().map(member).collect();
    let leader = replica.leadership.leader();
    members.sort_by_key(|member| Some(member.id) != leader);
    Shard { version, cluster_id: replica.cluster_id.clone(), generation: replica.generation(), members }
}

impl Group for Replica {
    fn step(&self, step: Step) -> Boxed<'_, Result<Ownership, ShardError>> {
        Box::pin(async move { commit(self, &step).await?.ok_or_else(ShardError::disabled) })
    }

    fn digest(&self, comparison: Comparison, at: Progress) -> Boxed<'_, Result<Digest, ShardError>> {
        Box::pin(async move {
            let has_arrived = || match self.adapter.ownership().as_deref().map(|record| &record.state) {
                Some(State::Receiving(_, receipt)) => receipt.progress.parcels >= at.parcels,
                _ => false,
            };
            let mut applied = self.progress.clone();
            let arrival = async { while !has_arrived() && applied.changed().await.is_ok() {} };
            // The snapshot shows whether the wait has succeeded.
            let _ = timeout(self.request_timeout(), arrival).await;
            digest_of_copy(self.machine.read_views.snapshot().await?, comparison, at).await
        })
    }
}
