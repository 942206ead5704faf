//! The nodes that `cluster.join` resolves to when `cluster.size` is set, and which of them is this one.
//!
//! A list names one node per entry. An SRV name stands for its targets, and a single host name for its addresses.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use conf::ClusterConfig;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{find_seeds, look_up_one};

/// How long one name may take to resolve.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Why this node cannot identify itself among the addresses of `cluster.join`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OwnAddressError {
    #[error("its address {0} is not among those of cluster.join")]
    NotListed(String),
    #[error(
        "no address of cluster.join leads to listen.raft on this machine; behind NAT, set advertise.raft"
    )]
    NotFound,
    #[error("several addresses of cluster.join lead to this node; set advertise.raft to one of them")]
    Ambiguous,
}

/// The result of one lookup.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedSeeds {
    /// `host:port` of each node, in an order that does not depend on the configuration's or the name server's.
    pub(crate) addresses: Vec<String>,
    /// This node's index among them.
    pub(crate) own: Result<usize, OwnAddressError>,
}

impl ResolvedSeeds {
    /// Looks the nodes up. Without `advertise.raft`, the first address that is found to be this node's becomes its
    /// advertised address.
    pub(crate) async fn resolve(config: &ClusterConfig) -> Self {
        let mut addresses = match &config.cluster.join[..] {
            [name] if !name.starts_with('_') => expand(name, config).await,
            seeds => find_seeds(seeds).await,
        };
        addresses.sort_unstable_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
        addresses.dedup();
        let own = locate(&addresses, config).await;
        Self { addresses, own }
    }

    /// The addresses other than this node's.
    pub(crate) fn others(&self) -> Vec<String> {
        let others = self.addresses.iter().enumerate().filter(|(index, _)| self.own != Ok(*index));
        others.map(|(_, address)| address.clone()).collect()
    }
}

/// Resolves a host name to one address per node.
async fn expand(name: &str, config: &ClusterConfig) -> Vec<String> {
    let mut found = look_up(name).await;
    // A dual-stack name has two addresses for each node.
    let is_ipv4 = config.listen.raft.is_ipv4() || found.iter().all(SocketAddr::is_ipv4);
    found.retain(|address| address.is_ipv4() == is_ipv4);
    found.dedup();
    if config.cluster.size == 1 && found.len() <= 1 {
        return vec![name.to_owned()];
    }
    found.iter().map(ToString::to_string).collect()
}

async fn look_up(address: &str) -> Vec<SocketAddr> {
    timeout(LOOKUP_TIMEOUT, look_up_one(address)).await.ok().and_then(Result::ok).unwrap_or_default()
}

async fn locate(addresses: &[String], config: &ClusterConfig) -> Result<usize, OwnAddressError> {
    let advertise = &config.advertise;
    if let Some(own) = advertise.raft.as_ref().or(advertise.discovered.get()) {
        let index = addresses.iter().position(|address| address == own);
        return index.ok_or_else(|| OwnAddressError::NotListed(own.clone()));
    }
    let (mut lookups, listen) = (JoinSet::new(), config.listen.raft);
    for (index, address) in addresses.iter().cloned().enumerate() {
        lookups.spawn(async move {
            look_up(&address).await.into_iter().any(|found| leads_to(found, listen)).then_some(index)
        });
    }
    match lookups.join_all().await.into_iter().flatten().collect::<Vec<_>>()[..] {
        [] => Err(OwnAddressError::NotFound),
        [index] => {
            if advertise.discovered.set(addresses[index].clone()).is_ok() {
                tracing::info!(address = addresses[index], "this node has found its address in cluster.join");
            }
            Ok(index)
        }
        _ => Err(OwnAddressError::Ambiguous),
    }
}

/// Whether a connection to `address` arrives at a listener on this machine. Only a local address can be bound.
fn leads_to(address: SocketAddr, listen: SocketAddr) -> bool {
    let is_local = || UdpSocket::bind((address.ip(), 0)).is_ok();
    address.port() == listen.port()
        && if listen.ip().is_unspecified() { is_local() } else { address.ip() == listen.ip() }
}
