//! Merging the effects in memory with the rows beneath them, in key order.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::Direction;
use smallvec::SmallVec;

use crate::embedded::db::cursor::Cursor;
use crate::embedded::db::effects::{Effect, Effects, Rows};
use crate::embedded::db::row::{RowKey, compare};
use crate::embedded::db::scan::{Scan, Visitor};
use crate::embedded::db::schema::KeyBuf;

/// A position in the rows beneath the layers.
pub(super) trait Base {
    /// The current key and value; none at the end.
    fn item(&self) -> Option<(&[u8], &[u8])>;

    fn advance(&mut self) -> Result<(), StorageError>;

    /// Whether it has stopped before the end of its range.
    fn is_incomplete(&self) -> bool;
}

impl Base for Cursor<'_> {
    fn item(&self) -> Option<(&[u8], &[u8])> {
        Cursor::item(self)
    }

    fn advance(&mut self) -> Result<(), StorageError> {
        Cursor::advance(self)
    }

    fn is_incomplete(&self) -> bool {
        Cursor::is_incomplete(self)
    }
}

/// A position in one layer.
struct LayerCursor<'a> {
    rest: Rows<'a>,
    current: Option<(&'a RowKey, &'a Effect)>,
}

impl<'a> LayerCursor<'a> {
    fn new(rest: Rows<'a>, direction: Direction) -> Self {
        let mut cursor = Self { rest, current: None };
        cursor.advance(direction);
        cursor
    }

    fn advance(&mut self, direction: Direction) {
        self.current = match direction {
            Direction::Forward => self.rest.next(),
            Direction::Backward => self.rest.next_back(),
        };
    }
}

/// A merge of layers and a base, in which the newest effect on a key wins.
pub(super) struct Merge<'a, B> {
    layers: SmallVec<LayerCursor<'a>, 3>,
    /// None once it has ended.
    pub(super) stored: Option<B>,
    direction: Direction,
    pub(super) visited: u64,
    /// Deletes in the layers that were stepped over.
    pub(super) skipped: u64,
}

impl<'a, B: Base> Merge<'a, B> {
    /// `layers` come newest first. The range must not be inverted.
    pub(super) fn new(scan: &Scan<'_>, layers: impl Iterator<Item = &'a Effects>, stored: Option<B>) -> Self {
        let Scan { range, direction, .. } = *scan;
        let layers = layers.filter(|effects| !effects.is_empty());
        let layers = layers.map(|effects| LayerCursor::new(effects.range(range), direction)).collect();
        Self { layers, stored, direction, visited: 0, skipped: 0 }
    }

    /// Returns the key at which the visitor stopped, if it did.
    pub(super) fn run(&mut self, visit: &mut Visitor<'_>) -> Outcome<Option<KeyBuf>> {
        let direction = self.direction;
        loop {
            // Of equal keys, `min_by` returns the first: the newest.
            let heads = self.layers.iter().filter_map(|layer| layer.current);
            let above = heads.min_by(|one, other| order(direction, one.0.bytes(), other.0.bytes()));
            let is_hidden = match self.visit_stored(above.map(|(key, _)| key.bytes()), visit)? {
                ControlFlow::Break(key) => return Ok(Some(key)),
                ControlFlow::Continue(is_hidden) => is_hidden,
            };
            let Some((passed, effect)) = above else { return Ok(None) };
            let key = passed.bytes();
            match effect.value.as_deref() {
                Some(value) if visit(key, value)?.is_break() => return Ok(Some(KeyBuf::from(key))),
                Some(_) => self.visited += 1,
                None => self.skipped += 1,
            }
            if let Some(cursor) = self.stored.as_mut().filter(|_| is_hidden) {
                cursor.advance()?;
            }
            let is_at = |layer: &&mut LayerCursor<'_>| layer.current.is_some_and(|(key, _)| key == passed);
            self.layers.iter_mut().filter(is_at).for_each(|layer| layer.advance(direction));
        }
    }

    /// Visits the base up to a key. Returns the key at which the visitor stopped, or else whether the base is at that key.
    fn visit_stored(
        &mut self,
        end: Option<&[u8]>,
        visit: &mut Visitor<'_>,
    ) -> Outcome<ControlFlow<KeyBuf, bool>> {
        let Some(cursor) = &mut self.stored else { return Ok(ControlFlow::Continue(false)) };
        while let Some((key, value)) = cursor.item() {
            let place = end.map_or(Ordering::Less, |end| order(self.direction, key, end));
            if place.is_ge() {
                return Ok(ControlFlow::Continue(place.is_eq()));
            }
            if visit(key, value)?.is_break() {
                return Ok(ControlFlow::Break(KeyBuf::from(key)));
            }
            self.visited += 1;
            cursor.advance()?;
        }
        if cursor.is_incomplete() {
            return Err(Stop::Pending);
        }
        self.stored = None;
        Ok(ControlFlow::Continue(false))
    }
}

/// Compares keys in the order of a scan.
#[inline]
fn order(direction: Direction, left: &[u8], right: &[u8]) -> Ordering {
    match direction {
        Direction::Forward => compare(left, right),
        Direction::Backward => compare(right, left),
    }
}
