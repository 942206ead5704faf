//! Starts the benchmarked systems on free ports and in temporary directories, and kills them by pid.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use conf::{Tls, TlsMode};
use tempfile::TempDir;
use tests::ask::{retry, wait_for};
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::kiwi::Kiwi;
use tests::ports;
use tests::process::{Process, cpu_seconds, sleeps};
use tests::stock::{Flavor, Stock};
use tls::Port;

use crate::operation::Operation;

/// How a system is reached.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Target {
    /// A port for Redis clients.
    Resp(u16),
    /// Kiwi's own port, for the same clients.
    Kiwi(u16),
    /// etcd's client port.
    Etcd(u16),
}

/// One row's system: where to send, and whose CPU to count.
pub(crate) struct System {
    /// Its name in the table.
    pub name: String,
    /// The name of the system that it is compared with.
    pub beside: String,
    /// How it is reached.
    pub target: Target,
    /// Its processes.
    pub pids: Vec<u32>,
    /// How its clients open a connection.
    pub speaks: Arc<Port>,
}

/// The cumulative resource usage of a set of processes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// CPU seconds, user and system.
    pub cpu: f64,
    /// Voluntary context switches, excluding threads that have exited.
    pub switches: f64,
}

impl Usage {
    /// The difference from an earlier reading.
    pub(crate) fn since(self, before: Self) -> Self {
        Self { cpu: self.cpu - before.cpu, switches: self.switches - before.switches }
    }
}

/// Everything that was started.
#[derive(Default)]
pub(crate) struct Systems {
    systems: Vec<System>,
    processes: Vec<Process>,
    clusters: Vec<Cluster>,
    kiwis: Vec<Kiwi>,
    stocks: Vec<Stock>,
    dirs: Vec<TempDir>,
    certificates: Option<Certificates>,
}

/// The valid values of `--systems`.
pub(crate) const NAMES: [&str; 11] = [
    "leader",
    "follower",
    "alone",
    "tls",
    "redis",
    "redis-replicated",
    "valkey",
    "etcd",
    "kiwi",
    "on-kiwi",
    "on-kiwi-uncached",
];
/// The system that those without a Kiwi are compared with.
const LEADER: &str = "raft-proxy ×3, leader";
/// The environment variable with the path of RedisRaft's module.
pub(crate) const REDISRAFT_MODULE: &str = "REDISRAFT_MODULE";
/// The options with which a Redis syncs each write.
pub(crate) const ALWAYS_SYNC: [&str; 4] = ["--appendonly", "yes", "--appendfsync", "always"];

impl System {
    /// A system that takes Redis commands on a port, without TLS.
    pub(crate) fn at(port: u16, pids: Vec<u32>) -> Self {
        Self { name: String::new(), beside: String::new(), target: Target::Resp(port), pids, speaks: plain() }
    }

    /// Whether the operation is measured on this system. etcd does not order concurrent requests. Kiwi has no
    /// transactions, scripts, tracking or Pub/Sub, and is not measured with blocking commands.
    pub(crate) fn does(&self, operation: Operation) -> bool {
        match self.target {
            Target::Resp(_) => true,
            Target::Kiwi(_) => {
                use Operation::{EvalSha, HandOver, Multi, Publish, TrackedGet, XAdd, XReadGroup};
                !matches!(operation, Multi | EvalSha | TrackedGet | Publish(_) | HandOver | XAdd | XReadGroup)
            }
            Target::Etcd(_) => matches!(operation, Operation::Set | Operation::Get),
        }
    }

    /// The port for its clients.
    pub(crate) fn port(&self) -> u16 {
        let (Target::Resp(port) | Target::Kiwi(port) | Target::Etcd(port)) = self.target;
        port
    }

    /// The total usage of the system's processes.
    pub(crate) fn usage(&self) -> Usage {
        let cpu = self.pids.iter().map(|pid| cpu_seconds(*pid)).sum();
        Usage { cpu, switches: self.pids.iter().map(|pid| sleeps(*pid, "")).sum() }
    }
}

/// A real Kiwi if there is one.
pub(crate) fn which_kiwi() -> Engine {
    *engine::kiwis().last().expect("ENGINES leaves a Kiwi")
}

