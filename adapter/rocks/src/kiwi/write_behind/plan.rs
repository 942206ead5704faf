//! Turning a flush batch into requests.
//!
//! Requests state the result, not the change, so they are idempotent. Pushing to and trimming lists is the
//! exception; see [`lists`].

mod collections;
mod lists;
mod pipeline;
mod strings;

use std::sync::Arc;

use adapter_api::RESERVED;
use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use bytes::Bytes;
pub(crate) use lists::resolve_pending_op;

use super::rewrite_budget::RewriteBudget;
use super::send::Job;
use crate::embedded::db::names::is_prefixed;
use crate::embedded::db::schema::{Family, Record, meta_key};
use crate::embedded::keyspace::members::Row;
use crate::embedded::offload::dirty_log::{DirtyParts, DirtySet, SEGMENT_NAMES, moved_marker};
use crate::embedded::offload::evict::FlushedValue;
use crate::embedded::offload::flush_batch::{FlushBatch, KeyState, Visit};
use crate::embedded::offload::placement::Placement;
use crate::embedded::offload::remote::{Part, RemoteValue, ValueId};
use crate::embedded::offload::value_ref::{StoredValue, ValuePointer};
use crate::kiwi::client::{Request, RequestPacker};

/// Approximate size of a batch, bytes.
const BATCH_BYTES: usize = 8 << 20;

/// The value lengths that stay inline in the index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InlineLimits {
    /// Values up to this length stay inline.
    pub(crate) keep: usize,
    /// Fields and elements above this length stay inline, since Kiwi cannot return a part of them.
    pub(crate) reply: usize,
}

impl InlineLimits {
    /// Whether a field's value or an element of this length is evicted.
    const fn evicts(self, len: usize) -> bool {
        self.keep < len && len <= self.reply
    }
}

/// Fetches remote values, all of them or none.
pub(crate) type Fetch<'f> = dyn Fn(Vec<RemoteValue>) -> Result<Vec<(ValueId, Bytes)>, StorageError> + 'f;

/// The requests and bookkeeping of one flush.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) jobs: Vec<Job>,
    /// The bytes that Kiwi will write for the keys that it rewrites as a whole.
    rewritten: u64,
    /// The number of keys that wait for the rewrite budget.
    pub(crate) throttled: usize,
    /// The lists to write anew: they are spliced, or that is cheaper than extending their heads.
    pub(crate) renewals: Vec<Vec<u8>>,
    /// Placements that hold wherever the flush is interrupted. They are durable before anything is sent.
    pub(crate) pending_ops: Vec<(Vec<u8>, Option<Placement>)>,
    /// Placements after the flush.
    pub(crate) placements: Vec<(Vec<u8>, Option<Placement>)>,
    /// The values that are on Kiwi after the flush.
    pub(crate) flushed: Vec<FlushedValue>,
    /// The same values, for the cache.
    pub(crate) values: Vec<(RemoteValue, Bytes)>,
    /// Changes deferred to the next batch.
    pub(crate) remaining: DirtySet,
    bytes: usize,
    names: usize,
}

impl Plan {
    /// Approximately the bytes that Kiwi will write.
    pub(crate) fn cost(&self) -> u64 {
        self.bytes as u64 + self.rewritten
    }

    /// The average size of the planned changes.
    pub(crate) fn name_bytes(&self) -> usize {
        self.bytes / self.names.max(1)
    }

    /// Whether a key is unfinished although the batch had room.
    pub(crate) fn has_unfinished_key(&self) -> bool {
        !self.remaining.is_empty() && !self.is_full()
    }

    const fn is_full(&self) -> bool {
        self.bytes >= BATCH_BYTES || self.names >= SEGMENT_NAMES
    }
}

/// Builds the plan of a flush batch.
pub(crate) struct Planner<'c, 's> {
    batch: &'c FlushBatch<'s>,
    inline: InlineLimits,
    budget: &'c mut RewriteBudget,
    fetch: &'c Fetch<'c>,
    plan: Plan,
    sets: RequestPacker,
    deletes: RequestPacker,
}

impl<'c, 's> Planner<'c, 's> {
    pub(crate) fn new(
        batch: &'c FlushBatch<'s>,
        inline: InlineLimits,
        budget: &'c mut RewriteBudget,
        fetch: &'c Fetch<'c>,
    ) -> Self {
        Self {
            batch,
            inline,
            budget,
            fetch,
            plan: Plan::default(),
            sets: RequestPacker::new(&[b"MSET"]),
            deletes: RequestPacker::new(&[b"DEL"]),
        }
    }

    /// Whether the batch is large enough.
    pub(crate) const fn is_full(&self) -> bool {
        self.plan.is_full()
    }

    /// Defers a change to the next batch.
    pub(crate) fn defer(&mut self, key: &[u8], parts: DirtyParts) {
        self.plan.remaining.keys.entry(key.to_vec()).or_default().extend(parts);
    }

