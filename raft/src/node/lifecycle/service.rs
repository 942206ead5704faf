//! Handles client requests, delegating to the member once it runs.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;

use adapter::snapshot::Digest;
use adapter::{Adapter, CommandBuffer};
use bytes::Bytes;
use conf::Consistency;

use super::NodeLifecycle;
use crate::apply::read_view::DigestError;
use crate::backup::{Backups, StartedBackup, TakeError};
use crate::committed::{Committed, LateReplies};
use crate::disk_space::Room;
use crate::error::{ProposeError, ReadError};
use crate::handle::{AdminService, BackupService, DataService, Lead, VoidTarget, Voided};
use crate::health::HealthView;
use crate::membership::change::{Change, ChangeError};
use crate::network::proxies::{Proxies, Unanswered};
use crate::report::status::{MemberStatus, NodeStatus};
use crate::task::boxed::Boxed;
use crate::types::NodeId;
use crate::version;

impl DataService for NodeLifecycle {
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>> {
        match self.member.get() {
            Some(member) => DataService::propose(&**member, commands),
            None => Box::pin(async {
                match self.soon().await {
                    Some(member) => DataService::propose(&**member, commands).await,
                    None => Err(self.absent()),
                }
            }),
        }
    }

    fn propose_tracked(
        &self,
        commands: CommandBuffer,
        late: LateReplies,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        Box::pin(async {
            match self.soon().await {
                Some(member) => member.propose_tracked(commands, late).await,
                None => Err(self.absent()),
            }
        })
    }

    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>> {
        match self.member.get() {
            Some(member) => member.read_barrier(consistency, seen),
            None => Box::pin(async move {
                match self.soon().await {
                    Some(member) => member.read_barrier(consistency, seen).await,
                    None => Err(self.absent_read()),
                }
            }),
        }
    }

    fn seen_upto(&self) -> u64 {
        self.member.get().map_or(0, |member| member.seen_upto())
    }

    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        match self.member.get() {
            Some(member) => member.wait_applied(index, timeout),
            None => Box::pin(std::future::ready(index == 0)),
        }
    }

    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize> {
        match self.member.get() {
            Some(member) => member.wait_replicated(index, wanted, timeout),
            None => Box::pin(std::future::ready(0)),
        }
    }

    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool> {
        match self.member.get() {
            Some(member) => member.wait_synced(index, timeout),
            None => Box::pin(std::future::ready(index == 0)),
        }
    }

    fn now_ms(&self) -> u64 {
        self.member.get().map_or_else(|| self.adapter.applied().now_ms, |member| member.now_ms())
    }

    fn adapter(&self) -> &dyn Adapter {
        self.member.get().map_or(&*self.adapter, |member| member.adapter())
    }

    fn room(&self) -> Room {
        self.member.get().map_or(Room::Enough, |member| member.room())
    }

    fn disk_headroom(&self) -> u64 {
        self.member.get().map_or(u64::MAX, |member| member.disk_headroom())
    }

    fn cluster_version(&self) -> u16 {
        self.member.get().map_or(version::FIRST, |member| DataService::cluster_version(&**member))
    }

    fn proxies(&self) -> &Proxies {
        &self.proxies
    }

    fn others(&self) -> Vec<NodeId> {
        self.member.get().map_or_else(Vec::new, |member| DataService::others(&**member))
    }

    fn ask(
        &self,
        member: NodeId,
        question: Bytes,
        timeout: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>> {
        match self.member.get() {
            Some(node) => DataService::ask(&**node, member, question, timeout),
            None => Box::pin(std::future::ready(Err(Unanswered::NotSent))),
        }
    }

    fn lead(&self) -> Lead {
        self.member.get().map_or(Lead::Unsure, |member| member.lead())
    }
}

impl AdminService for NodeLifecycle {
    fn roster(&self) -> Vec<MemberStatus> {
        self.member.get().map_or_else(Vec::new, |member| member.roster())
    }

    fn matched_index(&self, member: NodeId) -> Option<u64> {
        self.member.get()?.matched_index(member)
    }

