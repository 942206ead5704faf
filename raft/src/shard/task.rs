//! The work of a shard's leader. Nothing here affects safety: a deposed leader's steps are valid, or do nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::command::shard::{Limits, SourceStep, Step};
use adapter::shard::{Ownership, ShardId, Stage, State};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::pace::paced;
use super::remote::Remote;
use super::{Group, Mover, ShardError, local};
use crate::election::leadership::Route;
use crate::replica::Replica;
use crate::time::aligned_tick::beat;

/// How often a node looks for a move to drive.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// How often a leader exchanges maps with the other shards, unless its own entry has changed.
pub(super) const MAP_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a failure. It is short, because the slots may be unavailable meanwhile.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// A move that has made no progress for this long is cancelled, because writes to its slots may be waiting.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Never returns.
pub(crate) async fn run(replica: Arc<Replica>) {
    tokio::join!(drive_moves(&replica), exchange_maps(&replica));
}

/// The record, while this node leads a shard.
fn led(replica: &Replica) -> Option<Arc<Ownership>> {
    local::record(replica).filter(|_| replica.leadership.route() == Route::Here)
}

async fn drive_moves(replica: &Replica) {
    let limits = Limits::for_appends_of(replica.config.load().raft.max_append_bytes);
    let mut mover = Mover::new(replica, &replica.machine.read_views, limits);
    let (mut target, mut advanced, mut reported) = (None, Instant::now(), None);
    loop {
        let record = led(replica);
        let outcome = match record.as_deref().map(|record| (record, &record.state)) {
            Some((record, State::Sending(terms, _))) if replica.has_claimed(record) => {
                mover.advance(record, Remote::refresh(&mut target, replica, &record.map, terms.target)).await
            }
            Some((_, State::Purging(_))) => {
                paced(&replica.machine.read_views, 1, replica.step(Step::Purge)).await.map(drop)
            }
            _ => {
                target = None;
                beat(IDLE_INTERVAL).await;
                Ok(())
            }
        };
        let Err(error) = outcome else {
            (advanced, reported) = (Instant::now(), None);
            continue;
        };
        if advanced.elapsed() >= STALL_TIMEOUT {
            if reported.replace(error.clone()).is_none() {
                tracing::warn!(%error, "a move of slots makes no progress");
            }
            cancel(replica, &error).await;
        }
        sleep(if reported.is_some() { IDLE_INTERVAL } else { RETRY_PAUSE }).await;
    }
}

async fn cancel(replica: &Replica, cause: &ShardError) {
    let step = SourceStep::Cancel(format!("no progress: {cause}"));
    if let Some(record) = led(replica)
        && let State::Sending(terms, Stage::Copying(_) | Stage::Frozen(_)) = &record.state
        && let Err(error) = replica.step(Step::Source(terms.id, step)).await
    {
        tracing::debug!(%error, "a stalled move is not cancelled yet");
    }
}

async fn exchange_maps(replica: &Replica) {
    let (mut others, mut exchanged) = (BTreeMap::<ShardId, Option<Remote>>::new(), Instant::now());
    loop {
        let record = local::record(replica);
        beat(if record.is_some() { IDLE_INTERVAL } else { MAP_INTERVAL }).await;
        let is_due = exchanged.elapsed() >= MAP_INTERVAL;
        if is_due {
            exchanged = Instant::now();
            let members =
                || record.iter().flat_map(|record| record.others()).flat_map(|(_, shard)| &shard.members);
            replica.peers.retain_foreign(|address| members().any(|member| member.raft == address));
        }
        let Some(record) = led(replica).filter(|record| replica.has_claimed(record)) else {
            continue;
        };
        let (mut map, version) = (record.map.clone(), record.own().map_or(0, |own| own.version));
        if record.own() != Some(&local::describe(replica, version)) {
            // The entry is committed before it is told, so that a deposed leader tells nothing.
            map.shards.insert(record.id, local::describe(replica, version + 1));
            let Ok(learned) = local::learn(replica, &record, &map).await else { continue };
            map = learned;
        } else if !is_due {
            continue;
        }
        others = record.others().map(|(id, _)| (id, others.remove(&id).flatten())).collect();
        let exchanges = others.iter_mut().map(|(id, known)| {
            Remote::refresh(known, replica, &record.map, *id).exchange(map.clone(), MAP_INTERVAL)
        });
        for told in join_all(exchanges).await {
            match told {
                Ok(told) if told.founder == map.founder => map.merge(&told, record.id),
                Ok(_) => tracing::debug!("a shard belongs to another cluster"),
                Err(error) => tracing::debug!(%error, "a shard has not sent its map"),
            }
        }
        if let Err(error) = local::learn(replica, &record, &map).await {
            tracing::debug!(%error, "the map of the shards is not updated yet");
        }
    }
}