    /// Whether Kiwi may rewrite this many bytes of a key now. If not, the caller must defer the change.
    fn may_rewrite(&mut self, key: &[u8], bytes: u64) -> bool {
        let is_admitted = self.budget.admit(key, bytes);
        if is_admitted {
            self.plan.rewritten += bytes;
        } else {
            self.plan.throttled += 1;
        }
        is_admitted
    }

    /// Records that a key is about to be deleted or replaced. By the time an interrupted flush is repeated, the key may
    /// match its old placement again.
    fn invalidate(&mut self, key: &[u8]) {
        self.plan.pending_ops.push((key.to_vec(), Some(Placement::UNKNOWN)));
    }

    pub(crate) fn finish(mut self) -> Plan {
        for request in self.sets.finish().into_iter().chain(self.deletes.finish()) {
            self.plan.jobs.push(Job::ordered(vec![request]));
        }
        self.plan
    }

    /// Plans the requests for a changed key, given its current placement.
    pub(crate) fn add(
        &mut self,
        key: &[u8],
        placement: Option<Placement>,
        mut parts: DirtyParts,
    ) -> Result<(), StorageError> {
        // Reserved keys stay in the index.
        if key.starts_with(RESERVED) && !is_prefixed(key) {
            return Ok(());
        }
        self.plan.names += 1;
        let has_moved = parts.remove(&moved_marker());
        match self.batch.key_state(key)? {
            KeyState::Missing => {
                self.deletes.push(&[key]);
                if placement.is_some() {
                    self.invalidate(key);
                    self.plan.placements.push((key.to_vec(), None));
                }
                Ok(())
            }
            KeyState::Short(StoredValue::Remote) => Ok(()),
            KeyState::Short(StoredValue::Inline(value)) => {
                self.add_short(key, value, placement.is_some());
                Ok(())
            }
            KeyState::Spliced { len, bytes } => {
                parts.extend(has_moved.then(moved_marker));
                self.add_spliced_list(key, len, bytes, parts);
                Ok(())
            }
            KeyState::Content { kind, version, head, len, packed } => {
                let same = placement.filter(|placement| placement.version == version && !has_moved);
                let content = Content { key, kind, version, head, len, packed };
                if same.is_none() {
                    self.invalidate(key);
                }
                let (updates, first_job) = (same.is_some().then(|| Arc::from(key)), self.plan.jobs.len());
                match (kind, same) {
                    (_, Some(_)) if kind.has_records() => Ok(()),
                    (_, None) if kind.has_records() => {
                        self.keep_here(key, kind, version);
                        Ok(())
                    }
                    (Kind::List, placement) => self.add_list(&content, placement, parts),
                    (_, None) => self.add_content(&content, None),
                    (Kind::String, Some(Placement { upto: None, .. })) => self.add_pieces(&content, parts),
                    (_, Some(placement)) => self.add_parts(&content, &placement, parts),
                }?;
                self.plan.jobs[first_job..].iter_mut().for_each(|job| job.updates.clone_from(&updates));
                Ok(())
            }
        }
    }

    /// Types with records stay in the index, so this only deletes the key from Kiwi.
    fn keep_here(&mut self, key: &[u8], kind: Kind, version: u64) {
        self.deletes.push(&[key]);
        let placement = Placement { version, kind, head: 0, len: 0, upto: None, pending_op: None };
        self.plan.placements.push((key.to_vec(), Some(placement)));
    }

    fn add_short(&mut self, key: &[u8], value: Vec<u8>, replaces: bool) {
        if replaces {
            self.invalidate(key);
            // Kiwi's MSET does not replace other types.
            let requests = vec![Request::new(&[b"DEL", key]), Request::new(&[b"SET", key, &value])];
            self.plan.jobs.push(Job::ordered(requests));
            self.plan.placements.push((key.to_vec(), None));
        } else {
            self.sets.push(&[key, &value]);
        }
        self.plan.bytes += key.len() + value.len();
        self.mark_flushed(key, Part::String, Family::Meta, meta_key(key).into_vec(), value);
    }

    /// Records a value that will be on Kiwi after this flush.
    fn mark_flushed(&mut self, key: &[u8], part: Part, family: Family, place: Vec<u8>, value: Vec<u8>) {
        if value.len() <= self.inline.keep {
            return;
        }
        let pointer = ValuePointer::of(&value);
        let key = Bytes::copy_from_slice(key);
        self.plan.flushed.push(FlushedValue { key: key.clone(), family, place, pointer });
        self.plan.values.push(((ValueId { key, part }, pointer), value.into()));
    }
}

/// The content of a key.
struct Content<'a> {
    key: &'a [u8],
    kind: Kind,
    version: u64,
    head: u64,
    len: u64,
    /// Its rows in order, if it is packed and the store has none.
    packed: Option<Vec<Row>>,
}

