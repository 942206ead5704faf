//! Disks that are full, stalled, slow, cold or unreadable for some files of one process: `disk_fault_shim.c`, preloaded.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Cluster;
use crate::shim;

/// The size of the shim's control block.
const CONTROL_BYTES: usize = 304;
/// Where it names the bad block.
const BAD_BLOCK_AT: u64 = 256;
/// Where it has the latency of a cold read, followed by the two counts of [`ColdReads`].
const COLD_AT: u64 = 280;

/// The latency of a cloud disk.
pub const CLOUD_LATENCY: Duration = Duration::from_millis(1);

/// The reads that a cold disk has delayed.
#[derive(Clone, Copy, Debug)]
pub struct ColdReads {
    /// How many.
    pub count: u64,
    /// The average number in flight when one began, itself included.
    pub in_flight: f64,
}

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
        Self { control: File::options().read(true).write(true).open(&path).unwrap(), path }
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

    /// Delays each random read of a table file, independently of other faults. Zero ends that.
    pub fn set_read_latency(&self, latency: Duration) {
        self.control.write_all_at(&(latency.as_micros() as u64).to_ne_bytes(), COLD_AT).unwrap();
    }

    /// The delayed reads since the last call.
    pub fn take_cold_reads(&self) -> ColdReads {
        let mut counts = [[0; 8]; 2];
        self.control.read_exact_at(counts.as_flattened_mut(), COLD_AT + 8).unwrap();
        self.control.write_all_at(&[0; 16], COLD_AT + 8).unwrap();
        let [count, overlap] = counts.map(u64::from_ne_bytes);
        ColdReads { count, in_flight: overlap as f64 / count.max(1) as f64 }
    }

    /// Ends the fault.
    pub fn heal(&self) {
        self.control.write_all_at(&[0; 4], 0).unwrap();
    }
}
