//! Converts a log that has entries or its state in the [`Database`] to segments alone.
//!
//! 1. The new log is written to `log/converting`. A crash leaves the old one as it is.
//! 2. That directory is renamed to `converted`. This is the commit point.
//! 3. The old files are removed, and the new ones are copied in their place. After a crash, this step is repeated.
//! 4. `converted` is removed.
//!
//! Every log also keeps an empty database, which this release only checks at its start. With it, release 0.3.0 opens the
//! log after a rollback, and after finalization reports the newer cluster version instead of a lost log.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use adapter::{durable_file, failpoint};
use conf::Durability;

use super::database::{Database, WITH_JOURNAL, WITH_SEGMENTS};
use crate::data_id::DataId;
use crate::host;
use crate::log_store::device::Change;
use crate::log_store::segments::{self, Index, Segments, State};
use crate::log_store::{self, LogStore, OpenError, Options};
use crate::types::Entry;

const UNFINISHED: &str = "converting";
const FINISHED: &str = "converted";
/// The bytes of entries that are read from old segments at a time.
const READ_BYTES: usize = 4 << 20;

/// [`LogStore::open`] for a log that any release has written. Blocking.
pub(crate) fn open_log(data_dir: &Path, options: Options) -> Result<LogStore, OpenError> {
    if host::simulated().is_some() {
        return LogStore::open(data_dir, options);
    }
    let path = log_store::directory(data_dir);
    let has_database = (Database::exists(&path) || path.join(FINISHED).exists()) && convert(&path, &options)?;
    let log = LogStore::open(data_dir, options)?;
    if !has_database {
        remove_files(&path, |name| !name.starts_with(segments::PREFIX))
            .map_err(|error| OpenError::from_io(&path, &error))?;
        Database::create_empty(&path, log.data())?;
    }
    Ok(log)
}

/// Converts the log if it needs that. Returns false if the database's creation was interrupted.
fn convert(path: &Path, options: &Options) -> Result<bool, OpenError> {
    let _lock = log_store::lock(path)?;
    let failed = |error: io::Error| OpenError::from_io(path, &error);
    let (unfinished, finished) = (path.join(UNFINISHED), path.join(FINISHED));
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(failed)?;
    }
    if !finished.exists() {
        let database = Database::open(path)?;
        let format = match database.meta("format")? {
            None if database.state()? == State::default() => return Ok(false),
            Some(WITH_SEGMENTS) if !database.has_entries()? => return Ok(true),
            Some(found) if found > WITH_SEGMENTS => {
                return Err(OpenError::Format { path: path.to_owned(), found, known: WITH_SEGMENTS });
            }
            format => format.unwrap_or(1),
        };
        tracing::info!(format, "the Raft log is being converted to segment files");
        let written = OldLog::open(path, database, format, options)?.write_to(&unfinished, options);
        // The earlier release may have to start again, on a disk that this copy has filled.
        written.inspect_err(|_| drop(fs::remove_dir_all(&unfinished)))?;
        failpoint::reached("log-conversion-written");
        durable_file::rename(&unfinished, &finished).map_err(failed)?;
        failpoint::reached("log-conversion-committed");
    }
    install(path, &finished, &unfinished).map_err(failed)?;
    Ok(true)
}

/// Replaces the files in `path` with those in `finished`.
fn install(path: &Path, finished: &Path, garbage: &Path) -> io::Result<()> {
    remove_files(path, |_| true)?;
    failpoint::reached("log-conversion-cleared");
    for file in fs::read_dir(finished)? {
        let file = file?;
        let mut copy = File::create(path.join(file.file_name()))?;
        copy.set_permissions(file.metadata()?.permissions())?;
        io::copy(&mut File::open(file.path())?, &mut copy)?;
        copy.sync_all()?;
        failpoint::reached("log-conversion-copied");
    }
    durable_file::sync_directory(path)?;
    durable_file::rename(finished, garbage)?;
    failpoint::reached("log-conversion-installed");
    fs::remove_dir_all(garbage)
}

/// Removes the selected files of a directory, but never the lock or what a recovery has set aside.
fn remove_files(directory: &Path, is_selected: impl Fn(&str) -> bool) -> io::Result<()> {
    for file in fs::read_dir(directory)? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        let is_kept = name == log_store::LOCK_FILE || name.starts_with("corrupt-");
        if file.file_type()?.is_file() && !is_kept && is_selected(&name) {
            fs::remove_file(file.path())?;
        }
    }
    Ok(())
}

struct OldLog<'a> {
    path: &'a Path,
    database: Database,
    data: DataId,
    state: State,
    /// The segments that continue the database's entries. There are none before format 4.
    segments: Arc<Index>,
}

impl<'a> OldLog<'a> {
    fn open(path: &'a Path, database: Database, format: u32, options: &Options) -> Result<Self, OpenError> {
        let data = match database.meta("data")? {
            Some(data) => data,
            None if format < WITH_JOURNAL => DataId::random(),
            None => return Err(OpenError::damaged(path, "it has no log id")),
        };
        if format == WITH_JOURNAL {
            match database.replay(data) {
                Err(OpenError::Damaged { .. }) if options.accepts_losses => {}
                replayed => replayed?,
            }
        }
        let loaded = match format {
            WITH_SEGMENTS => segments::load(path, Some(data), options.accepts_losses)?,
            _ => None,
        };
        let (state, segments) = match loaded {
            Some(loaded) => (loaded.state, loaded.index),
            None => (database.state()?, Arc::default()),
        };
        Ok(Self { path, database, data, state, segments })
    }

    /// Durably writes the whole log to a new directory.
    fn write_to(self, directory: &Path, options: &Options) -> Result<(), OpenError> {
        let failed = |error: io::Error| OpenError::from_io(self.path, &error);
        fs::create_dir(directory).map_err(failed)?;
        let (start, end) = (self.state.start(), self.state.end);
        let unsynced = Options { durability: Durability::OsCache, ..options.clone() };
        let empty = State { end: start, ..self.state };
        let mut new =
            Segments::create(directory, Arc::default(), self.data, empty, &unsynced).map_err(failed)?;
        let mut append = |entries: &[Entry]| new.write(&[Change::Append(entries)], false).map_err(failed);
        let read = |from: u64| {
            let direct = options.durability == Durability::Fsync;
            self.segments
                .read(from..end, READ_BYTES, direct)
                .map_err(|error| OpenError::from_disk(self.path, &error))
        };
        let mut entries = read(start)?;
        for entry in self.database.entries(start..entries.first().map_or(end, |first| first.log_id.index))? {
            append(&[entry?])?;
        }
        while let Some(last) = entries.last() {
            append(&entries)?;
            entries = read(last.log_id.index + 1)?;
        }
        new.sync().map_err(failed)?;
        Database::create_empty(directory, self.data)?;
        // RocksDB does not sync all of its files.
        for file in fs::read_dir(directory).map_err(failed)? {
            file.and_then(|file| File::open(file.path())?.sync_all()).map_err(failed)?;
        }
        durable_file::sync_directory(directory).map_err(failed)
    }
}
