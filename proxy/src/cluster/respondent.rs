//! Handles requests from the proxies of other members and shards. The first byte of a request is its topic:
//!
//! | topic | about |
//! |---|---|
//! | 1 | Pub/Sub |
//! | 2 | blocked clients |
//! | 3 | Pub/Sub, after a log index |
//! | 4 | cluster-wide settings have changed at a log index |
//! | 5 | the address of the Sentinel listener |
//! | 6 | the status of scheduled backups |
//! | 7 | the keys in use, and whether there is room for writes |
//! | 8 | what the member knows about data to adopt |
//! | 9 | a client's command for a storage whose data is not adopted yet |
//! | 10 | a summary of the member's data |
//! | 11 | why the member refuses Redis replicas |
//! | 12 | how long to pause writes |
//! | 13 | Pub/Sub from another shard |
//! | 14 | the state of the shard |
//! | 15 | the users, functions and settings of another shard |
//! | 16 | an undelivered element whose key has moved here |
//! | 17 | the member's options |
//! | 18 | its slow log |
//!
//! An unknown topic or a malformed request gets an empty response.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use adapter::CommandBuffer;
use bytes::{Buf, Bytes};
use futures_util::future::join_all;
use raft::Handle;
use raft::boxed::Boxed;
use raft::proxies::ProxyHandler;
use raft::status::MemberStatus;
use raft::types::NodeId;
use serde::de::DeserializeOwned;

use super::adoption::{Adoption, relay};
use super::content;
use crate::blocked::Blocked;
use crate::config::cluster_settings::ClusterSettings;
use crate::eviction::Eviction;
use crate::pubsub::{LogLink, PeerSequences, Subscriptions};
use crate::sharding::common;
use crate::sharding::report::Report;

/// The subsystem that a request is addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Topic {
    /// [`crate::pubsub`]
    PubSub = 1,
    /// [`crate::blocked`]
    Blocked = 2,
    /// [`crate::pubsub`], once the messages of the log are delivered.
    PubSubAfter = 3,
    /// [`crate::config::cluster_settings`]
    Settings = 4,
    /// [`crate::local_commands::sentinel`]
    Sentinel = 5,
    /// [`crate::backup::status`]
    Backup = 6,
    /// [`crate::eviction`]
    Eviction = 7,
    /// [`super::adoption::report`]
    Adoption = 8,
    /// [`super::adoption::relay`]
    Relay = 9,
    /// [`super::content`]
    Content = 10,
    /// [`crate::replicas`]
    Replicas = 11,
    /// [`super::pause`]
    Pause = 12,
    /// [`crate::pubsub`], from the node with the given number.
    ShardPubSub = 13,
    /// [`crate::sharding::report`]
    Shard = 14,
    /// [`crate::sharding::common`]
    Common = 15,
    /// [`crate::blocked`]
    PutBack = 16,
    /// [`crate::config::comparison`]
    Options = 17,
    /// [`crate::stats::slow_log`]
    SlowLog = 18,
}

/// The JSON answers of those members that give one within a second.
pub(crate) async fn ask_each<T: DeserializeOwned>(
    handle: &Handle,
    members: Vec<NodeId>,
    topic: Topic,
) -> BTreeMap<NodeId, T> {
    let answers =
        join_all(members.iter().map(|id| handle.ask(*id, question(topic, &[]), Duration::from_secs(1))))
            .await;
    members
        .into_iter()
        .zip(answers)
        .filter_map(|(id, answer)| Some((id, serde_json::from_slice(&answer.ok()?).ok()?)))
        .collect()
}

/// The answers of the members that have answered a status request, with this node's own.
pub(crate) async fn ask_reachable<T: DeserializeOwned>(
    handle: &Handle,
    members: &[MemberStatus],
    topic: Topic,
    own: T,
) -> BTreeMap<NodeId, T> {
    let id = handle.status().id;
    let others = members.iter().filter(|member| member.id != id && member.node.is_some());
    let mut all = ask_each(handle, others.map(|member| member.id).collect(), topic).await;
    all.insert(id, own);
    all
}

/// Encodes a request.
pub(crate) fn question(topic: Topic, text: &[u8]) -> Bytes {
    [&[topic as u8], text].concat().into()
}

