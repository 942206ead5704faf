//! The positions of a list's elements.
//!
//! A list starts as one span of consecutive positions. An edit in the middle of a long list splits a span instead of moving
//! elements, and the list is then *spliced*. Its record still has the first position and the length. The other bounds of the
//! spans are in one row, which therefore stays unchanged by most pushes and pops.
//!
//! Positions are divided into areas, and a new span gets an unused one. Within an area, spans ascend in the order of the
//! list. So the positions before the first element and after the last one are always free.

use std::iter::once;
use std::ops::Range;

use adapter_api::error::Outcome;
use adapter_api::keyspace::End;
use smallvec::SmallVec;

use crate::embedded::db::schema::{Family, MIDDLE, Record, spans_key};
use crate::embedded::error::damaged;
use crate::embedded::keyspace::reader::Reader;

/// The size of an area. A list that starts in its middle never leaves it.
const AREA: u64 = 1 << 52;

pub(crate) type Span = Range<u64>;

/// The spans of a list, in its order. None is empty, or begins where the previous one ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spans(SmallVec<Span, 1>);

/// Elements that get new positions.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Move {
    pub(super) from: Span,
    pub(super) to: u64,
}

pub(super) const fn len(span: &Span) -> u64 {
    span.end - span.start
}

const fn area(place: u64) -> u64 {
    place.wrapping_add(AREA / 2) / AREA
}

impl FromIterator<Span> for Spans {
    fn from_iter<I: IntoIterator<Item = Span>>(parts: I) -> Self {
        let mut spans = SmallVec::<Span, 1>::new();
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            match spans.last_mut() {
                Some(last) if last.end == part.start => last.end = part.end,
                _ => spans.push(part),
            }
        }
        Self(spans)
    }
}

impl Spans {
    /// The spans of a list that exists.
    pub(crate) fn read(source: &impl Reader, list: &Record, version: u64) -> Outcome<Self> {
        if !list.is_spliced {
            return Ok(Self(std::iter::once(list.head..list.head + list.len).collect()));
        }
        let spans = source.get(Family::Chunks, &spans_key(version), |row| Self::decode(list, row))?;
        spans.flatten().ok_or_else(|| damaged("the spans of a list"))
    }

    fn decode(list: &Record, row: &[u8]) -> Option<Self> {
        let (joints, []) = row.as_chunks::<16>() else { return None };
        let (mut spans, mut start, mut left) =
            (SmallVec::with_capacity(joints.len() + 1), list.head, list.len);
        for joint in joints.iter().map(|joint| u128::from_be_bytes(*joint)) {
            let span = start..(joint >> 64) as u64;
            left = left.checked_sub(span.end.checked_sub(start)?)?;
            spans.push(span);
            start = joint as u64;
        }
        spans.push(start..start.checked_add(left)?);
        Some(Self(spans))
    }

    /// The row of a spliced list: the end of each span but the last, with the start of the next.
    pub(super) fn encode(&self) -> Vec<u8> {
        self.joints().flatten().flat_map(u64::to_be_bytes).collect()
    }

    pub(super) fn joints(&self) -> impl Iterator<Item = [u64; 2]> {
        self.0.windows(2).map(|pair| [pair[0].end, pair[1].start])
    }

    pub(crate) fn all(&self) -> &[Span] {
        &self.0
    }

    /// The number of elements.
    pub(super) fn len(&self) -> u64 {
        self.0.iter().map(len).sum()
    }

    /// The span at one end.
    pub(super) fn outermost(&self, end: End) -> Span {
        if end == End::Head { self.0.first() } else { self.0.last() }.cloned().unwrap_or_default()
    }

    /// The positions of a range of indices.
    pub(super) fn slice(&self, indices: Range<u64>) -> impl Iterator<Item = Span> {
        self.0
            .iter()
            .scan(0, move |before, span| {
                let place = |index: u64| span.start + index.saturating_sub(*before).min(len(span));
                let part = place(indices.start)..place(indices.end);
                *before += len(span);
                Some(part)
            })
            .filter(|part| !part.is_empty())
    }

    pub(super) fn place(&self, index: u64) -> Option<u64> {
        self.slice(index..index.saturating_add(1)).next().map(|span| span.start)
    }

    pub(crate) fn index(&self, place: u64) -> Option<u64> {
        let at = self.0.iter().position(|span| span.contains(&place))?;
        Some(self.0[..at].iter().map(len).sum::<u64>() + place - self.0[at].start)
    }

    /// Adds a position before an index, in an area of its own.
    pub(super) fn with(&self, index: u64) -> Self {
        self.replaced(index..index, self.unused(1))
    }

