//! One flush: cut a batch, plan it, send it, advance the markers, confirm it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use adapter_api::error::StorageError;
use adapter_api::failpoint;
use bytes::Bytes;

use super::error::FlushError;
use super::pacing::FlushDelay;
use super::plan::{Plan, Planner, resolve_pending_op};
use super::rewrite_budget::RewriteBudget;
use super::worker::Worker;
use crate::embedded::db::names::place_point;
use crate::embedded::db::store::Store;
use crate::embedded::offload::dirty_log::DirtyParts;
use crate::embedded::offload::flush_batch::FlushBatch;
use crate::embedded::offload::placement::Placement;
use crate::embedded::offload::remote::{RemoteValue, ValueId};
use crate::embedded::offload::worker_state::{Refill, WorkerState};
use crate::kiwi::client::Request;
use crate::kiwi::connection_state::missing_value_message;
use crate::kiwi::lineage::Lineage;
use crate::kiwi::ownership;
use crate::kiwi::snapshot_gate::Scan;

/// Bytes per second that even a busy Kiwi writes. It may be silent for as long as a flush takes at this rate.
const SLOWEST_RATE: f64 = (16 << 20) as f64;

/// What a flush has left for later.
pub(super) struct Flushed {
    /// The number of keys that wait for the rewrite budget.
    pub(super) throttled: usize,
    /// The number of dirty names that were held back, if the flush had nothing to send.
    pub(super) held_names: Option<usize>,
    /// See [`Plan::renewals`].
    pub(super) renewals: Vec<Vec<u8>>,
    /// None if a refill or a large key is unfinished.
    pub(super) delay: Option<FlushDelay>,
}

/// State that is kept between flushes until the worker reconnects.
pub(super) struct Session {
    /// The number of Kiwi's instances.
    pub(super) instances: u16,
    pub(super) budget: RewriteBudget,
    /// The lineage that a flush has written last.
    pub(super) lineage: Option<Lineage>,
}

impl Worker {
    /// Flushes one batch.
    pub(super) fn flush(&self, store: &Arc<Store>, session: &mut Session) -> Result<Flushed, FlushError> {
        self.control.busy.store(true, Ordering::Release);
        let flushed = store.take_flush_batch().map_err(FlushError::from).and_then(|mut batch| {
            self.flush_batch(store, &mut batch, session).inspect_err(|_| store.return_batch(&mut batch))
        });
        self.control.busy.store(false, Ordering::Release);
        flushed
    }

    fn flush_batch(
        &self,
        store: &Store,
        batch: &mut FlushBatch<'_>,
        session: &mut Session,
    ) -> Result<Flushed, FlushError> {
        let (began, state) = (Instant::now(), &mut store.worker_state()?);
        // A scan that begins later points to nothing that this batch changes.
        let scans = self.control.gate.scans();
        let (cleared, keys) = (batch.dirty.cleared, batch.dirty.keys.len());
        if cleared || state.awaits_refill() {
            if !self.save_all(store, &scans)? {
                return Err(FlushError::Gated);
            }
            record_in_flight(store, state)?;
            if cleared {
                state.refill = None;
            }
            self.empty_kiwi(store, state, session.instances)?;
            session.lineage = None;
        }
        self.update_lineage(state, &mut session.lineage)?;
        failpoint::reached("flush-cut");
        session.budget.earn(Instant::now(), self.control.written_bytes.swap(0, Ordering::Relaxed));
        let plan = self.plan(batch, state, &scans, &mut session.budget)?;
        // Changes that are held back go to the end of the dirty log, so that they delay no others.
        let is_held = plan.jobs.is_empty() && !plan.remaining.is_empty();
        let held_names = is_held.then(|| plan.remaining.count());
        let (name_bytes, is_delayed) =
            (plan.name_bytes(), state.refill.is_none() && !plan.has_unfinished_key());
        if !is_held {
            record_in_flight(store, state)?;
            if !plan.pending_ops.is_empty() {
                store.set_placements(&plan.pending_ops)?;
                store.sync()?;
            }
            failpoint::reached("flush-planned");
            let _working =
                self.client.liveness().allow(Duration::from_secs_f64(plan.cost() as f64 / SLOWEST_RATE));
            self.send(plan.jobs)?;
            failpoint::reached("flush-sent");
            state.sequence += 1;
            state.extra.marked_instances = session.instances;
            if !self.runtime.block_on(ownership::advance(&self.client, state))? {
                return Err(self.record_loss(store, self.emptied_reason()));
            }
            failpoint::reached("flush-marked");
        }
        store.set_placements(&plan.placements)?;

        for ((id, pointer), value) in plan.values {
            self.fetcher.cache().put(id, pointer, value);
        }
        state.extra.has_all_values &= plan.flushed.is_empty();
        self.index.confirm(store, batch, &plan.flushed, plan.remaining, state)?;
        if !is_held {
            self.control.failures.clear();
        }
        tracing::debug!(
            flush = state.sequence,
            keys,
            ms = began.elapsed().as_millis(),
            "changes are flushed to Kiwi"
        );
        let delay = is_delayed.then(|| FlushDelay::after(began, Instant::now(), name_bytes));
        Ok(Flushed { throttled: plan.throttled, held_names, renewals: plan.renewals, delay })
    }

