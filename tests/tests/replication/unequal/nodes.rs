//! A cluster whose nodes differ in everything that must not influence their content.

use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use rand::RngExt;
use rand::rngs::SmallRng;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::Engine;

/// The embedded engine as it is shipped.
pub(crate) const SHIPPED: usize = 0;
/// The embedded engine with the smallest caches and script limits.
pub(crate) const SMALL: usize = 1;
/// The Kiwi adapter, with few values kept locally.
pub(crate) const KIWI: usize = 2;
/// The storage in memory, which shares no code with the engine.
pub(crate) const MEMORY: usize = 3;

const OWN_SETTINGS: &[(usize, &str, &str)] = &[
    (SMALL, "storage.record_cache_bytes", "1MiB"),
    (SMALL, "storage.block_cache_bytes", "1MiB"),
    (SMALL, "storage.write_buffer_bytes", "4MiB"),
    (SMALL, "raft.entry_cache_bytes", "1MiB"),
    (SMALL, "limits.script_instructions", "1000000"),
    (KIWI, "storage.record_cache_bytes", "8MiB"),
    (KIWI, "storage.keep_values", "8B"),
    (KIWI, "storage.cache_size", "64KiB"),
    (MEMORY, "storage.kind", "memory"),
];

/// Every call must be answered, even on an overloaded machine. A snapshot purges the whole log.
const SETTINGS: &[(&str, &str)] = &[
    ("raft.request_timeout", "30s"),
    ("raft.election_timeout_min", "2s"),
    ("raft.election_timeout_max", "3s"),
    ("raft.keep_entries", "0"),
];

/// Log texts of a divergence or a repair. Equal digests prove nothing after one.
const SYMPTOMS: [&str; 5] = ["diverged", "no majority agrees", "corrupt", "rebuilt", "rejoins"];

pub(crate) fn start() -> Cluster {
    let engines = [Engine::Embedded, Engine::Embedded, Engine::StandIn, Engine::Embedded];
    let mut cluster = Cluster::prepare(&engines, SETTINGS).with_shipped_config("");
    for (node, name, value) in OWN_SETTINGS {
        cluster.nodes[*node].set(name, value);
    }
    cluster.form();
    cluster.settle();
    cluster.elect(SHIPPED);
    cluster.run(SHIPPED, "CONFIG SET raft.compare_interval 5s");
    cluster
}

/// Checks that all nodes have the same content, and that none has needed a repair for that.
pub(crate) fn assert_equal(cluster: &Cluster) {
    cluster.assert_equal_when_settled();
    for (index, node) in cluster.nodes.iter().enumerate() {
        let log = cluster.log(index);
        let symptom = log.lines().find(|line| SYMPTOMS.iter().any(|symptom| line.contains(symptom)));
        assert_eq!(symptom, None, "node {}", node.id);
        let status = cluster.status(index).expect("the node has kept its id");
        assert!(status.alarms.iter().all(|alarm| alarm.name != "diverged"), "{:?}", status.alarms);
    }
}

/// What happens to one node while the clients use the others.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// It runs in bursts, and so applies many entries together.
    Slow,
    /// It is killed, and replays its log with cold caches.
    Crash,
    /// It is stopped until the others have purged their logs, and installs a snapshot.
    Absence,
}

impl Fault {
    pub(super) const ALL: [Self; 3] = [Self::Slow, Self::Crash, Self::Absence];

    pub(super) fn inject(self, cluster: &mut Cluster, victim: usize, rng: &mut SmallRng) {
        let mut pause = |max_ms| sleep(Duration::from_millis(rng.random_range(max_ms / 4..max_ms)));
        match self {
            Self::Slow => {
                for _ in 0..6 {
                    cluster.signal(victim, Signal::SIGSTOP);
                    pause(400);
                    cluster.signal(victim, Signal::SIGCONT);
                    pause(100);
                }
            }
            Self::Crash => {
                pause(1500);
                cluster.crash_and_restart(victim);
            }
            Self::Absence => {
                cluster.stop(victim);
                purge_logs(cluster);
                let installs = |cluster: &Cluster| cluster.log(victim).matches("snapshot_installed").count();
                let before = installs(cluster);
                cluster.launch(victim);
                wait_for("a snapshot to be installed", || installs(cluster) > before);
            }
        }
    }
}

/// Makes the running nodes purge past the current end of the log. Clients must be writing.
fn purge_logs(cluster: &Cluster) {
    let running = || (0..cluster.nodes.len()).filter(|node| cluster.runs(*node));
    let status = |node| cluster.status(node).unwrap();
    let last = running().map(|node| status(node).last_log).max().unwrap();
    for node in running() {
        // No snapshot is taken during an upload.
        wait_for("a snapshot", || {
            ask::<()>(&mut cluster.connect(node), "RAFT.SNAPSHOT CREATE").is_ok()
                && status(node).snapshot > last
        });
    }
    wait_for("the purge", || running().all(|node| status(node).purged > last));
}