impl Content<'_> {
    /// The column family that describes all of it.
    fn family(&self) -> Family {
        Record::values(self.kind).unwrap_or(Family::Members)
    }

    /// The value under a row key.
    fn row(&self, batch: &FlushBatch<'_>, place: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let Some(rows) = &self.packed else { return batch.stored(self.family(), place) };
        Ok(rows.binary_search_by(|(at, _)| at.as_slice().cmp(place)).ok().map(|at| rows[at].1.clone()))
    }

    /// Visits the rows after the row key `after`, in order.
    fn scan(
        &self,
        batch: &FlushBatch<'_>,
        after: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), StorageError> {
        let Some(rows) = &self.packed else { return batch.scan(self.family(), self.version, after, visit) };
        for (place, stored) in rows.iter().filter(|(place, _)| Some(place.as_slice()) > after) {
            if visit(place, stored)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::KeyspaceMut;

    use super::*;
    use crate::embedded::db::store::Store;
    use crate::embedded::tests::{around, commit, new_store, put_list};

    const LIMITS: InlineLimits = InlineLimits { keep: 8, reply: 100 };

    pub(super) fn plan(store: &Store, add: impl FnOnce(&mut Planner<'_, '_>)) -> Plan {
        let (batch, mut budget) =
            (store.take_flush_batch().unwrap(), RewriteBudget::new(std::time::Instant::now()));
        budget.is_unlimited = true;
        let mut planner = Planner::new(&batch, LIMITS, &mut budget, &|_| Ok(Vec::new()));
        add(&mut planner);
        planner.finish()
    }

    /// Plans flushes of the key `k` until nothing is deferred.
    pub(super) fn plans(store: &Store, mut placement: Option<Placement>, parts: DirtyParts) -> Vec<Plan> {
        let (mut plans, mut remaining) = (Vec::new(), Some(parts));
        while let Some(parts) = remaining {
            let mut next = plan(store, |planner| planner.add(b"k", placement.clone(), parts).unwrap());
            placement = next.placements.last().map_or(placement, |(_, after)| after.clone());
            remaining = next.remaining.keys.remove(&b"k"[..]);
            plans.push(next);
            assert!(plans.len() < 10, "the flush makes no progress");
        }
        plans
    }

    #[test]
    fn only_values_between_the_inline_limits_are_evicted() {
        let (_dir, store) = new_store();
        let is_evicted = || !plans(&store, None, DirtyParts::new())[0].flushed.is_empty();
        for (len, expected) in [LIMITS.keep, LIMITS.reply]
            .into_iter()
            .flat_map(around)
            .zip([false, false, true, true, true, false])
        {
            put_list(&store, 1, len);
            assert_eq!([is_evicted(), LIMITS.evicts(len)], [expected; 2], "{len}");
            commit(&store, |txn| txn.remove(b"k").and_then(|_| txn.hash_put(b"k", b"f", &vec![b'v'; len])));
            assert_eq!(is_evicted(), expected, "{len}");
        }
    }

    #[test]
    fn a_key_is_written_anew_after_any_interrupted_replacement() {
        let (_dir, store) = new_store();
        let first =
            |placement| plan(&store, |planner| planner.add(b"k", placement, DirtyParts::new()).unwrap());
        let invalidates =
            |placement| first(placement).pending_ops == [(b"k".to_vec(), Some(Placement::UNKNOWN))];
        put_list(&store, 3, 9);
        let placed = first(None).placements.remove(0).1.unwrap();
        assert_eq!(first(Some(Placement::UNKNOWN)).flushed.len(), 3);
        assert!(invalidates(None) && !invalidates(Some(placed.clone())));
        // All elements on Kiwi were popped, and later pushes can take their positions.
        assert!(invalidates(Some(Placement { head: placed.head + 3, ..placed.clone() })));
        commit(&store, |txn| txn.remove(b"k"));
        assert!(invalidates(Some(placed.clone())) && !invalidates(None));
        commit(&store, |txn| txn.put_string(b"k", b"v", None));
        assert!(invalidates(Some(placed)) && !invalidates(None));
    }

    #[test]
    fn a_plan_is_full_from_its_byte_or_name_limit() {
        let (_dir, store) = new_store();
        commit(&store, |txn| txn.put_string(b"k", b"v", None));
        for (bytes, names) in around(BATCH_BYTES)
            .map(|bytes| (bytes, 1))
            .into_iter()
            .chain(around(SEGMENT_NAMES).map(|names| (2, names)))
        {
            plan(&store, |planner| {
                (planner.plan.bytes, planner.plan.names) = (bytes - 2, names - 1);
                planner.add(b"k", None, DirtyParts::new()).unwrap();
                assert_eq!(planner.is_full(), bytes >= BATCH_BYTES || names >= SEGMENT_NAMES);
            });
        }
    }
}
