//! Another shard. This node calls its members as one outside their cluster, so they must share the secret.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use adapter::command::shard::{Comparison, Step};
use adapter::shard::{Ownership, Progress, Shard, ShardId, SlotMap};
use adapter::snapshot::Digest;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::local::Request;
use super::{Group, ShardError};
use crate::network::pool::{CallError, Pool};
use crate::network::proxies::Unanswered;
use crate::network::{path, wire};
use crate::replica::Replica;
use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// The mover limits the time of a digest, which depends on the data.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(86_400);
/// A large step gets a second more for each this many bytes.
const BYTES_PER_SECOND: usize = 1 << 20;

/// The connections to a shard's members.
pub(super) struct Remote {
    pub(super) id: ShardId,
    pools: Vec<Arc<Pool>>,
    /// The member that is asked next. It changes after every failure.
    preferred: AtomicUsize,
    timeout: Duration,
}

impl Remote {
    /// Connects to a cluster that is known only by the Raft address of a member.
    pub(super) async fn connect(replica: &Replica, address: &str) -> Result<Self, ShardError> {
        let remote = Self::new(replica, 0, vec![address]);
        for pool in &remote.pools {
            let opened = pool.open_ahead(Instant::now() + remote.timeout).await;
            opened.map_err(|error| ShardError::Refused(error.to_string()))?;
        }
        Ok(remote)
    }

    /// Makes `known` a shard of the map. It keeps its preferred member if the addresses are the same.
    pub(super) fn refresh<'r>(
        known: &'r mut Option<Self>,
        replica: &Replica,
        map: &SlotMap,
        id: ShardId,
    ) -> &'r Self {
        let addresses = map.shards.get(&id).map(addresses_of).unwrap_or_default();
        known.take_if(|known| {
            known.id != id || !known.pools.iter().map(|pool| pool.address()).eq(addresses.iter().copied())
        });
        known.get_or_insert_with(|| Self::new(replica, id, addresses))
    }

    pub(super) fn new(replica: &Replica, id: ShardId, addresses: Vec<&str>) -> Self {
        let pools = addresses.into_iter().map(|address| replica.peers.in_other_cluster(address)).collect();
        // The member first waits that long for its leader.
        Self { id, pools, preferred: AtomicUsize::new(0), timeout: replica.request_timeout() * 2 }
    }

    pub(super) async fn join(&self, map: SlotMap) -> Result<Ownership, ShardError> {
        self.call(Request::Join(map), self.timeout).await
    }

    /// Whether the group that is there serves its shard, and its committed record.
    pub(super) async fn identify(&self) -> Result<(bool, Ownership), ShardError> {
        self.call(Request::Identify, self.timeout).await
    }

    pub(super) async fn exchange(&self, map: SlotMap, timeout: Duration) -> Result<SlotMap, ShardError> {
        self.call(Request::Exchange(self.id, map), timeout).await
    }

    async fn call<T: DeserializeOwned>(&self, request: Request, timeout: Duration) -> Result<T, ShardError> {
        let pool = self.preferred.load(Ordering::Relaxed).checked_rem(self.pools.len());
        let pool = pool
            .map(|at| &self.pools[at])
            .ok_or_else(|| ShardError::unavailable("the shard has no address"))?;
        let body = Bytes::from(wire::encode(&request));
        let deadline = Instant::now() + timeout + Duration::from_secs((body.len() / BYTES_PER_SECOND) as u64);
        let outcome = match pool.call(path::SHARD, body, deadline).await {
            Ok(answer) => wire::decode(&answer).unwrap_or_else(|error| Err(ShardError::unavailable(error))),
            Err(error) => Err(ShardError::unavailable(error)),
        };
        if matches!(outcome, Err(ShardError::Unavailable(_))) {
            self.preferred.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }
}

impl Group for Remote {
    fn step(&self, step: Step) -> Boxed<'_, Result<Ownership, ShardError>> {
        Box::pin(self.call(Request::Step(self.id, step), self.timeout))
    }

    fn digest(&self, comparison: Comparison, at: Progress) -> Boxed<'_, Result<Digest, ShardError>> {
        Box::pin(self.call(Request::Digest(self.id, comparison, at), DIGEST_TIMEOUT))
    }
}

pub(super) fn addresses_of(shard: &Shard) -> Vec<&str> {
    shard.members.iter().map(|member| &*member.raft).collect()
}

/// Sends a request to the proxy of another shard's member.
pub(crate) async fn ask(
    replica: &Replica,
    shard: ShardId,
    member: NodeId,
    question: Bytes,
    timeout: Duration,
) -> Result<Bytes, Unanswered> {
    let record = replica.adapter.ownership().ok_or(Unanswered::NotSent)?;
    let mut members = record.map.shards.get(&shard).into_iter().flat_map(|shard| &shard.members);
    let address = &members.find(|known| known.id == member).ok_or(Unanswered::NotSent)?.raft;
    let body = Bytes::from(wire::encode(&Request::Proxy(shard, question)));
    match replica.peers.in_other_cluster(address).call(path::SHARD, body, Instant::now() + timeout).await {
        Ok(answer) => {
            let answer: Result<Bytes, ShardError> = wire::decode(&answer).map_err(|_| Unanswered::Unknown)?;
            answer.map_err(|_| Unanswered::NotSent)
        }
        Err(CallError::NotSent { .. }) => Err(Unanswered::NotSent),
        Err(_) => Err(Unanswered::Unknown),
    }
}
