//! The keys of the selected database, for scans and the [name index](adapter_api::name_index).

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Meta, Point};
use adapter_api::name_index::{StoredKeyVisitor, StoredKeys};

use crate::embedded::db::names::{ranges_from, split_name};
use crate::embedded::db::schema::{Family, Record, meta_key, split_meta_key};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::typed::TypedKeyspace;
use crate::embedded::keyspace::view::View;

impl<'s> View<'s> {
    /// A [fixed](Self::fixed) view that uses the name index.
    pub(crate) fn indexed(store: &'s Store, now_ms: u64) -> Self {
        let commits = store.name_index.commits();
        let mut view = Self::fixed(store, now_ms);
        view.commits = Some(commits);
        view
    }
}

impl<S: Reader> TypedKeyspace<S> {
    /// The metadata in the record of a name, unless it has expired.
    fn unless_expired(&self, name: &[u8], record: &Record) -> Option<Meta> {
        if record.is_due(self.now_ms) {
            self.note_expired(name);
            return None;
        }
        Some(record.meta())
    }
}

impl<S: Reader> StoredKeys for TypedKeyspace<S> {
    fn visit_stored(&self, from: Point, visit: &mut StoredKeyVisitor<'_>) -> Outcome<()> {
        let id = self.source.database_id(self.database.get())?;
        for range in ranges_from(id, from) {
            let flow = self.source.scan(Family::Meta, &range, Direction::Forward, &mut |place, bytes| {
                let (_, name) = split_meta_key(place)?;
                let record = if self.source.is_walk() {
                    self.remember_stored(name, bytes)?
                } else {
                    Record::decode(bytes)?.0
                };
                let (_, key) = split_name(name);
                Ok(visit(Point::of(key), key, self.unless_expired(name, &record)))
            })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn live_meta(&self, key: &[u8]) -> Outcome<Option<Meta>> {
        let name = &*self.name(key)?;
        let decode = |bytes: &[u8]| Record::decode(bytes).map(|(record, _)| record);
        let record = self.source.get(Family::Meta, &meta_key(name), decode)?.transpose()?;
        Ok(record.and_then(|record| self.unless_expired(name, &record)))
    }
}
