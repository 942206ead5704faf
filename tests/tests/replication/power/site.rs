//! A cluster whose power is cut at random file operations.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::power::{Loss, Power, Trigger};

const SETTINGS: [(&str, &str); 4] = [
    // Segments of 256 KiB, and a snapshot about every second.
    ("raft.entry_cache_bytes", "1MiB"),
    ("raft.snapshot_log_bytes", "256KiB"),
    ("raft.keep_entries", "10"),
    // Rejoining would hide a loss.
    ("cluster.rejoin", "false"),
];

/// Leaves time for other threads and nodes to act on data that is not durable yet.
const SYNC_DELAY: Duration = Duration::from_millis(1);

/// The nodes that lose power when one reaches its trigger.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    OneNode,
    AllNodes,
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) power: Power,
    pub(super) rng: SmallRng,
    scope: Scope,
}

impl Site {
    pub(super) fn prepare(engines: &[Engine], scope: Scope, seed: u64) -> Self {
        let mut cluster = Cluster::prepare(engines, &SETTINGS).with_shipped_config("");
        let power = Power::prepare(&mut cluster, &vec![SYNC_DELAY; engines.len()]);
        Self { cluster, power, rng: SmallRng::seed_from_u64(seed), scope }
    }

    pub(super) fn nodes(&self) -> Vec<usize> {
        (0..self.cluster.nodes.len()).collect()
    }

    pub(super) fn random_node(&mut self) -> usize {
        self.rng.random_range(0..self.cluster.nodes.len())
    }

    /// Arms a node to stop after a random one of these operations.
    pub(super) fn arm(&mut self, node: usize, operations: Trigger) {
        let trigger = Trigger { count: self.rng.random_range(1..=operations.count), ..operations };
        println!("node {}: {trigger:?}", node + 1);
        self.power.arm(node, trigger);
    }

    /// Cuts the power when this node reaches its trigger, and restarts the nodes.
    pub(super) fn cut_at_trigger(&mut self, node: usize) {
        Power::wait_for_trigger(&self.cluster, node);
        match self.scope {
            Scope::OneNode => self.cut(&[node]),
            Scope::AllNodes => self.cut(&self.nodes()),
        }
        self.restart();
    }

    pub(super) fn cut(&mut self, nodes: &[usize]) {
        let loss = if self.rng.random_ratio(1, 3) { Loss::Everything } else { Loss::Torn(self.rng.random()) };
        println!("cut of {nodes:?}: {loss:?}");
        self.power.cut(&mut self.cluster, nodes, loss);
        nodes.iter().for_each(|node| assert_checkpoints_are_complete(&self.cluster.nodes[*node].dir));
    }

    /// Starts the nodes and Kiwis that are not running.
    pub(super) fn launch(&mut self) {
        for node in self.nodes() {
            if let Some(kiwi) = self.cluster.nodes[node].kiwi.as_mut().filter(|kiwi| !kiwi.runs()) {
                kiwi.launch();
            }
            if !self.cluster.runs(node) {
                self.cluster.launch(node);
            }
        }
    }

    /// Starts all stopped processes, and waits until every node serves linearizable reads.
    pub(super) fn restart(&mut self) {
        self.launch();
        for node in self.nodes() {
            wait_for("a read", || ask::<u64>(&mut self.cluster.connect(node), "EXISTS key").is_ok());
            let log = self.cluster.log(node);
            let symptom =
                ["corrupt", "damaged", "unusable snapshot"].into_iter().find(|word| log.contains(word));
            assert_eq!(symptom, None, "in the log of node {}", node + 1);
        }
    }
}

/// A restart does not open the checkpoint, so a missing file would otherwise go unnoticed.
fn assert_checkpoints_are_complete(node: &Path) {
    for entry in fs::read_dir(node.join("data/snapshots")).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "checkpoint") {
            let error = adapter::embedded::open_checkpoint(&path).err();
            assert!(error.is_none(), "{path:?}: {error:?}");
            assert!(path.join("snapshot.meta").exists() && path.join("cluster.id").exists(), "{path:?}");
        }
    }
}
