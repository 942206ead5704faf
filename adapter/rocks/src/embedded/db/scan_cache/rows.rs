//! Sorted rows in contiguous pages. A write changes one page in place, or a clone of it if a reader is using it.

use std::ops::Range;
use std::sync::Arc;

use adapter_api::error::StorageError;
use adapter_api::keyspace::Direction;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::merge::Base;
use crate::embedded::db::row::compare;

/// The memory of a row beyond its key and value, bytes.
pub(super) const ROW_OVERHEAD: usize = size_of::<Place>();
/// The memory of a page beyond its rows, bytes.
pub(super) const PAGE_OVERHEAD: usize = 96;
/// The most memory of a page's rows, unless it has only one, bytes.
const PAGE: usize = 16 << 10;

/// A key and its value.
type Row<'a> = (&'a [u8], &'a [u8]);

/// Rows in key order.
#[derive(Clone, Default)]
pub(super) struct SortedRows {
    /// None is empty.
    pages: Vec<Arc<Page>>,
    /// The sum of their sizes.
    bytes: usize,
}

/// Collects rows with ascending keys.
#[derive(Default)]
pub(super) struct Builder {
    rows: SortedRows,
    last: Page,
}

#[derive(Clone, Default)]
struct Page {
    /// The keys and values in order, without gaps.
    bytes: Vec<u8>,
    places: Vec<Place>,
}

/// A page with two rows of the largest size is shorter than 4 GiB.
#[derive(Clone, Copy)]
struct Place {
    start: u32,
    key_len: u32,
    value_len: u32,
}

impl Place {
    fn of(start: usize, (key, value): Row<'_>) -> Self {
        Self { start: start as u32, key_len: key.len() as u32, value_len: value.len() as u32 }
    }

    #[inline]
    fn row(self, bytes: &[u8]) -> Row<'_> {
        let (key, rest) = bytes[self.start as usize..].split_at(self.key_len as usize);
        (key, &rest[..self.value_len as usize])
    }
}

impl Page {
    fn size(&self) -> usize {
        self.bytes.len() + self.places.len() * ROW_OVERHEAD
    }

    fn key(&self, index: usize) -> Option<&[u8]> {
        self.places.get(index).map(|place| place.row(&self.bytes).0)
    }

    /// The number of rows before a key.
    fn rank(&self, key: &[u8]) -> usize {
        self.places.partition_point(|place| compare(place.row(&self.bytes).0, key).is_lt())
    }

    fn start(&self, index: usize) -> usize {
        self.places.get(index).map_or(self.bytes.len(), |place| place.start as usize)
    }

    /// Replaces some rows with at most one, and keeps no spare capacity.
    fn splice(&mut self, rows: Range<usize>, row: Option<Row<'_>>) {
        let (start, end, old_len) = (self.start(rows.start), self.start(rows.end), self.bytes.len());
        let (key, value) = row.unwrap_or_default();
        let new_end = start + key.len() + value.len();
        if new_end != end {
            let len = old_len - end + new_end;
            self.bytes.reserve_exact(len.saturating_sub(old_len));
            self.bytes.resize(len.max(old_len), 0);
            self.bytes.copy_within(end..old_len, new_end);
            self.bytes.truncate(len);
            for place in &mut self.places[rows.end..] {
                place.start = place.start - end as u32 + new_end as u32;
            }
        }
        self.bytes[start..start + key.len()].copy_from_slice(key);
        self.bytes[start + key.len()..new_end].copy_from_slice(value);
        self.places.reserve_exact(usize::from(row.is_some() && rows.is_empty()));
        self.places.splice(rows, row.map(|row| Place::of(start, row)));
        self.shrink();
    }

    /// Removes and returns the second half of the rows.
    fn split(&mut self) -> Self {
        let half = self.places.len() / 2;
        let start = self.start(half);
        let mut places = self.places.split_off(half);
        places.iter_mut().for_each(|place| place.start -= start as u32);
        let bytes = self.bytes.split_off(start);
        self.shrink();
        Self { bytes, places }
    }

