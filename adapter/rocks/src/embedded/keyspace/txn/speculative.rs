//! A run that executes one command on a snapshot and is never committed, and the adoption of its result by a real run.
//!
//! The speculative run writes new content to the store under reserved versions, and keeps its other effects in memory.
//! It may read only records, which it notes, and the rows of their versions. Its result is valid at apply time
//! if those records have the same bytes, and no row of those versions was written: neither by a commit ([`WriteSet`])
//! nor by the adopting run. An equal record alone proves nothing about its rows.

use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::EventBuffer;
use adapter_api::keyspace::Keyspace;
use adapter_api::usage::Measured;
use rocksdb::Snapshot;

use super::{Overlay, Spill, Txn};
use crate::embedded::db::databases::Databases;
use crate::embedded::db::rows::{AllEffects, Layers, RangeDeletion, pairs};
use crate::embedded::db::schema::{Family, KeyBuf, Record, split_meta_key};
use crate::embedded::db::state::{STAGED_KEY, State};
use crate::embedded::db::store::Store;
use crate::embedded::db::write_set::{WriteSet, writes_to};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::offload::value_ref::NO_VALUE;

#[cfg(test)]
thread_local! {
    /// The number of results that this thread has adopted.
    pub(crate) static ADOPTED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// An entry of the read set: a meta key, and its record if it existed.
type Read = (KeyBuf, Option<Vec<u8>>);

/// The snapshot and read set of a speculative run. The run aborts with [`Stop::Pending`] if it cannot continue.
pub(crate) struct Speculation<'s> {
    snapshot: &'s Snapshot<'s>,
    /// Started before the snapshot was taken.
    written: Arc<WriteSet>,
    versions: Range<u64>,
    is_cancelled: &'s AtomicBool,
    reads: RefCell<Vec<Read>>,
}

impl<'s> Speculation<'s> {
    pub(crate) fn new(
        snapshot: &'s Snapshot<'s>,
        written: Arc<WriteSet>,
        versions: Range<u64>,
        is_cancelled: &'s AtomicBool,
    ) -> Self {
        Self { snapshot, written, versions, is_cancelled, reads: RefCell::default() }
    }

    /// Fails if the run has been cancelled or has used up its versions.
    pub(super) fn check(&self, state: &State) -> Outcome<()> {
        let is_over = self.is_cancelled.load(Ordering::Relaxed) || state.next_version > self.versions.end;
        if is_over { Err(Stop::Pending) } else { Ok(()) }
    }

    /// The snapshot that has a row; none for content that the run has written itself. Fails for anything without
    /// a version, because that read could not be validated.
    pub(super) fn snapshot_of(&self, family: Family, key: &[u8]) -> Outcome<Option<&'s Snapshot<'s>>> {
        let version = family.version_of(key).ok_or(Stop::Pending)?;
        Ok((version < self.versions.start).then_some(self.snapshot))
    }

    pub(super) fn get<T>(
        &self,
        store: &Store,
        family: Family,
        key: &[u8],
        decode: impl FnOnce(&[u8]) -> T,
    ) -> Outcome<Option<T>> {
        if family != Family::Meta {
            return store.get(self.snapshot_of(family, key)?, family, key, decode);
        }
        let stored = store.get(Some(self.snapshot), family, key, <[u8]>::to_vec)?;
        let record = stored.as_deref().map(Record::decode).transpose()?;
        // Content that was created after the reservation would be taken for the run's own.
        if record.is_some_and(|(record, _)| record.version >= Some(self.versions.start)) {
            return Err(Stop::Pending);
        }
        let decoded = stored.as_deref().map(decode);
        self.reads.borrow_mut().push((KeyBuf::from(key), stored));
        Ok(decoded)
    }
}

/// The result of a speculative run.
#[derive(Debug)]
pub(crate) struct Speculated {
    reply: Reply,
    usage: Measured,
    database: u8,
    databases: Databases,
    cluster_version: u16,
    reads: Vec<Read>,
    written: Arc<WriteSet>,
    /// The versions under which it has written to the store.
    versions: Range<u64>,
    effects: AllEffects,
    ranges: Vec<RangeDeletion>,
    holes: Vec<RangeDeletion>,
    gathered: EventBuffer,
}

impl<'s> Txn<'s> {
    /// Begins a speculative run. `state` belongs to the snapshot.
    pub(crate) fn speculate(store: &'s Store, state: &State, speculation: Speculation<'s>) -> Self {
        let own = State { next_version: speculation.versions.start, ..state.clone() };
        let mut overlay = Overlay::new(store, None, Spill::NewVersions, own, Layers::default());
        overlay.gathered = EventBuffer::all();
        // Replaced by the run that adopts the result.
        overlay.revision = 1;
        overlay.speculation = Some(speculation);
        Self::over(overlay, state.applied.now_ms)
    }

