//! Power cuts for real processes and files.
//!
//! A preloaded library (`shim.c`) records each node's file operations and syncs. A cut kills the node, replays that
//! journal on a model of the file system, and replaces the data directory by what the model says has survived.

mod control;
mod file_system;
mod inode;
mod journal;

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::SeedableRng;
use rand::rngs::SmallRng;

pub use self::control::Trigger;
use self::control::{Control, Field};
use self::file_system::FileSystem;
use crate::cluster::{Cluster, WAIT_TIMEOUT};
use crate::engine::Engine;
use crate::{process, shim};

const JOURNAL: &str = "power-journal";

/// What a cut does to unsynced data and directory operations.
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    /// None of them survives.
    Everything,
    /// A random part survives, chosen by this seed.
    Torn(u64),
}

struct Disk {
    control: Control,
    /// The state at the start of the journal.
    model: FileSystem,
}

/// The power supply of a cluster. Its nodes must stop only through a cut or at a trigger, or the journal may miss a
/// call.
pub struct Power(Vec<Disk>);

impl Power {
    /// Preloads the shim into nodes that have not started yet. Each node's syncs take its delay.
    pub fn prepare(cluster: &mut Cluster, delays: &[Duration]) -> Self {
        let library = shim::build(cluster.dir(), "power_shim", include_str!("shim.c"));
        let disks = cluster.nodes.iter_mut().zip(delays).map(|(node, delay)| {
            fs::create_dir_all(&node.dir).unwrap();
            // The shim compares paths with those in /proc.
            node.dir = node.dir.canonicalize().unwrap();
            fs::write(node.dir.join(JOURNAL), "").unwrap();
            let control = Control::create(&node.dir.join("power-control"));
            control.set(Field::SyncMicroseconds, delay.as_micros().try_into().unwrap());
            for (name, path) in [("LD_PRELOAD", &library), ("POWER_SHIM_DIR", &node.dir)] {
                node.environment.push((name.to_owned(), path.to_str().unwrap().to_owned()));
            }
            Disk { control, model: FileSystem::load(&node.dir) }
        });
        Self(disks.collect())
    }

    /// Blocks or unblocks a node's syncs.
    pub fn hang(&self, node: usize, hangs: bool) {
        self.0[node].control.set(Field::Hangs, hangs.into());
    }

    /// Makes `fsync`, `fdatasync` and `O_DSYNC` no-ops on a node, until its next cut.
    pub fn ignore_syncs(&self, node: usize) {
        self.0[node].control.set(Field::IgnoresSyncs, 1);
    }

    /// Sets a node's trigger. The node need not be running.
    pub fn arm(&self, node: usize, trigger: Trigger) {
        self.0[node].control.arm(trigger);
    }

    /// Waits until a node has stopped at its trigger.
    pub fn wait_for_trigger(cluster: &Cluster, node: usize) {
        let start = Instant::now();
        while !process::hangs(cluster.pid(node)) {
            assert!(start.elapsed() < WAIT_TIMEOUT, "node {} did not reach its trigger", node + 1);
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Cuts the power of these nodes and their Kiwis at once. A real Kiwi is only killed.
    pub fn cut(&mut self, cluster: &mut Cluster, nodes: &[usize], loss: Loss) {
        let triggered: Vec<bool> = nodes.iter().map(|node| process::hangs(cluster.pid(*node))).collect();
        for node in nodes {
            kill(Pid::from_raw(cluster.pid(*node) as i32), Signal::SIGSTOP).unwrap();
        }
        for (&index, is_triggered) in nodes.iter().zip(triggered) {
            cluster.kill(index);
            let (node, disk) = (&mut cluster.nodes[index], &mut self.0[index]);
            match &mut node.kiwi {
                Some(kiwi) if node.engine == Engine::StandIn => kiwi.cut_power(),
                Some(kiwi) => kiwi.kill(),
                None => {}
            }
            let journal = node.dir.join(JOURNAL);
            journal::records(fs::read(&journal).unwrap().into()).for_each(|record| disk.model.apply(record));
            if is_triggered {
                disk.model.assert_matches_disk();
            }
            if let Loss::Torn(seed) = loss {
                disk.model.tear(&mut SmallRng::seed_from_u64(seed ^ node.id));
            }
            disk.model.store();
            // Unlike a real cut, that has given every file a new inode, as in a copy.
            for stamp in ["data/stamp", "data/stamp-recent"] {
                let _ = fs::remove_file(node.dir.join(stamp));
            }
            disk.model = FileSystem::load(&node.dir);
            disk.control.set(Field::IgnoresSyncs, 0);
            fs::write(journal, "").unwrap();
        }
    }
}
