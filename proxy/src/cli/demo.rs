//! `raft-proxy demo`: a cluster of child processes on this machine.
//!
//! Each node is an ordinary `raft-proxy serve` with its own `cluster.conf`, data and log under the demo's directory, so
//! the setup carries over to a real deployment.

mod console;
mod directory;
mod process;
pub(super) mod servers;
mod shards;

use std::fs;
use std::io::Write;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::ArgMatches;
use clap::parser::ValueSource;
use indicatif::{ProgressBar, ProgressStyle};

use console::Report;
use directory::{Directory, SITES, Shape, node_dir};
use process::Process;
use servers::{Executable, Server};

use super::failure::Failure;
use super::{cert, private, stop};

/// How long the first election may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a node may take to shut down before it is killed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// How far above its client port a node's Raft port is, as in Redis Cluster.
const RAFT_PORT_OFFSET: u16 = 10_000;

struct DemoNode {
    id: u16,
    port: u16,
    config: PathBuf,
    process: Process,
}

/// The running demo.
struct Demo {
    dir: PathBuf,
    nodes: Vec<DemoNode>,
    /// How many of them form one cluster. Several clusters are shards.
    group: usize,
    /// The sites that share each cluster equally.
    sites: usize,
    /// Each node's storage server, if the backend has one. They are stopped after the nodes.
    servers: Vec<Server>,
    /// The HTTP port of each node.
    consoles: Vec<u16>,
    /// The certificate directory, with `--tls`.
    certificates: Option<PathBuf>,
}

/// Starts the nodes, shows their status until interrupted, and stops them.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    private::keep();
    // Locks the directory until the nodes have exited.
    let home = Directory::open(args.get_one::<String>("dir").map(PathBuf::from))?;
    let given = |name: &str| args.value_source(name) == Some(ValueSource::CommandLine);
    let number = |name| args.get_one::<u16>(name).copied().filter(|_| given(name));
    let backend = args.get_one::<String>("backend").map(String::as_str).filter(|_| given("backend"));
    let shape = home.shape(number("nodes"), number("sites"), number("shards"), backend)?;
    let count = shape.nodes * shape.sites * shape.shards;
    let port = *args.get_one::<u16>("port").unwrap_or(&6400);
    let program = Executable::of(&shape.backend, args)?;
    let stop = stop::flag()?;
    let consoles = console::ports(count, port, &check_ports(count, port, program.is_some())?)?;
    let certificates = args.get_flag("tls").then(|| make_certificates(home.path(), count)).transpose()?;
    write_configs(home.path(), &consoles, &shape, port, certificates.as_deref())?;
    let mut demo = Demo {
        dir: home.path().to_owned(),
        nodes: Vec::new(),
        group: (shape.nodes * shape.sites).into(),
        sites: shape.sites.into(),
        servers: Vec::new(),
        consoles,
        certificates,
    };
    let outcome = demo.start(count, port, program.as_ref(), &stop).and_then(|()| demo.show(&stop));
    stop_all(&mut demo.nodes);
    outcome
}

impl Demo {
    fn start(
        &mut self,
        count: u16,
        port: u16,
        program: Option<&Executable>,
        stop: &AtomicBool,
    ) -> Result<(), Failure> {
        for id in (1..=count).filter(|_| program.is_some()) {
            let (dir, port) = (node_dir(&self.dir, id), port + id - 1 + servers::PORT_OFFSET);
            self.servers.extend(program.map(|program| Server::start(program, &dir, port)).transpose()?);
        }
        for server in &mut self.servers {
            server.wait(stop)?;
        }
        for id in 1..=count {
            self.nodes.push(start(&self.dir, id, port + id - 1)?);
        }
        Ok(())
    }

