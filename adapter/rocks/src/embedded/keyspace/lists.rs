//! Writing lists. Elements lie in [spans](super::spans) of consecutive positions, so that both ends and every index are a
//! single look-up.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, End, Flow, Kind};
use adapter_api::usage::{FEW_EDITS, MAX_SHIFT_BYTES, shift_bytes};
use adapter_api::version::{WITH_BOUNDED_SHIFTS, WITH_SPLICED_LISTS};
use bytes::Bytes;

use crate::embedded::db::schema::{Family, Record, meta_key, place_key, place_range, spans_key};
use crate::embedded::error::damaged;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::spans::{Move, Spans, len};
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::offload::remote::Part;
use crate::embedded::offload::value_ref::NO_VALUE;

/// An edit shifts up to this many elements rather than splice the list.
pub(crate) const MAX_SHIFT: u64 = 256;
/// The most spans that an edit leaves. Their row is then short enough for the row cache.
pub(crate) const MAX_SPANS: usize = 128;
/// The limits of one step of [`Txn::straighten`], or of moving elements in a copy.
pub(crate) const STEP_ELEMENTS: u64 = 1024;
const STEP_BYTES: u64 = 1 << 20;

/// A list before a change.
struct List<'k> {
    key: &'k [u8],
    record: Record,
    version: u64,
    spans: Spans,
}

