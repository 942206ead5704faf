//! A node's identity and cluster secrets, which authenticate peer connections in both directions.

use hyper::header::{HeaderName, HeaderValue};
use std::sync::Arc;
use std::sync::OnceLock;

use conf::Live;

use super::path;
use super::secrets::Secrets;
use super::version::Versions;
use crate::legacy::PlaintextPeers;
use crate::types::NodeId;
use crate::voided::ledger::Ledger;

/// The handshake encodes the length of the cluster ID in one byte.
const MAX_CLUSTER_BYTES: usize = u8::MAX as usize;

/// Why a request to or from a peer is not let through.
pub(crate) const FENCED: &str = "the two nodes have not agreed on the voided commands yet";

/// The requests that carry no votes, entries or content.
const UNFENCED: &[&str] = &[
    path::VOID,
    path::STATUS,
    path::HEALTH,
    path::INTRODUCTION,
    path::WITNESS,
    path::JOIN,
    path::REJOIN,
    path::MEMBERSHIP,
    path::SITE,
    // Its node ID is of another cluster, and what it carries enters the log as a proposal.
    path::SHARD,
];

/// The requests that compare or copy content. Logs of different [generations](crate::generation) have different entries at
/// the same index, so both nodes must be in the same one.
const WITHIN_GENERATION: &[&str] = &[path::DIGESTS, path::INTEGRITY, path::SNAPSHOT_FETCH];
/// The header of those requests with the sender's generation, unless that is 0.
pub(crate) const GENERATION: HeaderName = HeaderName::from_static("generation");

/// Reads the generation of a running member's log.
type ReadGeneration = Box<dyn Fn() -> u64 + Send + Sync>;

/// Why the credentials cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The cluster ID is too long for the handshake.
    #[error("cluster.id is longer than {MAX_CLUSTER_BYTES} bytes")]
    LongId,
    /// The files of `[tls_raft]` cannot be used.
    #[error("tls_raft: {0}")]
    Tls(#[from] tls::TlsError),
}

/// Everything that a node needs for a peer handshake.
#[derive(Clone)]
pub(crate) struct Credentials {
    /// This node's id; 0 if it has none yet.
    pub(crate) node: NodeId,
    /// The cluster's id; empty for a node that belongs to none.
    pub(crate) cluster: Arc<str>,
    /// The secrets from which the handshake keys are derived.
    pub(crate) secrets: Secrets,
    /// The supported peer protocol versions; see [`Self::offered`].
    pub(crate) versions: Versions,
    /// Whether the versions without encryption are still in use.
    pub(crate) plaintext: PlaintextPeers,
    /// The TLS configuration for peer connections.
    pub(crate) tls: Arc<tls::Port>,
    /// The voided commands, on which two nodes must agree before they replicate.
    pub(crate) ledger: Arc<Ledger>,
    /// Set once the member runs.
    pub(crate) generation: Arc<OnceLock<ReadGeneration>>,
}

/// The identity that a caller presents, and the node that it expects to reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    /// The caller's node ID; 0 if it has none yet.
    pub(crate) node: NodeId,
    /// The expected node's ID; 0 for any node.
    pub(crate) target: NodeId,
    /// The caller's cluster ID; empty if it has none.
    pub(crate) cluster: String,
}

impl Claim {
    /// Whether the caller belongs to no cluster, in which case it may only request to join, or call as a shard.
    pub(crate) fn is_without_cluster(&self) -> bool {
        self.cluster.is_empty()
    }
}

/// A node's decision about a caller that has proved knowledge of the secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The connection is accepted.
    Welcome,
    /// This node belongs to another cluster.
    OtherCluster,
    /// The caller expected a different node of this cluster.
    OtherNode,
    /// This node belongs to no cluster.
    NoCluster,
    /// The caller has reached its connection limit.
    Full,
}

