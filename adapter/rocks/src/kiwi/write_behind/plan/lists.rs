//! Lists.
//!
//! Kiwi can only change a list at its ends, and such a request is not idempotent. So one flush either trims or
//! pushes, never both; the operation is recorded first ([`ListOp`]), and the list's length afterwards tells how
//! much of it was applied.

use std::ops::{ControlFlow, Range};

use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use bytes::Bytes;

use super::{Content, InlineLimits, Planner};
use crate::embedded::db::schema::{Family, place_key, split_place_key};
use crate::embedded::offload::dirty_log::DirtyParts;
use crate::embedded::offload::evict::{EVICTIONS_PER_BATCH, FlushedValue};
use crate::embedded::offload::flush_batch::{FlushBatch, KeyState};
use crate::embedded::offload::placement::{ListOp, Placement};
use crate::embedded::offload::remote::Part;
use crate::embedded::offload::value_ref::{StoredValue, ValuePointer};
use crate::kiwi::client::{Request, RequestPacker, SAFE_BYTES};
use crate::kiwi::write_behind::send::Job;

/// Elements pushed to a list, and elements replaced in it, per flush.
const MAX_ELEMENTS: u64 = 2000;
/// What Kiwi writes for each element of a list that it rewrites, besides the value, bytes.
const ELEMENT_COST: u64 = 256;
/// Kiwi rewrites a list for each `LPUSH`. If more are needed, the list is written anew instead, which keeps the total
/// work for a growing list linear.
const MAX_HEAD_REQUESTS: u64 = 3;
/// The elements from which the size of a list is estimated.
const SAMPLED_ELEMENTS: usize = 8;

impl Planner<'_, '_> {
    pub(super) fn add_list(
        &mut self,
        content: &Content<'_>,
        placement: Option<Placement>,
        mut parts: DirtyParts,
    ) -> Result<(), StorageError> {
        let (first, past_end) = (content.head, content.head + content.len);
        let overlaps = |placement: &Placement| {
            placement.head.max(first) < (placement.head + placement.len).min(past_end)
        };
        let Some(placement) = placement else { return self.begin_list(content) };
        if !overlaps(&placement) {
            self.invalidate(content.key);
            return self.begin_list(content);
        }
        let (placed_first, placed_end) = (placement.head, placement.head + placement.len);
        let (low, high) = (placed_first.max(first), placed_end.min(past_end));
        // Elements outside this range were removed, or will be pushed with their latest values.
        parts.retain(|(family, place)| {
            *family == Family::Elements
                && split_place_key(place).is_ok_and(|number| (low..high).contains(&number))
        });
        let kept = Placement { head: low, len: high - low, pending_op: None, ..placement.clone() };
        if (low, high) != (placed_first, placed_end) {
            let (start, end) = (low - placed_first, high - placed_first - 1);
            let pending_op = ListOp::Trim(low - placed_first, placed_end - high);
            let shifts = (start > 0).then(|| content.key.to_vec());
            self.plan.jobs.push(Job { shifts, ..Job::ordered(vec![trim(content.key, start, end)]) });
            self.plan
                .pending_ops
                .push((content.key.to_vec(), Some(Placement { pending_op: Some(pending_op), ..placement })));
            self.plan.placements.push((content.key.to_vec(), Some(kept)));
            self.defer(content.key, parts);
            return Ok(());
        }
        let mut from = placed_first;
        if first < placed_first {
            let average = self.average_len(content, first..placed_first)?;
            let requests =
                (placed_first - first).div_ceil((SAFE_BYTES as u64 / average.max(1)).clamp(1, MAX_ELEMENTS));
            let is_renewed = requests > MAX_HEAD_REQUESTS;
            if self.may_rewrite(content.key, kept.len * (ELEMENT_COST + average)) {
                if is_renewed {
                    self.plan.renewals.push(content.key.to_vec());
                } else {
                    from = first;
                }
            }
        }
        if (from, past_end) != (placed_first, placed_end) {
            return self.extend_list(content, &kept, from, parts);
        }
        if first < placed_first {
            self.defer(content.key, DirtyParts::new());
        }
        self.set_elements(content, &kept, parts)
    }

