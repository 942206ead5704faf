//! The work of a shard's leader. Nothing here affects safety: a deposed leader's steps are valid, or do nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::command::shard::{Limits, SourceStep, Step};
use adapter::shard::{Ownership, ShardId, Stage, State};
use tokio::time::{Instant, sleep};

use super::remote::Remote;
use super::{Group, Mover, ShardError, local};
use crate::election::leadership::Route;
use crate::replica::Replica;
use crate::time::aligned_tick::beat;

/// How often a node looks for a move to drive.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// How often a leader asks the other shards for their maps.
const MAP_INTERVAL: Duration = Duration::from_secs(1);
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
    let mut mover = Mover::new(replica, &replica.machine.read_views, Limits::default());
    let (mut target, mut advanced, mut reported) = (None, Instant::now(), None);
    loop {
        let record = led(replica);
        let outcome = match record.as_deref().map(|record| (record, &record.state)) {
            Some((record, State::Sending(terms, _))) => {
                mover.advance(record, Remote::refresh(&mut target, replica, &record.map, terms.target)).await
            }
            Some((_, State::Purging(_))) => replica.step(Step::Purge).await.map(drop),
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
    let mut others: BTreeMap<ShardId, Option<Remote>> = BTreeMap::new();
    loop {
        beat(MAP_INTERVAL).await;
        let Some(record) = led(replica) else {
            others.clear();
            continue;
        };
        let mut map = record.map.clone();
        let version = record.own().map_or(0, |own| own.version);
        if record.own() != Some(&local::describe(replica, version)) {
            map.shards.insert(record.id, local::describe(replica, version + 1));
        }
        for id in record.map.shards.keys().filter(|id| **id != record.id) {
            match Remote::refresh(others.entry(*id).or_default(), replica, &record.map, *id).describe().await
            {
                Ok(other) if other.map.founder == map.founder => map.merge(&other.map, record.id),
                Ok(_) => tracing::debug!(shard = id, "a shard belongs to another cluster"),
                Err(error) => tracing::debug!(shard = id, %error, "a shard has not sent its map"),
            }
        }
        if map != record.map
            && let Err(error) = replica.step(Step::Learn(map)).await
        {
            tracing::debug!(%error, "the map of the shards is not updated yet");
        }
    }
}
