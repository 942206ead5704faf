//! Remote values: how they are identified, and where they come from.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::Kind;
use bytes::Bytes;

use crate::embedded::db::schema::{
    Family, KeyBuf, Record, member_key, meta_key, place_key, split_member_key, split_place_key,
};
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::error::damaged;
use crate::embedded::offload::value_ref::ValuePointer;

/// Identifies a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ValueId {
    pub(crate) key: Bytes,
    pub(crate) part: Part,
}

/// Identifies a value within a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Part {
    /// A short string.
    String,
    /// A chunk of a long string, by version and number.
    Piece(u64, u64),
    /// The value of a field, by version and field.
    Field(u64, Bytes),
    /// An element of a list, by version and position.
    Element(u64, u64),
}

/// A remote value: its id and its pointer.
pub(crate) type RemoteValue = (ValueId, ValuePointer);

impl ValueId {
    /// The family and the key of the record or row that holds the value.
    pub(crate) fn place(&self) -> (Family, KeyBuf) {
        match self.in_content() {
            Some((content, place)) => (content.family().unwrap_or(Family::Meta), place),
            None => (Family::Meta, meta_key(&self.key)),
        }
    }

    /// The content that the value belongs to, and its row key. `None` for a short string.
    pub(crate) fn in_content(&self) -> Option<(ContentId, KeyBuf)> {
        let (kind, version, at) = match &self.part {
            Part::String => return None,
            Part::Piece(version, number) => (Kind::String, *version, place_key(*version, *number)),
            Part::Field(version, field) => (Kind::Hash, *version, member_key(*version, field)),
            Part::Element(version, number) => (Kind::List, *version, place_key(*version, *number)),
        };
        Some((ContentId { key: self.key.clone(), kind, version }, at))
    }
}

/// Identifies the content of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContentId {
    pub(crate) key: Bytes,
    pub(crate) kind: Kind,
    pub(crate) version: u64,
}

impl ContentId {
    /// The family of its values; none if it has none.
    pub(crate) fn family(&self) -> Option<Family> {
        Record::values(self.kind)
    }

    /// Whether a row key belongs to this content.
    pub(crate) fn holds(&self, row: &[u8]) -> bool {
        self.family().and_then(|family| family.version_of(row)) == Some(self.version)
    }

    /// The id of the value under a row key.
    pub(crate) fn at(&self, stored: &[u8]) -> Outcome<ValueId> {
        let part = match self.kind {
            Kind::Hash => Part::Field(self.version, Bytes::copy_from_slice(split_member_key(stored)?.1)),
            Kind::String => Part::Piece(self.version, split_place_key(stored)?),
            Kind::List => Part::Element(self.version, split_place_key(stored)?),
            _ => return Err(damaged("a value of a type that has none")),
        };
        Ok(ValueId { key: self.key.clone(), part })
    }
}

/// Lists the remote values that follow a given one in a full scan, so that they can be fetched together.
pub(crate) type Readahead<'n> = dyn Fn(&ValueId) -> Outcome<Vec<RemoteValue>> + 'n;

/// Where remote values come from.
pub(crate) trait RemoteValues {
    /// Returns a value if it is available. If not, records it as missing and returns
    /// [`Stop::Pending`](adapter_api::Stop).
    fn value(&self, place: ValueId, pointer: ValuePointer, next: &Readahead<'_>) -> Outcome<Bytes>;

    /// Records that all values of a key's content have to be brought back. Returns [`Stop::Pending`](adapter_api::Stop).
    fn fetch_all(&self, content: ContentId) -> Stop;

    /// Whether anything was recorded as missing.
    fn has_missing(&self) -> bool;

    /// Whether a scan that has found a missing value should continue to collect more. Called at every step.
    fn keep_looking(&self) -> bool;

    /// Reports the snapshot that a scan reads.
    fn scan_began(&self, _snapshot: &SharedSnapshot) {}

    /// Reports the progress of a full scan in hash order.
    fn scan_reached(&self, _key: &[u8]) {}
}