/// Encodes a request that is handled after the log is applied up to `index`.
pub(crate) fn question_after(topic: Topic, index: u64, text: &[u8]) -> Bytes {
    [&[topic as u8], &index.to_le_bytes()[..], text].concat().into()
}

/// Dispatches peer requests by topic. The Raft node owns it, so references that lead back to the node are weak.
#[derive(Clone)]
pub(crate) struct Responder {
    pub(crate) subscriptions: Arc<Subscriptions>,
    pub(crate) heard: Arc<PeerSequences>,
    pub(crate) blocked: Weak<Blocked>,
    pub(crate) in_log: Weak<LogLink>,
    pub(crate) settings: Weak<ClusterSettings>,
    pub(crate) eviction: Weak<Eviction>,
    pub(crate) handle: Weak<Handle>,
    pub(crate) config: conf::Live,
    pub(crate) adoption: Arc<Adoption>,
    pub(crate) replicas: Arc<crate::replicas::Replicas>,
    pub(crate) pause: Arc<crate::clients::pause::Pause>,
    pub(crate) sentinel_address: Bytes,
    pub(crate) slow_log: Arc<crate::stats::slow_log::SlowLog>,
    pub(crate) backups: Arc<crate::backup::status::Status>,
}

impl Responder {
    async fn answer(self, from: NodeId, mut question: Bytes) -> Option<Bytes> {
        use Topic::{
            Adoption, Backup, Blocked, Common, Content, Eviction, Options, Pause, PubSub, PubSubAfter,
            PutBack, Relay, Replicas, Sentinel, Settings, Shard, ShardPubSub, SlowLog,
        };
        let code = question.try_get_u8().ok()?;
        Some(
            match [
                PubSub,
                Blocked,
                PubSubAfter,
                Settings,
                Sentinel,
                Backup,
                Eviction,
                Adoption,
                Relay,
                Content,
                Replicas,
                Pause,
                ShardPubSub,
                Shard,
                Common,
                PutBack,
                Options,
                SlowLog,
            ]
            .into_iter()
            .find(|topic| *topic as u8 == code)?
            {
                PubSub => self.heard.answer(&self.subscriptions, from, &question),
                Blocked => self.blocked.upgrade()?.respond(from, &question).await,
                PubSubAfter => {
                    self.in_log.upgrade()?.delivered(question.try_get_u64_le().ok()?).await;
                    self.heard.answer(&self.subscriptions, from, &question)
                }
                Settings => {
                    self.settings.upgrade()?.refresh_after(question.try_get_u64_le().ok()?).await;
                    Bytes::new()
                }
                Replicas => serde_json::to_vec(&self.replicas.refusals.causes()).ok()?.into(),
                Pause => super::pause::respond(&self.pause, question)?,
                ShardPubSub => {
                    self.heard.answer(&self.subscriptions, question.try_get_u64_le().ok()?, &question)
                }
                Shard => {
                    serde_json::to_vec(&Report::of(&*self.handle.upgrade()?, &self.config).await).ok()?.into()
                }
                Common => common::respond(&*self.handle.upgrade()?, &question).await?,
                PutBack => self.blocked.upgrade()?.take_moved(&question)?,
                Options => serde_json::to_vec(&self.settings.upgrade()?.shown()).ok()?.into(),
                SlowLog => serde_json::to_vec(&self.slow_log.excerpt(self.handle.upgrade()?.status().id))
                    .ok()?
                    .into(),
                Sentinel => self.sentinel_address,
                Backup => self.backups.encode()?,
                Eviction => self.eviction.upgrade()?.respond(&question),
                Adoption => {
                    serde_json::to_vec(&self.adoption.report(&*self.handle.upgrade()?).await).ok()?.into()
                }
                Relay => {
                    postcard::to_vec(&relay::run_here(&*self.handle.upgrade()?, &question).await).ok()?.into()
                }
                Content => {
                    serde_json::to_vec(&content::Content::of(&*self.handle.upgrade()?).await).ok()?.into()
                }
            },
        )
    }
}

impl ProxyHandler for Responder {
    fn respond(&self, from: NodeId, question: Bytes) -> Boxed<'static, Bytes> {
        let answer = self.clone().answer(from, question);
        Box::pin(async { answer.await.unwrap_or_default() })
    }

    fn review(&self, commands: &mut CommandBuffer) {
        if let Some(blocked) = self.blocked.upgrade() {
            blocked.mark_handovers(commands);
        }
    }
}
