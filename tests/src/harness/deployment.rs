//! The node processes and the simulated machines that they run on.
//!
//! A *slot* is a simulated machine: a network namespace, addresses, a disk and a clock. It hosts one *node* at a time.
//! A node can be replaced by another, and node ids are never reused.

use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use raft::status::{MemberStatus, NodeStatus, Role};

use super::client::{Answer, Connection, Shared};
use super::failure::{Failure, Result};
use super::ground::{Disk, HostCapabilities};
use crate::clock_shim::WallClock;
use crate::cluster::{SECRET, beside_tests};
use crate::differential::resp::Frame;
use crate::disk_fault;
use crate::engine::Engine;
use crate::netns::Network;
use crate::ports;
use crate::process::Process;
use crate::serve::{Serve, in_namespace};

/// The timeout for waits whose duration is not under test.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an operator's command may take.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(12);
/// The timeout for a status query. A paused node never replies.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);
/// Empty slots for nodes that join later.
const SPARE_SLOTS: usize = 2;
/// The size of a node's disk.
const DISK_SIZE: &str = "512m";
/// The disk size with a real Kiwi, which preallocates 224 MiB.
const KIWI_DISK_SIZE: &str = "768m";
/// How much the log grows between two snapshots.
pub(super) const SNAPSHOT_LOG_BYTES: &str = "1MiB";
/// The pause between two comparisons of all content.
pub(super) const COMPARE_INTERVAL: &str = "3s";
/// Makes replica comparisons, snapshots and log purges happen within seconds.
const SETTINGS: [(&str, &str); 6] = [
    ("raft.compare_interval", COMPARE_INTERVAL),
    ("raft.lease_reads", "true"),
    ("raft.snapshot_log_bytes", SNAPSHOT_LOG_BYTES),
    ("raft.keep_entries", "50"),
    ("raft.follower_log_bytes", "4MiB"),
    ("log.performance_interval", "0s"),
];

/// A simulated machine that can host a node.
pub struct Slot {
    /// Its address.
    pub host: String,
    /// The network namespace, if it has one.
    pub namespace: Option<String>,
    /// The directory that holds all of the node's files except its diagnostic log.
    pub disk: PathBuf,
    /// The wall clock of its processes, if it can be moved.
    pub clock: Option<WallClock>,
    /// Faults of its disk, if they can be injected.
    pub disk_faults: Option<disk_fault::Disk>,
    /// The node in this slot, if any.
    pub node: Option<Node>,
    ports: [u16; 4],
    log: PathBuf,
    environment: Vec<(String, String)>,
    _mounted: Option<Disk>,
}

/// A current or joining member of the cluster.
pub struct Node {
    /// Its id.
    pub id: u64,
    /// The sidecar, if it was started.
    pub sidecar: Option<Process>,
    /// The node's Kiwi, if it was started.
    pub storage: Option<Process>,
    /// Whether this is an initial member. Other nodes wait to join.
    founder: bool,
    /// The id in its configuration.
    configured_id: u64,
    /// Whether its next start may rejoin under a new id.
    pub rejoins: bool,
}

/// All slots.
pub struct Deployment {
    /// The slots. The initial members start in the first ones, in id order.
    pub slots: Vec<Slot>,
    /// Their network, if they have namespaces.
    pub network: Option<Network>,
    /// The nodes' storage engine.
    pub engine: Engine,
    /// The clients of the current round, which are notified of membership changes.
    pub clients: Option<Arc<Shared>>,
    is_cold: bool,
    founders: usize,
    /// The slots of the shard that all other methods concern. Without sharding, those are all.
    focus: Range<usize>,
    next_id: u64,
}

