//! The proxy of a shard. The storage refuses what a shard must not run; see [`adapter::command::shard`].
//!
//! | Module | Contents |
//! |---|---|
//! | [`command`] | `RAFT.SHARD` |
//! | [`status`] | the slots and moves, for operators |
//! | [`report`] | what the shards tell each other about their health and size |
//! | [`moves`] | checks and begins a move |
//! | [`common`] | the users, functions and settings, which all shards should share |
//! | [`watch`] | holds commands during a move, and wakes the clients afterwards |
//! | [`check`] | finds the commands that a shard would refuse, before sharding is enabled |

pub(crate) mod check;
pub(crate) mod command;
pub(crate) mod common;
pub(crate) mod moves;
pub(crate) mod report;
pub(crate) mod status;
pub(crate) mod watch;

use std::sync::Arc;
use std::time::Duration;

use adapter::command::shard::{common_slot, names_with_slots};
use adapter::command::{attribution, resolve};
use adapter::error::Outcome;
use adapter::keyspace::MAX_DATABASES;
use adapter::shard::{Ownership, ShardId, State};
use adapter::{CommandBuffer, DatabaseKey, Stop};
use bytes::Bytes;
use raft::Handle;
use raft::proxies::Unanswered;

use crate::shared::Shared;

/// How long another shard may take to commit what it is asked for.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Sentinel clients would send the keys of all slots to one shard.
pub(crate) const NO_SENTINEL: Stop =
    Stop::text("ERR a sharded cluster has no Sentinel; use a Redis Cluster client");

/// The record that this node has applied, if the cluster is a shard.
pub(crate) fn ownership(shared: &Shared) -> Option<Arc<Ownership>> {
    shared.handle.adapter().ownership().filter(|record| record.is_enabled)
}

/// Sends a request to one member of another shard. It tries the next only if the request has not arrived.
pub(crate) async fn ask_once(handle: &Handle, shard: ShardId, question: Bytes) -> Result<Bytes, Unanswered> {
    let record = handle.adapter().ownership();
    let members =
        record.as_ref().and_then(|record| record.map.shards.get(&shard)).map(|shard| &shard.members);
    for member in members.into_iter().flatten() {
        match handle.ask_shard(shard, member.id, question.clone(), REQUEST_TIMEOUT).await {
            Err(Unanswered::NotSent) => {}
            answer => return answer,
        }
    }
    Err(Unanswered::NotSent)
}

/// Sets the metrics, if the cluster is a shard.
pub(crate) fn publish_metrics(shared: &Shared) {
    let Some(record) = shared.handle.adapter().ownership() else { return };
    let moving = match &record.state {
        State::Sending(terms, _) | State::Receiving(terms, _) => terms.slots.iter().count(),
        State::Idle | State::Purging(_) => 0,
    };
    metrics::gauge!("raft_proxy_shards")
        .set(if record.is_enabled { record.map.shards.len() } else { 0 } as f64);
    metrics::gauge!("raft_proxy_shard_slots").set(record.slots().iter().count() as f64);
    metrics::gauge!("raft_proxy_shard_moving_slots").set(moving as f64);
    metrics::gauge!("raft_proxy_shard_hidden_keys").set(status::hidden_keys(&record) as f64);
}

/// Fails if a transaction names or watches keys of several slots.
pub(crate) fn check_transaction<'k>(
    commands: &'k CommandBuffer,
    watched: impl Iterator<Item = &'k DatabaseKey>,
) -> Outcome<()> {
    let mut keys: Vec<&[u8]> =
        watched.filter(|it| it.database < MAX_DATABASES).map(|it| &it.key[..]).collect();
    let (mut commands, mut args) = (commands.commands(), Vec::new());
    while commands.next_into(&mut args)? {
        let args = attribution::called(&args);
        keys.extend(names_with_slots(resolve(args)?, args));
    }
    common_slot(keys).map(drop)
}
