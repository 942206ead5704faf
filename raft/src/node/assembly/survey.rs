//! Asks addresses which node is there, without changing anything.

use std::collections::BTreeMap;
use std::time::Duration;

use conf::{ClusterConfig, Live};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::discovery::roll::ResolvedSeeds;
use crate::network::credentials::Credentials;
use crate::network::message::{Introduction, Stage};
use crate::network::pool::Pool;
use crate::network::{path, wire};
use crate::types::NodeId;

/// The timeout of each of the two requests to an address.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of the node at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::node) enum Seen {
    /// The state could not be determined; the reason names the address.
    Unknown(String),
    /// A node without a cluster, and its [`super::consent`] if it has given one.
    Vacant { consent: NodeId },
    /// An empty node that is waiting to form `cluster`, with the number of founders.
    Founder { cluster: String, founders: usize },
    /// A member of a cluster that has formed.
    Member { cluster: String, has_removed_asker: bool },
}

/// Asks all addresses at once. `asker` is this node's id, or 0.
pub(in crate::node) async fn survey(
    live: &Live,
    addresses: Vec<String>,
    asker: NodeId,
) -> BTreeMap<String, Seen> {
    let (credentials, wanted) = (Credentials::of(live, 0, ""), live.load().cluster.id.clone());
    let mut asking = JoinSet::new();
    for address in addresses {
        let credentials = credentials.as_ref().cloned().map_err(ToString::to_string);
        let wanted = wanted.clone();
        asking.spawn(async move {
            let seen = async { ask(&address, credentials?, &wanted, asker).await }.await;
            (address, seen.unwrap_or_else(Seen::Unknown))
        });
    }
    asking.join_all().await.into_iter().collect()
}

/// The members among these addresses. For decisions that are made once: a pause of this process, which times out every
/// request in flight, must not hide them.
pub(super) async fn members(live: &Live, addresses: Vec<String>, asker: NodeId) -> Vec<Seen> {
    let look = || async {
        let seen = survey(live, addresses.clone(), asker).await.into_values();
        seen.filter(|seen| matches!(seen, Seen::Member { .. })).collect::<Vec<_>>()
    };
    let found = look().await;
    if found.is_empty() { look().await } else { found }
}

async fn ask(address: &str, anonymous: Credentials, wanted: &str, asker: NodeId) -> Result<Seen, String> {
    let pool = |target, credentials| Pool::uncounted(target, address, credentials);
    let met = pool(0, anonymous.clone()).greet(Instant::now() + REQUEST_TIMEOUT).await;
    let met = met.map_err(|error| error.to_string())?;
    let cluster = met.cluster;
    if cluster.is_empty() {
        return Ok(Seen::Vacant { consent: met.node });
    }
    if !wanted.is_empty() && wanted != cluster {
        return Err(format!("{address} belongs to the cluster {cluster}, and cluster.id is {wanted}"));
    }
    let pool = pool(met.node, Credentials { node: asker, cluster: cluster.as_str().into(), ..anonymous });
    let answer = pool.call(path::INTRODUCTION, Vec::new(), Instant::now() + REQUEST_TIMEOUT).await;
    let answer = answer.map_err(|error| error.to_string())?;
    let said: Introduction = wire::decode(&answer).map_err(|error| format!("{address}: {error}"))?;
    match said.stage {
        Stage::Member { .. } => Ok(Seen::Member { cluster, has_removed_asker: said.asker.removed }),
        Stage::Empty { beginning, .. } if beginning.origin.is_empty() => {
            Ok(Seen::Founder { cluster, founders: beginning.members.len() })
        }
        Stage::Empty { .. } => Err(format!("{address} is starting from a backup")),
    }
}

/// Whether one of the other nodes that the configuration names is a member of a cluster that has formed.
pub async fn finds_cluster(config: &ClusterConfig) -> bool {
    let others = if config.cluster.size > 0 {
        ResolvedSeeds::resolve(config).await.others()
    } else {
        let others = config.cluster.members.iter().filter(|member| member.id != config.own_id());
        others.map(|member| member.address.clone()).collect()
    };
    !members(&config.into(), others, 0).await.is_empty()
}
