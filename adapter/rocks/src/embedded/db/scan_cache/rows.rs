//! Sorted rows in one allocation.

use std::ops::Range;

use adapter_api::error::StorageError;
use adapter_api::keyspace::Direction;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::merge::Base;
use crate::embedded::db::row::compare;

/// The memory of a row beyond its key and value, bytes.
pub(super) const ROW_OVERHEAD: usize = size_of::<Place>();

/// Rows in key order.
pub(super) struct SortedRows {
    bytes: Vec<u8>,
    places: Vec<Place>,
}

/// RocksDB's keys and values are shorter than 4 GiB.
struct Place {
    start: usize,
    key_len: u32,
    value_len: u32,
}

impl SortedRows {
    /// `bytes` includes the [`ROW_OVERHEAD`].
    pub(super) fn with_capacity(rows: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes - rows * ROW_OVERHEAD), places: Vec::with_capacity(rows) }
    }

    /// Appends a row with a greater key.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) {
        let start = self.bytes.len();
        self.places.push(Place { start, key_len: key.len() as u32, value_len: value.len() as u32 });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
    }

    pub(super) fn cursor(&self, range: &KeyRange, direction: Direction) -> RowsCursor<'_> {
        let rank = |key: &[u8]| self.places.partition_point(|place| compare(self.row(place).0, key).is_lt());
        let left = rank(&range.lower)..range.upper.as_deref().map_or(self.places.len(), rank);
        let mut cursor = RowsCursor { rows: self, left, direction, current: None };
        cursor.step();
        cursor
    }

    fn row(&self, place: &Place) -> (&[u8], &[u8]) {
        let (key, rest) = self.bytes[place.start..].split_at(place.key_len as usize);
        (key, &rest[..place.value_len as usize])
    }
}

/// A position in a range of [`SortedRows`].
pub(super) struct RowsCursor<'a> {
    rows: &'a SortedRows,
    left: Range<usize>,
    direction: Direction,
    current: Option<(&'a [u8], &'a [u8])>,
}

impl RowsCursor<'_> {
    fn step(&mut self) {
        let index = match self.direction {
            Direction::Forward => self.left.next(),
            Direction::Backward => self.left.next_back(),
        };
        self.current = index.map(|index| self.rows.row(&self.rows.places[index]));
    }
}

impl Base for RowsCursor<'_> {
    fn item(&self) -> Option<(&[u8], &[u8])> {
        self.current
    }

    fn advance(&mut self) -> Result<(), StorageError> {
        self.step();
        Ok(())
    }

    fn is_incomplete(&self) -> bool {
        false
    }
}
