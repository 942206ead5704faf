//! Placements: which part of each key's content the remote storage holds.

use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use rocksdb::WriteBatch;
use serde::{Deserialize, Serialize};

use crate::embedded::db::schema::{Family, meta_key};
use crate::embedded::db::store::Store;

/// The part of a key's content that the remote storage holds. It is never ahead of the local store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Placement {
    /// The content's version.
    pub(crate) version: u64,
    pub(crate) kind: Kind,
    /// For a list, the position of the first remote element.
    pub(crate) head: u64,
    /// For a list, the number of remote elements.
    pub(crate) len: u64,
    /// For other types, the last row key flushed, or `None` if the flush is complete.
    pub(crate) upto: Option<Vec<u8>>,
    /// For a list, an operation whose outcome is unknown.
    pub(crate) pending_op: Option<ListOp>,
}

impl Placement {
    /// For a key under which the remote storage may hold anything. No content has this version.
    pub(crate) const UNKNOWN: Self =
        Self { version: u64::MAX, kind: Kind::String, head: 0, len: 0, upto: None, pending_op: None };
}

/// An operation on a list's ends. The remote list's length shows how much of it was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ListOp {
    /// Removes these numbers of elements from the head and the tail, in one request.
    Trim(u64, u64),
    /// Pushes these numbers of elements, first at the head and then at the tail.
    Push(u64, u64),
}

impl Store {
    pub(crate) fn placement(&self, key: &[u8]) -> Result<Option<Placement>, StorageError> {
        let decode = |bytes: &[u8]| {
            postcard::from_bytes(bytes)
                .map_err(|error| StorageError::Corrupt(format!("the record of an offloaded key: {error}")))
        };
        self.get(None, Family::Placements, &meta_key(key), decode)?.transpose()
    }

    /// Stores or deletes placements, which may include pending operations. They become durable with the next flush
    /// batch or [`Store::sync`].
    pub(crate) fn set_placements(&self, keys: &[(Vec<u8>, Option<Placement>)]) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        for (key, placement) in keys {
            let encoded = placement.as_ref().map(postcard::to_vec).transpose();
            let encoded = encoded.map_err(StorageError::engine("record offloaded keys"))?;
            let place = meta_key(key);
            self.put_all(
                &mut batch,
                Family::Placements,
                std::iter::once((place.as_slice(), encoded.as_deref())),
            )?;
        }
        if batch.is_empty() { Ok(()) } else { self.write(batch) }
    }

    /// Records that the remote storage is empty.
    pub(crate) fn clear_placements(&self) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        self.delete_all(&mut batch, Family::Placements)?;
        if batch.is_empty() { Ok(()) } else { self.write(batch) }
    }
}
