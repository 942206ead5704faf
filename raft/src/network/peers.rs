//! The connection pools and traffic counters of all peers.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, PoisonError, RwLock};

use tokio::time::Instant;

use super::credentials::Credentials;
use super::pool::{CallError, Pool};
use super::secrets::Secrets;
use super::traffic::Traffic;
use crate::discovery::NodeDiscovery;
use crate::types::NodeId;

/// The connections to all peers. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Peers(Arc<Inner>);

struct Inner {
    credentials: Credentials,
    /// The members' addresses in this node's configuration.
    configured: HashMap<NodeId, String>,
    pools: RwLock<BTreeMap<NodeId, Arc<Pool>>>,
    /// Those to the members of other shards, by address.
    foreign: RwLock<BTreeMap<String, Arc<Pool>>>,
    traffic: RwLock<BTreeMap<NodeId, Arc<Traffic>>>,
}

impl Peers {
    /// `configured` holds the members' addresses from this node's configuration.
    pub(crate) fn new(credentials: Credentials, configured: HashMap<NodeId, String>) -> Self {
        let (pools, foreign, traffic) = Default::default();
        Self(Arc::new(Inner { credentials, configured, pools, foreign, traffic }))
    }

    /// The members' addresses in this node's configuration.
    pub(crate) fn configured(&self) -> &HashMap<NodeId, String> {
        &self.0.configured
    }

    /// The secrets that authenticate all peer connections.
    pub(crate) fn secrets(&self) -> Secrets {
        self.0.credentials.secrets.clone()
    }

    /// The pool for `node` at `address` (`host:port`). A changed address gets a new pool.
    pub(crate) fn at(&self, node: NodeId, address: &str) -> Arc<Pool> {
        if let Some(pool) = self.find(node).filter(|pool| pool.address() == address) {
            return pool;
        }
        let place = NodeDiscovery::new(address.to_owned(), self.0.configured.get(&node).cloned());
        let pool = Arc::new(Pool::new(node, place, self.0.credentials.clone(), self.traffic(node)));
        let mut pools = self.0.pools.write().unwrap_or_else(PoisonError::into_inner);
        pools.insert(node, Arc::clone(&pool));
        pool
    }

    /// Checks that the node at `address` is `node` or could become it. Sends only the handshake.
    pub(crate) async fn probe(
        &self,
        node: NodeId,
        address: &str,
        deadline: Instant,
    ) -> Result<(), CallError> {
        Pool::uncounted(node, address, self.0.credentials.clone()).probe(deadline).await
    }

    /// The pool for a member of another shard.
    pub(crate) fn in_other_cluster(&self, address: &str) -> Arc<Pool> {
        let mut pools = self.0.foreign.write().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(pools.entry(address.to_owned()).or_insert_with(|| {
            let credentials =
                Credentials { cluster: "".into(), ledger: Arc::default(), ..self.0.credentials.clone() };
            Arc::new(Pool::uncounted(0, address, credentials))
        }))
    }

    /// Closes the connections to the other shards' members whose addresses are no longer in use.
    pub(crate) fn retain_foreign(&self, is_used: impl Fn(&str) -> bool) {
        self.0.foreign.write().unwrap_or_else(PoisonError::into_inner).retain(|address, _| is_used(address));
    }

    fn find(&self, node: NodeId) -> Option<Arc<Pool>> {
        self.0.pools.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned()
    }

    /// The traffic counters for `node`. Call this only for authenticated members and for nodes that this node dials.
    pub(crate) fn traffic(&self, node: NodeId) -> Arc<Traffic> {
        let known = self.0.traffic.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned();
        known.unwrap_or_else(|| {
            let mut traffic = self.0.traffic.write().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(traffic.entry(node).or_insert_with(|| Arc::new(Traffic::new(node))))
        })
    }
}