    /// Kiwi would rewrite a list for each edit in its middle, so it gets all of them with one renewal. Until then its copy
    /// stays as it is, and still has the evicted elements at their positions.
    pub(super) fn add_spliced_list(&mut self, key: &[u8], len: u64, bytes: u64, parts: DirtyParts) {
        if self.may_rewrite(key, len * ELEMENT_COST + bytes) {
            self.plan.renewals.push(key.to_vec());
        }
        self.defer(key, parts);
    }

    /// Plans the first flush of a list, replacing whatever Kiwi has under its key.
    fn begin_list(&mut self, content: &Content<'_>) -> Result<(), StorageError> {
        let mut pushes = RequestPacker::new(&[b"RPUSH", content.key]);
        let end = content.head + content.len.min(MAX_ELEMENTS);
        let pushed = self.push_elements(content, content.head..end, &mut pushes)?;
        let mut pipeline = vec![Request::new(&[b"DEL", content.key])];
        pipeline.extend(pushes.finish());
        self.plan.jobs.push(Job::ordered(pipeline));
        if pushed < content.len {
            self.defer(content.key, DirtyParts::new());
        }
        let placement = Placement {
            version: content.version,
            kind: Kind::List,
            head: content.head,
            len: pushed,
            upto: None,
            pending_op: None,
        };
        self.plan.placements.push((content.key.to_vec(), Some(placement)));
        Ok(())
    }

    /// Adds elements at the ends of a list, from the position `from` on.
    fn extend_list(
        &mut self,
        content: &Content<'_>,
        placement: &Placement,
        from: u64,
        parts: DirtyParts,
    ) -> Result<(), StorageError> {
        let (placed_first, placed_end) = (placement.head, placement.head + placement.len);
        let (first, past_end) = (content.head, content.head + content.len);
        let mut pipeline = Vec::new();
        // One request per end. With more, the length could not show which were applied.
        let mut heads = RequestPacker::new(&[b"LPUSH", content.key]);
        let from = from.max(placed_first.saturating_sub(MAX_ELEMENTS));
        let headed = self.push_elements(content, (from..placed_first).rev(), &mut heads)?;
        pipeline.extend(heads.finish().into_iter().take(1));
        let mut tails = RequestPacker::new(&[b"RPUSH", content.key]);
        let to = past_end.min(placed_end + MAX_ELEMENTS);
        let tailed = self.push_elements(content, placed_end..to, &mut tails)?;
        pipeline.extend(tails.finish().into_iter().take(1));
        let shifts = (headed > 0).then(|| content.key.to_vec());
        self.plan.jobs.push(Job { shifts, ..Job::ordered(pipeline) });
        let pending_op = Some(ListOp::Push(headed, tailed));
        self.plan
            .pending_ops
            .push((content.key.to_vec(), Some(Placement { pending_op, ..placement.clone() })));
        let after = Placement {
            head: placed_first - headed,
            len: placement.len + headed + tailed,
            ..placement.clone()
        };
        let is_done = after.head == first && after.len == content.len;
        self.plan.placements.push((content.key.to_vec(), Some(after)));
        if !is_done || !parts.is_empty() {
            self.defer(content.key, parts);
        }
        Ok(())
    }

    /// The average length of the first of these elements, which are not on Kiwi.
    fn average_len(&self, content: &Content<'_>, places: Range<u64>) -> Result<u64, StorageError> {
        let (mut count, mut bytes) = (0, 0);
        for number in places.take(SAMPLED_ELEMENTS) {
            count += 1;
            bytes += self.element(&place_key(content.version, number))?.len() as u64;
        }
        Ok(bytes / count.max(1))
    }

