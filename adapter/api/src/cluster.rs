//! What an external storage may ask of its node's cluster in order to repair itself.

use async_trait::async_trait;

use crate::{ReadCall, Reply};

/// A member of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberIdentity {
    /// Its node id.
    pub node: u64,
    /// The random id of its data directory, which no node of any other cluster has. `None` until it is announced.
    pub directory: Option<u128>,
}

/// The cluster, as the storage of one member sees it.
#[async_trait]
pub trait ClusterAccess: Send + Sync + 'static {
    /// This member.
    fn own(&self) -> MemberIdentity;

    /// The committed membership. It may lag, and may lack this member while it joins.
    fn members(&self) -> Vec<MemberIdentity>;

    /// Runs reads on the other members, and returns the replies of each one that answers. They may be at any log
    /// position, so the caller must verify what they return.
    async fn read_from_peers(&self, calls: Vec<ReadCall>) -> Vec<Vec<Reply>>;
}