    fn shrink(&mut self) {
        self.bytes.shrink_to_fit();
        self.places.shrink_to_fit();
    }
}

impl Builder {
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) {
        if self.last.size() + ROW_OVERHEAD + key.len() + value.len() > PAGE {
            self.end_page();
        }
        self.last.places.push(Place::of(self.last.bytes.len(), (key, value)));
        self.last.bytes.extend_from_slice(key);
        self.last.bytes.extend_from_slice(value);
    }

    pub(super) fn finish(mut self) -> SortedRows {
        self.end_page();
        self.rows
    }

    fn end_page(&mut self) {
        if !self.last.places.is_empty() {
            self.rows.bytes += self.last.size();
            // A clone has no spare capacity.
            self.rows.pages.push(Arc::new(self.last.clone()));
            self.last.bytes.clear();
            self.last.places.clear();
        }
    }
}

impl SortedRows {
    /// The memory in use, bytes.
    pub(super) fn size(&self) -> usize {
        self.bytes + self.pages.len() * PAGE_OVERHEAD
    }

    /// Writes or deletes a row.
    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        let (mut number, mut index) = self.seek(key);
        let page = self.pages.get(number);
        let exists = page.and_then(|page| page.key(index)) == Some(key);
        if !exists && value.is_none() {
            return;
        }
        // A new row goes beside a large one, which is then not copied.
        if !exists && page.is_none_or(|page| page.size() > PAGE) {
            (number, index) = (number + index, 0);
            self.pages.insert(number, Arc::default());
        }
        self.splice(number, index..index + usize::from(exists), value.map(|value| (key, value)));
    }

    /// Deletes the rows in `from..to`.
    pub(super) fn delete(&mut self, from: &[u8], to: &[u8]) {
        if self.pages.is_empty() || to <= from {
            return;
        }
        let ((first, start), (last, mut end)) = (self.seek(from), self.seek(to));
        if first < last {
            self.splice(last, 0..end, None);
            self.bytes -= self.pages.drain(first + 1..last).map(|page| page.size()).sum::<usize>();
            end = self.pages[first].places.len();
        }
        self.splice(first, start..end, None);
    }

    pub(super) fn cursor<'a>(&'a self, range: &KeyRange, direction: Direction) -> impl Base + use<'a> {
        let (first, start) = self.seek(&range.lower);
        let (last, end) = range.upper.as_deref().map_or((self.pages.len(), 0), |upper| self.seek(upper));
        let pages = self.pages[first..self.pages.len().min(last + 1)].iter().enumerate();
        let rest = pages.flat_map(move |(passed, page)| {
            let start = if passed == 0 { start } else { 0 };
            let end = if first + passed == last { end } else { page.places.len() };
            let bytes = &page.bytes[..];
            page.places[start..end].iter().map(move |place| place.row(bytes))
        });
        let mut cursor = RowsCursor { rest, direction, current: None };
        cursor.step();
        cursor
    }

    /// The number of the page to which a key belongs, and the key's rank there.
    fn seek(&self, key: &[u8]) -> (usize, usize) {
        let is_reached = |page: &Arc<Page>| page.key(0).is_some_and(|first| compare(first, key).is_le());
        let number = self.pages.partition_point(is_reached).saturating_sub(1);
        (number, self.pages.get(number).map_or(0, |page| page.rank(key)))
    }

    /// Replaces some rows of a page with at most one. Removes the page if it is then empty, and splits it if it is too large.
    fn splice(&mut self, number: usize, rows: Range<usize>, row: Option<Row<'_>>) {
        self.bytes -= self.pages[number].size();
        if row.is_none() && rows.len() == self.pages[number].places.len() {
            self.pages.remove(number);
            return;
        }
        let page = Arc::make_mut(&mut self.pages[number]);
        page.splice(rows, row);
        self.bytes += page.size();
        self.split(number);
    }

    fn split(&mut self, number: usize) {
        let page = &mut self.pages[number];
        if page.size() > PAGE && page.places.len() > 1 {
            let second = Arc::make_mut(page).split();
            self.pages.insert(number + 1, Arc::new(second));
            self.split(number + 1);
            self.split(number);
        }
    }
}

