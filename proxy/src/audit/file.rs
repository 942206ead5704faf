//! The audit file. It is rotated like the server log, inaccessible to other users, and recreated if it is moved or
//! removed.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use adapter::durable_file;

use crate::telemetry::rotation::{Bounds, LogFile};

/// The permission bits to clear. The group keeps read access, for log collectors.
const FORBIDDEN_MODE_BITS: u32 = 0o037;

pub(super) struct AuditFile {
    path: PathBuf,
    bounds: Bounds,
    syncs: bool,
    file: LogFile,
}

impl AuditFile {
    pub(super) fn open(config: &conf::Audit, path: &Path) -> io::Result<Self> {
        let bounds = Bounds { max_bytes: config.max_file_bytes, max_files: config.max_files };
        Ok(Self { path: path.to_owned(), bounds, syncs: config.fsync, file: open(path, config.fsync)? })
    }

    /// Appends a line, first reopening the path if the file was moved or removed.
    pub(super) fn append(&mut self, line: &[u8]) -> io::Result<()> {
        if !self.file.is_in_place() {
            tracing::warn!(file = %self.path.display(), "the audit log was moved or removed: starting a new file");
            self.file = open(&self.path, self.syncs)?;
        }
        if let Err(error) = self.file.rotate_if_full(line.len() as u64, self.bounds) {
            // An oversized file is better than a lost record.
            tracing::warn!(%error, file = %self.path.display(), "the audit log cannot be rotated");
        }
        self.file.write(line)
    }

    /// Syncs the file if `audit.fsync` is set.
    pub(super) fn sync(&self) -> io::Result<()> {
        if !self.syncs {
            return Ok(());
        }
        match self.file.sync() {
            // Pipes and devices do not support fsync.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced,
        }
    }
}

fn open(path: &Path, syncs: bool) -> io::Result<LogFile> {
    let mut file = LogFile::open(path)?;
    let metadata = fs::metadata(path)?;
    // Leave the permissions of pipes and devices alone.
    if !metadata.is_file() {
        return Ok(file);
    }
    let mode = metadata.permissions().mode();
    if mode & FORBIDDEN_MODE_BITS != 0 {
        restrict_permissions(path, mode);
    }
    if syncs && let Some(directory) = path.parent() {
        durable_file::sync_directory(directory)?;
    }
    // A crash may have left a partial line.
    if metadata.len() > 0 && last_byte(path, metadata.len()).is_some_and(|last| last != b'\n') {
        file.write(b"\n")?;
    }
    Ok(file)
}

/// Restricts the file's permissions.
fn restrict_permissions(path: &Path, mode: u32) {
    let file = path.display();
    match fs::set_permissions(path, Permissions::from_mode(mode & !FORBIDDEN_MODE_BITS)) {
        Ok(()) => {
            tracing::warn!(%file, "the audit log was accessible to other users; its permissions are now restricted")
        }
        Err(error) => {
            tracing::warn!(%error, %file, "the audit log is accessible to other users, and chmod failed")
        }
    }
}

fn last_byte(path: &Path, length: u64) -> Option<u8> {
    let mut last = [0];
    File::open(path).and_then(|file| file.read_exact_at(&mut last, length - 1)).ok()?;
    Some(last[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open_in(directory: &Path) -> AuditFile {
        let config = conf::Audit { max_file_bytes: 20, max_files: 2, fsync: true, file: None };
        AuditFile::open(&config, &directory.join("audit")).unwrap()
    }

    #[test]
    fn opening_terminates_a_partial_line_and_restricts_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit");
        fs::write(&path, "{\"ti").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o666)).unwrap();
        open_in(directory.path()).append(b"{}\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "{\"ti\n{}\n");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o640);
    }

    #[test]
    fn a_moved_or_removed_file_is_recreated_by_the_next_append() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit");
        let mut file = open_in(directory.path());
        file.append(b"1\n").unwrap();
        fs::rename(&path, directory.path().join("moved")).unwrap();
        file.append(b"2\n").unwrap();
        fs::remove_file(&path).unwrap();
        file.append(b"3\n").unwrap();
        file.sync().unwrap();
        assert_eq!(fs::read_to_string(directory.path().join("moved")).unwrap(), "1\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "3\n");
    }
}
