//! Writes long arguments to the store before their commands are applied.
//!
//! A command that is replicated in several log entries (an upload) is applied when the last entry arrives. Writing its
//! long arguments only then would block all other writes. So each part is written on arrival, as string chunks under a
//! version that no record refers to yet, and a command that sets a string claims that version.
//!
//! Staging is invisible to readers and is only an optimization: the command has all its bytes, and writes any argument
//! that was not fully staged. Unclaimed versions are deleted after the commit. They are also listed under a dedicated
//! key, so that the next start can delete them after a crash.

use std::ops::Range;

use adapter_api::batch::{Batch, LongArgument};
use adapter_api::error::StorageError;
use rocksdb::WriteBatch;

use crate::embedded::db::schema::{CHUNK, Family, place_key, take_u64};
use crate::embedded::db::state::{STAGED_KEY, State};
use crate::embedded::db::store::Store;
use crate::embedded::error::unless_disk_full;
use crate::embedded::offload::value_ref::Value;

/// The long arguments of the upload that is arriving.
#[derive(Debug, Default)]
pub(crate) struct Staging {
    upload: u64,
    arguments: Vec<Staged>,
    /// The versions of the arguments, and those of [speculation](super::speculation).
    versions: Vec<u64>,
}

/// An argument that is being staged.
#[derive(Clone, Debug)]
struct Staged {
    /// The argument's offset in its batch.
    place: usize,
    length: usize,
    version: u64,
    /// Bytes that are written, in whole chunks.
    written: usize,
    /// Received bytes that do not fill a chunk yet.
    rest: Vec<u8>,
}

/// The fully staged arguments of a batch, which its commands can claim.
#[derive(Clone, Debug, Default)]
pub(crate) struct StagedArguments {
    /// The address and the length of each argument, and its version.
    arguments: Vec<(usize, usize, u64)>,
    /// The staged versions that are still unclaimed.
    versions: Vec<u64>,
}

impl Staging {
    /// Stages the next part of a long argument.
    pub(crate) fn add(&mut self, store: &Store, arrived: &LongArgument<'_>) -> Result<(), StorageError> {
        self.turn_to(store, arrived.upload)?;
        let found = self.arguments.iter().position(|staged| staged.place == arrived.place);
        let index = match found {
            Some(index) if self.arguments[index].end() == arrived.from => index,
            None if arrived.from == 0 => {
                self.begin(store, arrived)?;
                self.arguments.len() - 1
            }
            // The preceding part is not staged in this store, so the command will write the argument itself.
            _ => return Ok(()),
        };
        let staged = &mut self.arguments[index];
        let mut batch = WriteBatch::default();
        staged.write(store, &mut batch, arrived.bytes)?;
        if batch.is_empty() {
            return Ok(());
        }
        // An argument with a gap must not be offered.
        store.write(batch).inspect_err(|_| drop(self.arguments.remove(index)))
    }

    /// Switches to `upload`, deleting the staged data of any other upload.
    fn turn_to(&mut self, store: &Store, upload: u64) -> Result<(), StorageError> {
        if self.upload != upload {
            self.drop_all(store)?;
            self.upload = upload;
        }
        Ok(())
    }

    fn begin(&mut self, store: &Store, arrived: &LongArgument<'_>) -> Result<(), StorageError> {
        let version = self.reserve(store, arrived.upload, 1)?.start;
        let LongArgument { place, length, .. } = *arrived;
        self.arguments.push(Staged { place, length, version, written: 0, rest: Vec::new() });
        Ok(())
    }

    /// Reserves versions, and notes them durably with the first bytes that are written under them.
    pub(crate) fn reserve(
        &mut self,
        store: &Store,
        upload: u64,
        count: u64,
    ) -> Result<Range<u64>, StorageError> {
        self.turn_to(store, upload)?;
        let state = store.state();
        let versions = state.next_version..state.next_version + count;
        self.versions.extend(versions.clone());
        // Also if the write fails: these versions are removed with the upload.
        store.set_state(State { next_version: versions.end, ..state });
        let mut batch = WriteBatch::default();
        store.put(&mut batch, Family::State, STAGED_KEY, &encode(&self.versions))?;
        store.write(batch)?;

        Ok(versions)
    }

