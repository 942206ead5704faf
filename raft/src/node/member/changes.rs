//! Handles requests for membership changes, leadership transfers, joins and version finalization.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::cluster_map::ClusterMap;
use crate::membership::change::{Change, ChangeError, Join, Joined};
use crate::membership::request;
use crate::membership::transfer::TransferMode;
use crate::network::path;
use crate::replica::Replica;
use crate::site;
use crate::types::NodeId;

/// How long a joining node has to authenticate.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(2500);

/// Routes these requests to the leader, and runs them there.
pub(crate) struct Changes {
    pub(super) replica: Arc<Replica>,
    pub(super) cluster_map: Arc<ClusterMap>,
}

impl Changes {
    /// Submits a change to the leader.
    pub(crate) async fn ask_for(&self, change: &Change) -> Result<NodeId, ChangeError> {
        let timeout = self.replica.request_timeout();
        let question = (path::CHANGE, change);
        request::at_leader(&self.replica.leadership, timeout, question, || self.accept_change(change)).await
    }

    /// Accepts a change, on the leader. A node named by address must be reachable and know the secret, so a mistyped
    /// address is reported and changes nothing. The probe reveals only a nonce.
    pub(super) async fn accept_change(&self, change: &Change) -> Result<NodeId, ChangeError> {
        if let Some((id, raft)) = self.replica.manager.newcomer(change).await? {
            let probed = self.replica.peers.probe(id, &raft, Instant::now() + PROBE_TIMEOUT).await;
            probed.map_err(|error| ChangeError::Unreachable(format!("{error}; nothing was changed")))?;
        }
        self.replica.manager.accept(change).await
    }

    /// Submits a change and waits until it is complete; for an addition, until the node is a learner.
    pub(crate) async fn change(&self, change: Change) -> Result<NodeId, ChangeError> {
        if self.replica.elections.is_removed() {
            return Err(ChangeError::NoCluster);
        }
        if matches!(change, Change::Switch { .. }) {
            site::check_version(&self.replica)?;
        }
        let id = self.ask_for(&change).await?;
        request::ended(&self.replica.leadership, &change, id, || self.replica.manager.view()).await?;
        self.cluster_map.invalidate().await;
        Ok(id)
    }

    /// Asks the leader to raise the cluster version.
    pub(crate) async fn finalize(&self) -> Result<u16, ChangeError> {
        if self.replica.elections.is_removed() {
            return Err(ChangeError::NoCluster);
        }
        let timeout = self.replica.request_timeout();
        let question = (path::FINALIZE, &());
        request::at_leader(&self.replica.leadership, timeout, question, || self.replica.manager.finalize())
            .await
    }

    /// Transfers leadership to `target`, or to any other voter.
    pub(crate) async fn transfer_to(&self, target: Option<NodeId>) -> Result<NodeId, ChangeError> {
        let timeout = self.replica.request_timeout();
        let here = || async { self.transfer_here(target).await };
        let leader =
            request::at_leader(&self.replica.leadership, timeout, (path::TRANSFER, &target), here).await;
        self.cluster_map.invalidate().await;
        leader
    }

    pub(super) async fn transfer_here(&self, target: Option<NodeId>) -> Result<NodeId, ChangeError> {
        let transfer = &self.replica.transfer;
        let target = if target.is_some() { target } else { transfer.successors().await.first().copied() };
        if let Some(target) = target {
            transfer.check_storage(target).await?;
        }
        Ok(transfer.run(target, self.replica.request_timeout(), TransferMode::Orderly).await?)
    }

    /// Admits a node that has no data and no cluster.
    pub(super) async fn admit(&self, join: Join) -> Result<Joined, ChangeError> {
        self.check_version(&join)?;
        let id =
            self.ask_for(&Change::Add { id: join.id, raft: join.raft, fresh: true, force: false }).await?;
        tracing::info!(node = self.replica.id, joins = id, "a node is joining");
        Ok(self.joined(id))
    }

    pub(crate) fn check_version(&self, join: &Join) -> Result<(), ChangeError> {
        let version = self.replica.cluster_version();
        if join.newest_version < version {
            return Err(ChangeError::Refused(format!(
                "this cluster's version is {version}, but the joining node supports versions up to {}: \
                 upgrade it first",
                join.newest_version
            )));
        }
        Ok(())
    }

    /// The reply to the node that has joined with this ID.
    pub(crate) fn joined(&self, id: NodeId) -> Joined {
        let metrics = self.replica.raft.server_metrics();
        let membership = metrics.borrow().membership_config.membership().clone();
        let members = membership.nodes().map(|(id, peer)| (*id, peer.clone())).collect();
        Joined { id, cluster_id: self.replica.cluster_id.clone(), members }
    }
}