    /// Calls `evict` with batches of the evictable elements of a list that is entirely on Kiwi.
    pub(crate) fn placed_elements(
        batch: &FlushBatch<'_>,
        inline: InlineLimits,
        key: &[u8],
        evict: &mut dyn FnMut(&[FlushedValue]) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let KeyState::Content { version, .. } = batch.key_state(key)? else { return Ok(()) };
        let (key, family, mut values) = (Bytes::copy_from_slice(key), Family::Elements, Vec::new());
        batch.scan(family, version, None, &mut |place, stored| {
            if let StoredValue::Inline(value) = StoredValue::decode(stored)?
                && inline.evicts(value.len())
            {
                let pointer = ValuePointer::of(&value);
                values.push(FlushedValue { key: key.clone(), family, place: place.to_vec(), pointer });
            }
            if values.len() == EVICTIONS_PER_BATCH {
                evict(&std::mem::take(&mut values))?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        evict(&values)
    }

    /// Adds elements to a request while it has room. Returns how many were added.
    fn push_elements(
        &mut self,
        content: &Content<'_>,
        places: impl Iterator<Item = u64>,
        pushes: &mut RequestPacker,
    ) -> Result<u64, StorageError> {
        let mut pushed = 0;
        for number in places {
            let place = place_key(content.version, number).into_vec();
            let value = self.element(&place)?;
            if !pushes.fits(&[&value]) {
                break;
            }
            pushes.push(&[&value]);
            self.plan.bytes += value.len();
            self.mark_element_flushed(content, number, place, value);
            pushed += 1;
        }
        Ok(pushed)
    }

    fn mark_element_flushed(&mut self, content: &Content<'_>, number: u64, place: Vec<u8>, value: Vec<u8>) {
        if value.len() <= self.inline.reply {
            self.mark_flushed(
                content.key,
                Part::Element(content.version, number),
                Family::Elements,
                place,
                value,
            );
        }
    }

    fn element(&self, place: &[u8]) -> Result<Vec<u8>, StorageError> {
        let stored = self.batch.stored(Family::Elements, place)?;
        match stored.as_deref().map(StoredValue::decode).transpose()? {
            Some(StoredValue::Inline(value)) => Ok(value),
            _ => Err(StorageError::Corrupt("an element is missing from both Kiwi and the index".to_owned())),
        }
    }

    /// Dirty elements of a list whose ends are up to date.
    fn set_elements(
        &mut self,
        content: &Content<'_>,
        placement: &Placement,
        parts: DirtyParts,
    ) -> Result<(), StorageError> {
        let mut remaining = DirtyParts::new();
        let mut set = 0;
        for (family, place) in parts {
            let number = split_place_key(&place)?;
            let inside = number >= content.head && number - content.head < content.len;
            if family != Family::Elements || family.version_of(&place) != Some(content.version) || !inside {
                continue;
            }
            if set >= MAX_ELEMENTS {
                remaining.insert((family, place));
                continue;
            }
            let stored = self.batch.stored(Family::Elements, &place)?;
            let Some(StoredValue::Inline(value)) = stored.as_deref().map(StoredValue::decode).transpose()?
            else {
                continue;
            };
            let index = (number - placement.head).to_string();
            let request = Request::new(&[b"LSET", content.key, index.as_bytes(), &value]);
            self.plan.bytes += value.len();
            self.plan.jobs.push(Job::ordered(vec![request]));
            self.mark_element_flushed(content, number, place, value);
            set += 1;
        }
        if set > 0 {
            // `LSET` fails on a list that was shortened on Kiwi. The next flush then checks the length, and reports the loss.
            let checked = Placement { pending_op: Some(ListOp::Push(0, 0)), ..placement.clone() };
            self.plan.pending_ops.push((content.key.to_vec(), Some(checked)));
            self.plan.placements.push((content.key.to_vec(), Some(placement.clone())));
        }
        if !remaining.is_empty() {
            self.defer(content.key, remaining);
        }
        Ok(())
    }
}

fn trim(key: &[u8], start: u64, end: u64) -> Request {
    Request::new(&[b"LTRIM", key, start.to_string().as_bytes(), end.to_string().as_bytes()])
}

/// Resolves a pending operation with unknown outcome from the list's length on Kiwi. Returns `None` if the length
/// matches no outcome.
pub(crate) fn resolve_pending_op(placement: Placement, found: u64) -> Option<Placement> {
    let settled = Placement { pending_op: None, ..placement };
    let (head, len) = (settled.head, settled.len);
    let at = |head, len| Some(Placement { head, len, ..settled.clone() });
    match placement.pending_op {
        _ if found == len => Some(settled),
        Some(ListOp::Trim(heads, tails)) if found == len - heads - tails => at(head + heads, found),
        Some(ListOp::Push(heads, _)) if found == len + heads => at(head - heads, found),
        Some(ListOp::Push(heads, tails)) if found == len + heads + tails => at(head - heads, found),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{plan, plans};
    use super::*;
    use crate::embedded::db::schema::MIDDLE;
    use crate::embedded::tests::{around, new_store, put_list};
    use crate::kiwi::client::SAFE_ARGS;

    #[test]
    fn the_list_length_resolves_a_pending_operation() {
        let placement = |head, len, pending_op| Placement {
            version: 1,
            kind: Kind::List,
            head,
            len,
            upto: None,
            pending_op,
        };
        let settled = |head, len| Some(placement(head, len, None));
        let trim = placement(100, 10, Some(ListOp::Trim(2, 3)));
        assert_eq!(resolve_pending_op(trim.clone(), 10), settled(100, 10));
        assert_eq!(resolve_pending_op(trim.clone(), 5), settled(102, 5));
        assert_eq!(resolve_pending_op(trim, 7), None);
        let push = placement(100, 10, Some(ListOp::Push(2, 3)));
        assert_eq!(resolve_pending_op(push.clone(), 10), settled(100, 10));
        assert_eq!(resolve_pending_op(push.clone(), 12), settled(98, 12));
        assert_eq!(resolve_pending_op(push.clone(), 15), settled(98, 15));
        assert_eq!(resolve_pending_op(push, 11), None);
    }

    #[test]
    fn a_list_with_many_new_elements_at_its_head_is_written_anew() {
        let (_dir, store) = new_store();
        let renewals_and_jobs = |count: u64| {
            put_list(&store, count as usize + 1, 9);
            let version = store.content_of(b"k").unwrap().unwrap().0.version;
            let placement = Placement {
                version,
                kind: Kind::List,
                head: MIDDLE + count,
                len: 1,
                upto: None,
                pending_op: None,
            };
            let plan = plan(&store, |planner| planner.add(b"k", Some(placement), DirtyParts::new()).unwrap());
            assert!(!plan.remaining.is_empty());
            (plan.renewals.len(), plan.jobs.len())
        };
        assert_eq!(around(MAX_HEAD_REQUESTS * MAX_ELEMENTS).map(renewals_and_jobs), [(0, 1), (0, 1), (1, 0)]);
    }

    #[test]
    fn every_element_is_sent_once_around_the_request_and_flush_limits() {
        let (_dir, store) = new_store();
        // The command name and the key take two arguments, so the two limits differ.
        for count in [SAFE_ARGS as u64 - 2, MAX_ELEMENTS].into_iter().flat_map(around) {
            put_list(&store, count as usize + 1, 9);
            let version = store.content_of(b"k").unwrap().unwrap().0.version;
            let rows = |first: u64| {
                (first..first + count).map(|at| (Family::Elements, place_key(version, at).into_vec()))
            };
            // RPUSH, LPUSH and LSET.
            for (head, len, first) in
                [(MIDDLE, 1, MIDDLE + 1), (MIDDLE + count, 1, MIDDLE), (MIDDLE, count + 1, MIDDLE)]
            {
                let placement =
                    Placement { version, kind: Kind::List, head, len, upto: None, pending_op: None };
                let plans = plans(&store, Some(placement), rows(first).collect());
                let limit = if len == 1 { SAFE_ARGS as u64 - 2 } else { MAX_ELEMENTS };
                assert_eq!(plans.len() as u64, count.div_ceil(limit));
                let mut sent: Vec<_> = plans
                    .into_iter()
                    .flat_map(|plan| plan.flushed)
                    .map(|value| (value.family, value.place))
                    .collect();
                sent.sort();
                assert!(sent.into_iter().eq(rows(first)), "{count}");
            }
        }
    }
}