    fn step_down(&self) -> Boxed<'_, ()> {
        match self.member.get() {
            Some(member) => member.step_down(),
            None => Box::pin(std::future::ready(())),
        }
    }

    fn rebuild_from(&self, source: NodeId) -> Boxed<'_, Result<(), ChangeError>> {
        match self.member.get() {
            Some(member) => member.rebuild_from(source),
            None => Box::pin(std::future::ready(Err(self.absent_change()))),
        }
    }

    fn void(&self, target: VoidTarget, force: bool) -> Boxed<'_, Result<Voided, ChangeError>> {
        Box::pin(async move { self.voiding().ok_or_else(|| self.absent_change())?.void(target, force).await })
    }

    fn health_view(&self) -> HealthView {
        match self.member.get() {
            Some(member) => member.health_view(),
            None => self.voiding().and_then(|voiding| voiding.health_view()).unwrap_or_default(),
        }
    }

    fn publish_metrics(&self) {
        if let Some(member) = self.member.get() {
            member.publish_metrics();
        }
    }

    fn status(&self) -> NodeStatus {
        self.member.get().map_or_else(|| self.unclustered_status(), |member| member.status())
    }

    fn members(&self) -> Boxed<'_, Vec<MemberStatus>> {
        match self.member.get() {
            Some(member) => member.members(),
            None => {
                let node = self.unclustered_status();
                let raft = node.raft.clone();
                let me = MemberStatus {
                    id: node.id,
                    voter: self.arriving.is_some(),
                    raft,
                    resp: node.resp.clone(),
                    connected_ms: 0,
                    node: Some(node),
                };
                let mut all = self.arriving.as_ref().map_or_else(Vec::new, |arriving| arriving.known.clone());
                all.push(me);
                all.sort_by_key(|member| member.id);
                Box::pin(async {
                    let Some(voiding) = self.voiding() else { return all };
                    voiding.member_statuses().await.unwrap_or(all)
                })
            }
        }
    }

    fn glance(&self) -> Boxed<'_, Vec<MemberStatus>> {
        match self.member.get() {
            Some(member) => member.glance(),
            None => self.members(),
        }
    }

    fn change_membership(&self, change: Change) -> Boxed<'_, Result<NodeId, ChangeError>> {
        match self.member.get() {
            Some(member) => member.change_membership(change),
            None => Box::pin(std::future::ready(Err(self.absent_change()))),
        }
    }

    fn transfer_leadership(&self, target: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>> {
        match self.member.get() {
            Some(member) => member.transfer_leadership(target),
            None => Box::pin(std::future::ready(Err(self.absent_change()))),
        }
    }

    fn init_cluster(&self, id: Option<String>) -> Boxed<'_, Result<String, ChangeError>> {
        Box::pin(self.init(id))
    }

    fn join_cluster(&self, seeds: Vec<String>) -> Boxed<'_, Result<(), ChangeError>> {
        Box::pin(async move { self.join(&seeds).await })
    }

    fn finalize_version(&self) -> Boxed<'_, Result<u16, ChangeError>> {
        match self.member.get() {
            Some(member) => AdminService::finalize_version(&**member),
            None => Box::pin(std::future::ready(Err(self.absent_change()))),
        }
    }

    fn shutdown(&self) -> Boxed<'_, ()> {
        Box::pin(async {
            self.closed.store(true, Ordering::Release);
            self.seeking.lock().unwrap_or_else(PoisonError::into_inner).take();
            self.closing.cancel();
            self.listener.close();
            if let Some(arriving) = &self.arriving {
                // Wait until the startup task has exited and closed its files.
                let _ = arriving.ended.clone().changed().await;
            }
            if let Some(member) = self.member.get() {
                return member.shutdown().await;
            }
            if let Err(error) = self.adapter.flush().await {
                tracing::error!(%error, "the storage could not be flushed");
            }
            self.adapter.close().await;
        })
    }
}

impl BackupService for NodeLifecycle {
    fn make_snapshot(&self) -> Boxed<'_, ()> {
        match self.member.get() {
            Some(member) => member.make_snapshot(),
            None => Box::pin(std::future::ready(())),
        }
    }

    fn save(&self) -> Boxed<'_, bool> {
        match self.member.get() {
            Some(member) => member.save(),
            None => Box::pin(std::future::ready(false)),
        }
    }

    fn digest_at(&self, index: u64) -> Boxed<'_, Result<Digest, DigestError>> {
        match self.member.get() {
            Some(member) => member.digest_at(index),
            None => Box::pin(async move {
                match self.soon().await {
                    Some(member) => member.digest_at(index).await,
                    None => Err(DigestError::Late { applied: 0, index }),
                }
            }),
        }
    }

    fn begin_backup(&self) -> Boxed<'_, Result<StartedBackup, TakeError>> {
        match self.member.get() {
            Some(member) => member.begin_backup(),
            None => Box::pin(async {
                match self.soon().await {
                    Some(member) => member.begin_backup().await,
                    None => Err(self.absent_read().into()),
                }
            }),
        }
    }

    fn backups(&self) -> &Backups {
        &self.backups
    }
}