impl Deployment {
    /// Starts `groups` clusters of `nodes` nodes with their files in `dir`, and waits for their leaders.
    pub fn start(
        engine: Engine,
        groups: usize,
        nodes: usize,
        ground: &HostCapabilities,
        dir: &Path,
    ) -> Result<Self> {
        let count = groups * (nodes + SPARE_SLOTS);
        let network =
            if ground.network { Some(Network::new(count).map_err(Failure::Machine)?) } else { None };
        let disk_size = if engine == Engine::Kiwi { KIWI_DISK_SIZE } else { DISK_SIZE };
        let slots = (0..count).map(|index| Slot::new(index, network.as_ref(), ground, dir, disk_size));
        let slots = slots.collect::<Result<Vec<_>>>()?;
        let mut deployment = Self {
            slots,
            network,
            engine,
            clients: None,
            is_cold: ground.is_cold,
            founders: nodes,
            focus: 0..0,
            next_id: (count - SPARE_SLOTS) as u64 + 1,
        };
        for group in (0..groups).rev() {
            deployment.focus_on(group);
            deployment.found()?;
        }
        Ok(deployment)
    }

    fn found(&mut self) -> Result<()> {
        for slot in self.focus.clone().take(self.founders) {
            self.slots[slot].node = Some(Node::new(slot as u64 + 1, true));
            self.launch(slot)?;
        }
        self.wait_for_leader()?;
        // Revisions and multiple databases are unavailable until the cluster version has been raised.
        self.until("the newest version", |deployment| {
            let mut members = deployment.members().into_iter();
            let is_newest = |status: NodeStatus| status.cluster_version == status.newest_version;
            members.all(|slot| deployment.status(slot).is_some_and(is_newest))
        })
    }

    /// Makes all other methods concern the cluster with this number.
    pub fn focus_on(&mut self, group: usize) {
        let size = self.founders + SPARE_SLOTS;
        self.focus = group * size..(group + 1) * size;
    }

    /// The occupied slots.
    pub fn members(&self) -> Vec<usize> {
        self.focus.clone().filter(|slot| self.slots[*slot].node.is_some()).collect()
    }

    /// A slot without a node.
    pub fn spare(&self) -> Result<usize> {
        let free = self.focus.clone().find(|slot| self.slots[*slot].node.is_none());
        free.ok_or_else(|| Failure::Machine("no slot is free".to_owned()))
    }

    /// The node in a slot.
    pub fn node(&mut self, slot: usize) -> Result<&mut Node> {
        let node = self.slots[slot].node.as_mut();
        node.ok_or_else(|| Failure::Machine(format!("nobody is in slot {}", slot + 1)))
    }

    /// The id of the node in a slot.
    pub fn id(&self, slot: usize) -> u64 {
        self.slots[slot].node.as_ref().map_or(0, |node| node.id)
    }

    /// Allocates an unused node id.
    pub fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    /// Records that the node in a slot has rejoined under a new id.
    pub fn rejoined(&mut self, slot: usize, id: u64) -> Result<()> {
        self.next_id = self.next_id.max(id + 1);
        let node = self.node(slot)?;
        (node.id, node.rejoins) = (id, false);
        Ok(())
    }

    /// Puts a node that waits to join into a slot, without starting it.
    pub fn settle(&mut self, slot: usize, id: u64) {
        self.slots[slot].node = Some(Node::new(id, false));
        self.tell_clients();
    }

    /// Removes a node from its slot and deletes its data.
    pub fn clear(&mut self, slot: usize) -> Result<()> {
        self.slots[slot].node = None;
        self.tell_clients();
        remove_contents(&self.slots[slot].disk)
    }

    /// Publishes the current member addresses to the clients.
    pub fn tell_clients(&self) {
        let occupied = self.slots.iter().enumerate().filter(|(_, slot)| slot.node.is_some());
        let members = occupied.map(|(index, slot)| (index, slot.address())).collect();
        if let Some(mut told) = self.clients.as_ref().and_then(|clients| clients.members.write().ok()) {
            *told = members;
        }
    }

