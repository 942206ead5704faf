//! The low-level read interface: point look-ups and ordered scans.

use std::sync::Arc;

use adapter_api::error::Outcome;
use adapter_api::keyspace::following::Following;
use adapter_api::keyspace::{Direction, Flow};
use adapter_api::shard::Ownership;
use bytes::Bytes;

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::multi_get::ValueVisitor;
use crate::embedded::db::scan::Visitor;
use crate::embedded::db::schema::{Family, KeyBuf, Record};
use crate::embedded::db::state::State;
use crate::embedded::db::store::Store;
use crate::embedded::error::damaged;
use crate::embedded::offload::remote::{RemoteValues, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;

/// A source of stored rows: a view of the store, or a run in progress.
pub(crate) trait Reader {
    /// The store underneath.
    fn store(&self) -> &Store;

    /// Looks up a value and decodes it.
    fn get<T>(&self, family: Family, key: &[u8], decode: impl FnOnce(&[u8]) -> T) -> Outcome<Option<T>>;

    /// Visits the values of rows with ascending keys.
    fn multi_get(&self, family: Family, keys: &[KeyBuf], visit: &mut ValueVisitor<'_>) -> Outcome<()>;

    /// Like `multi_get`, with one look-up for each key.
    fn get_each(&self, family: Family, keys: &[KeyBuf], visit: &mut ValueVisitor<'_>) -> Outcome<()> {
        for key in keys {
            if self.get(family, key, |value| visit(Some(value)))?.unwrap_or_else(|| visit(None))?.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Visits the keys of a range in order, or in reverse. Returns whether the visitor stopped the scan.
    fn scan(
        &self,
        family: Family,
        range: &KeyRange,
        direction: Direction,
        visit: &mut Visitor<'_>,
    ) -> Outcome<Flow>;

    /// The id under which a database's keys are stored.
    fn database_id(&self, database: u8) -> Outcome<u32>;

    /// The state, for its counts.
    fn state(&self) -> Outcome<State>;

    /// Whether the content of each scanned key is read.
    fn is_walk(&self) -> bool {
        false
    }

    /// Whether the keys that are found expired are reported, so that their removal can be proposed.
    fn reports_expired(&self) -> bool {
        true
    }

    /// Whether data is being adopted.
    fn is_loading(&self) -> bool;

    /// The cluster version of the entry that is being applied; `u16::MAX` outside the log.
    fn cluster_version(&self) -> u16 {
        u16::MAX
    }

    /// Whether the cluster is replicating from an external server.
    fn following(&self) -> Following {
        self.store().following()
    }

    /// The ownership record that belongs to these rows.
    fn ownership(&self) -> Outcome<Option<Arc<Ownership>>>;

    /// Where remote values come from; none if all values are inline.
    fn remote(&self) -> Option<&dyn RemoteValues>;

    /// A remote value.
    fn remote_value(&self, place: ValueId, pointer: ValuePointer) -> Outcome<Bytes> {
        let remote = self.remote().ok_or_else(|| damaged("a missing value"))?;
        remote.value(place, pointer, &|_| Ok(Vec::new()))
    }

    /// Called for every record before it is used; may stop the command.
    fn check_record(&self, _record: &Record) -> Outcome<()> {
        Ok(())
    }

    /// Called before this many bytes of a long string are read; may stop the command.
    fn check_bytes(&self, _bytes: u64) -> Outcome<()> {
        Ok(())
    }
}