    fn show(&mut self, stop: &AtomicBool) -> Result<(), Failure> {
        for (nodes, consoles) in self.nodes.chunks_mut(self.group).zip(self.consoles.chunks(self.group)) {
            // One node of the first site will do. Those of the second must all have joined.
            let first = self.group / self.sites;
            for ports in std::iter::once(&consoles[..first]).chain(consoles[first..].chunks(1)) {
                if !wait_for_leader(nodes, ports, stop)? {
                    return Ok(());
                }
            }
        }
        if self.nodes.len() > self.group {
            let ports = Vec::from_iter(self.nodes.iter().step_by(self.group).map(|node| node.port));
            shards::form(&self.dir, &ports, self.certificates.as_deref().map(authority_file))?;
        }
        self.print_start();
        let line = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}") {
            line.set_style(style);
        }
        while !stop.load(Ordering::Relaxed) {
            note_ended(&mut self.nodes, &mut self.servers, &line)?;
            if !line.is_hidden() {
                let summaries =
                    Vec::from_iter(self.groups().map(|(nodes, consoles)| summary(nodes, consoles)));
                line.set_message(summaries.join("\n  "));
            }
            line.tick();
            std::thread::sleep(Duration::from_millis(500));
        }
        line.finish_and_clear();
        // Standard output may be closed by now, as when piped to `head`.
        let _ = writeln!(std::io::stdout(), "Stopping.");
        Ok(())
    }

    /// The nodes of each shard, with their HTTP ports.
    fn groups(&self) -> impl Iterator<Item = (&[DemoNode], &[u16])> {
        self.nodes.chunks(self.group).zip(self.consoles.chunks(self.group))
    }

    fn print_start(&self) {
        let leaders = self.groups().filter_map(|(nodes, consoles)| leader(nodes, &reports(consoles)));
        let (leaders, shards) = (Vec::from_iter(leaders.map(|(node, _)| node.id)), self.groups().count());
        let of_shards = if shards > 1 { format!("{shards} shards of ") } else { String::new() };
        let (of_sites, size) = (if self.sites > 1 { "2 sites of " } else { "" }, self.group / self.sites);
        println!("A cluster of {of_shards}{of_sites}{size} runs in {}:", self.dir.display());
        for (index, node) in self.nodes.iter().enumerate() {
            let role = if leaders.contains(&node.id) { "leader" } else { "follower" };
            let site = if self.sites > 1 {
                format!("site {}  ", SITES[index % self.group / size])
            } else {
                String::new()
            };
            let server = self.servers.get(index);
            let server = server.map(|server| {
                format!("  its {} 127.0.0.1:{}  pid {}", server.title, server.port, server.process.pid())
            });
            println!(
                "  node {}  127.0.0.1:{}  {site}{role:8}  pid {}{}",
                node.id,
                node.port,
                node.process.pid(),
                server.unwrap_or_default()
            );
        }
        let first = self.nodes.first().map_or(6400, |node| node.port);
        let last = self.nodes.last().map_or(first, |node| node.port);
        let tls = self
            .certificates
            .as_deref()
            .map(|dir| format!(" --tls --cacert {}", authority_file(dir).display()));
        let tls = tls.unwrap_or_default();
        let consoles: Vec<String> = self.consoles.iter().copied().map(console::url).collect();
        println!("Each node serves the console:\n  {}", consoles.join("\n  "));
        println!("Try:");
        let redirects = if shards > 1 { " -c" } else { "" };
        println!("  redis-cli{tls}{redirects} -p {first} SET greeting hello");
        println!("  redis-cli{tls}{redirects} -p {last} GET greeting");
        if shards > 1 {
            println!("  raft-proxy ctl shard status{tls} --addr 127.0.0.1:{first}");
        } else if let Some(server) = self.servers.last() {
            println!(
                "  redis-cli -p {} GET greeting    (what is on that {}; write through the nodes only)",
                server.port, server.title
            );
        }
        if self.sites > 1 {
            println!("  raft-proxy ctl site status{tls} --addr 127.0.0.1:{first}");
        }
        println!("  raft-proxy status{tls} --addr 127.0.0.1:{first}");
        println!("Ctrl-C stops everything.");
    }
}