impl Txn<'_> {
    fn open_list<'k>(&mut self, key: &'k [u8]) -> Outcome<Option<List<'k>>> {
        let Some((record, version)) = self.existing(key)? else { return Ok(None) };
        Ok(Some(List { key, record, version, spans: Spans::read(&self.source, &record, version)? }))
    }

    pub(crate) fn push(&mut self, key: &[u8], end: End, element: &[u8]) -> Outcome<()> {
        let (old, record) = self.collection(key, Kind::List)?;
        let Some(version) = record.version else { return Ok(()) };
        let mut new = Record { len: record.len + 1, ..record };
        let place = match end {
            End::Head => {
                new.head -= 1;
                new.head
            }
            End::Tail => Spans::read(&self.source, &record, version)?.outermost(end).end,
        };
        new.count_bytes(None, Some(element.len() as u64));
        self.source.put_value(Family::Elements, place_key(version, place), element, true)?;
        self.save(key, old, Some(new), NO_VALUE)
    }

    pub(crate) fn pop(&mut self, key: &[u8], end: End) -> Outcome<Option<Bytes>> {
        let Some(list) = self.open_list(key)? else { return Ok(None) };
        let (List { record, version, .. }, span) = (&list, list.spans.outermost(end));
        self.source.before_pop(record, *version, &span, end)?;
        let place = if end == End::Head { span.start } else { span.end - 1 };
        let part = || Part::Element(*version, place);
        let element = self.value(key, Family::Elements, &place_key(*version, place), part)?;
        self.source.delete(Family::Elements, place_key(*version, place))?;
        let first = u64::from(end == End::Head);
        let mut new = if len(&span) == 1 {
            self.save_spans(&list, &list.spans.slice(first..first + record.len - 1).collect())?
        } else {
            Record { head: record.head + first, len: record.len - 1, ..*record }
        };
        new.count_bytes(element.as_ref().map(|element| element.len() as u64), None);
        self.save_or_drop(key, *record, new)?;
        Ok(element)
    }

    pub(crate) fn replace(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let Some(List { record, version, spans, .. }) = self.open_list(key)? else { return Ok(()) };
        debug_assert!(index < record.len, "the index must exist");
        let Some(place) = spans.place(index) else { return Ok(()) };
        let mut new = Record { bytes: record.bytes - record.average_bytes(1), ..record };
        new.count_bytes(None, Some(element.len() as u64));
        self.source.put_value(Family::Elements, place_key(version, place), element, false)?;
        self.save(key, Some(record), Some(new), NO_VALUE)
    }

    /// Inserts an element before an index.
    pub(crate) fn insert(&mut self, key: &[u8], index: u64, element: &[u8]) -> Outcome<()> {
        let Some(list) = self.open_list(key)?.filter(|list| index < list.record.len) else {
            return self.push(key, End::Tail, element);
        };
        let edited = list.spans.with(index);
        let shift = if index < list.record.len - index { (index + 1, End::Head) } else { (index, End::Tail) };
        let target = self.layout(&list, &edited, shift)?;
        let moves = edited.without(&[index]).moves_to(&target.without(&[index]));
        let mut new = self.edit_list(&list, 1, &moves, &target)?;
        new.count_bytes(None, Some(element.len() as u64));
        let (version, place) =
            new.version.zip(target.place(index)).ok_or_else(|| damaged("the spans of a list"))?;
        self.source.put_value(Family::Elements, place_key(version, place), element, false)?;
        self.save(key, Some(list.record), Some(new), NO_VALUE)
    }

    pub(crate) fn remove_elements(&mut self, key: &[u8], indices: &[u64]) -> Outcome<()> {
        debug_assert!(indices.is_sorted_by(|left, right| left < right), "the indices must ascend");
        let Some(list) = self.open_list(key)? else { return Ok(()) };
        let record = list.record;
        let indices = &indices[..indices.partition_point(|index| *index < record.len)];
        let (Some(&lowest), Some(&highest)) = (indices.first(), indices.last()) else { return Ok(()) };
        let (edited, count) = (list.spans.without(indices), indices.len() as u64);
        let is_near_tail = record.len - lowest <= highest + 1;
        let shift = if is_near_tail { (lowest, End::Tail) } else { (highest + 1 - count, End::Head) };
        let target = self.layout(&list, &edited, shift)?;
        let new = self.edit_list(&list, indices.len(), &edited.moves_to(&target), &target)?;
        self.save_or_drop(key, record, Record { bytes: record.bytes - record.average_bytes(count), ..new })
    }

    /// Keeps the elements `start..end`.
    pub(crate) fn trim(&mut self, key: &[u8], start: u64, end: u64) -> Outcome<()> {
        let Some(list) = self.open_list(key)? else { return Ok(()) };
        let new = self.rearrange(&list, &[], &list.spans.slice(start..end).collect())?;
        self.save_or_drop(key, list.record, Record { bytes: list.record.average_bytes(new.len), ..new })
    }

    /// Moves some elements of a spliced list, whose values must be inline, towards a single span. Commands see no change.
    /// Returns about how many more steps that takes.
    pub(crate) fn straighten(&mut self, key: &[u8]) -> Outcome<u64> {
        let Some(record @ Record { is_spliced: true, version: Some(version), .. }) =
            self.stored_record(key)?
        else {
            return Ok(0);
        };
        let list = List { key, record, version, spans: Spans::read(&self.source, &record, version)? };
        let most = (STEP_BYTES / record.average_bytes(1).max(1)).clamp(1, STEP_ELEMENTS);
        let target = list.spans.straightened(most);
        let new = self.rearrange(&list, &list.spans.moves_to(&target), &target)?;
        self.forget_last();
        self.source.put(Family::Meta, meta_key(key), new.encode(NO_VALUE))?;
        Ok(if new.is_spliced { new.len.div_ceil(most) } else { 0 })
    }

    /// Chooses the spans after an edit. Shifting the elements between an index and an end undoes all that it has split.
    fn layout(&self, list: &List<'_>, edited: &Spans, (index, end): (u64, End)) -> Outcome<Spans> {
        let shifted = if end == End::Head { index } else { edited.len() - index };
        let may_splice = self.source.cluster_version >= WITH_SPLICED_LISTS;
        let is_costly = shifted > MAX_SHIFT || list.record.average_bytes(shifted) > MAX_SHIFT_BYTES / 2;
        if may_splice && is_costly && edited.all().len() <= 2 * MAX_SPANS {
            let joined = edited.joined(MAX_SPANS);
            let moves = edited.moves_to(&joined);
            let moved: u64 = moves.iter().map(|moved| len(&moved.from)).sum();
            if moved < shifted && self.are_few_bytes(list.version, &moves)? {
                return Ok(joined);
            }
        }
        Ok(edited.shifted(index, end))
    }

    fn are_few_bytes(&self, version: u64, moves: &[Move]) -> Outcome<bool> {
        let mut bytes = 0;
        for Move { from, .. } in moves {
            let range = place_range(version, from);
            let flow = self.source.scan(Family::Elements, &range, Direction::Forward, &mut |_, stored| {
                bytes += shift_bytes(self.live_len(stored)?.unwrap_or(0));
                Ok(if bytes > MAX_SHIFT_BYTES { Flow::Break(()) } else { Flow::Continue(()) })
            })?;
            if flow.is_break() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Rearranges a list for an edit of `count` elements, within the memory that the edit is charged.
    fn edit_list(
        &mut self,
        list: &List<'_>,
        count: usize,
        moves: &[Move],
        target: &Spans,
    ) -> Outcome<Record> {
        let is_bounded = self.source.cluster_version >= WITH_BOUNDED_SHIFTS && count <= FEW_EDITS;
        if is_bounded && !self.source.is_cleared() && !self.are_few_bytes(list.version, moves)? {
            self.rearrange_copy(list, moves, target)
        } else {
            self.rearrange(list, moves, target)
        }
    }

    /// Like [`Self::rearrange`], but on a copy under a new version, whose rows can be spilled. The copy replaces the list.
    fn rearrange_copy(&mut self, list: &List<'_>, moves: &[Move], target: &Spans) -> Outcome<Record> {
        self.require_all(list.key, &list.record)?;
        let version = self.source.copy_rows(&list.record, list.version)?;
        for span in list.spans.vacated_by(target) {
            self.source.drop_places(Family::Elements, version, span.start, span.end)?;
        }
        for Move { from, to } in moves {
            let mut next = from.start;
            while next < from.end {
                let (mut page, mut bytes, rest) = (Vec::new(), 0, std::iter::once(next..from.end));
                self.scan_elements(list.key, list.version, rest, Direction::Forward, &mut |element| {
                    page.push(element.to_vec());
                    bytes += shift_bytes(element.len() as u64);
                    if bytes < STEP_BYTES { Flow::Continue(()) } else { Flow::Break(()) }
                })?;
                if page.is_empty() {
                    return Err(damaged("the elements of a list"));
                }
                for element in page {
                    let place = place_key(version, to + (next - from.start));
                    self.source.put_value(Family::Elements, place, &element, false)?;
                    next += 1;
                }
            }
        }
        self.source.drop_content(&list.record)?;
        let record = Record { version: Some(version), ..list.record };
        self.save_spans(&List { key: list.key, record, version, spans: list.spans.clone() }, target)
    }

    /// Moves elements, and deletes those outside the new spans. Returns the record with these spans.
    fn rearrange(&mut self, list: &List<'_>, moves: &[Move], target: &Spans) -> Outcome<Record> {
        // One move may end where another begins, so all are read first.
        let (mut elements, sources) = (Vec::new(), moves.iter().map(|moved| moved.from.clone()));
        self.scan_elements(list.key, list.version, sources, Direction::Forward, &mut |element| {
            elements.push(element.to_vec());
            Flow::Continue(())
        })?;
        for span in list.spans.vacated_by(target) {
            self.source.drop_places(Family::Elements, list.version, span.start, span.end)?;
        }
        let mut elements = elements.into_iter();
        for place in moves.iter().flat_map(|Move { from, to }| *to..to + len(from)) {
            let element = elements.next().ok_or_else(|| damaged("the elements of a list"))?;
            self.source.put_value(Family::Elements, place_key(list.version, place), &element, false)?;
        }
        self.save_spans(list, target)
    }

    /// Stores the spans, and returns the record that goes with them.
    fn save_spans(&mut self, list: &List<'_>, spans: &Spans) -> Outcome<Record> {
        let is_spliced = spans.all().len() > 1;
        if !spans.joints().eq(list.spans.joints()) {
            if is_spliced {
                self.source.put(Family::Chunks, spans_key(list.version), spans.encode())?;
            } else {
                self.source.delete(Family::Chunks, spans_key(list.version))?;
            }
        }
        Ok(Record { head: spans.outermost(End::Head).start, len: spans.len(), is_spliced, ..list.record })
    }
}
