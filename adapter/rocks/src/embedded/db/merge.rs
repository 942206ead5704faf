//! Merging the effects in memory with the rows beneath them, in key order.

use std::cmp::Ordering;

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
        let order = |left: &[u8], right: &[u8]| match direction {
            Direction::Forward => compare(left, right),
            Direction::Backward => compare(right, left),
        };
        loop {
            // Of equal keys, `min_by` returns the first: the newest.
            let heads = self.layers.iter().filter_map(|layer| layer.current);
            let above = heads.min_by(|one, other| order(one.0.bytes(), other.0.bytes()));
            let below = self.stored.as_ref().and_then(B::item);
            if below.is_none()
                && let Some(ended) = &self.stored
            {
                if ended.is_incomplete() {
                    return Err(Stop::Pending);
                }
                self.stored = None;
                continue;
            }
            let (first, key, value) = match (above, below) {
                (None, None) => return Ok(None),
                (None, Some((key, value))) => (Ordering::Greater, key, Some(value)),
                (Some((key, effect)), None) => (Ordering::Less, key.bytes(), effect.value.as_deref()),
                (Some((key, effect)), Some((other, value))) => match order(key.bytes(), other) {
                    Ordering::Greater => (Ordering::Greater, other, Some(value)),
                    first => (first, key.bytes(), effect.value.as_deref()),
                },
            };
            match value {
                Some(value) if visit(key, value)?.is_break() => return Ok(Some(KeyBuf::from(key))),
                Some(_) => self.visited += 1,
                None => self.skipped += 1,
            }
            if let Some(cursor) = self.stored.as_mut().filter(|_| first.is_ge()) {
                cursor.advance()?;
            }
            if let Some((passed, _)) = above.filter(|_| first.is_le()) {
                let is_at =
                    |layer: &&mut LayerCursor<'_>| layer.current.is_some_and(|(key, _)| key == passed);
                self.layers.iter_mut().filter(is_at).for_each(|layer| layer.advance(direction));
            }
        }
    }
}
