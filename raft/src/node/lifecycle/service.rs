//! Dispatches the requests of clients to the member's parts, and answers them itself until the member runs.

use std::future::ready;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use adapter::shard::{Ownership, ShardId};
use adapter::snapshot::Digest;
use adapter::{Adapter, CommandBuffer};
use bytes::Bytes;
use conf::Consistency;
use tokio::time::Instant;

use super::NodeLifecycle;
use crate::apply::read_view::DigestError;
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::committed::{Committed, LateReplies};
use crate::disk_space::Room;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::error::{ProposeError, ReadError};
use crate::handle::{AdminService, BackupService, DataService, Lead, VoidTarget, Voided};
use crate::health::HealthView;
use crate::membership::change::{Change, ChangeError};
use crate::network::path;
use crate::network::pool::CallError;
use crate::network::proxies::{Proxies, Unanswered};
use crate::node::member::saving::snapshot_all;
use crate::node::member::{Member, acknowledgements, metrics, report};
use crate::replica::Replica;
use crate::report::status::{MemberStatus, NodeStatus};
use crate::shard::{self, ShardChange, ShardError};
use crate::site::{SiteNode, SiteStatus, Takeover};
use crate::task::boxed::Boxed;
use crate::types::NodeId;
use crate::{repair, version};

impl NodeLifecycle {
    fn submit(
        &self,
        commands: CommandBuffer,
        late: Option<LateReplies>,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        match self.member.get() {
            Some(member) => member.propose(commands, late),
            None => Box::pin(async {
                self.soon().await.ok_or_else(|| self.absent())?.propose(commands, late).await
            }),
        }
    }

    fn replica(&self) -> Option<&Replica> {
        self.member.get().map(|member| &*member.replica)
    }

    /// The member, for a membership change.
    fn running(&self) -> Result<&Arc<Member>, ChangeError> {
        self.member.get().ok_or_else(|| self.absent_change())
    }
}

