//! Classifies the index's keys into those that Kiwi must hold and those that must be exported.

use std::collections::HashMap;
use std::fmt;

use adapter_api::error::StorageError;
use adapter_api::keyspace::{Kind, MAX_DATABASES};
use adapter_api::snapshot::{ContentSink, Item, KeyHead};
use adapter_commands::command::vector::records::Record;

use super::vectors::Fit;
use crate::embedded::db::databases::Databases;
use crate::embedded::db::names::name_of;
use crate::kiwi::import::fingerprint::{Fingerprint, KeyContent, LargeKeys, SMALL_SCORE};
use crate::kiwi::progress::Progress;

/// A key that Kiwi cannot hold, or not in full.
pub(super) struct Export {
    pub(super) database: u8,
    pub(super) key: Vec<u8>,
    pub(super) deadline: Option<u64>,
    /// What Kiwi lacks.
    lacking: &'static str,
}

impl fmt::Display for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}' ({}", self.key.escape_ascii(), self.lacking)?;
        if self.database == 0 { write!(f, ")") } else { write!(f, " {})", self.database) }
    }
}

/// What the items of one key have shown.
#[derive(Default)]
struct Scanned {
    content: KeyContent,
    /// The earliest deadline of its fields.
    field_deadline: Option<u64>,
    has_infinite_score: bool,
    has_small_score: bool,
    vector_fit: Fit,
    /// The bytes of a string, or the members of a set or a sorted set.
    len: u64,
}

impl Scanned {
    fn add(&mut self, kind: Kind, item: Item<'_>) -> Result<(), StorageError> {
        match item {
            Item::Chunk(chunk) => {
                self.content.bytes(chunk);
                self.len += chunk.len() as u64;
            }
            Item::Element(element) => self.content.element(element),
            Item::Member(member) => {
                self.content.entry(member, b"");
                self.len += 1;
            }
            Item::Scored(member, score) => {
                self.content.scored(member, score);
                self.len += 1;
                self.has_infinite_score |= score.is_infinite();
                self.has_small_score |= score.abs() < SMALL_SCORE;
            }
            Item::Field(field, value) => self.content.entry(field, value),
            Item::TimedField(field, value, deadline) => {
                self.content.entry(field, value);
                self.field_deadline = self.field_deadline.into_iter().chain([deadline]).min();
            }
            Item::Record(name, record) if kind == Kind::VectorSet => {
                self.vector_fit = self.vector_fit.max(Fit::of(&Record::decode(name, record)?));
            }
            _ => {}
        }
        Ok(())
    }
}

/// The result of scanning the whole index.
pub(super) struct Inventory<'p> {
    progress: &'p Progress,
    /// The fingerprint of the keys that Kiwi must hold.
    pub(super) fingerprint: Fingerprint,
    /// The deadlines of those keys.
    pub(super) deadlines: Vec<(Vec<u8>, u64)>,
    pub(super) large_keys: LargeKeys,
    pub(super) exports: Vec<Export>,
    /// The sets and sorted sets of which the fingerprint has only the size.
    pub(super) large_sets: Vec<(Kind, Vec<u8>)>,
    /// The sorted sets whose scores may not be exact on Kiwi.
    pub(super) inexact_sets: Vec<Vec<u8>>,
    /// The vector sets to write to Kiwi. They are not in the fingerprint.
    pub(super) vector_sets: Vec<Vec<u8>>,
    /// By stored name, when a key or its first field expires.
    due_at: HashMap<Vec<u8>, u64>,
    databases: Databases,
    database: u8,
    /// The key being scanned.
    open: Option<(KeyHead, Vec<u8>, Scanned)>,
}

impl<'p> Inventory<'p> {
    pub(super) fn new(databases: Databases, large_keys: LargeKeys, progress: &'p Progress) -> Self {
        Self {
            progress,
            large_keys,
            large_sets: Vec::new(),
            inexact_sets: Vec::new(),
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

    fn add_key(&mut self, head: KeyHead, key: Vec<u8>, scanned: Scanned) {
        let Scanned { content, field_deadline, has_infinite_score, has_small_score, vector_fit, len } =
            scanned;
        if let Some(due_at) = head.deadline.into_iter().chain(field_deadline).min() {
            self.due_at.insert(name_of(self.databases.id(self.database), &key).to_vec(), due_at);
        }
        self.progress.add_key();
        let has_vectors = head.kind == Kind::VectorSet && vector_fit != Fit::Nothing;
        let is_on_kiwi = self.database == 0 && (has_vectors || !head.kind.has_records());
        if is_on_kiwi {
            self.large_keys.note(head.kind, &key, len);
            if has_vectors {
                self.vector_sets.push(key.clone());
            } else if let Some(size) = KeyContent::of_large_set(len).filter(|_| head.kind != Kind::String) {
                self.fingerprint.add(head.kind, &key, size.digest());
                self.large_sets.push((head.kind, key.clone()));
            } else {
                self.fingerprint.add(head.kind, &key, content.digest());
            }
            self.inexact_sets.extend(has_small_score.then(|| key.clone()));
            self.deadlines.extend(head.deadline.map(|deadline| (key.clone(), deadline)));
        }
        let lacking = match vector_fit {
            _ if self.database != 0 => "database",
            Fit::Nothing => "the size of its vectors or names",
            Fit::VectorsOnly => "attributes or a projection",
            Fit::Whole if !is_on_kiwi => head.kind.name(),
            Fit::Whole if field_deadline.is_some() => "expiring fields",
            Fit::Whole if has_infinite_score => "infinite scores",
            Fit::Whole => return,
        };
        if self.database < MAX_DATABASES {
            self.exports.push(Export { database: self.database, key, deadline: head.deadline, lacking });
        }
    }
}

impl ContentSink for Inventory<'_> {
    fn put(&mut self, item: Item<'_>) -> Result<(), StorageError> {
        match (item, &mut self.open) {
            (Item::Database(database), _) => self.database = database,
            (Item::Key { head, key }, open) => *open = Some((head, key.to_vec(), Scanned::default())),
            (Item::EndKey, open) => {
                if let Some((head, key, scanned)) = open.take() {
                    self.add_key(head, key, scanned);
                }
            }
            (item, Some((head, _, scanned))) => scanned.add(head.kind, item)?,
            (Item::End(_), None) => {}
            (_, None) => return Err(StorageError::Corrupt("content without a key".to_owned())),
        }
        Ok(())
    }
}
