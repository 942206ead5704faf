//! Taking over an adopted Kiwi in place: no key is removed, so it holds all of its data at every moment.
//!
//! At the switch, the index has what Kiwi has. The worker takes a snapshot of it, and clients go on while their changes
//! wait in the dirty log. It records the snapshot as placements, and removes the expiry times on Kiwi. A refill then
//! writes strings and hash values over themselves, and evicts them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use adapter_api::keyspace::Kind;
use adapter_api::{RESERVED, failpoint};
use adapter_commands::command::adoption;
use redis_protocol::resp2::types::BytesFrame;
use tokio::task::JoinSet;

use super::error::FlushError;
use super::plan::Planner;
use super::worker::Worker;
use crate::embedded::db::schema::version_start;
use crate::embedded::db::store::Store;
use crate::embedded::offload::flush_batch::{FlushBatch, KeyState};
use crate::embedded::offload::placement::Placement;
use crate::embedded::offload::worker_state::Refill;
use crate::kiwi::client::{Client, Request, RequestError};
use crate::kiwi::ownership;

impl Worker {
    /// A snapshot of the adopted data, unless clients may have changed the index by now: then Kiwi is emptied and
    /// refilled.
    pub(super) fn snapshot_adopted<'s>(
        &self,
        store: &'s Store,
    ) -> Result<Option<FlushBatch<'s>>, FlushError> {
        if !self.is_fully_loaded() {
            return Ok(None);
        }
        // A clear logged before the adoption must not be flushed, because it would empty Kiwi.
        if store.dirty_log().is_some_and(|log| log.queue().is_cleared()) {
            store.set_tracking(false)?;
            store.set_tracking(true)?;
        }
        let mut batch = store.take_flush_batch()?;
        store.return_batch(&mut batch);
        let batch = self.is_fully_loaded().then_some(batch);
        self.control.is_taking_over.store(true, Ordering::Release);
        Ok(batch)
    }

    pub(super) fn take_over(&self, batch: &FlushBatch<'_>) -> Result<(), FlushError> {
        let store = batch.store();
        store.clear_placements()?;
        let lists = self.place_keys(batch)?;
        failpoint::reached("adoption-placed");
        let mut state = store.worker_state()?;
        self.runtime.block_on(ownership::set(&self.client, &state))?;
        failpoint::reached("adoption-marked");
        state.refill = Some(Refill { emptied: true, from: Vec::new() });
        state.extra.has_all_values = false;
        store.set_worker_state(&state)?;
        self.runtime.block_on(ownership::clear_adopted(&self.client))?;
        self.evict_lists(store, batch, &lists)
    }

    /// Whether an adoption has loaded all data, and clients cannot use it yet.
    fn is_fully_loaded(&self) -> bool {
        matches!(self.runtime.block_on(adoption::read(&*self.index)), Ok(Some(state)) if state.complete)
    }

    /// Records the placements of all keys. Returns the keys of the lists.
    fn place_keys(&self, batch: &FlushBatch<'_>) -> Result<Vec<Vec<u8>>, FlushError> {
        let (mut lists, mut from) = (Vec::new(), Some(Vec::new()));
        while let Some(start) = from {
            let (keys, next) = batch.keys_page(&start)?;
            let mut placing = JoinSet::new();
            for (_, key) in keys.into_iter().filter(|(_, key)| !key.starts_with(RESERVED)) {
                let (state, expires) = (batch.key_state(&key)?, batch.has_deadline(&key)?);
                if let (Some(placement), KeyState::Content { len, .. }) = (placement_of(&state), state) {
                    placing.spawn_on(
                        place(Arc::clone(&self.client), key, placement, len, expires),
                        &self.runtime,
                    );
                }
            }
            let placed = self.runtime.block_on(placing.join_all()).into_iter().filter_map(Result::transpose);
            let placements: Vec<_> = placed.collect::<Result<_, _>>()?;
            batch.store().set_placements(&placements)?;
            let is_list = |placement: &Placement| placement.kind == Kind::List;
            lists.extend(
                placements.into_iter().filter(|(_, at)| at.as_ref().is_some_and(is_list)).map(|(key, _)| key),
            );
            from = next;
        }
        Ok(lists)
    }

    /// Evicts list elements, which cannot be written over themselves in batches. Must precede the first flush.
    fn evict_lists(
        &self,
        store: &Store,
        batch: &FlushBatch<'_>,
        lists: &[Vec<u8>],
    ) -> Result<(), FlushError> {
        for key in lists {
            Planner::placed_elements(batch, self.inline, key, &mut |values| self.index.evict(store, values))?;
        }
        Ok(())
    }
}

/// Removes a key's expiry time on Kiwi, and returns its placement unless it has expired there. A set or sorted set that
/// Kiwi has miscounted is written anew, because Kiwi would delete it too early.
async fn place(
    client: Arc<Client>,
    key: Vec<u8>,
    mut placement: Placement,
    len: u64,
    expires: bool,
) -> Result<Option<(Vec<u8>, Option<Placement>)>, RequestError> {
    if expires {
        let requests = vec![Request::new(&[b"PERSIST", &key]), Request::new(&[b"EXISTS", &key])];
        if client.call_all(requests).await?.pop() != Some(BytesFrame::Integer(1)) {
            return Ok(None);
        }
    }
    if matches!(placement.kind, Kind::Set | Kind::SortedSet) {
        let command = if placement.kind == Kind::Set { b"SCARD" } else { b"ZCARD" };
        match client.call(Request::new(&[command, &key])).await {
            Ok(count) if count == BytesFrame::Integer(len.cast_signed()) => {}
            Err(error) if !error.is_missing_key() && !error.is_wrong_type() => return Err(error),
            _ => placement = Placement::UNKNOWN,
        }
    }
    Ok(Some((key, Some(placement))))
}

/// The placement of an adopted key. Short strings have no placement: writing one also removes its expiry time.
fn placement_of(state: &KeyState) -> Option<Placement> {
    let KeyState::Content { kind, version, head, len, .. } = *state else { return None };
    let whole = Placement { version, kind, head: 0, len: 0, upto: None, pending_op: None };
    match kind {
        Kind::List => Some(Placement { head, len, ..whole }),
        Kind::Set | Kind::SortedSet => Some(whole),
        Kind::Hash | Kind::String => {
            Some(Placement { upto: Some(version_start(version).into_vec()), ..whole })
        }
        Kind::VectorSet => Some(Placement::UNKNOWN),
        Kind::Stream | Kind::Json | Kind::RedisBloom | Kind::ValkeyBloom => None,
    }
}
