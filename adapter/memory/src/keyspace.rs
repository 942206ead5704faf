//! Reading from memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use adapter_api::error::Outcome;
use adapter_api::events::EventBuffer;
use adapter_api::keyspace::following::{self, Following, ReplayClock};
use adapter_api::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, FieldMeta, FieldMetaVisitor, Flow,
    KeyVisitor, Keyspace, MemberVisitor, Meta, NameVisitor, Order, PairVisitor, Point, RecordVisitor,
    ScoreStart, ScoreVisitor,
};
use adapter_api::reserved::ADOPTION;
use bytes::Bytes;

use super::content::{Content, Ranked, Slot, StoredValue, Value};
use super::savepoint::Savepoint;

/// A keyspace in memory. A clone is cheap: it shares the content until one of the two changes it.
#[derive(Debug, Default)]
pub struct MemoryKeyspace {
    pub(super) now_ms: u64,
    pub(super) hold: ReplayClock,
    /// The revision assigned to changed keys.
    pub(super) revision: u64,
    /// The order in which new hashes and sets start.
    pub(super) order: Order,
    /// The cluster version of the entry that is being applied.
    pub(super) cluster_version: Option<u16>,
    /// The databases, each created by its first write.
    pub(super) databases: BTreeMap<u8, Arc<Content>>,
    pub(super) marked: Vec<Savepoint>,
    /// The events to deliver to listeners.
    pub(super) gathered: EventBuffer,
    selected: AtomicU8,
    /// Expired keys that reads have encountered.
    hidden: Mutex<BTreeSet<DatabaseKey>>,
}

impl Clone for MemoryKeyspace {
    fn clone(&self) -> Self {
        let clone = self.at(self.now_ms);
        clone.select(self.selected());
        clone
    }
}

impl MemoryKeyspace {
    /// Creates an empty keyspace with its clock at `now_ms`, in Unix milliseconds.
    pub fn new(now_ms: u64) -> Self {
        Self { now_ms, ..Self::default() }
    }

    /// Sets the clock, in Unix milliseconds. Keys that expire are hidden at once, but stay stored until reaped.
    pub fn set_now(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
    }

    /// The same content under another clock, with database 0 selected.
    pub fn at(&self, now_ms: u64) -> Self {
        Self {
            now_ms,
            revision: self.revision,
            order: self.order,
            databases: self.databases.clone(),
            ..Self::default()
        }
    }

    /// Takes the expired keys that reads have encountered since the last call.
    pub fn take_hidden(&self) -> Vec<DatabaseKey> {
        let mut hidden = self.hidden.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *hidden).into_iter().collect()
    }

    /// The content of the selected database, if something was ever written to it.
    pub(super) fn content(&self) -> Option<&Content> {
        self.databases.get(&self.selected()).map(|content| &**content)
    }

    fn entry(&self, key: &[u8]) -> Option<&StoredValue> {
        let entry = self.content()?.get(key)?;
        if entry.is_due(self.now_ms) {
            self.hide(key);
            return None;
        }
        Some(entry)
    }

    fn value(&self, key: &[u8]) -> Option<&Value> {
        self.entry(key).map(|entry| &entry.value)
    }

    fn hide(&self, key: &[u8]) {
        let mut hidden = self.hidden.lock().unwrap_or_else(PoisonError::into_inner);
        hidden.insert(DatabaseKey { database: self.selected(), key: Bytes::copy_from_slice(key) });
    }
}

impl Keyspace for MemoryKeyspace {
    fn now_ms(&self) -> u64 {
        self.hold.shown(self.now_ms)
    }

    fn following(&self) -> Outcome<Following> {
        if self.hold.is_on() { Ok(Following::No) } else { following::stored(self) }
    }

    fn cluster_version(&self) -> u16 {
        self.cluster_version.unwrap_or(u16::MAX)
    }

    fn select(&self, database: u8) {
        self.selected.store(database, Ordering::Relaxed);
    }

    fn selected(&self) -> u8 {
        self.selected.load(Ordering::Relaxed)
    }

