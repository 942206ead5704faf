//! Users that a node has yet to write to the log: those of `listen.acl_file` for a new cluster, and the `default` user of
//! `raft-proxy reset-access`.
//!
//! The node enforces them from its first connection. Files in the data directory record them until they are committed, so
//! a crash in between does not leave the cluster open.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use adapter::acl::User;
use adapter::durable_file;

use super::file::{self, FileError};

/// An empty file: this node has founded its cluster, and has not committed the ACL file yet.
const INITIAL: &str = "acl-file-pending";
/// An ACL file with the `default` user.
const RESET: &str = "reset-access";

/// Users that this node enforces but has not committed yet.
#[derive(Debug)]
pub(crate) struct Pending {
    directory: PathBuf,
    initial: Vec<User>,
    reset: Vec<User>,
}

impl Pending {
    /// Loads the pending users of a data directory. `initial` holds the users of the ACL file, if the node is new.
    pub(crate) fn open(directory: &Path, initial: Vec<User>) -> Result<Self, FileError> {
        let path = directory.join(RESET);
        let reset = if path.exists() { file::read(&path)?.into_values().collect() } else { Vec::new() };
        Ok(Self { directory: directory.to_owned(), initial, reset })
    }

    /// Whether a founder was stopped before it committed the ACL file.
    pub(crate) fn is_founding(directory: &Path) -> bool {
        directory.join(INITIAL).exists()
    }

    /// Records `user` to become the cluster's `default` at the next start.
    pub(crate) fn request_reset(directory: &Path, user: &User) -> io::Result<()> {
        let (path, owner) = (directory.join(RESET), fs::metadata(directory)?);
        durable_file::write(&path, &user.line())?;
        // The node must be able to read the file even if root wrote it.
        if nix::unistd::geteuid().is_root() {
            chown(&path, Some(owner.uid()), Some(owner.gid()))
        } else {
            Ok(())
        }
    }

    /// Records whether this node founds its cluster. A node that joins one never changes its users.
    pub(crate) fn set_founding(&self, is_founding: bool) -> io::Result<()> {
        if !is_founding || self.initial.is_empty() {
            return self.remove(INITIAL);
        }
        durable_file::create_directory(&self.directory)?;
        durable_file::write(&self.directory.join(INITIAL), b"")
    }

    /// Whether nothing is pending.
    pub(super) fn is_empty(&self) -> bool {
        self.initial.is_empty() && self.reset.is_empty()
    }

    /// The users that override a stored table at `version`. Later ones replace earlier ones.
    pub(super) fn enforced(&self, version: u64) -> impl Iterator<Item = &User> {
        self.initial.iter().filter(move |_| version == 0).chain(&self.reset)
    }

    /// The enforced users that this node must commit. Only a founder commits the ACL file.
    pub(super) fn to_commit(&self, version: u64) -> Vec<&User> {
        if Self::is_founding(&self.directory) {
            self.enforced(version).collect()
        } else {
            self.reset.iter().collect()
        }
    }

    /// Removes the records.
    pub(super) fn finish(&self) -> io::Result<()> {
        self.remove(INITIAL)?;
        if self.reset.is_empty() { Ok(()) } else { self.remove(RESET) }
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.directory.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| durable_file::sync_directory(&self.directory)),
        }
    }
}
