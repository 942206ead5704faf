//! Recognizes a data directory that was copied.
//!
//! A *stamp* is a file that records the inode number and birth time of itself and of the log's extent file. A copy has
//! the same content in other inodes, so its stamps no longer fit. A rename, a remount and a change of owner or mode keep
//! both values. Device numbers and change times do not survive those, so they are not used.
//!
//! A copy that overwrites the files in place keeps their inodes, but it truncates them. That frees the space which is
//! reserved past the end of the extent file. Not every file system reserves space, so a running node also keeps replacing
//! a stamp by a new file, which the content of an older one does not describe.
//!
//! A directory without stamps counts as the original. A snapshot of the file system or the disk cannot be recognized.
//!
//! ```text
//! stamp := inode of the stamp | birth | inode of the extent file | birth | 1 if space is reserved, or 0 | "\n"
//! ```
//! Decimal numbers, separated by spaces. A birth time is in Unix nanoseconds, or 0 if the file system has none.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use adapter::durable_file;

use crate::identity::EXTENT_FILE;

/// Written durably, once per start.
pub(super) const DURABLE: &str = "stamp";
/// Replaced as the log grows. It is not synced, so a power cut may leave it unreadable.
pub(super) const RECENT: &str = "stamp-recent";
/// The space reserved for the extent file, whose content takes one block.
const RESERVED_BYTES: i64 = 64 * 1024;

/// What distinguishes a file from its copies.
#[derive(Clone, Copy)]
struct FileId {
    inode: u128,
    birth: u128,
}

impl FileId {
    fn of(file: &Metadata) -> Self {
        let birth = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Self { inode: file.ino().into(), birth: birth.map_or(0, |birth| birth.as_nanos()) }
    }

    /// Inode numbers are reused, and not every kernel reports birth times.
    fn is(self, other: Self) -> bool {
        self.inode == other.inode && (self.birth == other.birth || self.birth.min(other.birth) == 0)
    }
}

struct Stamp {
    own: FileId,
    extent: FileId,
    has_reserved_space: bool,
}

fn has_reserved_space(extent: &Metadata) -> bool {
    extent.blocks().cast_signed() * 512 >= RESERVED_BYTES
}

