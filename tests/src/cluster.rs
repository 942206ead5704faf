//! A cluster of `raft-proxy` processes that can be killed, paused and restarted.

mod links;
mod node;
mod processes;
mod sites;
mod status;

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft::status::MemberStatus;
use tempfile::TempDir;

pub use self::node::Node;
use crate::ask::wait_for;
use crate::engine::Engine;
use crate::kiwi::Kiwi;
use crate::netns::Network;
use crate::ports;

/// The secret of the tests' clusters.
pub const SECRET: &str = "a-secret-of-the-tests";
/// The default timeout for waits in tests.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The `raft-proxy` binary: `RAFT_PROXY_BIN`, or the one beside the tests.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("RAFT_PROXY_BIN") {
        return path.into();
    }
    beside_tests("raft-proxy")
}

/// A binary of this workspace: the optimized one in `BIN_DIR`, or the one that is built beside the tests.
pub fn beside_tests(name: &str) -> PathBuf {
    let path = match std::env::var_os("BIN_DIR") {
        Some(dir) => Some(Path::new(&dir).join(name)).filter(|path| path.is_file()),
        // Cargo keeps a test some levels below the binaries, and does not promise how many.
        None => {
            std::env::current_exe().unwrap().ancestors().map(|dir| dir.join(name)).find(|path| path.is_file())
        }
    };
    path.unwrap_or_else(|| panic!("{name} is missing: run `cargo build`, or use `make t`"))
}

/// The `raft-proxy` binary of the previous release, which `make test-upgrade` builds.
pub fn previous_release() -> PathBuf {
    let dir = std::env::var_os("PREVIOUS_DIR").expect("PREVIOUS_DIR is set, as by `make test-upgrade`");
    let path = Path::new(&dir).join("raft-proxy");
    assert!(path.exists(), "{} is missing: run `make test-upgrade`", path.display());
    path
}

/// Serializes clusters under `cargo test`. nextest runs each test in its own process and schedules them itself.
static MACHINE: Mutex<()> = Mutex::new(());

/// A cluster on loopback whose nodes are killed on drop. Creating a second one in the same process blocks until the
/// first is dropped.
pub struct Cluster {
    /// The nodes; node `i` has the id `i + 1`.
    pub nodes: Vec<Node>,
    /// Whether the test deliberately makes replicas diverge. Otherwise any reported divergence fails it, even if
    /// repaired.
    pub may_diverge: bool,
    settings: Vec<(String, String)>,
    /// Without the shipped configuration, failure replies are `explicit`, so that a test can tell their causes apart.
    is_shipped: bool,
    dir: TempDir,
    machine: Option<MutexGuard<'static, ()>>,
}

impl Cluster {
    /// Starts a node on each engine, with default settings, and waits for a leader.
    pub fn start(engines: &[Engine]) -> Self {
        Self::start_with(engines, &[])
    }

    /// Starts a node on each engine, with the given settings (`raft.keep_entries`, `10`), and waits for a leader.
    pub fn start_with(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        Self::prepare(engines, settings).formed()
    }

    /// Starts a new cluster, and waits until every node knows every client address and has the newest version. Until
    /// then the leader is committing changes of its own, and replies that name members are incomplete.
    pub fn form(&mut self) {
        self.launch_all();
        let is_complete = |members: Vec<MemberStatus>| members.iter().all(|member| !member.resp.is_empty());
        let knows_all = |index| self.members(index).is_some_and(is_complete);
        wait_for("the members' addresses", || (0..self.nodes.len()).all(knows_all));
        self.wait_for_newest_version();
    }

    /// Like [`Self::form`], at the end of a builder chain.
    pub fn formed(mut self) -> Self {
        self.form();
        self
    }