#[deny(clippy::missing_trait_methods)]
impl DataService for NodeLifecycle {
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.submit(commands, None)
    }

    fn propose_tracked(
        &self,
        commands: CommandBuffer,
        late: LateReplies,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.submit(commands, Some(late))
    }

    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>> {
        Box::pin(async move {
            let member = self.soon().await.ok_or_else(|| self.absent_read())?;
            if member.replica.elections.is_removed() && consistency != Consistency::Eventual {
                return Err(ReadError::NoCluster);
            }
            member.reads.barrier(consistency, seen).await
        })
    }

    fn seen_upto(&self) -> u64 {
        self.member.get().map_or(0, |member| member.reads.seen_upto())
    }

    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        let Some(member) = self.member.get() else { return Box::pin(ready(index == 0)) };
        Box::pin(member.reads.wait_applied(index, timeout))
    }

    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize> {
        let Some(replica) = self.replica() else { return Box::pin(ready(0)) };
        Box::pin(acknowledgements::acknowledged(replica, index, wanted, timeout))
    }

    fn replicas_per_commit(&self) -> usize {
        self.replica().map_or(0, acknowledgements::per_commit)
    }

    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        let Some(member) = self.member.get() else { return Box::pin(ready(index == 0)) };
        Box::pin(acknowledgements::synced(&member.replica, &member.reads, index, timeout))
    }

    fn now_ms(&self) -> u64 {
        self.replica().map_or_else(|| self.adapter.applied().now_ms, |replica| replica.clock.now_ms())
    }

    fn adapter(&self) -> &dyn Adapter {
        self.replica().map_or(&*self.adapter, |replica| &*replica.adapter)
    }

    fn room(&self) -> Room {
        self.replica().map_or(Room::Enough, |replica| replica.log.space().for_clients())
    }

    fn disk_headroom(&self) -> u64 {
        self.replica().map_or(u64::MAX, |replica| replica.log.space().quorum_headroom.get())
    }

    fn cluster_version(&self) -> u16 {
        self.replica().map_or(version::FIRST, Replica::cluster_version)
    }

    fn proxies(&self) -> &Proxies {
        &self.proxies
    }

    fn others(&self) -> Vec<NodeId> {
        self.replica().map_or_else(Vec::new, |replica| replica.leadership.others())
    }

    fn distant(&self) -> Vec<NodeId> {
        self.replica().map_or_else(Vec::new, |replica| replica.leadership.distant())
    }

    fn ask(
        &self,
        member: NodeId,
        question: Bytes,
        timeout: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>> {
        Box::pin(async move {
            let pool = self.replica().and_then(|replica| replica.leadership.peer(member));
            let pool = pool.ok_or(Unanswered::NotSent)?;
            let answer = pool.call(path::PROXY, question, Instant::now() + timeout).await;
            answer.map_err(|error| match error {
                CallError::NotSent { .. } => Unanswered::NotSent,
                _ => Unanswered::Unknown,
            })
        })
    }

    fn ask_shard(
        &self,
        shard: ShardId,
        member: NodeId,
        question: Bytes,
        timeout: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>> {
        Box::pin(async move {
            shard::remote::ask(self.replica().ok_or(Unanswered::NotSent)?, shard, member, question, timeout)
                .await
        })
    }

    fn has_claimed(&self, record: &Ownership) -> bool {
        // Until Raft has started, the node serves nothing anyway.
        self.replica().is_none_or(|replica| replica.has_claimed(record))
    }

    fn applies_own_entries(&self) -> bool {
        self.replica().is_some_and(|replica| {
            let leader = replica.applied().map(|applied| applied.leader_id);
            leader.is_some_and(|leader| {
                leader.node_id == replica.id && leader.term == replica.vote().leader_id.term
            })
        })
    }

    fn lead(&self) -> Lead {
        self.member.get().map_or(Lead::Unsure, |member| member.cluster_map.sure_lead())
    }
}

#[deny(clippy::missing_trait_methods)]
impl AdminService for NodeLifecycle {
    fn roster(&self) -> Vec<MemberStatus> {
        self.replica().map_or_else(Vec::new, report::known_members)
    }

    fn matched_index(&self, member: NodeId) -> Option<u64> {
        let metrics = self.replica()?.raft.metrics();
        metrics.borrow().replication.as_ref()?.get(&member)?.map(|matched| matched.index)
    }

    fn step_down(&self) -> Boxed<'_, ()> {
        let Some(member) = self.member.get() else { return Box::pin(ready(())) };
        Box::pin(member.resignation.resign())
    }

    fn rebuild_from(&self, source: NodeId) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(async move { repair::task::request(&self.running()?.replica, source).await })
    }

    fn void(&self, target: VoidTarget, force: bool) -> Boxed<'_, Result<Voided, ChangeError>> {
        Box::pin(async move { self.voiding().ok_or_else(|| self.absent_change())?.void(target, force).await })
    }

    fn retry_parked(&self) -> Result<(), ChangeError> {
        self.voiding().ok_or_else(|| self.absent_change())?.retry()
    }

    fn health_view(&self) -> HealthView {
        match self.replica() {
            Some(replica) => replica.health.view(),
            None => self.voiding().and_then(|voiding| voiding.health_view()).unwrap_or_default(),
        }
    }

    fn publish_metrics(&self) {
        if let Some(member) = self.member.get() {
            metrics::publish(&member.replica, member.leader_changes.count());
            member.sites.publish_metrics();
        }
    }

    fn status(&self) -> NodeStatus {
        self.replica().map_or_else(|| self.unclustered_status(), report::node_status)
    }

    fn members(&self) -> Boxed<'_, Vec<MemberStatus>> {
        if let Some(replica) = self.replica() {
            return Box::pin(report::ask_members(replica, STATUS_TIMEOUT));
        }
        let mut all = self.arriving.as_ref().map_or_else(Vec::new, |arriving| arriving.known.clone());
        all.push(MemberStatus::of(self.unclustered_status(), self.arriving.is_some()));
        all.sort_by_key(|member| member.id);
        Box::pin(async {
            let Some(voiding) = self.voiding() else { return all };
            voiding.member_statuses().await.unwrap_or(all)
        })
    }

    fn glance(&self) -> Boxed<'_, Vec<MemberStatus>> {
        let Some(member) = self.member.get() else { return self.members() };
        Box::pin(member.cluster_map.members())
    }

    fn change_membership(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(async move { self.running()?.changes.change(change).await })
    }

    fn transfer_leadership(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>> {
        Box::pin(async move { self.running()?.changes.transfer_to(target).await })
    }

    fn init_cluster(&self, id: Option<String>) -> Boxed<'_, Result<String, ChangeError>> {
        Box::pin(self.init(id))
    }

    fn join_cluster(&self, seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(async move { self.join(&seeds).await })
    }

    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>> {
        Box::pin(async { self.running()?.changes.finalize().await })
    }

    fn change_shard(&self, change: ShardChange) -> Boxed<'_, Result<(), ShardError>> {
        Box::pin(async {
            let member = self.running().map_err(|error| ShardError::Refused(error.to_string()))?;
            shard::admin::change(&member.replica, change).await
        })
    }

    fn sites(&self) -> Vec<SiteStatus> {
        self.member.get().map_or_else(Vec::new, |member| member.sites.status())
    }

    fn survey_sites(&self) -> Boxed<'_, Vec<SiteStatus>> {
        let Some(member) = self.member.get() else { return Box::pin(ready(Vec::new())) };
        Box::pin(async {
            member.sites.exchange().await;
            member.sites.status()
        })
    }

    fn take_over(&self, site: String, confirmed: Option<u64>) -> Boxed<'_, Result<Takeover, ChangeError>> {
        Box::pin(async move { self.running()?.sites.take_over(&site, confirmed).await })
    }

    fn rejoin_site(&self, site: String) -> Boxed<'_, Result<Vec<SiteNode>, ChangeError>> {
        Box::pin(async move { self.running()?.sites.rejoin(&site).await })
    }

    fn shutdown(&self) -> Boxed<'_, ()> {
        Box::pin(async {
            self.seeking.lock().unwrap_or_else(PoisonError::into_inner).take();
            self.closing.cancel();
            self.listener.close();
            if let Some(arriving) = &self.arriving {
                // Wait until the startup task has exited and closed its files.
                let _ = arriving.ended.clone().changed().await;
            }
            if let Some(member) = self.member.get() {
                return member.leave().await;
            }
            if let Err(error) = self.adapter.flush().await {
                tracing::error!(%error, "the storage could not be flushed");
            }
            self.adapter.close().await;
        })
    }
}

