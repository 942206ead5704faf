//! The entries of both storages in the registry. Their options are in `[storage]` itself.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use adapter_api::{
    Adapter, Backend, Location, NoSettings, OpenContext, OpenError, ServerProgram, Snapshot, StorageError,
};

use crate::embedded::{EmbeddedAdapter, open_checkpoint};
use crate::kiwi::KiwiAdapter;

impl Backend for EmbeddedAdapter {
    const NAME: &str = "embedded";
    type Settings = NoSettings;

    fn open(context: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
        shared(context, Self::open(context.directory, context.options, context.sync_every_run))
    }

    fn open_checkpoint(path: &Path) -> Result<Option<Box<dyn Snapshot>>, StorageError> {
        open_checkpoint(path).map(Some)
    }
}

impl Backend for KiwiAdapter {
    const NAME: &str = "kiwi";
    const LOCATION: Location = Location::External;
    const SERVER: Option<ServerProgram> =
        Some(ServerProgram { title: "Kiwi", flag: "kiwi-bin", prepare: prepare_kiwi });
    type Settings = NoSettings;

    fn open(context: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
        shared(context, Self::open(context.directory, context.options, context.sync_every_run))
    }
}

/// Opening also reads rows. Corruption among them is damage of the directory, so that a member replaces it.
fn shared(
    context: &OpenContext<'_>,
    opened: Result<impl Adapter + 'static, OpenError>,
) -> Result<Arc<dyn Adapter>, OpenError> {
    match opened {
        Ok(adapter) => Ok(Arc::new(adapter)),
        Err(OpenError::Storage(error)) => Err(OpenError::storage(context.directory, error)),
        Err(error) => Err(error),
    }
}

fn prepare_kiwi(dir: &Path, port: u16) -> io::Result<Vec<OsString>> {
    let [config, data, logs] = ["kiwi.conf", "data", "logs"].map(|name| dir.join(name));
    fs::create_dir_all(&data)?;
    let (data, logs) = (data.display(), logs.display());
    fs::write(&config, format!("port {port}\nbinding 127.0.0.1\ndata-dir {data}\nlog-dir {logs}\n"))?;
    Ok(vec!["--config".into(), config.into()])
}
