//! Checkpoints: the engine's files at one log position, hard-linked into a directory of their own.
//!
//! Creating one copies no data and does not pause writes. All column families are flushed together with the state
//! record, so the files always hold the content at exactly one position. A checkpoint shares its files with the live
//! database: it survives their deletion, but not their corruption.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use adapter_api::disk::checkpoint_files;
use adapter_api::error::StorageError;
use adapter_api::snapshot::{Digest, Origin};
use adapter_api::{Applied, Snapshot, durable_file};
use conf::Storage;
use nix::sys::resource::{Resource, getrlimit};
use rocksdb::checkpoint::Checkpoint;

use crate::embedded::db::store::{Access, Log, Setup, Store};
use crate::embedded::error::OpenError;
use crate::embedded::snapshot::StoreSnapshot;

/// Nodes with the same format exchange the files of checkpoints.
pub(super) const FORMAT: &str = "embedded-4";
/// The size of each cache of an open checkpoint. It is read once, mostly in order.
const CACHE_BYTES: usize = 8 * 1024 * 1024;
/// Tells RocksDB to link the files as they are, without a flush.
const NEVER_FLUSH: u64 = u64::MAX;
/// The checkpoint of a running scrub, beside the generations.
pub(super) const SCRUB_DIRECTORY: &str = "scrub";

/// Whether the store's files can be hard-linked into `directory`. Otherwise a checkpoint would be a full copy.
pub(super) fn is_possible(store: &Store, directory: &Path) -> bool {
    let probe = directory.join("link-probe.tmp");
    let is_linked = fs::hard_link(store.db().path().join("CURRENT"), &probe).is_ok();
    is_linked && fs::remove_file(&probe).is_ok()
}

/// Durably creates a checkpoint of what the store has flushed, in the new directory `path`.
pub(super) fn create(store: &Store, path: &Path) -> Result<Applied, StorageError> {
    if store.dirty_log().is_none() {
        link(store, path)?;
    } else if store.archive.is_complete() {
        // The WAL is copied, so it should be short. The store must not fall behind that copy in a crash.
        store.flush_to_files()?;
        link(store, path)?;
        store.sync()?;
    } else {
        return Err(StorageError::Away("its values are not archived yet".to_owned()));
    }
    Ok(open(path)?.state().applied)
}

/// Durably makes a database of a checkpoint, in the new directory `path`. It shares the SST files, which never change.
pub(super) fn restore(checkpoint: &Path, path: &Path) -> io::Result<()> {
    fs::create_dir(path)?;
    for entry in fs::read_dir(checkpoint)? {
        let name = entry?.file_name();
        let (from, to, name) = (checkpoint.join(&name), path.join(&name), name.to_string_lossy());
        if name.ends_with(".sst") {
            fs::hard_link(from, to)?;
        } else if name == "CURRENT" || name.starts_with("MANIFEST-") || name.ends_with(".log") {
            durable_file::write(&to, &fs::read(from)?)?;
        }
    }
    durable_file::sync_directory(path)
}

/// Verifies the store's files. A temporary checkpoint bypasses the store's caches.
pub(super) fn scrub(store: &Store, pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
    let path = store.db().path().with_file_name(SCRUB_DIRECTORY);
    // An interrupted scrub may have left it. If it cannot be removed, the next step fails.
    let _ = fs::remove_dir_all(&path);
    link(store, &path)?;
    let read = open(&path).and_then(|copy| copy.verify(pace));
    read.and(fs::remove_dir_all(&path).map_err(StorageError::io("remove a checkpoint")))
}

fn link(store: &Store, path: &Path) -> Result<(), StorageError> {
    Checkpoint::new(store.db())
        .and_then(|checkpoint| checkpoint.create_checkpoint_with_log_size(path, NEVER_FLUSH))
        .map_err(crate::rocksdb_failure::during("create a checkpoint"))
}

/// Opens a checkpoint made by [`Adapter::checkpoint`](adapter_api::Adapter::checkpoint), without changing it. The directory
/// must exist until the snapshot is dropped. Blocking.
pub fn open_checkpoint(path: &Path) -> Result<Box<dyn Snapshot>, StorageError> {
    let store = open(path)?.share();
    Ok(Box::new(OpenCheckpoint { applied: store.state().applied, store }))
}

fn open(path: &Path) -> Result<Store, StorageError> {
    open_within(path, getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(soft, _)| soft))
}

fn open_within(path: &Path, limit: u64) -> Result<Store, StorageError> {
    let storage = Storage {
        block_cache_bytes: CACHE_BYTES,
        record_cache_bytes: CACHE_BYTES,
        write_buffer_bytes: CACHE_BYTES,
        max_open_files: checkpoint_files(limit) as usize,
        ..Storage::default()
    };
    let setup = Setup { storage, log: Log::Off, dirty_log: false };
    Store::open_for(path, &setup, Access::Read).map_err(OpenError::during("open a checkpoint"))
}

struct OpenCheckpoint {
    applied: Applied,
    store: Arc<Store>,
}

impl Snapshot for OpenCheckpoint {
    fn applied(&self) -> &Applied {
        &self.applied
    }

    fn verify(self: Box<Self>, pace: Option<&mut (dyn FnMut(usize) + Send)>) -> Result<(), StorageError> {
        match pace {
            Some(pace) => self.store.verify(pace),
            None => self.store.verify_quickly(),
        }
    }

    fn write(self: Box<Self>, origin: Origin, out: &mut (dyn Write + Send)) -> Result<Digest, StorageError> {
        Box::new(StoreSnapshot::new(self.store, None)?).write(origin, out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::schema::Family;
    use crate::embedded::tests::new_store;

    /// The bytes that this thread has read from files.
    fn read_bytes() -> u64 {
        let counts = fs::read_to_string("/proc/thread-self/io").unwrap();
        counts.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    #[test]
    fn files_within_the_limit_are_opened_once() {
        for limit in [1024, 2048] {
            // RocksDB keeps ten descriptors for other files.
            let (keys, (dir, store)) = (0..checkpoint_files(limit) as u8 - 10, new_store());
            store.db().set_options(&[("disable_auto_compactions", "true")]).unwrap();
            for key in keys.clone() {
                store.db().put([key], [key; 1000]).unwrap();
                store.db().flush().unwrap();
            }
            let path = dir.path().join("checkpoint");
            link(&store, &path).unwrap();
            let copy = open_within(&path, limit).unwrap();
            let [first, second] = [(); 2].map(|()| {
                let before = read_bytes();
                for key in keys.clone() {
                    assert_eq!(copy.get(None, Family::State, &[key], <[u8]>::len).unwrap(), Some(1000));
                }
                read_bytes() - before
            });
            assert!(first > 1000 && second < 1000, "{first} and {second} bytes");
        }
    }
}
