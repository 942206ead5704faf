//! [`Keyspace`] over any [`Reader`].

use std::sync::Arc;

use adapter_api::error::Outcome;
use adapter_api::keyspace::following::Following;
use adapter_api::keyspace::ranks::{rank_by_walk, select_by_walk};
use adapter_api::keyspace::size::content_bytes_by_walk;
use adapter_api::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, FieldMeta, FieldMetaVisitor, Flow,
    KeyVisitor, Keyspace, Kind, MemberVisitor, Meta, NameVisitor, Order, PairVisitor, Point, RecordVisitor,
    ScoreStart, ScoreVisitor, stored_clock_offset,
};
use adapter_api::name_index::{Search, StoredKeys};
use adapter_api::shard::Ownership;
use bytes::Bytes;
use smallvec::SmallVec;

use crate::embedded::db::entries::Entries;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::names::split_name;
use crate::embedded::db::schema::{
    Family, Record, deadline_key, decode_score, meta_start, place_key, place_range, record_key,
    split_deadline_key, split_meta_key, split_record_key,
};
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::spans::{Span, Spans};
use crate::embedded::keyspace::typed::{Access, TypedKeyspace};
use crate::embedded::offload::remote::Part;

impl<S: Reader> Keyspace for TypedKeyspace<S> {
    fn now_ms(&self) -> u64 {
        self.hold.shown(self.now_ms)
    }

    fn following(&self) -> Outcome<Following> {
        Ok(if self.hold.is_on() { Following::No } else { self.source.following() })
    }

    fn ownership(&self) -> Outcome<Option<Arc<Ownership>>> {
        self.source.ownership()
    }

    fn cluster_version(&self) -> u16 {
        self.source.cluster_version()
    }

    fn clock_offset(&self) -> Outcome<i64> {
        let offset = self.clock_offset.get().map_or_else(|| stored_clock_offset(self), Ok)?;
        self.clock_offset.set(Some(offset));
        Ok(offset)
    }

    fn select(&self, database: u8) {
        self.database.set(database);
    }

    fn selected(&self) -> u8 {
        self.database.get()
    }

    fn database_sizes(&self) -> Outcome<Vec<DatabaseSize>> {
        Ok(self.source.state()?.databases.sizes())
    }

    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()> {
        let databases = self.source.state()?.databases;
        let range = KeyRange::from(meta_start(Point(0)));
        self.source
            .scan(Family::Meta, &range, Direction::Forward, &mut |place, bytes| {
                let name = split_meta_key(place)?.1;
                let (id, key) = split_name(name);
                // Cache the record, because the visitor reads the key's value next.
                let record = self.remember_stored(name, bytes)?;
                let Some(database) = databases.number(id).filter(|_| !record.is_due(self.now_ms)) else {
                    return Ok(Flow::Continue(()));
                };
                self.source.remote().inspect(|remote| remote.scan_reached(name));
                Ok(visit(database, key, &record.meta()))
            })
            .map(drop)
    }

