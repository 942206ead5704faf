//! The smallest storage interface: an ordered byte map with atomic batches.
//!
//! The crate `adapter-map` builds a complete [`Adapter`](crate::Adapter) on a [`ByteMap`].
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::ops::Range;
//! use std::sync::{Arc, Mutex};
//!
//! use adapter_api::StorageError;
//! use adapter_api::byte_map::{ByteMap, Bytes, Changes, Direction, EntryVisitor, MapView};
//!
//! #[derive(Clone, Default)]
//! struct Version(Arc<BTreeMap<Vec<u8>, Bytes>>);
//!
//! #[derive(Default)]
//! struct Volatile(Mutex<Version>);
//!
//! impl ByteMap for Volatile {
//!     fn view(&self) -> Result<Box<dyn MapView>, StorageError> {
//!         Ok(Box::new(self.0.lock().unwrap().clone()))
//!     }
//!
//!     fn write(&self, changes: &Changes, _sync: bool) -> Result<(), StorageError> {
//!         let mut version = self.0.lock().unwrap();
//!         let entries = Arc::make_mut(&mut version.0);
//!         for (key, value) in changes {
//!             match value {
//!                 Some(value) => entries.insert(key.clone(), value.clone()),
//!                 None => entries.remove(key),
//!             };
//!         }
//!         Ok(())
//!     }
//! }
//!
//! impl MapView for Version {
//!     fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
//!         Ok(self.0.get(key).cloned())
//!     }
//!
//!     fn scan(&self, keys: Range<&[u8]>, to: Direction, visit: &mut EntryVisitor<'_>) -> Result<(), StorageError> {
//!         let entries = self.0.range(keys.start.to_vec()..keys.end.to_vec());
//!         let _ = to.iterate(entries).try_for_each(|(key, value)| visit(key, value));
//!         Ok(())
//!     }
//! }
//!
//! let map = Volatile::default();
//! let before = map.view()?;
//! map.write(&Changes::from([(b"key".to_vec(), Some("value".into()))]), false)?;
//! assert_eq!(before.get(b"key")?, None);
//! assert_eq!(map.view()?.get(b"key")?, Some("value".into()));
//! # Ok::<(), StorageError>(())
//! ```

use std::collections::BTreeMap;
use std::ops::Range;

pub use bytes::Bytes;

use crate::error::StorageError;
pub use crate::keyspace::{Direction, Flow};

/// One atomic batch: the new value of each key, or `None` to delete it. Values may be empty; keys never are.
pub type Changes = BTreeMap<Vec<u8>, Option<Bytes>>;

/// Receives the key and the value of each entry of a scan.
pub type EntryVisitor<'v> = dyn FnMut(&[u8], &[u8]) -> Flow + 'v;

/// A map of byte strings in `memcmp` order, with one writer and concurrent readers. All methods may block.
pub trait ByteMap: Send + Sync + 'static {
    /// Returns a view that includes every batch for which [`Self::write`] has returned. Later batches do not change it.
    fn view(&self) -> Result<Box<dyn MapView>, StorageError>;

    /// Applies all changes or none.
    ///
    /// After a crash, the map must hold a prefix of the batches, in the order of the calls. With `sync`, that prefix
    /// includes this batch.
    fn write(&self, changes: &Changes, sync: bool) -> Result<(), StorageError>;

    /// The size of the map's files, if it is known. Called several times a second.
    fn disk_bytes(&self) -> Option<u64> {
        None
    }

    /// Verifies the files on disk, and returns [`StorageError::Corrupt`] if they are corrupt. Runs periodically beside
    /// writes, and should pass the size of each read to `pace`, which sleeps to limit the rate.
    fn scrub(&self, _pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        Ok(())
    }
}

/// An immutable view of a [`ByteMap`]. It may live as long as a snapshot transfer takes.
pub trait MapView: Send {
    /// Returns the value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError>;

    /// Visits the entries of a range until the visitor breaks. `keys.start` is less than `keys.end`. The visitor may
    /// read from the same view.
    fn scan(
        &self,
        keys: Range<&[u8]>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> Result<(), StorageError>;
}