#[deny(clippy::missing_trait_methods)]
impl BackupService for NodeLifecycle {
    fn make_snapshot(&self) -> Boxed<'_, ()> {
        if let Some(member) = self.member.get() {
            // openraft ignores a trigger while it builds another snapshot, so a task retries. It exits with the node.
            crate::spawn(snapshot_all(Arc::clone(&member.replica)));
        }
        Box::pin(ready(()))
    }

    fn save(&self) -> Boxed<'_, bool> {
        let Some(member) = self.member.get() else { return Box::pin(ready(false)) };
        Box::pin(snapshot_all(Arc::clone(&member.replica)))
    }

    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>> {
        Box::pin(async move {
            let replica = &self.soon().await.ok_or(DigestError::Late { applied: 0, index })?.replica;
            replica.machine.read_views.digest_at(index, replica.request_timeout()).await
        })
    }

    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>> {
        Box::pin(async {
            let member = self.soon().await.ok_or_else(|| self.absent_read())?;
            member.reads.barrier(Consistency::Linearizable, 0).await?;
            if member.replica.machine.watermark.is_storage_behind() {
                return Err(TakeError::Behind);
            }
            let source = self.backups.source().ok_or(ReadError::NoLeader)?;
            let (snapshot, origin) = source.snapshot().await?;
            self.backups.begin(snapshot, origin)
        })
    }

    fn backups(&self) -> &Backups {
        &self.backups
    }
}