    /// Leaves out the elements at ascending indices, which must exist.
    pub(super) fn without(&self, indices: &[u64]) -> Self {
        let (mut parts, mut indices, mut before) = (Vec::new(), indices.iter().peekable(), 0);
        for span in &self.0 {
            let mut start = span.start;
            while let Some(index) = indices.next_if(|index| **index < before + len(span)) {
                let place = span.start + (index - before);
                parts.extend(Some(start..place).filter(|part| !part.is_empty()));
                start = place + 1;
            }
            parts.push(start..span.end);
            before += len(span);
        }
        parts.into_iter().collect()
    }

    /// Moves the elements between an index and an end next to the others.
    pub(super) fn shifted(&self, index: u64, end: End) -> Self {
        let total = self.len();
        match end {
            End::Head => {
                let index = index.min(total.saturating_sub(1));
                let next = self.place(index).unwrap_or(MIDDLE);
                self.replaced(0..index, next - index..next)
            }
            End::Tail => {
                let index = index.max(1).min(total);
                let next = self.place(index.saturating_sub(1)).map_or(MIDDLE, |last| last + 1);
                self.replaced(index..total, next..next + (total - index))
            }
        }
    }

    /// Joins neighbors until at most `most` spans are left, each time by moving the fewest elements.
    pub(super) fn joined(&self, most: usize) -> Self {
        let mut spans = self.clone();
        while spans.0.len() > most {
            let (mut options, mut first) = (Vec::new(), 0);
            for pair in spans.0.windows(2) {
                let (left, right) = (&pair[0], &pair[1]);
                let (middle, end) = (first + len(left), first + len(left) + len(right));
                options.push((first..middle, Some(right.start - len(left))));
                options.push((middle..end, Some(left.end)));
                options.push((first..end, None));
                first = middle;
            }
            options.sort_by_key(|(indices, _)| len(indices));
            let joined = options.into_iter().find_map(|(indices, to)| spans.moved(indices, to));
            let Some(joined) = joined else { break };
            spans = joined;
        }
        spans
    }

    /// One step towards a single span, which moves up to `most` elements.
    pub(super) fn straightened(&self, most: u64) -> Self {
        let first = self.outermost(End::Head);
        let next = len(&first)..self.len().min(len(&first) + most);
        // Without room, the list starts anew in an unused area.
        let moved = self.moved(next, Some(first.end)).or_else(|| self.moved(0..len(&first).min(most), None));
        moved.unwrap_or_else(|| self.clone())
    }

    /// Gives elements the positions from `to` on, or else an unused area. Fails if other elements are there.
    fn moved(&self, indices: Range<u64>, to: Option<u64>) -> Option<Self> {
        let target = to.map_or_else(|| self.unused(len(&indices)), |to| to..to + len(&indices));
        let mut others = self.slice(0..indices.start).chain(self.slice(indices.end..u64::MAX));
        let is_free = others.all(|other| other.end <= target.start || target.end <= other.start);
        is_free.then(|| self.replaced(indices, target))
    }

    fn replaced(&self, indices: Range<u64>, span: Span) -> Self {
        self.slice(0..indices.start).chain(once(span)).chain(self.slice(indices.end..u64::MAX)).collect()
    }

    fn unused(&self, count: u64) -> Span {
        let mut start = MIDDLE;
        while self.0.iter().any(|span| area(span.start) == area(start)) {
            start += AREA;
        }
        start..start + count
    }

    /// What turns these spans into others with the same elements.
    pub(super) fn moves_to(&self, target: &Self) -> Vec<Move> {
        let (mut moves, mut targets, mut to) = (Vec::new(), target.0.iter().cloned(), 0..0);
        for mut from in self.0.iter().cloned() {
            while !from.is_empty() {
                if to.is_empty() {
                    let Some(next) = targets.next() else { return moves };
                    to = next;
                }
                let count = len(&from).min(len(&to));
                if from.start != to.start {
                    moves.push(Move { from: from.start..from.start + count, to: to.start });
                }
                (from.start, to.start) = (from.start + count, to.start + count);
            }
        }
        moves
    }

    /// The positions that other spans do not use.
    pub(super) fn vacated_by(&self, after: &Self) -> Vec<Span> {
        let (mut kept, mut vacated) = (after.0.clone(), Vec::new());
        kept.sort_unstable_by_key(|span| span.start);
        for span in &self.0 {
            let mut start = span.start;
            for kept in kept.iter().filter(|kept| span.start < kept.end && kept.start < span.end) {
                vacated.push(start..kept.start);
                start = kept.end;
            }
            vacated.push(start..span.end);
        }
        vacated.retain(|span| !span.is_empty());
        vacated
    }
}