fn kiwi_alone() -> String {
    format!("{} ×1", which_kiwi())
}

/// Starts three nodes. Returns the cluster and the leader's index.
pub(crate) fn launch(engine: Engine, settings: &[(&str, &str)]) -> (Cluster, usize) {
    lead(Cluster::prepare_beside_others(&[engine; 3], settings))
}

/// Starts nodes on the embedded engine. The returned system targets the leader, whose pid comes first.
pub(crate) fn nodes(count: usize, settings: &[(&str, &str)]) -> (Cluster, System) {
    nodes_of(&Engine::Embedded.program(), count, settings)
}

fn nodes_of(program: &Path, count: usize, settings: &[(&str, &str)]) -> (Cluster, System) {
    let mut cluster = Cluster::prepare_beside_others(&vec![Engine::Embedded; count], settings);
    cluster.nodes.iter_mut().for_each(|node| node.program = Some(program.to_owned()));
    let (cluster, leader) = lead(cluster);
    let name = format!("raft-proxy ×{count}, leader");
    let target = Target::Resp(cluster.nodes[leader].port);
    let pids = (0..count).map(|step| cluster.pid((leader + step) % count)).collect();
    let system = System { beside: name.clone(), name, target, pids, speaks: plain() };
    (cluster, system)
}

fn plain() -> Arc<Port> {
    Arc::new(Port::plain())
}

/// Starts a cluster and returns it with the leader's index.
fn lead(mut cluster: Cluster) -> (Cluster, usize) {
    cluster.form();
    let leader = cluster.leader();
    (cluster, leader)
}

/// The idle seconds of all cores since boot, including I/O wait.
pub(crate) fn idle_seconds() -> f64 {
    let stat = fs::read_to_string("/proc/stat").unwrap();
    // `cpu  user nice system idle iowait …`
    let ticks = stat.lines().next().unwrap().split_whitespace().skip(4).take(2);
    ticks.map(|ticks| ticks.parse::<f64>().unwrap()).sum::<f64>() / TICKS_PER_SECOND
}

/// The clock tick rate of proc(5) on every Linux architecture that matters here.
const TICKS_PER_SECOND: f64 = 100.0;

impl Systems {
    /// Starts the named systems.
    pub(crate) fn start(names: &[String]) -> Self {
        let unknown = names.iter().find(|name| !NAMES.contains(&&name[..]));
        assert!(unknown.is_none(), "there is no system {unknown:?}, but {}", NAMES.join(", "));
        let wanted = |name: &str| names.iter().any(|wanted| wanted == name);
        let mut systems = Self::default();
        if wanted("leader") || wanted("follower") {
            systems.start_cluster(wanted("leader"), wanted("follower"));
        }
        if wanted("alone") {
            let (cluster, system) = nodes(1, &[]);
            systems.systems.push(System { beside: LEADER.to_owned(), ..system });
            systems.clusters.push(cluster);
        }
        if wanted("tls") {
            systems.start_encrypted();
        }
        if wanted("redis") {
            systems.start_stock("redis", Flavor::Redis7);
        }
        if wanted("redis-replicated") {
            systems.start_replicated();
        }
        if wanted("valkey") {
            systems.start_stock("valkey", Flavor::Valkey9);
        }
        if wanted("etcd") {
            systems.start_etcd();
        }
        if wanted("kiwi") {
            systems.start_kiwi();
        }
        if wanted("on-kiwi") {
            systems.start_on_kiwi("", &[]);
        }
        if wanted("on-kiwi-uncached") {
            systems.start_on_kiwi(", no cache", &[("storage.cache_size", "0")]);
        }
        systems
    }

    /// Starts three nodes with these settings, and then their peers.
    pub(crate) fn beside(settings: &[(&str, &str)], start_peers: impl FnOnce(&mut Self)) -> Self {
        let (cluster, system) = nodes(3, settings);
        let mut systems = Self::default();
        systems.systems.push(system);
        systems.clusters.push(cluster);
        start_peers(&mut systems);
        systems
    }

    /// The peers are a Redis, and a Redis with two replicas, in this order.
    pub(crate) fn beside_redis(settings: &[(&str, &str)]) -> Self {
        Self::beside(settings, |systems| {
            systems.start_stock("redis", Flavor::Redis8);
            systems.start_replicated();
        })
    }