/// Whether the directory was copied since it was last stamped. Blocking.
pub(crate) fn is_copy(data_dir: &Path) -> io::Result<bool> {
    for path in [DURABLE, RECENT].map(|name| data_dir.join(name)) {
        let Some(stamp) = read(&path)? else { continue };
        let (own, extent) = (fs::metadata(path)?, fs::metadata(data_dir.join(EXTENT_FILE))?);
        let was_truncated = stamp.has_reserved_space && !has_reserved_space(&extent);
        if was_truncated || !stamp.own.is(FileId::of(&own)) || !stamp.extent.is(FileId::of(&extent)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Durably marks the directory as the original. Blocking.
pub(crate) fn write(data_dir: &Path) -> io::Result<()> {
    let extent = File::options().write(true).open(data_dir.join(EXTENT_FILE))?;
    // The stamps record whether this has succeeded.
    #[cfg(target_os = "linux")]
    let _ =
        nix::fcntl::fallocate(&extent, nix::fcntl::FallocateFlags::FALLOC_FL_KEEP_SIZE, 0, RESERVED_BYTES);
    extent.sync_all()?;
    renew(data_dir)?;
    let path = data_dir.join(DURABLE);
    prepare(data_dir, &path)?.sync_all()?;
    durable_file::rename(&durable_file::unfinished(&path), &path)
}

/// Sets the directory apart from the copies taken so far. Blocking.
pub(crate) fn renew(data_dir: &Path) -> io::Result<()> {
    let path = data_dir.join(RECENT);
    prepare(data_dir, &path)?;
    fs::rename(durable_file::unfinished(&path), path)
}

/// Writes the file that will replace a stamp.
fn prepare(data_dir: &Path, stamp: &Path) -> io::Result<File> {
    let extent = fs::metadata(data_dir.join(EXTENT_FILE))?;
    let (reserved, extent) = (u8::from(has_reserved_space(&extent)), FileId::of(&extent));
    let mut file = File::create(durable_file::unfinished(stamp))?;
    let own = FileId::of(&file.metadata()?);
    let line = format!("{} {} {} {} {reserved}\n", own.inode, own.birth, extent.inode, extent.birth);
    file.write_all(line.as_bytes())?;
    Ok(file)
}

/// Returns `None` for a stamp that is missing or torn.
fn read(stamp: &Path) -> io::Result<Option<Stamp>> {
    let parse = |text: &str| {
        let mut numbers = text.strip_suffix('\n')?.split(' ').map(|number| number.parse().ok());
        let mut next = || Some(FileId { inode: numbers.next()??, birth: numbers.next()?? });
        Some(Stamp { own: next()?, extent: next()?, has_reserved_space: numbers.next()?? == 1 })
    };
    match fs::read_to_string(stamp) {
        Ok(text) => Ok(parse(&text)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use super::*;

    /// Runs `before` and `after` in the parent of a stamped directory `d`, with renewals in between.
    fn is_copy_after(before: &str, renewals: usize, after: &str) -> bool {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("d");
        let shell = |script: &str| {
            // Birth times are as coarse as the kernel's tick.
            std::thread::sleep(Duration::from_millis(11));
            let status = Command::new("sh").args(["-ec", script]).current_dir(&parent).status().unwrap();
            assert!(status.success(), "{script}");
        };
        shell("mkdir d; echo > d/log-extent");
        write(&directory).unwrap();
        shell(before);
        (0..renewals).for_each(|_| renew(&directory).unwrap());
        shell(after);
        let found = is_copy(&directory).unwrap();
        assert_eq!(is_copy(&directory).unwrap(), found, "checking changes nothing");
        write(&directory).unwrap();
        assert!(!is_copy(&directory).unwrap());
        found
    }

    #[test]
    fn every_way_of_putting_a_copy_back_is_recognized() {
        for back in [
            "rm -r d; mv c d",
            "rm d/*; cp -a c/. d",
            "rm d/*; tar -cC c . | tar -xC d",
            "tar -cC c . | tar -xC d",
            "cp -a c/. d",
            "cp -r c/. d",
            "cat c/log-extent > d/log-extent",
            "mv c/log-extent d",
            "rm -r d; mv c d; : > d/stamp-recent",
        ] {
            assert!(is_copy_after("cp -a d c", 0, back), "{back}");
        }
    }

    #[test]
    fn a_renewal_reveals_a_copy_that_truncates_nothing() {
        // The second renewal may get the first inode again.
        let back = "for file in $(ls c); do dd if=c/$file of=d/$file conv=notrunc status=none; done";
        assert!(is_copy_after("cp -a d c", 2, back));
    }

    #[test]
    fn the_original_is_not_taken_for_a_copy() {
        for change in [
            "cp -a d c",
            "mv d e; mkdir d; mv e/* d",
            "chmod -R g+rwX d; chown -R $(id -u):$(id -g) d; touch d/*",
            "echo more >> d/log-extent",
            ": > d/stamp-recent",
            "truncate -s -3 d/stamp-recent",
            "head -c 60 /dev/zero > d/stamp-recent",
            "rm d/stamp*",
        ] {
            assert!(!is_copy_after(":", 2, change), "{change}");
        }
    }

    #[test]
    fn birth_times_count_only_where_both_are_known() {
        let file = |inode, birth| FileId { inode, birth };
        assert!(file(1, 5).is(file(1, 0)) && file(1, 0).is(file(1, 5)));
        assert!(!file(1, 5).is(file(1, 6)) && !file(1, 0).is(file(2, 0)));
    }
}
