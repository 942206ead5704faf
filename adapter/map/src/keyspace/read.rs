//! The read primitives.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{
    ContentVisitor, DatabaseKey, DatabaseSize, Direction, ElementVisitor, FieldMeta, FieldMetaVisitor, Flow,
    Following, KeyVisitor, Keyspace, Kind, MAX_DATABASES, MemberVisitor, Meta, NameVisitor, Order,
    PairVisitor, Point, RecordVisitor, ScoreStart, ScoreVisitor, following,
};
use adapter_api::name_index::{Search, StoredKeyVisitor, StoredKeys};
use adapter_api::reserved::ADOPTION;
use bytes::Bytes;

use super::MapKeyspace;
use crate::schema::{PREFIX_BYTES, Record, Table, decode, number_to_score, score_to_number, split};

impl StoredKeys for MapKeyspace<'_> {
    fn visit_stored(&self, from: Point, visit: &mut StoredKeyVisitor<'_>) -> Outcome<()> {
        let Some(database) = self.catalog.databases.get(&self.selected()) else { return Ok(()) };
        Ok(self.rows.scan(
            Table::Keys.starting_at(database.id, from.0),
            Direction::Forward,
            &mut |row, value| {
                let ((point, key), record) = (split(row)?, decode(value)?);
                Ok(visit(Point(point), key, self.is_visible(key, &record).then(|| record.meta())))
            },
        )?)
    }

    fn live_meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        Ok(self.live(key)?.map(|record| record.meta()))
    }
}