    /// Starts three nodes of each binary, in this order.
    pub(crate) fn of_programs(programs: [&Path; 2], settings: &[(&str, &str)]) -> Self {
        let mut systems = Self::default();
        (systems.clusters, systems.systems) =
            programs.map(|program| nodes_of(program, 3, settings)).into_iter().unzip();
        systems
    }

    /// Changes an option on every node of one cluster.
    pub(crate) fn configure(&self, cluster: usize, name: &str, value: &str) {
        for port in self.clusters[cluster].ports() {
            redis::cmd("CONFIG").arg(&["SET", name, value]).exec(&mut tests::ask::connect(port)).unwrap();
        }
    }

    pub(crate) fn all(&self) -> &[System] {
        &self.systems
    }

    /// Waits until every cluster has written its data through to the storage.
    pub(crate) fn settle(&self) {
        for cluster in &self.clusters {
            cluster.settle();
        }
    }

    fn start_cluster(&mut self, at_leader: bool, at_follower: bool) {
        let (cluster, leader) = launch(Engine::Embedded, &[]);
        let pids: Vec<u32> = (0..3).map(|index| cluster.pid(index)).collect();
        let mut add = |name: &str, index: usize| {
            let target = Target::Resp(cluster.nodes[index].port);
            let (name, beside) = (name.to_owned(), LEADER.to_owned());
            self.systems.push(System { name, beside, target, pids: pids.clone(), speaks: plain() });
        };
        if at_leader {
            add(LEADER, leader);
        }
        if at_follower {
            add("raft-proxy ×3, follower", (leader + 1) % 3);
        }
        self.clusters.push(cluster);
    }

    /// Starts three nodes with TLS on both client and peer connections.
    fn start_encrypted(&mut self) {
        let certificates = Certificates::new();
        certificates.issue("client", None);
        let mut cluster = Cluster::prepare_beside_others(&[Engine::Embedded; 3], &[]);
        // The preload connects without TLS.
        certificates.give(&mut cluster, &[("tls.mode", "allow"), ("tls_raft.mode", "require")]);
        let (cluster, leader) = lead(cluster);
        let tls = Tls {
            mode: TlsMode::Require,
            cert_file: certificates.file("client"),
            key_file: certificates.file("client-key"),
            ca_file: certificates.file("ca"),
            ..Tls::default()
        };
        self.systems.push(System {
            name: "raft-proxy ×3, leader, TLS".to_owned(),
            beside: LEADER.to_owned(),
            target: Target::Resp(cluster.nodes[leader].port),
            pids: (0..3).map(|index| cluster.pid(index)).collect(),
            speaks: Arc::new(Port::open("bench", &tls).unwrap()),
        });
        self.clusters.push(cluster);
        self.certificates = Some(certificates);
    }

    fn start_kiwi(&mut self) {
        let kiwi = Kiwi::start_anywhere(which_kiwi(), &[]);
        let (target, pids) = (Target::Kiwi(kiwi.port), vec![kiwi.pid()]);
        self.systems.push(System { name: kiwi_alone(), beside: kiwi_alone(), target, pids, speaks: plain() });
        self.kiwis.push(kiwi);
    }

    fn start_on_kiwi(&mut self, how: &str, settings: &[(&str, &str)]) {
        let engine = which_kiwi();
        let (cluster, leader) = launch(engine, settings);
        let pids = (0..3).flat_map(|index| [cluster.pid(index), cluster.kiwi(index).pid()]).collect();
        let target = Target::Resp(cluster.nodes[leader].port);
        let name = format!("raft-proxy ×3 on {engine} ×3, leader{how}");
        self.systems.push(System { name, beside: kiwi_alone(), target, pids, speaks: plain() });
        self.clusters.push(cluster);
    }

    fn start_stock(&mut self, name: &str, flavor: Flavor) {
        let stock = Stock::start(flavor, &ALWAYS_SYNC);
        let (name, beside) = (format!("{name} ×1, appendfsync always"), LEADER.to_owned());
        self.systems.push(System { name, beside, ..System::at(stock.port, vec![stock.pid()]) });
        self.stocks.push(stock);
    }

