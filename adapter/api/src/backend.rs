//! How a storage is named, configured and opened.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::{Adapter, OpenError, Snapshot, StorageError};

/// A kind of storage that `storage.kind` can select, once a program has passed it to `adapter::register`.
pub trait Backend {
    /// The value of `storage.kind`: lowercase ASCII letters, digits, `-` and `_`.
    const NAME: &'static str;

    /// Where the storage keeps its data.
    const LOCATION: Location = Location::Local;

    /// The server that `raft-proxy demo` starts beside each node, for [`Location::External`].
    const SERVER: Option<ServerProgram> = None;

    /// The content of `[storage.NAME]` in `cluster.conf`. A missing table counts as an empty one.
    type Settings: DeserializeOwned;

    /// Opens the storage, and creates it if there is none. Called on a tokio runtime.
    fn open(context: &OpenContext<'_>, settings: Self::Settings) -> Result<Arc<dyn Adapter>, OpenError>;

    /// Opens a directory that [`Adapter::checkpoint`] has created. Returns `None` if another backend created it.
    fn open_checkpoint(_path: &Path) -> Result<Option<Box<dyn Snapshot>>, StorageError> {
        Ok(None)
    }
}

/// How to start a storage server. By default, its executable is [`Backend::NAME`] in `PATH`.
#[derive(Clone, Copy, Debug)]
pub struct ServerProgram {
    /// The server's name in messages.
    pub title: &'static str,
    /// The option of `demo` that names the executable, without its leading dashes.
    pub flag: &'static str,
    /// Prepares a directory for a server on a port of 127.0.0.1, and returns the command's arguments.
    pub prepare: fn(&Path, u16) -> io::Result<Vec<OsString>>,
}

/// The settings of a backend that has no table of its own.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoSettings {}

/// The node's instructions to a storage that is being opened.
#[derive(Clone, Copy, Debug)]
pub struct OpenContext<'a> {
    /// The directory for the storage's files. It may not exist yet.
    pub directory: &'a Path,
    /// Whether each applied run must be durable, because a standalone node has no Raft log to replay.
    pub sync_every_run: bool,
    /// The options of `[storage]`, with the cache sizes scaled to the node's memory budget.
    pub options: &'a conf::Storage,
}

/// Where a storage keeps its data. That determines the node's budgets, and how it repairs the storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Location {
    /// In its directory, which the node may move aside to rebuild the storage.
    Local,
    /// In another process, with a local index. It uses `storage.connections` and `storage.cache_size`.
    External,
    /// In memory: it is empty after a restart.
    Volatile,
}

impl Location {
    /// The name of the storage's directory inside `node.data_dir`.
    pub const fn directory(self) -> &'static str {
        match self {
            Self::External => "index",
            Self::Local | Self::Volatile => "data",
        }
    }
}
