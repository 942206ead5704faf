//! The file `applying`, which says where the last process died.
//!
//! No code runs at an OOM kill or a stack overflow. So the record is written before the work, as it should read if the
//! process dies there, and is withdrawn afterwards. It is never synced, and never needed for safety. Its checksum covers
//! the boot id, so that a power cut counts as no death.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::types::LogId;

const FILE: &str = "applying";
/// The size of a record without its checksum. It is overwritten in place, which works on a full disk.
const RECORD_BYTES: usize = 124;

/// The run during which a process died.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Crash {
    pub(crate) first: u64,
    pub(crate) last: LogId,
    /// How many processes in a row have died while they traced the entry `last` alone.
    pub(crate) deaths: u32,
    /// The position in the batch of the command that was executing.
    pub(crate) executing: Option<u32>,
    /// The position of the slowest command that had finished.
    pub(crate) slowest: u32,
    /// The process ended itself at `raft.apply_timeout`.
    pub(crate) timed_out: bool,
    /// How many decisions the process knew.
    pub(crate) voids: usize,
}

pub(crate) struct CrashFile {
    file: File,
    boot: u32,
}

impl CrashFile {
    pub(crate) fn open(data_dir: &Path) -> io::Result<Self> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(data_dir.join(FILE))?;
        let boot = crc32c::crc32c(&fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default());
        Ok(Self { file, boot })
    }

    pub(crate) fn read(&self) -> Option<Crash> {
        let mut bytes = [0; RECORD_BYTES + size_of::<u32>()];
        self.file.read_exact_at(&mut bytes, 0).ok()?;
        let (record, checksum) = bytes.split_at(RECORD_BYTES);
        postcard::from_bytes(record).ok().filter(|_| checksum == self.checksum(record))?
    }

    pub(crate) fn write(&self, crash: Option<Crash>) {
        let mut bytes = postcard::to_vec(&crash).unwrap_or_default();
        bytes.resize(RECORD_BYTES, 0);
        bytes.extend(self.checksum(&bytes));
        if let Err(error) = self.file.write_all_at(&bytes, 0) {
            tracing::debug!(%error, "cannot record which entry is being applied");
        }
    }

    fn checksum(&self, record: &[u8]) -> [u8; 4] {
        crc32c::crc32c_append(self.boot, record).to_le_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_survives_a_restart_but_not_a_reboot() {
        let directory = tempfile::tempdir().unwrap();
        let open = || CrashFile::open(directory.path()).unwrap();
        assert_eq!(open().read(), None);
        let crash = Crash { first: u64::MAX, deaths: 2, executing: Some(7), ..Crash::default() };
        open().write(Some(crash));
        assert_eq!(open().read(), Some(crash));
        assert_eq!(CrashFile { boot: !open().boot, ..open() }.read(), None);
        open().write(None);
        assert_eq!(open().read(), None);
    }
}