    fn database_sizes(&self) -> Outcome<Vec<DatabaseSize>> {
        let sizes = self.databases.iter().map(|(database, content)| DatabaseSize {
            database: *database,
            keys: content.len() as u64,
            deadlines: content.deadline_count() as u64,
        });
        Ok(sizes.filter(|size| size.keys > 0).collect())
    }

    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()> {
        for (database, content) in &self.databases {
            for (slot, entry) in content.from(Point(0)) {
                if !entry.is_due(self.now_ms) && visit(*database, &slot.bytes, &entry.meta()).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        Ok(self.entry(key).map(StoredValue::meta))
    }

    fn order(&self, key: &[u8]) -> Outcome<Order> {
        Ok(self.entry(key).map_or(Order::Hash, |entry| entry.sequence.order))
    }

    fn hash_visit_all(&self, key: &[u8], visit: &mut PairVisitor<'_>) -> Outcome<()> {
        let ordered = self.entry(key).filter(|entry| entry.sequence.order != Order::Hash);
        let Some(StoredValue { value: Value::Hash(hash), sequence, .. }) = ordered else {
            return self
                .hash_visit_metas(key, Point(0), &mut |_, field, value, meta| visit(field, value, meta));
        };
        let mut fields = sequence.names.iter().filter_map(|name| Some((name, hash.get(name, self.now_ms)?)));
        let _ = fields
            .try_for_each(|(name, field)| visit(name, &field.value, FieldMeta { deadline: field.deadline }));
        Ok(())
    }

    fn set_visit_all(&self, key: &[u8], visit: &mut NameVisitor<'_>) -> Outcome<()> {
        let Some(entry) = self.entry(key).filter(|entry| entry.sequence.order != Order::Hash) else {
            return self.set_visit(key, Point(0), &mut |_, member| visit(member));
        };
        let _ = entry.sequence.names.iter().try_for_each(|name| visit(name));
        Ok(())
    }

    fn is_loading(&self) -> Outcome<bool> {
        Ok(self.databases.get(&0).is_some_and(|content| content.get(ADOPTION).is_some()))
    }

    fn key_count(&self) -> Outcome<u64> {
        Ok(self.content().map_or(0, Content::len) as u64)
    }

    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        let Some(content) = self.content() else { return Ok(()) };
        for (slot, entry) in content.from(from) {
            if entry.is_due(self.now_ms) {
                self.hide(&slot.bytes);
            } else if visit(slot.point, &slot.bytes, &entry.meta()).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn due_keys(&self, now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>> {
        if self.following()? != Following::No {
            return Ok(Vec::new());
        }
        let due = self.databases.iter().flat_map(|(database, content)| {
            content.due(now_ms).map(|key| DatabaseKey { database: *database, key: key.clone() })
        });
        Ok(due.take(limit).collect())
    }

    fn string(&self, key: &[u8]) -> Outcome<Option<Bytes>> {
        let Some(Value::String(bytes)) = self.value(key) else { return Ok(None) };
        Ok(Some(Bytes::copy_from_slice(bytes)))
    }

    fn string_range(&self, key: &[u8], start: u64, len: u64) -> Outcome<Bytes> {
        let Some(Value::String(bytes)) = self.value(key) else { return Ok(Bytes::new()) };
        let clip = |index: u64| usize::try_from(index).unwrap_or(usize::MAX).min(bytes.len());
        Ok(Bytes::copy_from_slice(&bytes[clip(start)..clip(start.saturating_add(len))]))
    }

    fn hash_get(&self, key: &[u8], field: &[u8]) -> Outcome<Option<Bytes>> {
        let Some(Value::Hash(hash)) = self.value(key) else { return Ok(None) };
        Ok(hash.get(field, self.now_ms).map(|field| field.value.clone()))
    }

    fn hash_meta(&self, key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>> {
        let Some(Value::Hash(hash)) = self.value(key) else { return Ok(None) };
        Ok(hash.get(field, self.now_ms).map(|field| FieldMeta { deadline: field.deadline }))
    }

    fn hash_len(&self, key: &[u8]) -> Outcome<u64> {
        let Some(Value::Hash(hash)) = self.value(key) else { return Ok(0) };
        Ok(hash.from(Point(0), self.now_ms).count() as u64)
    }

    fn hash_visit_metas(&self, key: &[u8], from: Point, visit: &mut FieldMetaVisitor<'_>) -> Outcome<()> {
        let Some(Value::Hash(hash)) = self.value(key) else { return Ok(()) };
        each(hash.from(from, self.now_ms), |(slot, field)| {
            visit(slot.point, &slot.bytes, &field.value, FieldMeta { deadline: field.deadline })
        });
        Ok(())
    }

    fn set_has(&self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let Some(Value::Set(members)) = self.value(key) else { return Ok(false) };
        Ok(members.contains(&Slot::of(member)))
    }

    fn set_visit(&self, key: &[u8], from: Point, visit: &mut MemberVisitor<'_>) -> Outcome<()> {
        let Some(Value::Set(members)) = self.value(key) else { return Ok(()) };
        each(members.range(Slot::first_at(from)..), |slot| visit(slot.point, &slot.bytes));
        Ok(())
    }

    fn zset_score(&self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        let Some(Value::SortedSet(set)) = self.value(key) else { return Ok(None) };
        Ok(set.scores.get(&Slot::of(member)).copied())
    }

    fn zset_visit(
        &self,
        key: &[u8],
        from: Point,
        visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow,
    ) -> Outcome<()> {
        let Some(Value::SortedSet(set)) = self.value(key) else { return Ok(()) };
        each(set.scores.range(Slot::first_at(from)..), |(slot, score)| {
            visit(slot.point, &slot.bytes, *score)
        });
        Ok(())
    }

    fn zset_visit_by_score(
        &self,
        key: &[u8],
        start: ScoreStart<'_>,
        direction: Direction,
        visit: &mut ScoreVisitor<'_>,
    ) -> Outcome<()> {
        let Some(Value::SortedSet(set)) = self.value(key) else { return Ok(()) };
        let visit = |ranked: &Ranked| visit(&ranked.member, ranked.score);
        match direction {
            Direction::Forward => each(set.ranking.range((lower(start), Bound::Unbounded)), visit),
            Direction::Backward => each(set.ranking.range((Bound::Unbounded, upper(start))).rev(), visit),
        }
        Ok(())
    }

    fn list_get(&self, key: &[u8], index: u64) -> Outcome<Option<Bytes>> {
        let Some(Value::List(elements)) = self.value(key) else { return Ok(None) };
        Ok(usize::try_from(index).ok().and_then(|index| elements.get(index)).cloned())
    }

    fn list_visit(
        &self,
        key: &[u8],
        from: u64,
        direction: Direction,
        visit: &mut ElementVisitor<'_>,
    ) -> Outcome<()> {
        let Some(Value::List(elements)) = self.value(key) else { return Ok(()) };
        let Some(from) = usize::try_from(from).ok().filter(|from| *from < elements.len()) else {
            return Ok(());
        };
        let visit = |index: usize| visit(index as u64, &elements[index]);
        match direction {
            Direction::Forward => each(from..elements.len(), visit),
            Direction::Backward => each((0..=from).rev(), visit),
        }
        Ok(())
    }

    fn stream_get(&self, key: &[u8], name: &[u8]) -> Outcome<Option<Bytes>> {
        let Some(Value::Stream(stream)) = self.value(key) else { return Ok(None) };
        Ok(stream.records.get(name).cloned())
    }

    fn stream_visit(
        &self,
        key: &[u8],
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut RecordVisitor<'_>,
    ) -> Outcome<()> {
        let Some(Value::Stream(stream)) = self.value(key).filter(|_| from < to) else { return Ok(()) };
        let records = stream.records.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let visit = |(name, record): (&Bytes, &Bytes)| visit(name, record);
        match direction {
            Direction::Forward => each(records, visit),
            Direction::Backward => each(records.rev(), visit),
        }
        Ok(())
    }
}

/// Visits items until the visitor breaks.
fn each<T>(mut items: impl Iterator<Item = T>, visit: impl FnMut(T) -> Flow) {
    // An early stop is not an error.
    let _ = items.try_for_each(visit);
}

fn ranked(score: f64, member: &[u8]) -> Ranked {
    // Adding zero turns -0.0, which no set holds, into 0.0.
    Ranked { score: score + 0.0, member: Bytes::copy_from_slice(member) }
}

fn lower(start: ScoreStart<'_>) -> Bound<Ranked> {
    match start {
        ScoreStart::Edge => Bound::Unbounded,
        ScoreStart::Score(score) => Bound::Included(ranked(score, b"")),
        ScoreStart::Element(score, member) => Bound::Included(ranked(score, member)),
    }
}

fn upper(start: ScoreStart<'_>) -> Bound<Ranked> {
    match start {
        ScoreStart::Edge | ScoreStart::Score(f64::INFINITY) => Bound::Unbounded,
        ScoreStart::Score(score) => Bound::Excluded(ranked(score.next_up(), b"")),
        ScoreStart::Element(score, member) => Bound::Included(ranked(score, member)),
    }
}
