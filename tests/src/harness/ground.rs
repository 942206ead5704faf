//! Detects which fault injection facilities this machine supports. Most need root.
//!
//! A missing facility is reported and its faults are skipped. If `CI` is set it is an error, because a warning would go
//! unnoticed.

use std::path::{Path, PathBuf};

use super::failure::{Failure, Result};
use super::plan::Kind;
use crate::clock_shim::ClockShim;
use crate::engine::Engine;
use crate::netns::Network;
use crate::process::run;

/// The available fault injection facilities.
pub struct HostCapabilities {
    /// Network namespaces, and queues that slow a link.
    pub network: bool,
    /// Small disks that can be filled.
    pub disks: bool,
    /// Clocks that can be moved.
    pub clocks: Option<ClockShim>,
    /// The library that makes disks slow, stalled or full.
    pub disk_shim: Option<PathBuf>,
    /// Whether the nodes are to get small caches, and disks with slow reads.
    pub is_cold: bool,
    /// The unavailable facilities, each with the reason.
    pub missing: Vec<String>,
}

impl HostCapabilities {
    /// Whether this machine and this engine allow a fault.
    pub fn allows(&self, kind: Kind, engine: Engine) -> bool {
        use Kind::*;
        match kind {
            Isolate | OneWay | CutLink | Slow | OneFollower | LinkMatrix => self.network,
            SlowDisk | StalledDisk | NoSnapshotSpace | StalledApply => self.disk_shim.is_some(),
            Clock => self.clocks.is_some(),
            FullDisk => self.disks,
            KillStorage | HungStorage => engine.is_kiwi(),
            _ => true,
        }
    }

    /// Probes every facility, using `dir` for scratch files.
    pub fn explore(dir: &Path) -> Result<Self> {
        let mut missing = Vec::new();
        let mut is_there = |what: &str, tried: std::result::Result<(), String>| {
            tried.map_err(|why| missing.push(format!("{what} ({why})"))).is_ok()
        };
        let network = is_there("network namespaces", try_network());
        let disks = is_there("small disks", try_disk(dir));
        let clocks = is_there("moved clocks", run("cc", &["--version"]).map(|_| ()));
        let disk_shim = clocks.then(|| crate::disk_fault::Disk::build_shim(dir));
        let clocks = clocks.then(|| ClockShim::build(dir));
        if !missing.is_empty() && std::env::var_os("CI").is_some() {
            return Err(Failure::Machine(format!("needed where CI is set: {}", missing.join("; "))));
        }
        Ok(Self { network, disks, clocks, disk_shim, is_cold: false, missing })
    }
}

fn try_network() -> std::result::Result<(), String> {
    let network = Network::new(1)?;
    network.slow(0, &network.host(0), 1)?;
    network.hurry(0)
}

fn try_disk(dir: &Path) -> std::result::Result<(), String> {
    let disk = Disk::mount(&dir.join("tried-disk"), "1m")?;
    drop(disk);
    Ok(())
}

/// A size-limited tmpfs, unmounted on drop.
pub struct Disk {
    path: PathBuf,
}

impl Disk {
    /// Creates the directory and mounts a tmpfs on it.
    pub fn mount(path: &Path, size: &str) -> std::result::Result<Self, String> {
        std::fs::create_dir_all(path).map_err(|error| error.to_string())?;
        let options = format!("size={size},mode=0700");
        run("mount", &["-t", "tmpfs", "-o", &options, "raft-proxy-test", &path.to_string_lossy()])?;
        Ok(Self { path: path.to_owned() })
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmount lazily, because a process in another namespace may still use the file system.
        if let Err(error) = run("umount", &["-l", &self.path.to_string_lossy()]) {
            eprintln!("{error}");
        }
    }
}
