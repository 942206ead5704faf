//! The records of a JSON key while a command works on it. Changes are buffered, so a failed command changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, Kind, STREAM_END, STREAM_ENTRY};
use bytes::Bytes;

/// The name of a chunk of text. A tree keeps its header in the first.
pub(super) fn chunk_name(number: u64) -> Vec<u8> {
    [&[STREAM_ENTRY][..], &(number as u32).to_be_bytes()].concat()
}

/// The name of a node or a page of a tree.
pub(super) fn id_name(id: u64) -> Vec<u8> {
    [&[STREAM_ENTRY][..], &id.to_be_bytes()].concat()
}

pub(super) fn corrupt() -> Stop {
    StorageError::Corrupt("a record of a JSON document".to_owned()).into()
}

/// The records that have been read, and the changes to them.
#[derive(Default)]
pub(super) struct Records<'a> {
    /// The key that has the other records; none if all have been read.
    source: Option<(&'a dyn Keyspace, &'a [u8])>,
    /// Includes every existing record that is changed.
    pub(super) stored: BTreeMap<Vec<u8>, Bytes>,
    changed: BTreeMap<Vec<u8>, Option<Bytes>>,
    /// The highest id in use.
    pub(super) last_id: u64,
    /// The ids that the command has freed. They are reused in order, so a value that is rebuilt keeps most of its records.
    free_ids: BTreeSet<u64>,
}

impl<'a> Records<'a> {
    pub(super) fn new(keyspace: &'a dyn Keyspace, key: &'a [u8]) -> Self {
        Self { source: Some((keyspace, key)), ..Self::default() }
    }

    pub(super) fn read_all(&mut self) -> Outcome<()> {
        let Some((keyspace, key)) = self.source else { return Ok(()) };
        match keyspace.meta(key)?.map_or(0, |meta| meta.len) {
            // A lookup is cheaper than a scan.
            1 => drop(self.get(&chunk_name(0))?),
            _ => keyspace.stream_visit(
                key,
                &chunk_name(0),
                STREAM_END,
                Direction::Forward,
                &mut |name, record| {
                    self.stored.insert(name.to_vec(), Bytes::copy_from_slice(record));
                    Flow::Continue(())
                },
            )?,
        }
        self.source = None;
        Ok(())
    }

    pub(super) fn get(&mut self, name: &[u8]) -> Outcome<Option<Bytes>> {
        if let Some(record) = self.changed.get(name) {
            return Ok(record.clone());
        }
        if let Some((keyspace, key)) = self.source
            && !self.stored.contains_key(name)
            && let Some(record) = keyspace.stream_get(key, name)?
        {
            self.stored.insert(name.to_vec(), record);
        }
        Ok(self.stored.get(name).cloned())
    }

    /// Sets a record that is new or has been read.
    pub(super) fn put(&mut self, name: Vec<u8>, record: impl Into<Bytes>) {
        self.changed.insert(name, Some(record.into()));
    }

    /// Removes a record and returns it.
    pub(super) fn remove(&mut self, name: Vec<u8>) -> Outcome<Option<Bytes>> {
        let record = self.get(&name)?;
        self.changed.insert(name, None);
        Ok(record)
    }

    /// The node or page with this id.
    pub(super) fn by_id(&mut self, id: u64) -> Outcome<Bytes> {
        self.get(&id_name(id))?.ok_or_else(corrupt)
    }

    /// Adds a node or page, and returns its id.
    pub(super) fn add(&mut self, record: Vec<u8>) -> u64 {
        let id = self.free_ids.pop_first().unwrap_or(self.last_id + 1);
        self.last_id = self.last_id.max(id);
        self.put(id_name(id), record);
        id
    }

    /// Removes a node or page, and returns it.
    pub(super) fn take(&mut self, id: u64) -> Outcome<Bytes> {
        self.free_ids.insert(id);
        self.remove(id_name(id))?.ok_or_else(corrupt)
    }

    /// Ends the reading, so that the keyspace can be changed.
    pub(super) fn detach(self) -> Records<'static> {
        let Self { stored, changed, last_id, free_ids, .. } = self;
        Records { source: None, stored, changed, last_id, free_ids }
    }

    /// Removes all records that have been read, and forgets all other changes.
    pub(super) fn cleared(self) -> Records<'static> {
        let changed = self.stored.keys().map(|name| (name.clone(), None)).collect();
        Records { stored: self.stored, changed, ..Records::default() }
    }

    /// Writes the records that differ to a key that has `len` of them.
    pub(super) fn commit(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8], len: u64) -> Outcome<()> {
        let added = self.changed.values().flatten().count() as u64;
        let replaced = self.changed.keys().filter(|name| self.stored.contains_key(*name)).count() as u64;
        keyspace.records_save(key, Kind::Json, (len + added).checked_sub(replaced).ok_or_else(corrupt)?)?;
        self.changed.iter().try_for_each(|(name, new)| match (self.stored.get(name), new) {
            (None, Some(new)) => keyspace.stream_insert(key, name, new),
            (Some(old), Some(new)) if old != new => keyspace.stream_put(key, name, new),
            (Some(_), None) => keyspace.stream_remove(key, name),
            _ => Ok(()),
        })
    }
}