    /// Starts a node, and its Kiwi if necessary.
    pub fn launch(&mut self, slot: usize) -> Result<()> {
        if self.engine.is_kiwi() && self.node(slot)?.storage.is_none() {
            self.launch_storage(slot)?;
        }
        let mut command = self.command(slot)?;
        let log = self.slots[slot].log.clone();
        let node = self.node(slot)?;
        if node.sidecar.as_mut().is_some_and(|process| process.ended().is_none()) {
            return Err(Failure::Machine(format!("node {} runs already", node.id)));
        }
        node.sidecar = Some(Process::start(&mut command, &log)?);
        Ok(())
    }

    /// Starts a node's Kiwi and waits until it listens.
    pub fn launch_storage(&mut self, slot: usize) -> Result<()> {
        let place = &self.slots[slot];
        let (dir, port) = (place.disk.join("kiwi"), place.ports[2]);
        fs::create_dir_all(&dir)?;
        let config = place.disk.join("kiwi.conf");
        fs::write(&config, format!("port {port}\nbinding 127.0.0.1\ndata-dir {}\n", dir.display()))?;
        let program = match self.engine {
            Engine::Kiwi => PathBuf::from(std::env::var_os("KIWI_BIN").unwrap_or_default()),
            _ => beside_tests("kiwi-stand-in"),
        };
        let mut command = place.command(&program);
        command.arg("--config").arg(config).current_dir(&place.disk);
        let log = place.log.with_extension("kiwi.log");
        let process = Process::start(&mut command, &log)?;
        self.node(slot)?.storage = Some(process);
        let connects = format!("exec 3<>/dev/tcp/127.0.0.1/{port}");
        self.until("the Kiwi to listen", |deployment| {
            let mut command = deployment.slots[slot].command(Path::new("bash"));
            command.args(["-c", &connects]).output().is_ok_and(|output| output.status.success())
        })
    }

    fn command(&self, slot: usize) -> Result<Command> {
        let place = &self.slots[slot];
        let node = place.node.as_ref();
        let node = node.ok_or_else(|| Failure::Machine(format!("nobody is in slot {}", slot + 1)))?;
        let kiwi = self.engine.is_kiwi().then(|| format!("127.0.0.1:{}", place.ports[2]));
        let mut serve = Serve::new(&self.engine.program(), place.namespace.as_deref(), None);
        serve
            .set("node.id", node.configured_id.to_string())
            .set("cluster.rejoin", node.rejoins.to_string())
            .set("node.data_dir", place.disk.join("data"))
            .set("listen.resp", place.address().to_string())
            .set("listen.raft", place.raft_address())
            .set("listen.http", place.http_address())
            .set_all(&self.engine.settings(kiwi.as_deref()))
            .set_all(&SETTINGS)
            .env("RAFT_PROXY_CLUSTER_SECRET", SECRET)
            .env("RAFT_PROXY_LISTEN_PASSWORD", SECRET)
            .envs(&place.environment);
        if self.is_cold {
            serve.set_all(&super::ballast::SETTINGS);
        }
        if node.founder {
            let members: Vec<String> = self
                .focus
                .clone()
                .take(self.founders)
                .map(|slot| format!("{}={}", slot + 1, self.slots[slot].raft_address()))
                .collect();
            serve.set("cluster.members", members.join(","));
        }
        if node.rejoins && !node.founder {
            let others = self.members().into_iter().filter(|other| *other != slot);
            let seeds: Vec<String> = others.map(|other| self.slots[other].raft_address()).collect();
            serve.set("cluster.join", seeds.join(","));
        }
        Ok(serve.into_command())
    }

    /// Sends a signal to a node.
    pub fn signal(&mut self, slot: usize, signal: Signal) -> Result<()> {
        self.sidecar(slot)?.signal(signal)
    }

    /// A node's process.
    pub fn sidecar(&mut self, slot: usize) -> Result<&mut Process> {
        let node = self.node(slot)?;
        let id = node.id;
        node.sidecar.as_mut().ok_or_else(|| Failure::Machine(format!("node {id} was not started")))
    }

