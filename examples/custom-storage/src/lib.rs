//! A storage on [redb](https://www.redb.org). `docs/custom-storage.md` explains it.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use adapter::byte_map::{ByteMap, Bytes, Changes, Direction, EntryVisitor, MapView};
use adapter::{Adapter, Backend, MapAdapter, OpenContext, OpenError, StorageError, durable_file};
use redb::{Database, Durability, ReadOnlyTable, ReadableDatabase, ReadableTable, TableDefinition};

const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");

/// The table `[storage.redb]` of `cluster.conf`.
#[derive(Debug, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The size of redb's page cache.
    pub cache_mib: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self { cache_mib: 256 }
    }
}

/// A byte map in one redb file.
pub struct Redb {
    database: Database,
    path: PathBuf,
}

impl Backend for Redb {
    const NAME: &str = "redb";
    type Settings = Settings;

    fn open(context: &OpenContext<'_>, settings: Settings) -> Result<Arc<dyn Adapter>, OpenError> {
        let map = Self::open_in(context.directory, &settings)?;
        Ok(Arc::new(MapAdapter::open(Arc::new(map), context)?))
    }
}

impl Redb {
    /// Opens the map in a directory, and creates both if they are missing.
    pub fn open_in(directory: &Path, settings: &Settings) -> Result<Self, OpenError> {
        durable_file::create_directory(directory).map_err(OpenError::io(directory))?;
        let (path, cache_bytes) = (directory.join("rows.redb"), (settings.cache_mib as usize) << 20);
        let failed = |error| OpenError::storage(directory, error);
        let database = Database::builder().set_cache_size(cache_bytes).create(&path);
        let map = Self { database: database.map_err(classify).map_err(failed)?, path };
        // This creates the table.
        map.write(&Changes::new(), true).map_err(failed)?;
        durable_file::sync_directory(directory).map_err(OpenError::io(directory))?;
        Ok(map)
    }

    fn commit(&self, changes: &Changes, sync: bool) -> Result<(), redb::Error> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_durability(if sync { Durability::Immediate } else { Durability::None })?;
        let mut table = transaction.open_table(TABLE)?;
        for (key, value) in changes {
            match value {
                Some(value) => table.insert(&key[..], &value[..])?,
                None => table.remove(&key[..])?,
            };
        }
        drop(table);
        Ok(transaction.commit()?)
    }
}

impl ByteMap for Redb {
    fn view(&self) -> Result<Box<dyn MapView>, StorageError> {
        let transaction = self.database.begin_read().map_err(classify)?;
        Ok(Box::new(View(transaction.open_table(TABLE).map_err(classify)?)))
    }

    fn write(&self, changes: &Changes, sync: bool) -> Result<(), StorageError> {
        self.commit(changes, sync).map_err(classify)
    }

    fn disk_bytes(&self) -> Option<u64> {
        self.path.metadata().ok().map(|file| file.len())
    }
}

struct View(ReadOnlyTable<&'static [u8], &'static [u8]>);

impl MapView for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        Ok(self.0.get(key).map_err(classify)?.map(|value| Bytes::copy_from_slice(value.value())))
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> Result<(), StorageError> {
        for entry in direction.iterate(self.0.range(keys).map_err(classify)?) {
            let (key, value) = entry.map_err(classify)?;
            if visit(key.value(), value.value()).is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// Corruption starts a repair from a peer. A full disk is not reported as `DiskFull`, because the node would retry the
/// write, and redb must be reopened after an I/O error.
fn classify(error: impl Into<redb::Error>) -> StorageError {
    match error.into() {
        redb::Error::Corrupted(reason) => StorageError::Corrupt(reason),
        other => StorageError::engine("use redb")(other),
    }
}