    /// The staged arguments that the commands of the upload's batch can claim.
    pub(crate) fn offer(&self, batch: &Batch) -> StagedArguments {
        let whole = self.arguments.iter().filter(|staged| staged.written == staged.length);
        let offered = whole.filter_map(|staged| {
            let argument = batch.raw().get(staged.place..)?.get(..staged.length)?;
            Some((argument.as_ptr().addr(), argument.len(), staged.version))
        });
        StagedArguments { arguments: offered.collect(), versions: self.versions.clone() }
    }

    /// Finishes an upload after its commit by deleting the unclaimed versions in `left`.
    pub(crate) fn keep(&mut self, store: &Store, left: &[u64]) -> Result<(), StorageError> {
        self.versions.retain(|version| left.contains(version));
        self.drop_all(store)
    }

    /// Deletes all staged data.
    pub(crate) fn drop_all(&mut self, store: &Store) -> Result<(), StorageError> {
        let versions = std::mem::take(self).versions;
        if versions.is_empty() { Ok(()) } else { unless_disk_full(store.drop_staged(&versions)) }
    }

    /// Whether this upload is staged, or a part of it.
    pub(crate) fn is_of(&self, upload: Option<u64>) -> bool {
        !self.versions.is_empty() && upload == Some(self.upload)
    }
}

impl Staged {
    fn end(&self) -> usize {
        self.written + self.rest.len()
    }

    /// Adds every complete chunk to the batch, including a short final one.
    fn write(&mut self, store: &Store, batch: &mut WriteBatch, bytes: &[u8]) -> Result<(), StorageError> {
        let chunk = CHUNK as usize;
        let (mut joined, mut bytes) = (std::mem::take(&mut self.rest), bytes);
        if !joined.is_empty() {
            let (more, others) = bytes.split_at(bytes.len().min(chunk - joined.len()));
            joined.extend_from_slice(more);
            bytes = others;
            self.put(store, batch, &joined)?;
        }
        bytes.chunks(chunk).try_for_each(|bytes| self.put(store, batch, bytes))
    }

    fn put(&mut self, store: &Store, batch: &mut WriteBatch, bytes: &[u8]) -> Result<(), StorageError> {
        if bytes.len() < CHUNK as usize && self.written + bytes.len() < self.length {
            self.rest = bytes.to_vec();
            return Ok(());
        }
        let place = place_key(self.version, (self.written as u64) / CHUNK);
        store.put(batch, Family::Chunks, &place, &Value::Inline(bytes).encode())?;
        self.written += bytes.len();
        Ok(())
    }
}

impl StagedArguments {
    /// Claims the version of a staged argument, identified by address and length. Each can be claimed once.
    pub(crate) fn take(&mut self, argument: &[u8]) -> Option<u64> {
        let (address, length) = (argument.as_ptr().addr(), argument.len());
        let index = self.arguments.iter().position(|offered| (offered.0, offered.1) == (address, length))?;
        let (_, _, version) = self.arguments.swap_remove(index);
        self.versions.retain(|left| *left != version);
        Some(version)
    }

    /// Claims the versions that a speculative run has written.
    pub(crate) fn take_versions(&mut self, versions: &Range<u64>) {
        self.versions.retain(|left| !versions.contains(left));
    }

    /// The versions that are still staged.
    pub(crate) fn left(&self) -> &[u64] {
        &self.versions
    }

    /// Encodes the unclaimed versions for storage.
    pub(crate) fn encode_left(&self) -> Vec<u8> {
        encode(&self.versions)
    }
}

fn encode(versions: &[u64]) -> Vec<u8> {
    versions.iter().flat_map(|version| version.to_be_bytes()).collect()
}

impl Store {
    /// Deletes unclaimed staged content.
    pub(crate) fn drop_staged(&self, versions: &[u64]) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        for version in versions {
            self.delete_versions(&mut batch, *version..version + 1)?;
        }
        self.put_all(&mut batch, Family::State, [(STAGED_KEY, None)].into_iter())?;
        self.write(batch)
    }

    /// The versions that an earlier process has staged.
    pub(crate) fn find_staged(&self) -> Result<Vec<u64>, StorageError> {
        let decode = |mut bytes: &[u8]| std::iter::from_fn(|| take_u64(&mut bytes)).collect();
        Ok(self.get(None, Family::State, STAGED_KEY, decode)?.unwrap_or_default())
    }
}