    /// Empties Kiwi and marks it as this node's.
    fn empty_kiwi(&self, store: &Store, state: &mut WorkerState, instances: u16) -> Result<(), FlushError> {
        // After a restart, the stored count tells where the trailing markers are.
        if std::mem::replace(&mut state.extra.marked_instances, instances) != instances {
            store.set_worker_state(&WorkerState { extra: state.extra.clone(), ..store.worker_state()? })?;
        }
        self.runtime.block_on(ownership::set_trailing(&self.client, state))?;
        // Kiwi removes its keys one by one.
        self.runtime.block_on(self.client.call_slow(Request::new(&[b"FLUSHALL"])))?;
        failpoint::reached("kiwi-emptied");
        self.control.refilled_keys.store(0, Ordering::Relaxed);
        store.clear_placements()?;
        if let Some(refill) = &mut state.refill {
            refill.emptied = true;
        }
        self.runtime.block_on(ownership::set(&self.client, state))?;
        store.set_worker_state(state)?;
        Ok(())
    }

    fn plan(
        &self,
        batch: &FlushBatch<'_>,
        state: &mut WorkerState,
        scans: &[Arc<Scan>],
        budget: &mut RewriteBudget,
    ) -> Result<Plan, FlushError> {
        let fetch = |needs| self.fetch_for_plan(needs);
        let mut planner = Planner::new(batch, self.inline, budget, &fetch);
        // In the order of the index, so that look-ups and evictions visit each block once.
        let mut dirty = Vec::from_iter(&batch.dirty.keys);
        dirty.sort_by_cached_key(|&(key, _)| (place_point(key), key));
        let held = self.save_keys(batch.store(), scans, dirty.iter().map(|(key, _)| &key[..]))?;
        for (key, parts) in dirty {
            if planner.is_full() || held.contains(&key[..]) {
                planner.defer(key, parts.clone());
            } else {
                planner.add(key, self.settled_placement(batch, key)?, parts.clone())?;
            }
        }
        if let Some(Refill { emptied: true, from }) = state.refill.clone() {
            let (keys, mut next) = batch.keys_page(&from)?;
            let held = self.save_keys(batch.store(), scans, keys.iter().map(|(_, key)| &key[..]))?;
            for (place, key) in &keys {
                if planner.is_full() || held.contains(&key[..]) {
                    next = Some(place.clone());
                    break;
                }
                self.control.refilled_keys.fetch_add(1, Ordering::Relaxed);
                if !batch.dirty.keys.contains_key(key) {
                    planner.add(key, self.settled_placement(batch, key)?, DirtyParts::new())?;
                }
            }
            state.refill = next.map(|from| Refill { emptied: true, from });
        }
        Ok(planner.finish())
    }

    /// The placement of a key. A pending list operation is resolved first, from the list's length on Kiwi.
    fn settled_placement(&self, batch: &FlushBatch<'_>, key: &[u8]) -> Result<Option<Placement>, FlushError> {
        let placement = match batch.store().placement(key)? {
            Some(placement) if placement.pending_op.is_some() => placement,
            settled => return Ok(settled),
        };
        let found = self.runtime.block_on(self.client.list_len(key))?;
        let settled: Option<Placement> = found.and_then(|found| resolve_pending_op(placement, found));
        let settled = settled.ok_or_else(|| FlushError::Conflicts([key.to_vec()].into()))?;
        batch.store().set_placements(&[(key.to_vec(), Some(settled.clone()))])?;
        Ok(Some(settled))
    }

    /// Fetches values that a plan sends again. The worker is Kiwi's only writer, so one that is not found is lost.
    fn fetch_for_plan(&self, needs: Vec<RemoteValue>) -> Result<Vec<(ValueId, Bytes)>, StorageError> {
        let found = self.runtime.block_on(self.fetcher.fetch_uncached(needs));
        let found = found.map_err(|error| StorageError::Away(error.to_string()))?;
        let require = |((id, _), value): (RemoteValue, Option<Bytes>)| match value {
            Some(value) => Ok((id, value)),
            None => {
                self.control.losses.note(&id);
                Err(StorageError::Lost(missing_value_message(&id.key)))
            }
        };
        found.into_iter().map(require).collect()
    }
}

/// Records durably that requests are about to be sent. The rest of `state` may be ahead of what is stored.
fn record_in_flight(store: &Store, state: &mut WorkerState) -> Result<(), StorageError> {
    if !std::mem::replace(&mut state.in_flight, true) {
        store.set_worker_state(&WorkerState { in_flight: true, ..store.worker_state()? })?;
    }
    Ok(())
}