    /// Whether a node's process is running.
    pub fn runs(&mut self, slot: usize) -> bool {
        let node = self.slots[slot].node.as_mut();
        node.and_then(|node| node.sidecar.as_mut()).is_some_and(|process| process.ended().is_none())
    }

    /// The contents of a slot's log file.
    pub fn log(&self, slot: usize) -> String {
        fs::read_to_string(&self.slots[slot].log).unwrap_or_default()
    }

    /// The last lines of a slot's log file.
    pub fn tail(&self, slot: usize) -> String {
        let log = self.log(slot);
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(12)..].join("\n")
    }

    /// Sends an operator command to a node.
    pub fn ask(&self, slot: usize, words: &str) -> std::result::Result<Frame, String> {
        self.ask_within(slot, words, OPERATOR_TIMEOUT)
    }

    /// Sends a command to a node with the given timeout.
    pub fn ask_within(
        &self,
        slot: usize,
        words: &str,
        patience: Duration,
    ) -> std::result::Result<Frame, String> {
        ask(self.slots[slot].address(), words, patience)
    }

    /// Sets an option on every member but `except`. A restart resets it.
    pub(super) fn set_option(&self, name: &str, value: &str, except: Option<usize>) -> Result<()> {
        let words = format!("CONFIG SET {name} {value}");
        let mut slots = self.members().into_iter().filter(|slot| Some(*slot) != except);
        slots.try_for_each(|slot| self.ask(slot, &words).map(drop)).map_err(Failure::Broken)
    }

    /// A node's `RAFT.STATUS` reply.
    pub fn table(&self, slot: usize) -> Option<Vec<MemberStatus>> {
        let frame = self.ask_within(slot, "RAFT.STATUS", STATUS_TIMEOUT).ok()?;
        serde_json::from_slice(frame.bytes()?).ok()
    }

    /// A node's own entry in its `RAFT.STATUS` reply.
    pub fn status(&self, slot: usize) -> Option<NodeStatus> {
        let id = self.id(slot);
        self.table(slot)?.into_iter().find(|member| member.id == id)?.node
    }

    /// The slot of the node that claims leadership in the highest term.
    pub fn leader(&mut self) -> Option<usize> {
        let members = self.members();
        let running: Vec<usize> = members.into_iter().filter(|slot| self.runs(*slot)).collect();
        let statuses = running.into_iter().filter_map(|slot| Some((slot, self.status(slot)?)));
        let leaders = statuses.filter(|(_, status)| status.role == Role::Leader);
        leaders.max_by_key(|(_, status)| status.term).map(|(slot, _)| slot)
    }

    /// Waits for a leader and returns its slot.
    pub fn wait_for_leader(&mut self) -> Result<usize> {
        self.until("a leader", |deployment| deployment.leader().is_some())?;
        self.leader().ok_or_else(|| Failure::Broken("a leader has gone at once".to_owned()))
    }

    /// Tries a command on each running node except `not`, until it succeeds.
    pub fn operate(&mut self, words: &str, not: Option<usize>) -> Result<Frame> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let mut said = String::new();
        while Instant::now() < deadline {
            for slot in self.members() {
                if Some(slot) == not
                    || !self.runs(slot)
                    || self.ask_within(slot, "PING", STATUS_TIMEOUT).is_err()
                {
                    continue;
                }
                match self.ask(slot, words) {
                    Ok(frame) => return Ok(frame),
                    Err(error) => said = format!("node {}: {error}", self.id(slot)),
                }
            }
            sleep(POLL);
        }
        Err(Failure::NoFault(format!("{words}: {said}")))
    }

    /// Polls until the condition holds. Fails on timeout.
    pub fn until(&mut self, what: &str, mut is: impl FnMut(&mut Self) -> bool) -> Result<()> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !is(self) {
            if Instant::now() >= deadline {
                return Err(Failure::Broken(format!("in vain waited {WAIT_TIMEOUT:?} for {what}")));
            }
            sleep(POLL);
        }
        Ok(())
    }

    /// Waits until the clients have received `more` additional replies.
    pub fn until_answered(&mut self, more: u64) -> Result<()> {
        let Some(clients) = self.clients.clone() else { return Ok(()) };
        let answered = || clients.answered.load(std::sync::atomic::Ordering::Relaxed);
        let target = answered() + more;
        self.until("clients to be answered", |_| answered() >= target)
    }
}

