//! Uncommitted changes on top of a view of the map, with savepoints.

use std::collections::BTreeMap;
use std::ops::Range;

use adapter_api::byte_map::{ByteMap, Changes, Direction, Flow, MapView};
use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::Result;
use crate::schema::{SYSTEM, decode, split_key_row};

/// For each row, its entry in the changes before its first write.
type Undo = BTreeMap<Vec<u8>, Option<Option<Bytes>>>;

/// Receives the key and the value of each row of a scan.
type RowVisitor<'v> = dyn FnMut(&[u8], &[u8]) -> Result<Flow> + 'v;

pub(crate) struct Overlay {
    view: Box<dyn MapView>,
    pub(crate) changes: Changes,
    /// The size of the writes since the last spill, overwritten ones included.
    pub(crate) written_bytes: usize,
    /// The writes since each savepoint, outermost first.
    undo_logs: Vec<Undo>,
}

impl Overlay {
    pub(crate) fn new(view: Box<dyn MapView>) -> Self {
        Self { view, changes: Changes::new(), written_bytes: 0, undo_logs: Vec::new() }
    }

    pub(crate) fn get(&self, row: &[u8]) -> Result<Option<Bytes>> {
        self.changes.get(row).map_or_else(|| self.view.get(row), |value| Ok(value.clone()))
    }

    pub(crate) fn decoded<T: DeserializeOwned>(&self, row: &[u8]) -> Result<Option<T>> {
        self.get(row)?.map(|value| decode(&value)).transpose()
    }

    /// Writes a row, or deletes it for `None`.
    pub(crate) fn set(&mut self, row: Vec<u8>, value: Option<Bytes>) {
        self.written_bytes += row.len() + value.as_ref().map_or(0, Bytes::len);
        match self.undo_logs.last_mut() {
            Some(log) => _ = log.entry(row.clone()).or_insert(self.changes.insert(row, value)),
            None => drop(self.changes.insert(row, value)),
        }
    }

    /// Visits the rows of the view merged with the changes.
    pub(crate) fn scan(
        &self,
        rows: Range<Vec<u8>>,
        direction: Direction,
        visit: &mut RowVisitor<'_>,
    ) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let mut changes = direction.iterate(self.changes.range(rows.clone())).peekable();
        let (mut result, mut flow) = (Ok(()), Flow::Continue(()));
        let mut emit = |row: &[u8], value: Option<&[u8]>| {
            if let Some(value) = value.filter(|_| flow.is_continue()) {
                flow = visit(row, value).unwrap_or_else(|error| {
                    result = Err(error);
                    Flow::Break(())
                });
            }
            flow
        };
        self.view.scan(&rows.start[..]..&rows.end[..], direction, &mut |row, value| {
            let is_reached = |changed: &[u8]| {
                if direction == Direction::Forward { changed <= row } else { changed >= row }
            };
            while let Some((changed, new)) = changes.next_if(|(changed, _)| is_reached(changed)) {
                emit(changed, new.as_deref())?;
                if changed == row {
                    return Flow::Continue(());
                }
            }
            emit(row, Some(value))
        })?;
        let _ = changes.try_for_each(|(row, value)| emit(row, value.as_deref()));
        result
    }

    /// The keys of the first `limit` rows of a range.
    pub(crate) fn keys(
        &self,
        rows: Range<Vec<u8>>,
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let mut keys = Vec::new();
        self.scan(rows, direction, &mut |row, _| {
            keys.push(row.to_vec());
            Ok(if keys.len() < limit { Flow::Continue(()) } else { Flow::Break(()) })
        })?;
        keys.truncate(limit);
        Ok(keys)
    }

    /// The keys that the changes create or remove, each with the id of its database and whether it exists afterwards.
    /// One whose old row cannot be read counts as created.
    pub(crate) fn created_or_removed(&self) -> impl Iterator<Item = (u64, &[u8], bool)> {
        self.changes.iter().filter_map(|(row, value)| {
            let (database, key) = split_key_row(row)?;
            let is_overwritten = value.is_some() && matches!(self.view.get(row), Ok(Some(_)));
            (!is_overwritten).then_some((database, key, value.is_some()))
        })
    }

    /// Whether there is no row that a database or a value could ever own.
    pub(crate) fn is_unused(&self) -> Result<bool> {
        Ok(self.keys(vec![0]..vec![u8::MAX; 8], Direction::Forward, 1)?.is_empty())
    }

    /// Writes the rows of the owners from `first` on to the map. A rollback no longer covers them. Returns whether there
    /// were any.
    pub(crate) fn spill(&mut self, map: &dyn ByteMap, first: u64) -> Result<bool> {
        let start = first.to_be_bytes();
        let spilled = self.changes.split_off(&start[..]);
        self.written_bytes = 0;
        if spilled.is_empty() {
            return Ok(false);
        }
        map.write(&spilled, first == SYSTEM)?;
        self.view = map.view()?;
        if let Some(log) = self.undo_logs.last_mut() {
            log.split_off(&start[..]);
        }
        Ok(true)
    }

    pub(crate) fn set_savepoint(&mut self) {
        self.undo_logs.push(Undo::new());
    }

    pub(crate) fn release_savepoint(&mut self) {
        if let Some((inner, outer)) = self.undo_logs.pop().zip(self.undo_logs.last_mut()) {
            for (row, before) in inner {
                outer.entry(row).or_insert(before);
            }
        }
    }

    pub(crate) fn roll_back(&mut self) {
        for (row, before) in self.undo_logs.pop().into_iter().flatten() {
            match before {
                Some(value) => self.changes.insert(row, value),
                None => self.changes.remove(&row),
            };
        }
    }
}
