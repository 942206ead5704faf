//! The directory in which the files of a peer's checkpoint arrive.
//!
//! It records the last offer, and a file's length is how much of it has arrived. So a transfer resumes after a restart,
//! and a newer checkpoint of the same sender needs only the files that are new. All operations block.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use adapter::durable_file;

use super::files;
use super::transfer::protocol::OfferedFile;
use crate::network::wire;
use crate::types::{NodeId, SnapshotFile};

const DIRECTORY: &str = "incoming-files";
/// The sender and the files of the last offer.
const OFFER: &str = ".offer";

#[derive(Clone)]
pub(crate) struct IncomingFiles {
    pub(crate) directory: PathBuf,
    /// The only format that the storage can use.
    pub(crate) format: &'static str,
}

impl IncomingFiles {
    pub(super) fn new(snapshots: &Path, format: &'static str) -> Self {
        Self { directory: snapshots.join(DIRECTORY), format }
    }

    pub(crate) fn path(&self, file: &OfferedFile) -> PathBuf {
        self.directory.join(&file.name)
    }

    /// Removes what is not part of an offer, and creates the missing files. Returns how much of each has arrived.
    pub(crate) fn accept(&self, sender: NodeId, offered: &[OfferedFile]) -> io::Result<Vec<u64>> {
        let mut names = HashSet::new();
        if !offered.iter().all(|file| is_plain(&file.name) && names.insert(&file.name)) {
            return Err(io::Error::new(ErrorKind::InvalidInput, "a file has an invalid or repeated name"));
        }
        durable_file::create_directory(&self.directory)?;
        let earlier = self.last_offer(sender).unwrap_or_default();
        let fits =
            |file: &OfferedFile| self.path(file).metadata().is_ok_and(|found| found.len() <= file.bytes);
        let kept = offered.iter().filter(|file| earlier.contains(file) && fits(file));
        let kept: HashSet<_> = kept.map(|file| self.path(file)).chain([self.directory.join(OFFER)]).collect();
        files::list(&self.directory)?
            .iter()
            .filter(|path| !kept.contains(*path))
            .try_for_each(fs::remove_file)?;
        durable_file::write(&self.directory.join(OFFER), &wire::encode(&(sender, offered)))?;
        let open = |file| File::options().create(true).truncate(false).write(true).open(self.path(file));
        offered.iter().map(|file| Ok(open(file)?.metadata()?.len())).collect()
    }

    fn last_offer(&self, sender: NodeId) -> Option<HashSet<OfferedFile>> {
        let (from, offered): (NodeId, _) = wire::decode(&fs::read(self.directory.join(OFFER)).ok()?).ok()?;
        (from == sender).then_some(offered)
    }

    /// Makes the complete files an unpublished checkpoint. They are not synced yet.
    pub(crate) fn finish(&self) -> io::Result<SnapshotFile> {
        let checkpoint = files::retire(&self.directory)?;
        fs::remove_file(checkpoint.path.join(OFFER))?;
        Ok(checkpoint)
    }

    /// Removes whatever has arrived.
    pub(crate) fn discard(&self) {
        drop(files::retire(&self.directory));
    }
}

fn is_plain(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric()) && !name.contains(['/', '\0'])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn file(name: &str, modified: u64) -> OfferedFile {
        OfferedFile { name: name.to_owned(), bytes: 4, modified: Duration::from_nanos(modified) }
    }

    #[test]
    fn only_the_same_files_of_the_same_sender_are_kept() {
        let snapshots = tempfile::tempdir().unwrap();
        let incoming = IncomingFiles::new(snapshots.path(), "");
        let first = ["whole", "part", "long", "changed", "gone"].map(|name| file(name, 1));
        assert_eq!(incoming.accept(1, &first).unwrap(), [0; 5]);
        for (file, content) in first.iter().zip(["1234", "123", "12345", "1234", "1234"]) {
            fs::write(incoming.path(file), content).unwrap();
        }
        let second = [&first[..3], &[file("changed", 2), file("new", 2)]].concat();
        assert_eq!(incoming.accept(1, &second).unwrap(), [4, 3, 0, 0, 0]);
        assert_eq!(incoming.accept(2, &second).unwrap(), [0; 5]);
        assert_eq!(files::list(&incoming.finish().unwrap().path).unwrap().len(), 5);
        incoming.accept(2, &second).unwrap();
        incoming.discard();
        assert!(files::list(snapshots.path()).unwrap().is_empty());
    }

    #[test]
    fn a_name_that_is_no_new_file_of_the_directory_is_refused() {
        let snapshots = tempfile::tempdir().unwrap();
        for name in ["", "..", "a/b", OFFER, "first"] {
            let accepted =
                IncomingFiles::new(snapshots.path(), "").accept(1, &[file("first", 0), file(name, 0)]);
            assert_eq!(accepted.unwrap_err().kind(), ErrorKind::InvalidInput, "{name}");
        }
    }
}
