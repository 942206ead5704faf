//! A cluster of `raft-proxy` processes that can be killed, paused and restarted.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use adapter::Health;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raft::status::{MemberStatus, NodeStatus, Role};
use tempfile::TempDir;

use crate::ask::{ask, wait_for};
use crate::broken::promise;
use crate::engine::Engine;
use crate::kiwi::Kiwi;
use crate::link::Link;
pub use crate::node::Node;
use crate::{ports, process};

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

/// A binary that is built beside the tests.
pub fn beside_tests(name: &str) -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let deps = test.parent().unwrap();
    let dir = if deps.ends_with("deps") { deps.parent().unwrap() } else { deps };
    let path = dir.join(name);
    assert!(path.exists(), "{} is missing: build it with `make build`", path.display());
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
        let mut cluster = Self::prepare(engines, settings);
        cluster.form();
        cluster
    }

    /// Starts nodes that reach each other through links, and waits for a leader.
    pub fn start_linked(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        let mut cluster = Self::prepare(engines, settings);
        for node in &mut cluster.nodes {
            node.link = Some(Link::to(node.raft_port));
        }
        cluster.form();
        cluster
    }

    /// Starts a new cluster and waits until every node knows every client address. Until then the leader is committing
    /// membership changes of its own, and replies that name members are incomplete.
    fn form(&mut self) {
        self.launch_all();
        let is_complete = |members: Vec<MemberStatus>| members.iter().all(|member| !member.resp.is_empty());
        let knows_all = |index| self.members(index).is_some_and(is_complete);
        wait_for("the members' addresses", || (0..self.nodes.len()).all(knows_all));
    }

    /// The link to a node of [`Self::start_linked`].
    pub fn link(&self, index: usize) -> &Link {
        self.nodes[index].link.as_ref().expect("the nodes are linked")
    }

    /// Cuts a node of [`Self::start_linked`] off from all others, in both directions.
    pub fn isolate(&self, index: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != index) {
            self.link(other).cut_from(self.nodes[index].id);
        }
        self.link(index).cut();
    }

    /// Heals all links.
    pub fn mend_all(&self) {
        (0..self.nodes.len()).for_each(|index| self.link(index).mend());
    }

    /// Starts all nodes, and the Kiwis that do not run yet, and waits for a leader.
    pub fn launch_all(&mut self) {
        self.launch_each();
        self.leader();
    }

    /// Starts all nodes and their Kiwis without waiting for a leader.
    pub fn launch_each(&mut self) {
        for index in 0..self.nodes.len() {
            if let Some(kiwi) = self.nodes[index].kiwi.as_mut().filter(|kiwi| !kiwi.runs()) {
                kiwi.launch();
            }
            self.launch(index);
        }
    }

    /// Gives every node the example configuration that is shipped, with the tests' addresses and this password.
    pub fn with_shipped_config(mut self, password: &str) -> Self {
        for node in &mut self.nodes {
            node.set("config", &format!("{}/../examples/three-nodes/node1.conf", env!("CARGO_MANIFEST_DIR")));
            node.set("listen.password", password);
        }
        self.with_http()
    }

    /// Starts nodes with the shipped configuration and no password, and waits for the newest cluster version.
    pub fn start_shipped(engines: &[Engine], settings: &[(&str, &str)]) -> Self {
        let mut cluster = Self::prepare(engines, settings).with_shipped_config("");
        cluster.form();
        cluster.wait_for_newest_version();
        cluster
    }

    /// Transfers leadership if this node has it. Returns the leader.
    pub fn leader_other_than(&self, index: usize) -> usize {
        if self.leader() == index {
            ask::<()>(&mut self.connect(index), "RAFT.TRANSFER_LEADER").unwrap();
        }
        let leader = self.leader();
        assert_ne!(leader, index);
        leader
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
        let settings = &self.nodes[index].settings;
        let found = settings.iter().find(|(name, _)| name == "listen.http");
        found.map(|(_, address)| &**address).expect("the node has HTTP")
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
        Self { nodes, may_diverge: false, settings, dir, machine: None }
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

    /// The ports for clients.
    pub fn ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.port).collect()
    }

    /// Builds the command that runs a node.
    pub fn command(&self, index: usize) -> Command {
        let node = &self.nodes[index];
        let members: Vec<String> = self
            .nodes
            .iter()
            .filter(|_| node.founder)
            .filter(|node| node.founder)
            .map(|node| {
                let port = node.link.as_ref().map_or(node.raft_port, |link| link.port);
                format!("{}={}:{port}", node.configured_id.unwrap_or(node.id), node.host)
            })
            .collect();
        let program = node.program.clone().unwrap_or_else(binary);
        let mut command = match &node.namespace {
            None => Command::new(program),
            Some(name) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", name]).arg(program);
                command
            }
        };
        command
            .arg("serve")
            .args(["--node-id", &node.configured_id.unwrap_or(node.id).to_string()])
            .arg("--node-data-dir")
            .arg(node.dir.join("data"))
            .args(["--listen-resp", &format!("{}:{}", node.host, node.port)])
            .args(["--listen-raft", &format!("{}:{}", node.host, node.raft_port)])
            .args(["--cluster-members", &members.join(",")])
            .env("RAFT_PROXY_CLUSTER_SECRET", SECRET)
            .envs(node.environment.iter().map(|(name, value)| (name, value)))
            // If the test panics, the pipe closes and the node exits.
            .arg("--until-stdin-closes")
            .stdin(Stdio::piped());
        let protected = "listen.protected_mode";
        if node.namespace.is_some() && !node.settings.iter().any(|(name, _)| name == protected) {
            // From the node's namespace, the test is a remote client.
            command.args(["--listen-protected-mode", "false"]);
        }
        if let Some(step) = &node.stop_at {
            command.env("STOP_AT_STEP", step);
        }
        if let Some(version) = node.speaks {
            command.env("SPEAK_CLUSTER_VERSION", version.to_string());
            command.env("SPEAK_PEER_VERSIONS", format!("1-{version}"));
        }
        for (name, value) in self.settings.iter().chain(&node.settings) {
            command.arg(format!("--{}", name.replace(['.', '_'], "-"))).arg(value);
        }
        command
    }

    /// Starts a node's process, for the first time or again.
    pub fn launch(&mut self, index: usize) {
        fs::create_dir_all(&self.nodes[index].dir).unwrap();
        let log = File::options().create(true).append(true).open(self.log_path(index)).unwrap();
        let mut command = self.command(index);
        command.stdout(log.try_clone().unwrap()).stderr(log);
        let node = &mut self.nodes[index];
        assert!(node.child.is_none(), "node {} runs already", node.id);
        node.child = Some(command.spawn().unwrap());
    }

    /// A node's log file.
    pub fn log_path(&self, index: usize) -> PathBuf {
        self.nodes[index].dir.join("log")
    }

    /// Sends a signal to a node. For SIGSTOP, waits until the process is paused.
    pub fn signal(&self, index: usize, signal: Signal) {
        kill(Pid::from_raw(self.pid(index) as i32), signal).unwrap();
        if signal == Signal::SIGSTOP {
            wait_for("a node to hang", || process::hangs(self.pid(index)));
        }
    }

    /// A node's process id.
    pub fn pid(&self, index: usize) -> u32 {
        self.nodes[index].child.as_ref().expect("the node runs").id()
    }

    /// Whether a node has been launched and not yet killed or reaped by this cluster.
    pub fn runs(&self, index: usize) -> bool {
        self.nodes[index].child.is_some()
    }

    /// `kill -9`.
    pub fn kill(&mut self, index: usize) {
        let child = self.nodes[index].child.take().expect("the node runs");
        if let Err(status) = process::kill_running(child) {
            panic!("node {} exited unexpectedly: {status}", index + 1);
        }
    }

    /// Kills a node, unless it has exited with this reason in its log.
    pub fn kill_unless_refused(&mut self, index: usize, reason: &str) {
        let killed = process::kill_running(self.nodes[index].child.take().expect("the node runs"));
        assert!(killed.is_ok() || self.log(index).contains(reason), "node {}: {killed:?}", index + 1);
    }

    /// Stops a node with SIGTERM and asserts that it exits with 0.
    pub fn stop(&mut self, index: usize) {
        self.signal(index, Signal::SIGTERM);
        let code = self.wait_for_end(index);
        assert_eq!(code, Some(0), "node {}\n{}", index + 1, self.log(index));
    }

    /// Waits for a node to exit. Returns its exit code, or `None` if a signal killed it.
    pub fn wait_for_end(&mut self, index: usize) -> Option<i32> {
        let mut child = self.nodes[index].child.take().expect("the node runs");
        process::wait_for_end(&mut child, WAIT_TIMEOUT, || format!("node {}\n{}", index + 1, self.log(index)))
            .code()
    }

    /// A node's log so far.
    pub fn log(&self, index: usize) -> String {
        fs::read_to_string(self.log_path(index)).unwrap_or_default()
    }

    /// A connection to a node, retried until it answers.
    pub fn connect(&self, index: usize) -> redis::Connection {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            match try_connect(&self.nodes[index]) {
                Ok(connection) => return connection,
                Err(error) => {
                    assert!(Instant::now() < deadline, "node {}: {error}\n{}", index + 1, self.log(index));
                    sleep(Duration::from_millis(20));
                }
            }
        }
    }

    /// A node's `RAFT.STATUS` reply.
    pub fn members(&self, index: usize) -> Option<Vec<MemberStatus>> {
        let mut connection = try_connect(&self.nodes[index]).ok()?;
        let text: String = redis::cmd("RAFT.STATUS").query(&mut connection).ok()?;
        Some(serde_json::from_str(&text).unwrap())
    }

    /// A node's own entry in its `RAFT.STATUS` reply.
    pub fn status(&self, index: usize) -> Option<NodeStatus> {
        let id = self.nodes[index].id;
        self.members(index)?.into_iter().find(|member| member.id == id)?.node
    }

    /// Waits until all running nodes agree on a running leader. Returns its index.
    pub fn leader(&self) -> usize {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let statuses: Vec<NodeStatus> =
                (0..self.nodes.len()).filter(|i| self.runs(*i)).filter_map(|i| self.status(i)).collect();
            let leader = statuses.iter().find(|status| status.role == Role::Leader).map(|status| status.id);
            let running = (0..self.nodes.len()).filter(|i| self.runs(*i)).count();
            if let Some(id) = leader
                && statuses.len() == running
                && statuses.iter().all(|status| status.leader == Some(id))
            {
                return self.nodes.iter().position(|node| node.id == id).unwrap_or(id as usize - 1);
            }
            assert!(Instant::now() < deadline, "no leader\n{statuses:#?}\n{}", self.log(0));
            sleep(Duration::from_millis(20));
        }
    }

    /// Waits until every node reports the newest cluster version. All nodes must be running.
    pub fn wait_for_newest_version(&self) {
        let is_newest =
            |index| self.status(index).is_some_and(|status| status.cluster_version == status.newest_version);
        wait_for("the newest version", || (0..self.nodes.len()).all(is_newest));
    }

    /// Waits until a node's storage health detail contains `text`.
    pub fn wait_for_storage(&self, index: usize, text: &str) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let detail = self.status(index).map(|status| status.storage.detail);
            if detail.as_ref().is_some_and(|detail| detail.contains(text)) {
                return;
            }
            assert!(Instant::now() < deadline, "{detail:?}\n{}", self.log(index));
            sleep(Duration::from_millis(50));
        }
    }

    /// Waits until all running nodes have applied the same index, and checks that their content is equal.
    pub fn assert_equal_digests(&self) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let digests: Vec<(u64, String)> =
                (0..self.nodes.len()).filter(|i| self.runs(*i)).map(|i| self.digest(i)).collect();
            let (index, digest) = &digests[0];
            if digests.iter().all(|(other, _)| other == index) {
                promise(digests.iter().all(|(_, other)| other == digest), || {
                    format!("replicas differ: {digests:?}")
                });
                return;
            }
            assert!(Instant::now() < deadline, "replicas do not meet: {digests:?}");
            sleep(Duration::from_millis(50));
        }
    }

    /// One field of a node's `RAFT.BACKEND` reply.
    pub fn backend(&self, index: usize, name: &str) -> String {
        let mut told: HashMap<String, redis::Value> = ask(&mut self.connect(index), "RAFT.BACKEND").unwrap();
        let value = told.remove(name).unwrap_or_else(|| panic!("RAFT.BACKEND has no {name}"));
        redis::from_redis_value(value).unwrap()
    }

    /// A node's Kiwi.
    pub fn kiwi(&self, index: usize) -> &Kiwi {
        self.nodes[index].kiwi.as_ref().expect("the node has a Kiwi")
    }

    /// A node's Kiwi, for starting or stopping it.
    pub fn kiwi_mut(&mut self, index: usize) -> &mut Kiwi {
        self.nodes[index].kiwi.as_mut().expect("the node has a Kiwi")
    }

    /// Waits until every running node has reached the highest applied index and has flushed any pending changes to its
    /// Kiwi.
    pub fn settle(&self) {
        let running = || (0..self.nodes.len()).filter(|index| self.runs(*index));
        let applied = running().filter_map(|index| Some(self.status(index)?.applied)).max().unwrap_or(0);
        for index in running() {
            let has_arrived = |storage: &Health| {
                let is_there = storage.ok && storage.detail.contains("; 0 changes");
                is_there || !self.nodes[index].engine.is_kiwi()
            };
            let (mut deadline, mut fewest) = (Instant::now() + WAIT_TIMEOUT, u64::MAX);
            loop {
                let status = self.status(index);
                // A large backlog may take as long as it keeps shrinking.
                if status.is_some() && self.nodes[index].engine.is_kiwi() {
                    let pending = self.backend(index, "pending_changes").parse().unwrap();
                    if (1..fewest).contains(&pending) {
                        (deadline, fewest) = (Instant::now() + WAIT_TIMEOUT, pending);
                    }
                }
                if status
                    .as_ref()
                    .is_some_and(|status| status.applied >= applied && has_arrived(&status.storage))
                {
                    break;
                }
                assert!(Instant::now() < deadline, "{status:?}\n{}", self.log(index));
                sleep(Duration::from_millis(20));
            }
        }
    }

    fn digest(&self, index: usize) -> (u64, String) {
        redis::cmd("RAFT.DIGEST").query(&mut self.connect(index)).unwrap()
    }
}

/// The first line of a node's log that reports different data on another node.
pub fn divergence_in(log: &str) -> Option<String> {
    let signs = ["had different effects", "have different content", "scripts wrote different data"];
    log.lines().find(|line| signs.iter().any(|sign| line.contains(sign))).map(str::to_owned)
}

fn try_connect(node: &Node) -> redis::RedisResult<redis::Connection> {
    let password = node.settings.iter().find(|(name, _)| name == "listen.password");
    let password = password.map_or_else(String::new, |(_, password)| format!(":{password}@"));
    let client = redis::Client::open(format!("redis://{password}{}:{}/", node.host, node.port))?;
    let connection = client.get_connection_with_timeout(Duration::from_secs(2))?;
    connection.set_read_timeout(Some(WAIT_TIMEOUT))?;
    Ok(connection)
}

/// Fails the test if a node has exited and the test did not expect that with [`Cluster::wait_for_end`].
impl Drop for Cluster {
    fn drop(&mut self) {
        let exit = |node: &mut Node| {
            let status = process::kill_running(node.child.take()?).err()?;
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