    pub(crate) fn start_replicated(&mut self) {
        // A replica that falls behind must not save its work by a new snapshot.
        let start = |options: &[&str]| Stock::start(Flavor::Redis8, &[&ALWAYS_SYNC, options].concat());
        let primary = start(&["--client-output-buffer-limit", "replica", "0", "0", "0"]);
        let replicas = [(); 2].map(|()| start(&["--replicaof", "127.0.0.1", &primary.port.to_string()]));
        primary.client().check(&[("SET ready 1", "+OK"), ("WAITAOF 1 2 0", "[:1, :2]")]);
        let system =
            System::at(primary.port, [&primary].into_iter().chain(&replicas).map(Stock::pid).collect());
        let (name, beside) = ("redis ×3, appendfsync always".to_owned(), LEADER.to_owned());
        self.systems.push(System { name, beside, ..system });
        self.stocks.extend([primary].into_iter().chain(replicas));
    }

    pub(crate) fn start_redisraft(&mut self) {
        let module = std::env::var(REDISRAFT_MODULE).expect("REDISRAFT_MODULE names RedisRaft's module");
        let module = fs::canonicalize(module).expect("REDISRAFT_MODULE exists");
        let server = std::env::var("REDISRAFT_SERVER").expect("REDISRAFT_SERVER names a Redis 7.2");
        let nodes = [(); 3].map(|()| {
            // Without an address, a node would advertise another interface than the one that it listens on.
            let options = ["--loadmodule", module.to_str().unwrap()];
            let node =
                Stock::start_program(server.as_ref(), Flavor::Redis7, TempDir::new().unwrap(), &options);
            node.client().check(&[(&format!("CONFIG SET raft.addr 127.0.0.1:{}", node.port), "+OK")]);
            node
        });
        let (port, mut leader) = (nodes[0].port, nodes[0].client());
        leader.call_ok(&[b"RAFT.CLUSTER", b"INIT"]);
        for (node, voters) in nodes[1..].iter().zip(["2", "3"]) {
            node.client().call_ok(&[b"RAFT.CLUSTER", b"JOIN", format!("127.0.0.1:{port}").as_bytes()]);
            wait_for("a voter", || leader.info("raft_num_voting_nodes") == voters);
        }
        self.systems.push(System::at(port, nodes.iter().map(Stock::pid).collect()));
        self.stocks.extend(nodes);
    }

    fn start_etcd(&mut self) {
        let dir = TempDir::with_prefix("raft-proxy-bench-").unwrap();
        let ports: Vec<(u16, u16)> = (0..3).map(|_| (ports::free(), ports::free())).collect();
        let members: Vec<String> =
            ports.iter().enumerate().map(|(i, (_, peer))| format!("n{i}=http://127.0.0.1:{peer}")).collect();
        let start = |(i, ports): (usize, &(u16, u16))| {
            Process::start(&mut etcd(i, *ports, &members.join(","), dir.path()), &dir.path().join("log"))
                .unwrap()
        };
        // Start all members before waiting for any, because none responds on its own.
        self.processes.extend(ports.iter().enumerate().map(start));
        let pids = self.processes.iter().map(Process::id).collect();
        for (client, _) in &ports {
            retry("etcd", || TcpStream::connect(("127.0.0.1", *client)));
        }
        std::thread::sleep(Duration::from_secs(3));
        let (name, beside) = ("etcd ×3".to_owned(), LEADER.to_owned());
        self.systems.push(System { name, beside, target: Target::Etcd(ports[0].0), pids, speaks: plain() });
        self.dirs.push(dir);
    }
}

fn etcd(index: usize, (client, peer): (u16, u16), members: &str, dir: &Path) -> Command {
    let mut command = Command::new("etcd");
    let (client, peer) = (format!("http://127.0.0.1:{client}"), format!("http://127.0.0.1:{peer}"));
    command.args(["--name", &format!("n{index}")]);
    command.args(["--initial-cluster", members, "--initial-cluster-state", "new"]);
    command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
    command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
    command.arg("--data-dir").arg(dir.join(format!("n{index}")));
    command
}
