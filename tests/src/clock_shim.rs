//! Per-process wall clocks that a test can shift. `clock_shim.c` is compiled with the system C compiler and preloaded.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::cluster::{Cluster, Node};
use crate::shim;

/// The compiled shim.
pub struct ClockShim {
    library: PathBuf,
}

/// The wall clock of a process.
pub struct WallClock {
    file: File,
    path: PathBuf,
}

impl ClockShim {
    /// Compiles the shim in `dir`.
    pub fn build(dir: &Path) -> Self {
        let library = shim::build(dir, "clock_shim", include_str!("clock_shim.c"));
        Self { library }
    }

    /// Creates a clock with no offset, for processes started with [`Self::environment`].
    pub fn clock(&self, path: PathBuf) -> WallClock {
        let file = File::options().create(true).truncate(true).read(true).write(true).open(&path).unwrap();
        let clock = WallClock { file, path };
        clock.set_ahead(0);
        clock
    }

    /// The environment variables that make a process use `clock`.
    pub fn environment(&self, clock: &WallClock) -> [(String, String); 2] {
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        [("LD_PRELOAD".to_owned(), text(&self.library)), ("CLOCK_SHIM_FILE".to_owned(), text(&clock.path))]
    }

    /// Gives a node its own clock, effective from its next start.
    pub fn give(&self, node: &mut Node) -> WallClock {
        fs::create_dir_all(&node.dir).unwrap();
        let clock = self.clock(node.dir.join("wall-clock"));
        node.environment.extend(self.environment(&clock));
        clock
    }

    /// Gives every node of a cluster a clock of its own, before it is launched.
    pub fn give_all(cluster: &mut Cluster) -> Vec<WallClock> {
        let shim = Self::build(cluster.dir());
        cluster.nodes.iter_mut().map(|node| shim.give(node)).collect()
    }
}

impl WallClock {
    /// Sets the offset from the system clock, effective immediately. The offset may be negative.
    pub fn set_ahead(&self, milliseconds: i64) {
        self.file.write_all_at(&milliseconds.to_ne_bytes(), 0).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn the_clock_offset_affects_only_processes_with_the_shim() {
        let dir = tempfile::tempdir().unwrap();
        let shim = ClockShim::build(dir.path());
        let clock = shim.clock(dir.path().join("clock"));
        let seconds = |environment: &[(String, String)]| {
            let said = Command::new("date").arg("+%s").envs(environment.iter().cloned()).output().unwrap();
            String::from_utf8(said.stdout).unwrap().trim().parse::<i64>().unwrap()
        };
        let right = seconds(&[]);
        for hours in [0, 1, -1] {
            clock.set_ahead(hours * 3_600_000 - 1);
            let moved = seconds(&shim.environment(&clock));
            assert!((moved - right - hours * 3600).abs() <= 2, "{hours} hours: {}", moved - right);
        }
    }
}
