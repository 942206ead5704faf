//! The proxy of a shard. The storage refuses what a shard must not run; see [`adapter::command::shard`].
//!
//! | Module | Contents |
//! |---|---|
//! | [`command`] | `RAFT.SHARD` |
//! | [`status`] | the slots and moves, for operators |
//! | [`check`] | finds the commands that a shard would refuse, before sharding is enabled |

pub(crate) mod check;
pub(crate) mod command;
pub(crate) mod status;

use std::sync::Arc;

use adapter::command::shard::{admit_channels, common_slot, names_with_slots};
use adapter::command::{attribution, resolve};
use adapter::error::Outcome;
use adapter::keyspace::MAX_DATABASES;
use adapter::shard::{Gate, Ownership};
use adapter::{CommandBuffer, DatabaseKey, Spec, Stop};

use crate::shared::Shared;

/// Sentinel clients would send the keys of all slots to one shard.
pub(crate) const NO_SENTINEL: Stop =
    Stop::text("ERR a sharded cluster has no Sentinel; use a Redis Cluster client");

/// The record that this node has applied, if the cluster is a shard.
pub(crate) fn ownership(shared: &Shared) -> Option<Arc<Ownership>> {
    shared.handle.adapter().ownership().filter(|record| record.is_enabled)
}

/// Fails if a Pub/Sub command names shard channels of several slots, or of another shard.
pub(crate) fn check_channels(shared: &Shared, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    ownership(shared).map_or(Ok(()), |record| admit_channels(&Gate::new(record, 0, false), spec, args))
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
