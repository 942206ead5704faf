//! Dispatches the requests of clients to a member's parts.

use std::time::Duration;

use adapter::snapshot::Digest;
use adapter::{Adapter, CommandBuffer, StorageError};
use bytes::Bytes;
use conf::Consistency;
use tokio::time::Instant;

use super::Member;
use super::saving::snapshot_all;
use crate::applied_metadata::AppliedMetadata;
use crate::apply::read_view::DigestError;
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::committed::{Committed, LateReplies};
use crate::disk_space::Room;
use crate::error::{ProposeError, ReadError};
use crate::handle::{AdminService, BackupService, DataService, Lead};
use crate::health::HealthView;
use crate::membership::change::{Change, ChangeError};
use crate::network::path;
use crate::network::pool::CallError;
use crate::network::proxies::{Proxies, Unanswered};
use crate::node::reads::applied_index;
use crate::report::status::{MemberStatus, NodeStatus};
use crate::task::boxed::Boxed;
use crate::types::NodeId;

impl DataService for Member {
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.propose_as_member(commands, None)
    }

    fn propose_tracked(
        &self,
        commands: CommandBuffer,
        late: LateReplies,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.propose_as_member(commands, Some(late))
    }

    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>> {
        if self.elections.is_removed() && consistency != Consistency::Eventual {
            return Box::pin(std::future::ready(Err(ReadError::NoCluster)));
        }
        Box::pin(self.reads.barrier(consistency, seen))
    }

    fn room(&self) -> Room {
        self.replica.log.space().for_clients()
    }

    fn disk_headroom(&self) -> u64 {
        self.replica.log.space().quorum_headroom.get()
    }

    fn seen_upto(&self) -> u64 {
        self.reads.seen_upto()
    }

    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        Box::pin(self.reads.wait_applied(index, timeout))
    }

    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize> {
        Box::pin(self.acknowledgements.acknowledged(index, wanted, timeout))
    }

    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        Box::pin(self.acknowledgements.synced(index, timeout))
    }

    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn adapter(&self) -> &dyn Adapter {
        &*self.replica.adapter
    }

    fn cluster_version(&self) -> u16 {
        self.replica.cluster_version()
    }

    fn proxies(&self) -> &Proxies {
        &self.proxies
    }

    fn others(&self) -> Vec<NodeId> {
        self.replica.leadership.others()
    }

    fn ask(
        &self,
        member: NodeId,
        question: Bytes,
        timeout: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>> {
        Box::pin(async move {
            let pool = self.replica.leadership.peer(member).ok_or(Unanswered::NotSent)?;
            let answer = pool.call(path::PROXY, question, Instant::now() + timeout).await;
            answer.map_err(|error| match error {
                CallError::NotSent { .. } => Unanswered::NotSent,
                _ => Unanswered::Unknown,
            })
        })
    }

    fn lead(&self) -> Lead {
        self.cluster_map.sure_lead()
    }
}

impl AdminService for Member {
    fn roster(&self) -> Vec<MemberStatus> {
        self.reporter.known_members()
    }

    fn matched_index(&self, member: NodeId) -> Option<u64> {
        self.replica.raft.metrics().borrow().replication.as_ref()?.get(&member)?.map(|matched| matched.index)
    }

    fn step_down(&self) -> Boxed<'_, ()> {
        Box::pin(self.resignation.resign())
    }

    fn rebuild_from(&self, source: NodeId) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(self.repair.request(source))
    }

    fn status(&self) -> NodeStatus {
        self.reporter.node_status()
    }

    fn members(&self) -> Boxed<'_, Vec<MemberStatus>> {
        Box::pin(self.reporter.member_statuses())
    }

    fn health_view(&self) -> HealthView {
        self.health.view()
    }

    fn publish_metrics(&self) {
        self.metrics.publish();
    }

    fn glance(&self) -> Boxed<'_, Vec<MemberStatus>> {
        Box::pin(self.cluster_map.members())
    }

    fn change_membership(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(self.changes.change(change))
    }

    fn transfer_leadership(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(self.changes.transfer_to(target))
    }

    fn init_cluster(&self, _id: Option<String>) -> Boxed<'_, Result<String, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::AlreadyMember)))
    }

    fn join_cluster(&self, _seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::AlreadyMember)))
    }

    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>> {
        Box::pin(self.changes.finalize())
    }

    fn shutdown(&self) -> Boxed<'_, ()> {
        Box::pin(self.leave())
    }
}

impl BackupService for Member {
    fn make_snapshot(&self) -> Boxed<'_, ()> {
        // openraft ignores a trigger while it builds another snapshot, so a task retries. The task exits with the node.
        crate::spawn(snapshot_all(
            self.replica.raft.clone(),
            self.snapshots.clone(),
            self.replica.progress.clone(),
        ));
        Box::pin(std::future::ready(()))
    }

    fn save(&self) -> Boxed<'_, bool> {
        Box::pin(snapshot_all(
            self.replica.raft.clone(),
            self.snapshots.clone(),
            self.replica.progress.clone(),
        ))
    }

    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>> {
        Box::pin(self.read_views.digest_at(index, self.replica.request_timeout()))
    }

    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>> {
        Box::pin(async {
            self.reads.barrier(Consistency::Linearizable, 0).await?;
            if self.responder.storage.watermark.is_storage_behind() {
                return Err(TakeError::Behind);
            }
            let applied = applied_index(&self.replica.progress.borrow());
            let snapshot = self.read_views.snapshot().await?;
            if snapshot.applied().position.index < applied {
                return Err(TakeError::Behind);
            }
            let mark = AppliedMetadata::of(&snapshot.applied().position)
                .map_err(StorageError::engine("take a snapshot"))?;
            self.backups
                .begin(snapshot, mark.origin(Bytes::copy_from_slice(self.replica.cluster_id.as_bytes())))
        })
    }

    fn backups(&self) -> &Backups {
        &self.backups
    }
}
