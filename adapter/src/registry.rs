//! The storages that this program can open, by name.

use std::path::Path;
use std::sync::{Arc, LazyLock, PoisonError, RwLock};

use adapter_api::{
    Adapter, Backend, Location, OpenContext, OpenError, ServerProgram, Snapshot, StorageError,
};
use adapter_memory::MemoryAdapter;
use adapter_rocks::embedded::EmbeddedAdapter;
use adapter_rocks::kiwi::KiwiAdapter;
use conf::ClusterConfig;
use conf::plugin::{self, NameError};

type Opened = Result<Arc<dyn Adapter>, OpenError>;
type OpenedCheckpoint = Result<Option<Box<dyn Snapshot>>, StorageError>;

/// A [`Backend`] with its type erased.
#[derive(Clone, Copy)]
struct Entry {
    name: &'static str,
    location: Location,
    server: Option<ServerProgram>,
    open: fn(&OpenContext<'_>) -> Opened,
    open_checkpoint: fn(&Path) -> OpenedCheckpoint,
}

impl Entry {
    fn of<B: Backend>() -> Self {
        let open = |context: &OpenContext<'_>| {
            let settings =
                plugin::settings(context.options).map_err(StorageError::engine("read its settings"))?;
            B::open(context, settings)
        };
        Self {
            name: B::NAME,
            location: B::LOCATION,
            server: B::SERVER,
            open,
            open_checkpoint: B::open_checkpoint,
        }
    }
}

static ENTRIES: LazyLock<RwLock<Vec<Entry>>> = LazyLock::new(|| {
    RwLock::new(vec![
        Entry::of::<EmbeddedAdapter>(),
        Entry::of::<KiwiAdapter>(),
        Entry::of::<MemoryAdapter>(),
    ])
});

fn entries() -> Vec<Entry> {
    ENTRIES.read().unwrap_or_else(PoisonError::into_inner).clone()
}

fn configured(config: &ClusterConfig) -> Option<Entry> {
    entries().into_iter().find(|entry| entry.name == config.storage.kind.name())
}

/// Adds a storage for the whole process. Call it before the configuration is loaded.
///
/// ```
/// use std::sync::Arc;
///
/// use adapter::{Adapter, Backend, Location, NoSettings, OpenContext, OpenError};
///
/// struct Scratch;
///
/// impl Backend for Scratch {
///     const NAME: &str = "scratch";
///     const LOCATION: Location = Location::Volatile;
///     type Settings = NoSettings;
///
///     fn open(_: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
///         Ok(Arc::new(adapter::memory::MemoryAdapter::new()))
///     }
/// }
///
/// adapter::register::<Scratch>()?;
/// assert!(adapter::register::<Scratch>().is_err());
///
/// let text = "cluster.enabled = false\nstorage.kind = 'scratch'";
/// let loaded = conf::load(Some(("cluster.conf".as_ref(), text)), |_| None, &[])?;
/// assert_eq!(adapter::open(&loaded.config)?.applied().position.index, 0);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn register<B: Backend>() -> Result<(), NameError> {
    let mut entries = ENTRIES.write().unwrap_or_else(PoisonError::into_inner);
    plugin::declare::<B::Settings>(B::NAME)?;
    entries.push(Entry::of::<B>());
    Ok(())
}

/// Opens the configured storage, with its files in the data directory. Must be called on a tokio runtime.
pub fn open(config: &ClusterConfig) -> Result<Arc<dyn Adapter>, OpenError> {
    let entry = configured(config).ok_or_else(|| StorageError::Engine {
        what: "open",
        reason: format!("no storage named {:?} is registered", config.storage.kind.name()),
    })?;
    let directory = &config.node.data_dir.join(entry.location.directory());
    (entry.open)(&OpenContext {
        directory,
        sync_every_run: !config.cluster.enabled,
        options: &config.storage,
    })
}

/// The names of the registered storages.
pub fn names() -> impl Iterator<Item = &'static str> {
    entries().into_iter().map(|entry| entry.name)
}

/// The registered storages that have a server, by name.
pub fn servers() -> impl Iterator<Item = (&'static str, ServerProgram)> {
    entries().into_iter().filter_map(|entry| Some((entry.name, entry.server?)))
}

/// Where the configured storage keeps its data.
pub fn location(config: &ClusterConfig) -> Location {
    configured(config).map_or(Location::Local, |entry| entry.location)
}

/// Opens a checkpoint of any registered storage: `storage.kind` may have changed since it was created. Blocking.
pub fn open_checkpoint(path: &Path) -> Result<Box<dyn Snapshot>, StorageError> {
    // The embedded engine accepts any directory, to report missing files as corruption, so it is asked last.
    let opened = entries().into_iter().rev().find_map(|entry| (entry.open_checkpoint)(path).transpose());
    opened.ok_or_else(|| StorageError::Corrupt(format!("{} is not a checkpoint", path.display())))?
}
