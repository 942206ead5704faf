//! Classifies the index's keys into those that Kiwi must hold and those that must be exported.

use std::collections::HashMap;

use adapter_api::error::{StorageError, storage_error};
use adapter_api::keyspace::{Kind, MAX_DATABASES};
use adapter_api::snapshot::{ContentSink, KeyHead};
use adapter_commands::command::vector::records::Record;

use super::vectors::Fit;
use crate::embedded::db::databases::Databases;
use crate::embedded::db::names::name_of;
use crate::kiwi::import::fingerprint::{Fingerprint, KeyContent};
use crate::kiwi::progress::Progress;

/// A key that Kiwi cannot hold, or not in full.
pub(super) struct Export {
    pub(super) database: u8,
    pub(super) key: Vec<u8>,
    pub(super) deadline: Option<u64>,
}

/// The key being scanned.
struct OpenKey {
    head: KeyHead,
    key: Vec<u8>,
    content: KeyContent,
    /// The earliest deadline of its fields.
    field_deadline: Option<u64>,
    has_infinite_score: bool,
    vector_fit: Fit,
    /// The members of a set or a sorted set.
    members: u64,
}

/// The result of scanning the whole index.
pub(super) struct Inventory<'p> {
    progress: &'p Progress,
    /// The fingerprint of the keys that Kiwi must hold.
    pub(super) fingerprint: Fingerprint,
    /// The deadlines of those keys.
    pub(super) deadlines: Vec<(Vec<u8>, u64)>,
    pub(super) exports: Vec<Export>,
    /// The sets and sorted sets of which the fingerprint has only the size.
    pub(super) large_sets: Vec<(Kind, Vec<u8>)>,
    /// The vector sets to write to Kiwi. They are not in the fingerprint.
    pub(super) vector_sets: Vec<Vec<u8>>,
    /// By stored name, when a key or its first field expires.
    due_at: HashMap<Vec<u8>, u64>,
    databases: Databases,
    database: u8,
    open: Option<OpenKey>,
}

impl<'p> Inventory<'p> {
    pub(super) fn new(databases: Databases, progress: &'p Progress) -> Self {
        Self {
            progress,
            large_sets: Vec::new(),
            fingerprint: Fingerprint::default(),
            deadlines: Vec::new(),
            exports: Vec::new(),
            vector_sets: Vec::new(),
            due_at: HashMap::new(),
            databases,
            database: 0,
            open: None,
        }
    }

    /// Whether expiry explains a change of this name.
    pub(super) fn was_due(&self, name: &[u8], now_ms: u64) -> bool {
        self.due_at.get(name).is_some_and(|deadline| *deadline <= now_ms)
    }

    fn with_key(&mut self, change: impl FnOnce(&mut OpenKey)) -> Result<(), StorageError> {
        let open =
            self.open.as_mut().ok_or_else(|| StorageError::Corrupt("content without a key".to_owned()))?;
        change(open);
        Ok(())
    }
}

impl ContentSink for Inventory<'_> {
    fn begin_database(&mut self, database: u8) -> Result<(), StorageError> {
        self.database = database;
        Ok(())
    }

    fn begin_key(&mut self, head: &KeyHead, key: &[u8]) -> Result<(), StorageError> {
        let (key, content) = (key.to_vec(), KeyContent::default());
        self.open = Some(OpenKey {
            head: *head,
            key,
            content,
            field_deadline: None,
            has_infinite_score: false,
            vector_fit: Fit::Whole,
            members: 0,
        });
        Ok(())
    }

    fn string_chunk(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        self.with_key(|open| open.content.bytes(piece))
    }

    fn element(&mut self, element: &[u8]) -> Result<(), StorageError> {
        self.with_key(|open| open.content.element(element))
    }

    fn member(&mut self, member: &[u8]) -> Result<(), StorageError> {
        self.with_key(|open| {
            open.content.entry(member, b"");
            open.members += 1;
        })
    }

    fn scored(&mut self, member: &[u8], score: f64) -> Result<(), StorageError> {
        self.with_key(|open| {
            open.content.scored(member, score);
            open.members += 1;
            open.has_infinite_score |= score.is_infinite();
        })
    }

    fn field(&mut self, field: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.with_key(|open| open.content.entry(field, value))
    }

    fn timed_field(&mut self, field: &[u8], value: &[u8], deadline: u64) -> Result<(), StorageError> {
        self.with_key(|open| {
            open.content.entry(field, value);
            open.field_deadline = open.field_deadline.into_iter().chain([deadline]).min();
        })
    }

    fn record(&mut self, name: &[u8], record: &[u8]) -> Result<(), StorageError> {
        if let Some(open) = self.open.as_mut().filter(|open| open.head.kind == Kind::VectorSet) {
            open.vector_fit =
                open.vector_fit.max(Fit::of(&Record::decode(name, record).map_err(storage_error)?));
        }
        Ok(())
    }

    fn end_key(&mut self) -> Result<(), StorageError> {
        let Some(OpenKey { head, key, content, field_deadline, has_infinite_score, vector_fit, members }) =
            self.open.take()
        else {
            return Ok(());
        };
        if let Some(due_at) = head.deadline.into_iter().chain(field_deadline).min() {
            self.due_at.insert(name_of(self.databases.id(self.database), &key).to_vec(), due_at);
        }
        self.progress.add_key();
        let has_vectors = head.kind == Kind::VectorSet && vector_fit != Fit::Nothing;
        let is_on_kiwi = self.database == 0 && (has_vectors || !head.kind.has_records());
        if is_on_kiwi {
            if has_vectors {
                self.vector_sets.push(key.clone());
            } else if let Some(size) = KeyContent::of_large_set(members) {
                self.fingerprint.add(head.kind, &key, &size);
                self.large_sets.push((head.kind, key.clone()));
            } else {
                self.fingerprint.add(head.kind, &key, &content);
            }
            self.deadlines.extend(head.deadline.map(|deadline| (key.clone(), deadline)));
        }
        let is_whole =
            is_on_kiwi && field_deadline.is_none() && !has_infinite_score && vector_fit == Fit::Whole;
        if !is_whole && self.database < MAX_DATABASES {
            self.exports.push(Export { database: self.database, key, deadline: head.deadline });
        }
        Ok(())
    }
}
