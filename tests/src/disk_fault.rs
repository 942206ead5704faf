//! Disks that are full, stalled, slow or unreadable for some files of one process: `disk_fault_shim.c`, preloaded.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Cluster;
use crate::shim;

/// The size of the shim's control block.
const CONTROL_BYTES: usize = 280;
/// Where it names the bad block.
const BAD_BLOCK_AT: u64 = 256;

/// What happens to the affected files.
#[derive(Clone, Copy, Debug)]
pub enum DiskFault {
    /// Writes fail with `ENOSPC`.
    Full,
    /// Reads, writes and syncs block.
    Stalled,
    /// Each write takes this much longer.
    Slow(Duration),
}

/// The disk of one process.
pub struct Disk {
    control: File,
    path: PathBuf,
}

impl Disk {
    /// Compiles the shim in a directory, and returns the library.
    pub fn build_shim(dir: &Path) -> PathBuf {
        shim::build(dir, "disk_fault_shim", include_str!("disk_fault_shim.c"))
    }

    /// A healthy disk, controlled through this file.
    pub fn new(path: PathBuf) -> Self {
        fs::write(&path, [0; CONTROL_BYTES]).unwrap();
        Self { control: File::options().write(true).open(&path).unwrap(), path }
    }

    /// The variable that gives this disk to a process that preloads the shim.
    pub fn variable(&self) -> (String, String) {
        ("DISK_FAULT_FILE".to_owned(), self.path.to_str().unwrap().to_owned())
    }

    /// Gives every node of a cluster a disk, before it is launched.
    pub fn give_all(cluster: &mut Cluster) -> Vec<Self> {
        let library = Self::build_shim(cluster.dir());
        let disks = cluster.nodes.iter_mut().map(|node| {
            fs::create_dir_all(&node.dir).unwrap();
            let disk = Self::new(node.dir.join("disk-fault"));
            node.environment.push(("LD_PRELOAD".to_owned(), library.to_str().unwrap().to_owned()));
            node.environment.push(disk.variable());
            disk
        });
        disks.collect()
    }

    /// Starts a fault for the files whose path contains `pattern`.
    pub fn inject(&self, fault: DiskFault, pattern: &str) {
        let (kind, delay) = match fault {
            DiskFault::Full => (1_u32, Duration::ZERO),
            DiskFault::Stalled => (2, Duration::ZERO),
            DiskFault::Slow(delay) => (3, delay),
        };
        let microseconds = u32::try_from(delay.as_micros()).unwrap().to_ne_bytes();
        self.control.write_all_at(&[&microseconds, pattern.as_bytes(), &[0]].concat(), 4).unwrap();
        self.control.write_all_at(&kind.to_ne_bytes(), 0).unwrap();
    }

    /// Makes the reads that cover this byte fail with `EIO`, under every name of the file. Keep the returned handle, so
    /// that no other file gets the inode.
    #[must_use]
    pub fn break_block(&self, path: &Path, offset: u64) -> File {
        let file = File::open(path).unwrap();
        let metadata = file.metadata().unwrap();
        let block = [metadata.dev(), metadata.ino(), offset].map(u64::to_ne_bytes);
        self.control.write_all_at(block.as_flattened(), BAD_BLOCK_AT).unwrap();
        self.control.write_all_at(&4_u32.to_ne_bytes(), 0).unwrap();
        file
    }

    /// Ends the fault.
    pub fn heal(&self) {
        self.control.write_all_at(&[0; 4], 0).unwrap();
    }
}