    fn meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        let key = &*self.name(key)?;
        Ok(self.record(key)?.map(|record| record.meta()))
    }

    fn footprint(&self, key: &[u8], meta: &Meta) -> Outcome<u64> {
        let name = &*self.name(key)?;
        // A string's weight follows from its length, which spares a lookup.
        let record =
            if meta.kind == Kind::String { Some(Record::inline(meta.len)) } else { self.record(name)? };
        Ok(record.map_or(0, |record| record.weight(name)))
    }

    /// Reads the lengths of remote values from their pointers.
    fn content_bytes(&self, key: &[u8], meta: &Meta, limit: u64) -> Outcome<u64> {
        let is_direct = |record: &Record| record.is_packed || matches!(meta.kind, Kind::List | Kind::Hash);
        let Some(content) = self.members(&self.name(key)?)?.filter(|content| is_direct(&content.record))
        else {
            return content_bytes_by_walk(self, key, meta, limit);
        };
        let mut total = 0;
        let mut add = |field: &[u8], stored: &[u8]| {
            let has_values = matches!(meta.kind, Kind::List | Kind::Hash);
            let value = if has_values { self.live_len(stored)? } else { Some(0) };
            total += value.map_or(0, |len| field.len() as u64 + len);
            Ok(if total < limit { Flow::Continue(()) } else { Flow::Break(()) })
        };
        if let Some(body) = &content.packed {
            let _ =
                Entries::of(body).walk(Direction::Forward, |_| false, |entry| add(entry.key, entry.value))?;
        } else if meta.kind == Kind::Hash {
            let _ = self.scan_members(&content, Point(0), &mut |_, field, stored| add(field, stored))?;
        } else {
            for span in Spans::read(&self.source, &content.record, content.version)?.all() {
                let (rows, add) =
                    (place_range(content.version, span), &mut |_: &[u8], stored: &[u8]| add(b"", stored));
                if self.source.scan(Family::Elements, &rows, Direction::Forward, add)?.is_break() {
                    break;
                }
            }
        }
        Ok(total.min(limit))
    }

    fn hash_value_len(&self, key: &[u8], field: &[u8]) -> Outcome<u64> {
        let Some(hash) = self.members(&self.name(key)?)? else { return Ok(0) };
        Ok(self.member(&hash, field, |stored| self.live_len(stored))?.transpose()?.flatten().unwrap_or(0))
    }

    fn fetch_all(&self, key: &[u8]) -> Outcome<()> {
        let key = &*self.name(key)?;
        self.record(key)?.map_or(Ok(()), |record| self.require_all(key, &record))
    }

    fn prefetch_keys(&self, keys: &mut dyn Iterator<Item = (Option<u8>, &[u8])>) {
        let selected = self.selected();
        self.source
            .store()
            .prefetch_keys(&mut keys.map(|(database, key)| (database.unwrap_or(selected), key)));
    }

    fn is_loading(&self) -> Outcome<bool> {
        Ok(self.source.is_loading())
    }

    fn key_count(&self) -> Outcome<u64> {
        Ok(self.source.state()?.databases.size(self.database.get()).keys)
    }

    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.visit_live(from..=Point::MAX, visit).map(drop)
    }

    fn visit_keys_with_prefix(&self, prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        let Some(commits) = self.commits else { return self.visit_keys(from, visit) };
        let database = self.source.database_id(self.database.get())?.into();
        let search = Search { commits, database, keys: self.key_count()?, prefix };
        let store = self.source.store();
        let visited = store.name_index.visit(self, search, from, visit);
        store.charge_name_index();
        visited
    }

    fn due_keys(&self, now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>> {
        let mut keys = Vec::new();
        if limit == 0 || self.source.following() != Following::No {
            return Ok(keys);
        }
        let databases = self.source.state()?.databases;
        let range = KeyRange::new(deadline_key(0, b""), deadline_key(now_ms.saturating_add(1), b""));
        let _ = self.source.scan(Family::Deadlines, &range, Direction::Forward, &mut |place, _| {
            let (id, key) = split_name(split_deadline_key(place)?);
            if let Some(database) = databases.number(id) {
                keys.push(DatabaseKey { database, key: Bytes::copy_from_slice(key) });
            }
            Ok(if keys.len() < limit { Flow::Continue(()) } else { Flow::Break(()) })
        })?;
        Ok(keys)
    }

    fn string(&self, key: &[u8]) -> Outcome<Option<Bytes>> {
        let key = &*self.name(key)?;
        let Some(record) = self.record(key)? else { return Ok(None) };
        let value = match record.version {
            None => self.inline_value(key)?.into(),
            Some(version) => self.read_chunks(key, version, 0..record.len, Access::Whole)?.into(),
        };
        Ok(Some(value))
    }

    fn string_range(&self, key: &[u8], start: u64, len: u64) -> Outcome<Bytes> {
        let key = &*self.name(key)?;
        let Some(record) = self.record(key)? else { return Ok(Bytes::new()) };
        let end = start.saturating_add(len).min(record.len);
        if start >= end {
            return Ok(Bytes::new());
        }
        match record.version {
            None => {
                let mut value = self.inline_value(key)?;
                value.truncate(end as usize);
                Ok(Bytes::from(value).slice(start as usize..))
            }
            Some(version) => Ok(self.read_chunks(key, version, start..end, Access::Range)?.into()),
        }
    }

    fn order(&self, key: &[u8]) -> Outcome<Order> {
        Ok(self.record(&self.name(key)?)?.map_or(Order::Hash, |record| record.order))
    }

    fn hash_get(&self, key: &[u8], field: &[u8]) -> Outcome<Option<Bytes>> {
        let key = &*self.name(key)?;
        let Some(hash) = self.members(key)? else { return Ok(None) };
        let part = || Part::Field(hash.version, Bytes::copy_from_slice(field));
        self.member(&hash, field, |stored| self.resolve(key, stored, part))?.unwrap_or(Ok(None))
    }

    fn hash_meta(&self, key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>> {
        let Some(hash) = self.members(&self.name(key)?)? else { return Ok(None) };
        let found = self.stored_field(&hash, field)?.map(|(deadline, _)| deadline);
        let is_there = |deadline: &Option<u64>| deadline.is_none_or(|deadline| deadline > self.now_ms);
        Ok(found.filter(is_there).map(|deadline| FieldMeta { deadline }))
    }

    fn hash_len(&self, key: &[u8]) -> Outcome<u64> {
        let Some(hash) = self.members(&self.name(key)?)? else { return Ok(0) };
        let mut due = 0;
        if hash.record.has_due_fields(self.now_ms) {
            self.scan_due_fields(&hash, &mut |_, _| {
                due += 1;
                Ok(Flow::Continue(()))
            })?;
        }
        Ok(hash.record.len.saturating_sub(due))
    }

    fn hash_visit_metas(&self, key: &[u8], from: Point, visit: &mut FieldMetaVisitor<'_>) -> Outcome<()> {
        let key = &*self.name(key)?;
        let Some(hash) = self.members(key)? else { return Ok(()) };
        let mut values = self.values(key);
        let _ = self.scan_members(&hash, from, &mut |point, field, stored| {
            let part = || Ok(Part::Field(hash.version, Bytes::copy_from_slice(field)));
            values
                .offer(stored, part, |value, deadline| Ok(visit(point, field, value, FieldMeta { deadline })))
        })?;
        values.finish()
    }

    fn hash_visit_all(&self, key: &[u8], visit: &mut PairVisitor<'_>) -> Outcome<()> {
        let key = &*self.name(key)?;
        let Some(hash) = self.members(key)? else { return Ok(()) };
        let mut values = self.values(key);
        let _ = self.scan_in_order(key, &hash, &mut |field, stored| {
            let part = || Ok(Part::Field(hash.version, Bytes::copy_from_slice(field)));
            values.offer(stored, part, |value, deadline| Ok(visit(field, value, FieldMeta { deadline })))
        })?;
        values.finish()
    }

    fn set_has(&self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let Some(set) = self.members(&self.name(key)?)? else { return Ok(false) };
        Ok(self.member(&set, member, |_| ())?.is_some())
    }

    fn set_visit(&self, key: &[u8], from: Point, visit: &mut MemberVisitor<'_>) -> Outcome<()> {
        let Some(set) = self.members(&self.name(key)?)? else { return Ok(()) };
        self.scan_members(&set, from, &mut |point, member, _| Ok(visit(point, member))).map(drop)
    }

    fn set_visit_all(&self, key: &[u8], visit: &mut NameVisitor<'_>) -> Outcome<()> {
        let key = &*self.name(key)?;
        let Some(set) = self.members(key)? else { return Ok(()) };
        self.scan_in_order(key, &set, &mut |member, _| Ok(visit(member))).map(drop)
    }

    fn zset_score(&self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        let Some(set) = self.members(&self.name(key)?)? else { return Ok(None) };
        self.member(&set, member, decode_score)?.transpose()
    }

    fn zset_visit(
        &self,
        key: &[u8],
        from: Point,
        visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow,
    ) -> Outcome<()> {
        let Some(set) = self.members(&self.name(key)?)? else { return Ok(()) };
        let visit = &mut |point, member: &[u8], score: &[u8]| Ok(visit(point, member, decode_score(score)?));
        self.scan_members(&set, from, visit).map(drop)
    }

    fn zset_visit_by_score(
        &self,
        key: &[u8],
        start: ScoreStart<'_>,
        direction: Direction,
        visit: &mut ScoreVisitor<'_>,
    ) -> Outcome<()> {
        let Some(set) = self.sorted_set(&self.name(key)?)? else { return Ok(()) };
        self.scan_scores(&set, start, direction, visit).map(drop)
    }

    fn zset_is_ranked(&self, key: &[u8]) -> Outcome<bool> {
        Ok(self.record(&self.name(key)?)?.is_some_and(|set| !set.is_packed && !set.has_score_rows()))
    }

    fn zset_rank(&self, key: &[u8], score: f64, member: &[u8]) -> Outcome<u64> {
        let Some(set) = self.sorted_set(&self.name(key)?)? else { return Ok(0) };
        self.tree_rank(&set, score, member)?.map_or_else(|| rank_by_walk(self, key, score, member), Ok)
    }

    fn zset_select(&self, key: &[u8], rank: u64) -> Outcome<Option<(Bytes, f64)>> {
        let set = self.sorted_set(&self.name(key)?)?;
        let Some(set) = set.filter(|set| rank < set.record.len) else { return Ok(None) };
        self.tree_select(&set, rank)?.map_or_else(|| select_by_walk(self, key, rank), |found| Ok(Some(found)))
    }

    fn list_get(&self, key: &[u8], index: u64) -> Outcome<Option<Bytes>> {
        let key = &*self.name(key)?;
        let Some((version, spans)) = self.list(key)? else { return Ok(None) };
        let Some(place) = spans.place(index) else { return Ok(None) };
        self.value(key, Family::Elements, &place_key(version, place), || Part::Element(version, place))
    }

    fn list_visit(
        &self,
        key: &[u8],
        from: u64,
        direction: Direction,
        visit: &mut ElementVisitor<'_>,
    ) -> Outcome<()> {
        let key = &*self.name(key)?;
        let Some((version, spans)) = self.list(key)?.filter(|(_, spans)| from < spans.len()) else {
            return Ok(());
        };
        let (indices, step) =
            if direction == Direction::Forward { (from..u64::MAX, 1) } else { (0..from + 1, -1) };
        let (mut parts, mut next) = (SmallVec::<Span, 1>::from_iter(spans.slice(indices)), from);
        if direction == Direction::Backward {
            parts.reverse();
        }
        self.scan_elements(key, version, parts.into_iter(), direction, &mut |element| {
            let index = next;
            next = index.wrapping_add_signed(step);
            visit(index, element)
        })
    }

    fn stream_get(&self, key: &[u8], name: &[u8]) -> Outcome<Option<Bytes>> {
        let key = &*self.name(key)?;
        let Some((_, version)) = self.content(key)? else { return Ok(None) };
        self.source.get(Family::Elements, &record_key(version, name), Bytes::copy_from_slice)
    }

    fn stream_get_many(&self, key: &[u8], names: &[&[u8]], max_bytes: usize) -> Outcome<Vec<Option<Bytes>>> {
        let key = &*self.name(key)?;
        let Some((_, version)) = self.content(key)? else { return Ok(vec![None; names.len()]) };
        let rows: Vec<_> = names.iter().map(|name| record_key(version, name)).collect();
        let (mut records, mut bytes) = (Vec::with_capacity(rows.len()), 0);
        self.source.multi_get(Family::Elements, &rows, &mut |record| {
            bytes += record.map_or(0, <[u8]>::len);
            records.push(record.map(Bytes::copy_from_slice));
            Ok(if bytes >= max_bytes { Flow::Break(()) } else { Flow::Continue(()) })
        })?;
        Ok(records)
    }

    fn stream_visit(
        &self,
        key: &[u8],
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut RecordVisitor<'_>,
    ) -> Outcome<()> {
        let key = &*self.name(key)?;
        let Some((_, version)) = self.content(key)? else { return Ok(()) };
        let range = KeyRange::new(record_key(version, from), record_key(version, to));
        let visit = &mut |place: &[u8], record: &[u8]| Ok(visit(split_record_key(place)?, record));
        self.source.scan(Family::Elements, &range, direction, visit).map(drop)
    }
}