impl Credentials {
    /// Creates credentials whose secrets follow configuration reloads.
    pub(crate) fn of(config: &Live, node: NodeId, cluster: &str) -> Result<Self, CredentialsError> {
        if cluster.len() > MAX_CLUSTER_BYTES {
            return Err(CredentialsError::LongId);
        }
        let secrets = Secrets::new(config.clone());
        let config = config.load();
        let tls = Arc::new(tls::Port::for_peers(&config.tls_raft.or(&config.tls))?);
        Ok(Self {
            node,
            cluster: cluster.into(),
            secrets,
            versions: Versions::spoken(),
            plaintext: PlaintextPeers::of(&config.node.data_dir),
            tls,
            ledger: Arc::default(),
            generation: Arc::default(),
        })
    }

    /// The peer protocol versions that this node offers now.
    pub(crate) fn offered(&self) -> Versions {
        Versions { oldest: self.plaintext.oldest(self.versions.oldest), ..self.versions }
    }

    /// Whether a request to or from a peer must be refused.
    pub(crate) fn fences(&self, peer: NodeId, path: &str) -> bool {
        !self.ledger.agrees_with(peer) && !UNFENCED.contains(&path)
    }

    /// The [`GENERATION`] that a request to or from this node must have.
    pub(crate) fn generation_for(&self, path: &str) -> Option<HeaderValue> {
        let read = self.generation.get().filter(|_| WITHIN_GENERATION.contains(&path))?;
        Some(read()).filter(|number| *number > 0).map(HeaderValue::from)
    }

    /// The claim that this node presents when it connects to `target`.
    pub(crate) fn claim(&self, target: NodeId) -> Claim {
        Claim { node: self.node, target, cluster: (*self.cluster).to_owned() }
    }

    /// Decides whether to accept a caller's claim.
    pub(crate) fn judge(&self, claim: &Claim) -> Verdict {
        if self.cluster.is_empty() {
            Verdict::NoCluster
        } else if claim.is_without_cluster() {
            Verdict::Welcome
        } else if claim.cluster != *self.cluster {
            Verdict::OtherCluster
        } else if claim.target != self.node {
            Verdict::OtherNode
        } else {
            Verdict::Welcome
        }
    }
}

#[cfg(test)]
impl Credentials {
    /// Creates credentials with a fixed secret.
    pub(crate) fn new(node: NodeId, cluster: &str, secret: &str) -> Result<Self, CredentialsError> {
        let mut config = conf::ClusterConfig::default();
        secret.clone_into(&mut config.cluster.secret);
        Self::of(&Live::new(config), node, cluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::voided::decision::Void;

    #[tokio::test]
    async fn a_peer_that_lacks_a_decision_is_fenced_but_can_learn_it() {
        let directory = tempfile::tempdir().unwrap();
        let ledger = Ledger::open(directory.path(), 0).unwrap();
        let node = Credentials { ledger, ..Credentials::new(1, "c", "secret").unwrap() };
        let fenced = || [path::APPEND, path::VOID].map(|path| node.fences(2, path));
        assert_eq!(fenced(), [false, false]);
        node.ledger.update(|state| state.adopt(Void::new(5, 1, 0), 0)).await.unwrap();
        assert_eq!(fenced(), [true, false]);
    }

    fn of(node: NodeId, cluster: &str) -> Credentials {
        Credentials::new(node, cluster, "a secret of the tests").unwrap()
    }

    #[test]
    fn only_members_targeting_this_node_and_joining_nodes_are_accepted() {
        let me = of(1, "c");
        assert_eq!(me.judge(&of(2, "c").claim(1)), Verdict::Welcome);
        assert_eq!(me.judge(&of(2, "c").claim(3)), Verdict::OtherNode);
        assert_eq!(me.judge(&of(2, "c").claim(0)), Verdict::OtherNode);
        assert_eq!(me.judge(&of(2, "d").claim(1)), Verdict::OtherCluster);
        assert_eq!(me.judge(&of(0, "").claim(0)), Verdict::Welcome);
        assert_eq!(of(1, "").judge(&of(2, "c").claim(1)), Verdict::NoCluster);
        assert_eq!(of(1, "").judge(&of(0, "").claim(0)), Verdict::NoCluster);
    }

    #[test]
    fn an_overlong_cluster_id_is_rejected() {
        assert!(Credentials::new(1, &"x".repeat(256), "").is_err());
        assert!(Credentials::new(1, &"x".repeat(255), "").is_ok());
        assert!(Credentials::new(1, &"x".repeat(254), "").is_ok());
    }
}