/// A position in a range of [`SortedRows`].
struct RowsCursor<'a, I> {
    rest: I,
    direction: Direction,
    current: Option<Row<'a>>,
}

impl<'a, I: DoubleEndedIterator<Item = Row<'a>>> RowsCursor<'a, I> {
    #[inline(always)]
    fn step(&mut self) {
        self.current = match self.direction {
            Direction::Forward => self.rest.next(),
            Direction::Backward => self.rest.next_back(),
        };
    }
}

impl<'a, I: DoubleEndedIterator<Item = Row<'a>>> Base for RowsCursor<'a, I> {
    #[inline]
    fn item(&self) -> Option<Row<'_>> {
        self.current
    }

    #[inline]
    fn advance(&mut self) -> Result<(), StorageError> {
        self.step();
        Ok(())
    }

    fn is_incomplete(&self) -> bool {
        false
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
mod tests {
    use std::collections::BTreeMap;

    use adapter_commands::command::random::SeededRng;

    use super::*;

    type Model = BTreeMap<Vec<u8>, Vec<u8>>;

    fn assert_holds(rows: &SortedRows, model: &Model, range: &KeyRange) {
        for direction in [Direction::Forward, Direction::Backward] {
            let mut expected: Vec<_> = model.iter().map(|(key, value)| (&key[..], &value[..])).collect();
            expected.retain(|(key, _)| range.lower[..] <= **key);
            expected.retain(|(key, _)| range.upper.as_deref().is_none_or(|upper| *key < upper));
            if direction == Direction::Backward {
                expected.reverse();
            }
            let mut cursor = rows.cursor(range, direction);
            for row in expected {
                assert!(cursor.item() == Some(row));
                cursor.advance().unwrap();
            }
            assert!(cursor.item().is_none());
        }
        let bytes: usize = model.iter().map(|(key, value)| ROW_OVERHEAD + key.len() + value.len()).sum();
        let allocated = |page: &Arc<Page>| page.bytes.capacity() + page.places.capacity() * ROW_OVERHEAD;
        assert_eq!([rows.bytes, rows.pages.iter().map(allocated).sum()], [bytes; 2]);
        assert!(rows.pages.iter().all(|page| page.places.len() == 1 || (1..=PAGE).contains(&page.size())));
    }

    #[test]
    fn pages_behave_as_an_ordered_map_and_a_reader_keeps_its_rows() {
        let (mut random, mut rows, mut model) = (SeededRng::new(1), SortedRows::default(), Model::new());
        let (mut earlier, mut most_pages) = ((rows.clone(), model.clone()), 0);
        for step in 0..3000 {
            let (first, width) = (random.below(300) as u16, if step % 700 == 0 { 300 } else { 60 });
            let [key, end] = [first, first + random.below(width) as u16].map(|key| key.to_be_bytes());
            let len =
                [0, 50, random.below(3000), random.below(2 * PAGE as u64)][random.below(7) as usize / 2];
            match random.below(50) {
                0 => {
                    rows.delete(&key, &end);
                    model.retain(|found, _| !(&key[..]..&end[..]).contains(&&found[..]));
                }
                1 => {
                    let mut builder = Builder::default();
                    model.iter().for_each(|(key, value)| builder.push(key, value));
                    rows = builder.finish();
                }
                2 => {
                    assert_holds(&earlier.0, &earlier.1, &KeyRange::from(b""[..].into()));
                    earlier = (rows.clone(), model.clone());
                }
                3..15 => {
                    rows.set(&key, None);
                    model.remove(&key[..]);
                }
                _ => {
                    let value = vec![step as u8; len as usize];
                    rows.set(&key, Some(&value));
                    model.insert(key.into(), value);
                }
            }
            assert_holds(&rows, &model, &KeyRange::new(key[..].into(), end[..].into()));
            most_pages = most_pages.max(rows.pages.len());
        }
        assert!(most_pages > 20, "{most_pages}");
        rows.delete(b"", &[255]);
        assert_eq!(rows.size(), 0);
    }
}
