//! Stores and reads backups and log segments at the destination, with optional encryption. All calls block.

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek};
use std::sync::{Arc, OnceLock};

use adapter::snapshot::{read_header, survey};
use conf::backup::Backup;
use conf::{ConfigError, Loaded};
use raft::backup::{Point, Void};

use super::catalog::{BACKUPS, BackupFile, Catalog, LOG, LogFile};
use super::encryption::{self, Passphrase, SharedKey};
use super::segment::{self, Segment};
use super::store::Store;
use super::voids::VoidFile;
use super::{Error, Result, timeline};

/// An upper bound on the size of a backup's header, including encryption overhead.
const START_BYTES: u64 = 5 << 18;

/// A backup destination and its passphrase.
pub(crate) struct Archive {
    store: Arc<Store>,
    pub(crate) passphrase: Option<Passphrase>,
    /// One key for many log files, because deriving one from the passphrase takes most of a second.
    log_key: OnceLock<SharedKey>,
}

fn read_passphrase(config: &Backup) -> Result<Option<Passphrase>> {
    let path = config.passphrase_file.as_deref();
    path.map(|path| Passphrase::read(path).map_err(Error::because(path.display()))).transpose()
}

impl Archive {
    /// Checks the credentials and the passphrase of a configuration that has backups, without contacting anything.
    pub(crate) fn check(loaded: &Loaded) -> std::result::Result<(), ConfigError> {
        let config = &loaded.config.backup;
        if config.destination().is_some() {
            Store::new(config).map_err(|error| loaded.error("backup.destination", error))?;
            read_passphrase(config).map_err(|error| loaded.error("backup.passphrase_file", error))?;
        }
        Ok(())
    }

    /// Does not contact the destination.
    pub(crate) fn open(config: &Backup) -> Result<Self> {
        let store = Arc::new(Store::new(config)?.start()?);
        Ok(Self { store, passphrase: read_passphrase(config)?, log_key: OnceLock::new() })
    }

    /// The names of all timelines.
    pub(crate) fn timelines(&self) -> Result<Vec<String>> {
        let mut names = self.store.list("")?.directories;
        names.retain(|name| timeline::is_name(name));
        names.sort();
        Ok(names)
    }

    pub(crate) fn catalog(&self, timeline: &str) -> Result<Catalog> {
        let files = |kind| self.store.list(&format!("{timeline}/{kind}")).map(|listing| listing.files);
        let sized = |(name, bytes): &(String, u64)| Some((BackupFile::parse(name)?, *bytes));
        let mut backups: Vec<_> = files(BACKUPS)?.iter().filter_map(sized).collect();
        let beside_log = files(LOG)?;
        let voids: Vec<_> = beside_log.iter().filter_map(|(name, _)| VoidFile::parse(name)).collect();
        backups.retain(|(backup, _)| !voids.iter().any(|file| file.invalidates(backup)));
        let mut log: Vec<_> = beside_log.iter().filter_map(|(name, _)| LogFile::parse(name)).collect();
        backups.sort();
        log.sort();
        Ok(Catalog {
            timeline: timeline.to_owned(),
            backups,
            log,
            voids: voids.iter().map(|file| file.void).collect(),
        })
    }

    /// Records the decisions that a timeline lacks, and returns its catalog.
    pub(super) fn catalog_with(&self, timeline: &str, mut voids: Vec<Void>) -> Result<Catalog> {
        let catalog = self.catalog(timeline)?;
        voids.retain(|void| !catalog.voids.contains(void));
        let newest_backup = catalog.newest().map_or(0, |file| file.point.index);
        for &void in &voids {
            self.store.put(&VoidFile { void, newest_backup }.path(timeline), Vec::new())?;
        }
        if voids.is_empty() { Ok(catalog) } else { self.catalog(timeline) }
    }

    /// Verifies a snapshot, and stores it.
    pub(super) fn put_backup(&self, timeline: &str, mut snapshot: File, time_ms: u64) -> Result<BackupFile> {
        let length = snapshot.stream_position().map_err(Error::of)?;
        snapshot.rewind().map_err(Error::of)?;
        let found = survey(BufReader::new(&snapshot)).map_err(Error::because("the new backup is corrupt"))?;
        snapshot.rewind().map_err(Error::of)?;
        let file = BackupFile { point: Point::of(&found.header).map_err(Error::of)?, time_ms };
        let mut upload = self.store.upload(&file.path(timeline), length)?;
        let mut out = encryption::seal(&mut upload, self.passphrase.as_ref()).map_err(Error::of)?;
        io::copy(&mut snapshot, &mut out).and_then(|_| out.finish()).map_err(Error::of)?;
        upload.complete().map(|()| file)
    }

    /// Whether a backup decrypts with this archive's passphrase and its header matches its name.
    pub(super) fn can_open(&self, timeline: &str, file: &BackupFile) -> Result<bool> {
        let (download, mut start) = (self.store.download(&file.path(timeline))?, Vec::new());
        download.take(START_BYTES).read_to_end(&mut start).map_err(Error::of)?;
        let opened = encryption::open(Cursor::new(start), self.passphrase.as_ref()).ok();
        let header = opened.and_then(|mut stream| read_header(&mut stream).ok());
        Ok(header.is_some_and(|header| Point::of(&header) == Ok(file.point)))
    }

    /// The content of a file, decrypted.
    pub(super) fn read(&self, path: &str) -> Result<Box<dyn Read + Send>> {
        match encryption::open(self.store.download(path)?, self.passphrase.as_ref()) {
            Err(encryption::AgeError::Encrypted) => {
                Err(Error(format!("{path} is encrypted: set backup.passphrase_file")))
            }
            opened => opened.map_err(Error::because(path)),
        }
    }

    pub(super) fn put_segment(&self, path: &str, before: Point, offset_ms: i64, frames: &[u8]) -> Result<()> {
        let mut bytes = Vec::new();
        segment::write(&mut bytes, before, offset_ms, frames).map_err(Error::of)?;
        if let Some(passphrase) = &self.passphrase {
            let key = match self.log_key.get() {
                Some(key) => key,
                None => SharedKey::new(passphrase)
                    .map(|key| self.log_key.get_or_init(|| key))
                    .map_err(Error::of)?,
            };
            bytes = key.seal(&bytes).map_err(Error::because("the log cannot be encrypted"))?;
        }
        self.store.put(path, bytes)
    }

    pub(super) fn segment(&self, timeline: &str, file: &LogFile) -> Result<Segment> {
        let path = file.path(timeline);
        Segment::read(self.read(&path)?, file).map_err(Error::because(path))
    }

    /// Deletes files of a timeline, and partial uploads left by crashes.
    pub(super) fn delete(&self, timeline: &str, paths: &[String]) -> Result<()> {
        self.store
            .remove_abandoned(&format!("{timeline}/{BACKUPS}"), |name| BackupFile::parse(name).is_some());
        self.store.remove_abandoned(&format!("{timeline}/{LOG}"), |name| LogFile::parse(name).is_some());
        self.store.delete(paths)
    }
}
