//! The entries of both storages in the registry. Their options are in `[storage]` itself.

use std::path::Path;
use std::sync::Arc;

use adapter_api::{Adapter, Backend, Location, NoSettings, OpenContext, OpenError, Snapshot, StorageError};

use crate::embedded::{EmbeddedAdapter, open_checkpoint};
use crate::kiwi::KiwiAdapter;

impl Backend for EmbeddedAdapter {
    const NAME: &str = "embedded";
    type Settings = NoSettings;

    fn open(context: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
        Ok(Arc::new(Self::open(context.directory, context.options, context.sync_every_run)?))
    }

    fn open_checkpoint(path: &Path) -> Result<Option<Box<dyn Snapshot>>, StorageError> {
        open_checkpoint(path).map(Some)
    }
}

impl Backend for KiwiAdapter {
    const NAME: &str = "kiwi";
    const LOCATION: Location = Location::External;
    type Settings = NoSettings;

    fn open(context: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
        Ok(Arc::new(Self::open(context.directory, context.options, context.sync_every_run)?))
    }
}