    /// Puts each node into its own namespace of a network.
    pub fn in_network(mut self, network: &Network) -> Self {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            (node.host, node.namespace) = (network.host(index), Some(network.name(index)));
        }
        self
    }

    /// Gives every node the example configuration that is shipped, with the tests' addresses and this password.
    pub fn with_shipped_config(mut self, password: &str) -> Self {
        self.is_shipped = true;
        for node in &mut self.nodes {
            node.set("config", &format!("{}/../examples/three-nodes/node1.conf", env!("CARGO_MANIFEST_DIR")));
            node.set("listen.password", password);
        }
        self.with_http()
    }

    /// Starts nodes with the shipped configuration and no password, and waits for a leader.
    pub fn start_shipped(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        Self::prepare(engines, settings).with_shipped_config("").formed()
    }

    /// Divides the long timers of every node. See `adapter::failpoint`.
    pub fn with_short_timers(mut self, divisor: u32) -> Self {
        for node in &mut self.nodes {
            node.environment.push(("SHORTEN_TIMERS".to_owned(), divisor.to_string()));
        }
        self
    }

    /// Gives every node a listener for HTTP.
    pub fn with_http(mut self) -> Self {
        for node in &mut self.nodes {
            let address = format!("{}:{}", node.host, ports::free());
            node.set("listen.http", &address);
        }
        self
    }

    /// Where a node of [`Self::with_http`] listens for HTTP.
    pub fn http(&self, index: usize) -> &str {
        self.nodes[index].setting("listen.http").expect("the node has HTTP")
    }

    /// Configures a node on each engine without starting any.
    pub fn prepare(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        // A failed test poisons the mutex, but has already killed its nodes.
        let machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
        let mut cluster = Self::prepare_beside_others(engines, settings);
        cluster.machine = Some(machine);
        cluster
    }

    /// Like [`Self::prepare`], but allows other clusters in the same process.
    pub fn prepare_beside_others(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        let dir = TempDir::with_prefix("raft-proxy-test-").unwrap();
        let nodes =
            engines.iter().zip(1..).map(|(engine, id)| Node::prepare(*engine, id, dir.path())).collect();
        let settings =
            settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Self { nodes, may_diverge: false, settings, is_shipped: false, dir, machine: None }
    }

    /// Configures an additional node that will wait to join, without starting it. Returns its index.
    pub fn add(&mut self, engine: Engine) -> usize {
        let id = self.nodes.len() as u64 + 1;
        self.nodes.push(Node { founder: false, ..Node::prepare(engine, id, self.dir.path()) });
        self.nodes.len() - 1
    }

    /// The directory that all nodes are in.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// A node's data directory.
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.nodes[index].data_dir()
    }

    /// A node's address for clients.
    pub fn address(&self, index: usize) -> String {
        format!("{}:{}", self.nodes[index].host, self.nodes[index].port)
    }

    /// The ports for clients.
    pub fn ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.port).collect()
    }

    /// A node's Kiwi.
    pub fn kiwi(&self, index: usize) -> &Kiwi {
        self.nodes[index].kiwi.as_ref().expect("the node has a Kiwi")
    }

    /// A node's Kiwi, for starting or stopping it.
    pub fn kiwi_mut(&mut self, index: usize) -> &mut Kiwi {
        self.nodes[index].kiwi.as_mut().expect("the node has a Kiwi")
    }
}

/// The first line of a node's log that reports different data on another node.
pub fn divergence_in(log: &str) -> Option<String> {
    let signs = ["had different effects", "have different content", "scripts wrote different data"];
    log.lines().find(|line| signs.iter().any(|sign| line.contains(sign))).map(str::to_owned)
}

/// Fails the test if a node has exited and the test did not expect that with [`Cluster::wait_for_end`].
impl Drop for Cluster {
    fn drop(&mut self) {
        let exit = |node: &mut Node| {
            let status = node.kill()?.err()?;
            Some(format!("node {} exited unexpectedly: {status}", node.id))
        };
        let mut surprises: Vec<String> = self.nodes.iter_mut().filter_map(exit).collect();
        let logs = (0..self.nodes.len()).filter(|_| !self.may_diverge).map(|index| self.log(index));
        surprises.extend(logs.filter_map(|log| divergence_in(&log)));
        if std::thread::panicking() || !surprises.is_empty() {
            for index in 0..self.nodes.len() {
                eprintln!("--- log of node {}\n{}", index + 1, self.log(index));
            }
        }
        assert!(std::thread::panicking() || surprises.is_empty(), "{surprises:?}");
    }
}