impl Slot {
    fn new(
        index: usize,
        network: Option<&Network>,
        ground: &HostCapabilities,
        dir: &Path,
        disk_size: &str,
    ) -> Result<Self> {
        let disk = dir.join(format!("disk{}", index + 1));
        fs::create_dir_all(&disk)?;
        let mounted =
            if ground.disks { Some(Disk::mount(&disk, disk_size).map_err(Failure::Machine)?) } else { None };
        let clock = ground.clocks.as_ref().map(|shim| {
            let clock = shim.clock(dir.join(format!("clock{}", index + 1)));
            (shim.environment(&clock), clock)
        });
        let (mut environment, clock): (Vec<_>, _) =
            clock.map_or((Vec::new(), None), |(environment, clock)| (environment.into(), Some(clock)));
        let disk_faults = ground.disk_shim.as_ref().map(|library| {
            let faults = disk_fault::Disk::new(dir.join(format!("disk-fault{}", index + 1)));
            if ground.is_cold {
                faults.set_read_latency(disk_fault::CLOUD_LATENCY);
            }
            for (_, libraries) in environment.iter_mut().filter(|(name, _)| name == "LD_PRELOAD") {
                *libraries = format!("{libraries}:{}", library.display());
            }
            environment.push(faults.variable());
            faults
        });
        Ok(Self {
            disk_faults,
            host: network.map_or_else(|| "127.0.0.1".to_owned(), |network| network.host(index)),
            namespace: network.map(|network| network.name(index)),
            disk,
            clock,
            node: None,
            ports: if network.is_some() { [6400, 6500, 6600, 6700] } else { [0; 4].map(|_| ports::free()) },
            log: dir.join(format!("node{}.log", index + 1)),
            environment,
            _mounted: mounted,
        })
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        let host = self.host.parse().unwrap_or(std::net::Ipv4Addr::LOCALHOST.into());
        SocketAddr::new(host, self.ports[0])
    }

    /// Where nodes connect.
    pub fn raft_address(&self) -> String {
        format!("{}:{}", self.host, self.ports[1])
    }

    /// Where operators send HTTP requests.
    pub fn http_address(&self) -> String {
        format!("{}:{}", self.host, self.ports[3])
    }

    /// A program in this slot's namespace.
    pub fn command(&self, program: &Path) -> Command {
        in_namespace(self.namespace.as_deref(), program)
    }
}

impl Node {
    fn new(id: u64, founder: bool) -> Self {
        Self { id, sidecar: None, storage: None, founder, configured_id: id, rejoins: false }
    }
}

/// Removes everything in a directory, which may be a mount.
pub fn remove_contents(dir: &Path) -> Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() { fs::remove_dir_all(&path)? } else { fs::remove_file(&path)? }
    }
    Ok(())
}

/// Sends a space-separated command to an address. Error replies and I/O failures are returned as `Err`.
pub fn ask(address: SocketAddr, words: &str, patience: Duration) -> std::result::Result<Frame, String> {
    let connection = Connection::open(address, patience);
    let words: Vec<&str> = words.split(' ').collect();
    match connection.map_err(|error| error.to_string())?.call(&words) {
        Answer::Reply(Frame::Error(text)) | Answer::Refused(text) | Answer::Lost(text) => Err(text),
        Answer::Reply(frame) => Ok(frame),
    }
}