    /// Ends a speculative run whose command has given this reply.
    pub(crate) fn into_speculated(mut self, reply: Reply, usage: Measured) -> Outcome<Speculated> {
        self.source.spill_now()?;
        let database = self.selected();
        let Overlay {
            speculation, state, cluster_version, pending, ranges, holes, gathered, new_from, ..
        } = self.source;
        let Speculation { reads, written, .. } = speculation.ok_or(Stop::Pending)?;
        Ok(Speculated {
            reply,
            usage,
            database,
            databases: state.databases,
            cluster_version,
            reads: reads.into_inner(),
            written,
            versions: new_from..state.next_version,
            effects: pending,
            ranges,
            holes,
            gathered,
        })
    }

    /// What the speculative run of a call has used.
    pub(in crate::embedded::keyspace) fn usage_of_result(&self, args: &[&[u8]]) -> Option<Measured> {
        let call = args.first()?.as_ptr().addr();
        self.source.speculated.iter().find(|(address, _)| *address == call).map(|(_, result)| result.usage)
    }

    /// Adopts the result for a call, if there is one and it is still valid. Returns the reply.
    pub(in crate::embedded::keyspace) fn adopt(&mut self, args: &[&[u8]]) -> Outcome<Option<Reply>> {
        let call = args.first().map(|name| name.as_ptr().addr());
        let results = &mut self.source.speculated;
        let Some(at) = results.iter().position(|(address, _)| Some(*address) == call) else {
            return Ok(None);
        };
        let (_, result) = results.swap_remove(at);
        if !self.is_valid(&result)? {
            tracing::info!(
                "the keys of a long command changed while it was prepared: running it again while other \
                 writes wait"
            );
            return Ok(None);
        }
        tracing::info!("applied a long command that was prepared in the background");
        #[cfg(test)]
        ADOPTED.set(ADOPTED.get() + 1);
        let Speculated { reply, versions, mut effects, ranges, holes, gathered, .. } = result;
        // The events are those of the command, not those of saving its records.
        let own = std::mem::take(&mut self.source.gathered);
        let saved = pairs(&effects[Family::Meta as usize]).try_for_each(|(place, record)| {
            let name = split_meta_key(place)?.1;
            let (new, value) = record.map(Record::decode).transpose()?.unzip();
            self.save(name, self.stored_record(name)?, new, value.unwrap_or(NO_VALUE))
        });
        let overlay = &mut self.source;
        overlay.gathered = own;
        saved?;
        overlay.gathered.append(gathered);
        // The run has no effects of its own on this content, or the result would be invalid.
        for family in Family::VERSIONED {
            let (own, adopted) = (&mut overlay.pending[family as usize], &mut effects[family as usize]);
            for (key, _) in adopted.unordered() {
                overlay.savepoints.note(family, key.bytes(), None);
            }
            if adopted.len() > own.len() {
                std::mem::swap(own, adopted);
            }
            for (key, effect) in std::mem::take(adopted).into_unordered() {
                own.insert(key, effect);
            }
        }
        overlay.ranges.extend(ranges);
        overlay.holes.extend(holes);
        if !versions.is_empty() {
            overlay.offered.take_versions(&versions);
            overlay.set(Family::State, STAGED_KEY, Some(overlay.offered.encode_left()), false);
        }
        Ok(Some(reply))
    }

    /// Whether executing the command now would give the same result.
    fn is_valid(&self, result: &Speculated) -> Outcome<bool> {
        let Overlay { state, cluster_version, cleared, ranges, pending, .. } = &self.source;
        let has_same_ids =
            (0..=u8::MAX).all(|number| state.databases.id(number) == result.databases.id(number));
        let is_same_place = has_same_ids && self.selected() == result.database;
        if !is_same_place || *cluster_version != result.cluster_version || *cleared {
            return Ok(false);
        }
        // A replica has attached since the speculation began.
        if self.source.gathered.effects.is_some() && result.gathered.effects.is_none() {
            return Ok(false);
        }
        let is_written = |version| result.written.contains(version) || writes_to(ranges, pending, version);
        for (place, before) in &result.reads {
            let is_same = self.source.get(Family::Meta, place, |now| Some(now) == before.as_deref())?;
            let record = before.as_deref().map(Record::decode).transpose()?;
            let is_due = record.and_then(|(record, _)| record.due_at()).is_some_and(|at| at <= self.now_ms);
            let has_new_rows = record.and_then(|(record, _)| record.version).is_some_and(is_written);
            if is_due || has_new_rows || !is_same.unwrap_or(before.is_none()) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