/// The ports for clients, Raft and storage servers, if all are free.
fn check_ports(count: u16, port: u16, with_servers: bool) -> Result<Vec<u16>, Failure> {
    let mut ports = Vec::new();
    let servers = with_servers.then_some(servers::PORT_OFFSET);
    for offset in [Some(0), Some(RAFT_PORT_OFFSET), servers].into_iter().flatten() {
        for port in port + offset..port + offset + count {
            TcpListener::bind(("127.0.0.1", port)).map_err(|error| {
                Failure::Usage(format!("port {port}: {error}; choose others with --port"))
            })?;
            ports.push(port);
        }
    }
    Ok(ports)
}

/// Writes each node's `cluster.conf`. The directory of an earlier demo keeps its secret, and its data.
fn write_configs(
    dir: &Path,
    consoles: &[u16],
    shape: &Shape,
    port: u16,
    certificates: Option<&Path>,
) -> Result<(), Failure> {
    let secret_file = dir.join("secret");
    let secret = match fs::read_to_string(&secret_file) {
        Ok(secret) => {
            private::restrict(&secret_file).map_err(Failure::because(secret_file.display()))?;
            secret.trim().to_owned()
        }
        Err(_) => {
            let secret: String = (0..32).map(|_| char::from(rand::random_range(b'a'..=b'z'))).collect();
            private::write(&secret_file, &secret)?;
            secret
        }
    };
    let nodes = || (1..).zip(consoles);
    let (backend, group) = (&*shape.backend, shape.nodes * shape.sites);
    let raft = |id| format!("127.0.0.1:{}", port + RAFT_PORT_OFFSET + id - 1);
    for (id, console) in nodes() {
        let node = node_dir(dir, id);
        private::make_directory(&node)?;
        let (site, founders) =
            ((id - 1) % group / shape.nodes, ((id - 1) / group * group + 1..).take(shape.nodes.into()));
        let cluster = match site {
            0 => format!("members = {:?}", Vec::from_iter(founders.map(|id| format!("{id}={}", raft(id))))),
            _ => format!("join = {:?}", Vec::from_iter(founders.map(raft))),
        };
        let site =
            if shape.sites > 1 { format!("site = {:?}\n", SITES[usize::from(site)]) } else { String::new() };
        let text = format!(
            "[node]\nid = {id}\n{site}data_dir = {:?}\ncache_memory = \"512MiB\"\n\n\
             [listen]\nresp = \"127.0.0.1:{}\"\nraft = \"127.0.0.1:{}\"\n\
             http = \"127.0.0.1:{console}\"\n\n\
             [metrics]\nhistory_interval = \"1s\"\n\n\
             [cluster]\nsecret = {secret:?}\n{cluster}\n\n[storage]\nkind = {backend:?}\n{}",
            node.join("data").display().to_string(),
            port + id - 1,
            port + RAFT_PORT_OFFSET + id - 1,
            if adapter::servers().any(|(name, _)| name == backend) {
                format!("address = \"127.0.0.1:{}\"\n", port + id - 1 + servers::PORT_OFFSET)
            } else {
                String::new()
            },
        );
        let text = text + &certificates.map(|dir| encryption(dir, id)).unwrap_or_default();
        private::write(&node.join("cluster.conf"), &text)?;
    }
    Ok(())
}

fn authority_file(certificates: &Path) -> PathBuf {
    certificates.join(format!("{}.pem", cert::AUTHORITY))
}

/// Creates any missing certificates, and returns their directory.
fn make_certificates(dir: &Path, count: u16) -> Result<PathBuf, Failure> {
    let dir = dir.join("tls");
    private::make_directory(&dir)?;
    let authority = cert::authority(&dir)?;
    for id in 1..=count {
        let name = format!("node-{id}");
        if !dir.join(format!("{name}.pem")).exists() {
            let hosts = ["127.0.0.1", "localhost"].map(str::to_owned);
            let issued = authority.issue(&name, &hosts, Some(id.into()));
            cert::write(&dir, &name, &issued.map_err(Failure::because("cannot create a certificate"))?)?;
        }
    }
    Ok(dir)
}