impl Keyspace for MapKeyspace<'_> {
    fn now_ms(&self) -> u64 {
        self.replay.shown(self.now_ms)
    }

    fn following(&self) -> Outcome<Following> {
        if self.replay.is_on() { Ok(Following::No) } else { following::stored(self) }
    }

    fn is_loading(&self) -> Outcome<bool> {
        Ok(self.stored(0, ADOPTION)?.is_some())
    }

    fn cluster_version(&self) -> u16 {
        self.cluster_version
    }

    fn select(&self, database: u8) {
        self.selected.set(database);
    }

    fn selected(&self) -> u8 {
        self.selected.get()
    }

    fn database_sizes(&self) -> Outcome<Vec<DatabaseSize>> {
        let used = self.catalog.databases.iter().filter(|(_, counts)| counts.keys > 0);
        Ok(used
            .map(|(&database, counts)| DatabaseSize {
                database,
                keys: counts.keys,
                deadlines: counts.expiring_keys,
            })
            .collect())
    }

    fn key_count(&self) -> Outcome<u64> {
        Ok(self.catalog.databases.get(&self.selected()).map_or(0, |database| database.keys))
    }

    fn visit_content(&self, visit: &mut ContentVisitor<'_>) -> Outcome<()> {
        let mut flow = Flow::Continue(());
        for (number, database) in &self.catalog.databases {
            self.rows.scan(
                Table::Keys.starting_at(database.id, 0),
                Direction::Forward,
                &mut |row, value| {
                    let record: Record = decode(value)?;
                    if !record.is_expired(self.now_ms) {
                        flow = visit(*number, split(row)?.1, &record.meta());
                    }
                    Ok(flow)
                },
            )?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn visit_keys(&self, from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        self.visit_live(from..=Point::MAX, visit).map(drop)
    }

    fn visit_keys_with_prefix(&self, prefix: &[u8], from: Point, visit: &mut KeyVisitor<'_>) -> Outcome<()> {
        let Some(((index, commits), database)) =
            self.name_index.zip(self.catalog.databases.get(&self.selected()))
        else {
            return self.visit_keys(from, visit);
        };
        index.visit(self, Search { commits, database: database.id, keys: database.keys, prefix }, from, visit)
    }

    fn due_keys(&self, now_ms: u64, limit: usize) -> Outcome<Vec<DatabaseKey>> {
        let mut due = Vec::new();
        if self.following()? == Following::No {
            for (&database, owner) in &self.catalog.databases {
                let keys = self.expired_names(owner.id, now_ms, limit - due.len())?;
                due.extend(keys.into_iter().map(|key| DatabaseKey { database, key }));
            }
        }
        Ok(due)
    }

    fn meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        let meta = self.live_meta(key)?;
        if self.selected() < MAX_DATABASES {
            let mut lookups = self.lookups.get();
            let count = if meta.is_some() { &mut lookups.hits } else { &mut lookups.misses };
            *count = count.saturating_add(1);
            self.lookups.set(lookups);
        }
        Ok(meta)
    }

    fn footprint(&self, key: &[u8], _meta: &Meta) -> Outcome<u64> {
        Ok(self.live(key)?.map_or(0, |record| record.footprint(key)))
    }

    fn order(&self, key: &[u8]) -> Outcome<Order> {
        Ok(self.live(key)?.map_or(Order::Hash, |record| record.order()))
    }

    fn string(&self, key: &[u8]) -> Outcome<Option<Bytes>> {
        let Some(record) = self.typed(key, Kind::String)? else { return Ok(None) };
        adapter_api::read_memory::prepare(record.len)?;
        Ok(Some(self.read_string(&record, 0, record.len)?))
    }

    fn string_range(&self, key: &[u8], start: u64, len: u64) -> Outcome<Bytes> {
        let Some(record) = self.typed(key, Kind::String)? else { return Ok(Bytes::new()) };
        adapter_api::read_memory::prepare(record.len.saturating_sub(start).min(len))?;
        Ok(self.read_string(&record, start, len)?)
    }

    fn hash_get(&self, key: &[u8], field: &[u8]) -> Outcome<Option<Bytes>> {
        Ok(self.element(key, Kind::Hash, field)?.map(|(_, field)| field.value))
    }

    fn hash_meta(&self, key: &[u8], field: &[u8]) -> Outcome<Option<FieldMeta>> {
        Ok(self.element(key, Kind::Hash, field)?.map(|(_, field)| FieldMeta { deadline: field.deadline }))
    }

    fn hash_len(&self, key: &[u8]) -> Outcome<u64> {
        let Some(record) = self.typed(key, Kind::Hash)? else { return Ok(0) };
        Ok(record.len.saturating_sub(self.expired_names(record.id, self.now_ms, usize::MAX)?.len() as u64))
    }

    fn hash_visit_metas(&self, key: &[u8], from: Point, visit: &mut FieldMetaVisitor<'_>) -> Outcome<()> {
        Ok(self.visit_elements(key, Kind::Hash, from, &mut |point, name, field| {
            Ok(visit(point, name, &field.value, FieldMeta { deadline: field.deadline }))
        })?)
    }

    fn hash_visit_all(&self, key: &[u8], visit: &mut PairVisitor<'_>) -> Outcome<()> {
        Ok(self.visit_in_order(key, Kind::Hash, &mut |name, field| {
            visit(name, &field.value, FieldMeta { deadline: field.deadline })
        })?)
    }

    fn set_has(&self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        Ok(self.element(key, Kind::Set, member)?.is_some())
    }

    fn set_visit(&self, key: &[u8], from: Point, visit: &mut MemberVisitor<'_>) -> Outcome<()> {
        Ok(self.visit_elements(key, Kind::Set, from, &mut |point, member, _| Ok(visit(point, member)))?)
    }

    fn set_visit_all(&self, key: &[u8], visit: &mut NameVisitor<'_>) -> Outcome<()> {
        Ok(self.visit_in_order(key, Kind::Set, &mut |member, _| visit(member))?)
    }

    fn zset_score(&self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        Ok(self
            .element(key, Kind::SortedSet, member)?
            .map(|(_, element)| decode(&element.value))
            .transpose()?)
    }

    fn zset_visit(
        &self,
        key: &[u8],
        from: Point,
        visit: &mut dyn FnMut(Point, &[u8], f64) -> Flow,
    ) -> Outcome<()> {
        Ok(self.visit_elements(key, Kind::SortedSet, from, &mut |point, member, element| {
            Ok(visit(point, member, decode(&element.value)?))
        })?)
    }

    fn zset_visit_by_score(
        &self,
        key: &[u8],
        start: ScoreStart<'_>,
        direction: Direction,
        visit: &mut ScoreVisitor<'_>,
    ) -> Outcome<()> {
        let Some(Record { id, .. }) = self.typed(key, Kind::SortedSet)? else { return Ok(()) };
        let mut rows = Table::Scores.starting_at(id, 0);
        let row = |score: f64, member: &[u8]| Table::Scores.numbered(id, score_to_number(score), member);
        match (start, direction) {
            (ScoreStart::Edge, _) => {}
            (ScoreStart::Score(score), Direction::Forward) => rows.start = row(score, b""),
            (ScoreStart::Element(score, member), Direction::Forward) => rows.start = row(score, member),
            (ScoreStart::Score(score), Direction::Backward) => {
                rows.end = Table::Scores.numbered(id, score_to_number(score) + 1, b"");
            }
            (ScoreStart::Element(score, member), Direction::Backward) => {
                rows.end = row(score, &[member, &[0]].concat())
            }
        }
        Ok(self.rows.scan(rows, direction, &mut |row, _| {
            split(row).map(|(score, member)| visit(member, number_to_score(score)))
        })?)
    }

    fn list_get(&self, key: &[u8], index: u64) -> Outcome<Option<Bytes>> {
        let Some(list) = self.typed(key, Kind::List)?.filter(|list| index < list.len) else {
            return Ok(None);
        };
        Ok(self.rows.get(&list.part(index))?)
    }

    fn list_visit(
        &self,
        key: &[u8],
        from: u64,
        direction: Direction,
        visit: &mut ElementVisitor<'_>,
    ) -> Outcome<()> {
        let Some(list) = self.typed(key, Kind::List)?.filter(|list| from < list.len) else { return Ok(()) };
        let rows = match direction {
            Direction::Forward => list.part(from)..list.part(list.len),
            Direction::Backward => list.part(0)..list.part(from + 1),
        };
        Ok(self
            .rows
            .scan(rows, direction, &mut |row, element| Ok(visit(split(row)?.0 - list.cursor, element)))?)
    }

    fn stream_get(&self, key: &[u8], name: &[u8]) -> Outcome<Option<Bytes>> {
        let Some(stream) = self.typed(key, Kind::Stream)? else { return Ok(None) };
        Ok(self.rows.get(&Table::Parts.row(stream.id, name))?)
    }

    fn stream_visit(
        &self,
        key: &[u8],
        from: &[u8],
        to: &[u8],
        direction: Direction,
        visit: &mut RecordVisitor<'_>,
    ) -> Outcome<()> {
        let Some(Record { id, .. }) = self.typed(key, Kind::Stream)? else { return Ok(()) };
        let rows = Table::Parts.row(id, from)..Table::Parts.row(id, to);
        Ok(self.rows.scan(rows, direction, &mut |row, value| Ok(visit(&row[PREFIX_BYTES..], value)))?)
    }
}
