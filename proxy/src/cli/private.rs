//! Owner-only files and directories. Data, logs, configurations and backups contain the cluster's data and secret.

use std::fs::{self, DirEntry, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use nix::sys::stat::{Mode, umask};

use super::failure::Failure;

/// The group and world permission bits.
const OTHERS: u32 = 0o077;
/// The sticky bit, which marks a shared directory such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Sets the umask so that new files get mode 0600 and new directories 0700. Call it before starting any thread.
pub(super) fn keep() {
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
}

/// Whether a directory is dedicated to a node: it is empty, or already holds a node's identity.
pub(super) fn is_of_a_node(path: &Path) -> bool {
    let is_lost_and_found =
        |entry: &io::Result<DirEntry>| entry.as_ref().is_ok_and(|entry| entry.file_name() == "lost+found");
    let is_empty =
        || fs::read_dir(path).is_ok_and(|mut entries| entries.all(|entry| is_lost_and_found(&entry)));
    path.join("identity").exists() || is_empty()
}

/// Restricts an existing data directory to its owner. A failure, as for another user's directory, is only logged.
pub(super) fn restrict_directory(path: &Path) {
    match restrict(path) {
        Ok(true) => {
            tracing::info!(directory = %path.display(), "the data directory was accessible to other users; its mode is now 0700");
        }
        Ok(false) => {}
        Err(error) => {
            tracing::warn!(%error, directory = %path.display(), "cannot restrict the permissions of the data directory");
        }
    }
}

/// Clears the group and world permissions, unless the sticky bit is set. Returns whether the mode changed.
pub(super) fn restrict(path: &Path) -> io::Result<bool> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & OTHERS == 0 || mode & STICKY != 0 {
        return Ok(false);
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))?;
    Ok(true)
}

/// Creates a directory if needed, and restricts it to its owner.
pub(super) fn make_directory(path: &Path) -> Result<(), Failure> {
    fs::create_dir_all(path).and_then(|()| restrict(path)).map_err(Failure::because(path.display()))?;
    Ok(())
}

/// Writes an owner-only file, first restricting the permissions of an existing one.
pub(super) fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let written = match restrict(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => fs::write(path, text),
    };
    written.map_err(Failure::because(path.display()))
}