/// The sections for TLS. Clients need no certificate, to make a first try easy.
fn encryption(dir: &Path, id: u16) -> String {
    let file = |name: String| dir.join(name).display().to_string();
    format!(
        "\n[tls]\nmode = \"require\"\nclient_auth = \"off\"\ncert_file = {:?}\nkey_file = {:?}\nca_file = {:?}\n\n\
         [tls_raft]\nmode = \"require\"\n\n# A browser would not trust the demo's certificate.\n[tls_http]\nmode = \"off\"\n",
        file(format!("node-{id}.pem")),
        file(format!("node-{id}-key.pem")),
        authority_file(dir).display().to_string(),
    )
}

fn start(dir: &Path, id: u16, port: u16) -> Result<DemoNode, Failure> {
    let (config, log) = (node_dir(dir, id).join("cluster.conf"), node_dir(dir, id).join("raft-proxy.log"));
    let mut command =
        Command::new(std::env::current_exe().map_err(Failure::because("cannot find this program"))?);
    command.args(["serve", "--until-stdin-closes", "--config"]).arg(&config).stdin(Stdio::piped());
    Ok(DemoNode { id, port, config, process: Process::start(&mut command, &format!("node {id}"), log)? })
}

/// Returns true once there is a leader, or false if interrupted.
fn wait_for_leader(nodes: &mut [DemoNode], consoles: &[u16], stop: &AtomicBool) -> Result<bool, Failure> {
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    while Instant::now() < deadline {
        if stop.load(Ordering::Relaxed) {
            return Ok(false);
        }
        for DemoNode { id, process, .. } in nodes.iter_mut() {
            if let Some(ending) = process.poll_exit()? {
                return Err(Failure::Failed(format!("node {id} {ending}\n{}", process.last_lines())));
            }
        }
        if reports(consoles).iter().flatten().any(|report| report.has_leader) {
            return Ok(true);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(Failure::Failed(format!(
        "no leader after {}\n{}",
        conf::value::write_duration(ELECTION_TIMEOUT),
        nodes.first().map(|node| node.process.last_lines()).unwrap_or_default()
    )))
}

fn reports(consoles: &[u16]) -> Vec<Option<Report>> {
    consoles.iter().copied().map(Report::of).collect()
}

fn leader<'a>(nodes: &'a [DemoNode], reports: &[Option<Report>]) -> Option<(&'a DemoNode, Report)> {
    let answering = nodes.iter().zip(reports).filter_map(|(node, report)| Some((node, (*report)?)));
    answering.filter(|(_, report)| report.is_leader).max_by_key(|(_, report)| report.term)
}

fn summary(nodes: &[DemoNode], consoles: &[u16]) -> String {
    let reports = reports(consoles);
    let up = format!("{} of {} up", reports.iter().flatten().count(), nodes.len());
    match leader(nodes, &reports) {
        Some((DemoNode { id, port, .. }, Report { term, applied, .. })) => {
            format!("leader: node {id} on 127.0.0.1:{port}  term {term}  applied {applied}  {up}")
        }
        None if reports.iter().flatten().any(|report| report.has_leader) => up,
        None => format!("no leader  {up}"),
    }
}

/// Reports the processes that have exited, with the command to restart each.
fn note_ended(nodes: &mut [DemoNode], servers: &mut [Server], line: &ProgressBar) -> Result<(), Failure> {
    for DemoNode { id, config, process, .. } in nodes {
        if let Some(ending) = process.poll_exit()? {
            let again = format!("raft-proxy serve --config {}", config.display());
            line.suspend(|| println!("node {id} {ending}; start it again with: {again}"));
        }
    }
    for Server { title, port, command, process } in servers {
        if let Some(ending) = process.poll_exit()? {
            line.suspend(|| println!("the {title} of port {port} {ending}; start it again with: {command}"));
        }
    }
    Ok(())
}

fn stop_all(nodes: &mut [DemoNode]) {
    nodes.iter().for_each(|node| node.process.terminate());
    let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
    nodes.iter_mut().for_each(|node| node.process.reap(deadline));
}
