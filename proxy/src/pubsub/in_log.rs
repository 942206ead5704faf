//! Replicates this node's subscription counts, and orders direct messages after those published through the log.
//!
//! The counts are absolute, so after a failed write all of them are simply written again. The leader removes the counts
//! of a node that is down. A node that finds its own missing restores them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use adapter::command::subscribers::{NODES, Table};
use adapter::keyspace::SHARED_STATE;
use adapter::{CommandBuffer, Reply};
use bytes::Bytes;
use raft::handle::Lead;
use raft::{Consistency, Handle};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::subscriptions::{Kind, Subscriptions};
use crate::cluster::shared_state::PolledSet;

/// How often the replicated counts are checked for stale or missing nodes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest that Pub/Sub waits for the log. It is longer than an election.
const LOG_TIMEOUT: Duration = Duration::from_secs(3);

/// In the order of [`Kind`].
const TABLES: [(Kind, Table); 3] =
    [(Kind::Channel, Table::Channels), (Kind::Pattern, Table::Patterns), (Kind::Shard, Table::ShardChannels)];

/// Keeps this node's subscription counts in the log, and lets Pub/Sub wait for the log.
pub(crate) struct LogLink {
    handle: Handle,
    here: Arc<Subscriptions>,
    /// How many flushes were asked for, and how many of those have ended.
    requested: AtomicU64,
    ended: watch::Sender<u64>,
}

impl LogLink {
    pub(super) fn new(handle: Handle, here: Arc<Subscriptions>) -> Self {
        Self { handle, here, requested: AtomicU64::new(0), ended: watch::Sender::default() }
    }

    /// Waits until this node's subscribers have the messages of the log up to `index`.
    pub(crate) async fn delivered(&self, index: u64) {
        if index > 0 && self.here.has_subscribers() {
            self.handle.wait_applied(index, LOG_TIMEOUT).await;
        }
    }

    /// Waits until this node has applied what was committed: a new subscriber must not receive those messages.
    pub(crate) async fn caught_up(&self) {
        if self.handle.proxies().has_majority() {
            let _ = timeout(LOG_TIMEOUT, self.handle.read_barrier(Consistency::Linearizable, 0)).await;
        }
    }

    /// Waits until the present counts are in the log, or the attempt has failed.
    pub(crate) async fn flushed(&self) {
        let request = self.requested.fetch_add(1, Ordering::AcqRel) + 1;
        self.here.changed.notify_one();
        let _ = timeout(LOG_TIMEOUT, self.ended.subscribe().wait_for(|ended| *ended >= request)).await;
    }

    /// Keeps the replicated counts up to date. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The entry as of which the log has this process's counts, apart from the recorded changes.
        let mut synced = None;
        let mut nodes = PolledSet::new(NODES);
        loop {
            let is_check = tokio::select! {
                _ = checks.tick() => true,
                () = self.here.changed.notified() => false,
            };
            let requested = self.requested.load(Ordering::Acquire);
            synced = self.sync(&mut nodes, synced, is_check).await;
            self.ended.send_replace(requested);
        }
    }

    async fn sync(&self, nodes: &mut PolledSet, synced: Option<u64>, is_check: bool) -> Option<u64> {
        let (status, mut changes) = (self.handle.status(), self.here.take_changes());
        if !self.handle.proxies().has_majority() {
            return None;
        }
        let (node, listed) = (Bytes::from(status.id.to_string()), nodes.members(&self.handle).await?);
        let is_intact = synced.is_some_and(|index| status.applied < index || listed.contains(&node));
        let mut commands = CommandBuffer::default();
        if !is_intact {
            let names = |(kind, _)| self.here.names(kind, None).into_iter().map(move |name| (kind, name));
            changes = TABLES.into_iter().flat_map(names).collect();
            if !changes.is_empty() || listed.contains(&node) {
                remove_node(&mut commands, &node);
            }
            if !changes.is_empty() {
                commands.push_in(Some(SHARED_STATE), &[b"ZADD", NODES, b"0", &node]);
            }
        }
        let is_listed = is_intact || !changes.is_empty();
        for (kind, name) in changes {
            let key = TABLES[kind as usize].1.key(&node);
            match self.here.counts(kind, std::slice::from_ref(&name))[0] {
                0 => commands.push_in(Some(SHARED_STATE), &[b"ZREM", &key, &name]),
                count => commands
                    .push_in(Some(SHARED_STATE), &[b"ZADD", &key, count.to_string().as_bytes(), &name]),
            }
        }
        if is_check && !listed.is_empty() && self.handle.lead() == Lead::Here {
            let members = self.handle.health_view().members;
            let is_up = |id: &Bytes| {
                members.iter().any(|member| *id == member.id.to_string() && !member.state.is_down())
            };
            listed
                .iter()
                .filter(|id| **id != node && !is_up(id))
                .for_each(|id| remove_node(&mut commands, id));
        }
        if commands.is_empty() {
            return synced.filter(|_| is_intact);
        }
        let committed = self.handle.propose(commands).await.ok()?;
        (is_listed && !committed.replies.iter().any(Reply::is_error)).then_some(committed.index)
    }
}

fn remove_node(commands: &mut CommandBuffer, node: &[u8]) {
    commands.push_in(Some(SHARED_STATE), &[b"ZREM", NODES, node]);
    for (_, table) in TABLES {
        commands.push_in(Some(SHARED_STATE), &[b"DEL", &table.key(node)]);
    }
}
