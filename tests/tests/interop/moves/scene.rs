//! The processes and clients of one case, and what all routes do with them.

use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};

use nix::sys::signal::Signal;
use tests::ask::{retry, wait_within};
use tests::cluster::{Cluster, WAIT_TIMEOUT, binary};
use tests::process::{self, Process};

use super::clients::{Client, ask, load};
use super::gate::{Gate, Held, Point};
use super::generator::Generator;
use super::model::Data;
use super::reader::read;
use super::server::{Product, Server};
use super::{Case, Victim};

/// How long a step or a run of the tool may take. Tools wait for a server for a minute themselves.
const TIMEOUT: std::time::Duration = WAIT_TIMEOUT.saturating_mul(4);
/// The run with the kill, one that may still meet its aftermath, and one more.
const RUNS: usize = 3;

pub(super) struct Scene {
    pub(super) writer: Option<Client>,
    pub(super) watcher: Option<Client>,
    pub(super) case: Case,
    pub(super) cluster: Cluster,
    /// The leader at the start. Tools and replicas connect to it.
    pub(super) leader: usize,
    /// Unused where the other end is the first node's Kiwi.
    pub(super) server: Server,
    /// Whether both ends and the route keep expiry times as such, and not as TTLs.
    pub(super) has_exact_expiry: bool,
    gate: Option<Gate>,
    /// Whether the gate leads to the server, and not to the leader.
    gates_server: bool,
    generator: Arc<Mutex<Generator>>,
    commands: Vec<redis::Cmd>,
    tool: Option<Process>,
}

impl Scene {
    /// Starts nothing yet.
    pub(super) fn new(case: Case) -> Self {
        // `MIGRATE` sends the expiry times of fields in Redis's format, which Valkey refuses.
        let has_field_expiry =
            case.product.is_recent() && (case.route.name, case.product) != ("transfer", Product::Valkey);
        let (generator, commands) = Generator::new(case.product, has_field_expiry, case.seed);
        let settings = [
            // On a busy machine, only a kill should cause an election.
            ("raft.heartbeat_interval", "1s"),
            ("raft.election_timeout_min", "2s"),
            ("raft.election_timeout_max", "3s"),
            ("listen.redis_6_replicas", if case.product == Product::Redis6 { "true" } else { "false" }),
        ];
        let engines = vec![case.engine; case.nodes];
        let mut cluster = Cluster::prepare_beside_others(&engines, &settings).with_shipped_config("");
        cluster.nodes[0].stop_at = matches!(case.point, Point::Failpoint).then(|| case.step.to_owned());
        Self {
            writer: None,
            watcher: None,
            case,
            cluster,
            leader: 0,
            server: Server::prepare(case.product),
            has_exact_expiry: !matches!(case.product, Product::Redis6 | Product::Kiwi),
            gate: None,
            gates_server: false,
            generator: Arc::new(Mutex::new(generator)),
            commands,
            tool: None,
        }
    }

    pub(super) fn form_cluster(&mut self) {
        self.cluster.form();
        self.leader = self.cluster.leader();
    }

    /// The port of the [`Self::leader`].
    pub(super) fn node(&self) -> u16 {
        self.cluster.nodes[self.leader].port
    }

    /// The generator. The writer pauses while it is held.
    pub(super) fn generator(&self) -> MutexGuard<'_, Generator> {
        self.generator.lock().unwrap()
    }

    /// The number of writes so far.
    pub(super) fn position(&self) -> usize {
        self.generator().model.writes.len()
    }

    pub(super) fn fill(&mut self, port: u16) {
        load(port, std::mem::take(&mut self.commands));
    }

    pub(super) fn start_writer(&mut self, ports: Vec<u16>) {
        self.writer.insert(Client::writer(ports, Arc::clone(&self.generator))).await_successes();
    }

    pub(super) fn start_watcher(&mut self, ports: Vec<u16>) {
        let watcher = Client::watcher(ports, &self.generator().stable, self.case.product);
        self.watcher = Some(watcher);
    }

    /// Puts the gate before the server or the leader, and returns its port.
    pub(super) fn open_gate(&mut self, upstream: u16) -> u16 {
        self.gates_server = upstream == self.server.port;
        self.gate.insert(Gate::to(upstream)).port
    }

    /// Makes the gate hold the move at the case's step.
    pub(super) fn arm_gate(&self) {
        self.gate.iter().for_each(|gate| gate.hold_at(self.case.point));
    }

    /// Waits for the case's step, kills the victim, does something `meanwhile`, and lets everything continue.
    pub(super) fn strike(&mut self, meanwhile: impl FnOnce(&mut Self)) {
        let held = self.await_step();
        let (victim, is_kiwi) = (self.case.victim, self.case.product == Product::Kiwi);
        let nodes = match victim {
            Victim::Leader => vec![self.leader],
            Victim::Cluster => self.cluster.running(),
            Victim::Server | Victim::Tool => Vec::new(),
        };
        nodes.iter().for_each(|node| self.cluster.kill(*node));
        match victim {
            Victim::Server if is_kiwi => self.cluster.kiwi_mut(0).kill(),
            Victim::Server => self.server.kill(),
            Victim::Tool => self.tool = None,
            Victim::Leader | Victim::Cluster => {}
        }
        // What a dead process has left in the gate is lost with it.
        let held =
            held.filter(|_| if self.gates_server { victim != Victim::Server } else { nodes.is_empty() });
        meanwhile(self);
        match victim {
            Victim::Server if is_kiwi => self.cluster.kiwi_mut(0).launch(),
            Victim::Server => self.server.launch(),
            _ => {}
        }
        if self.cluster.nodes[0].stop_at.take().is_some() && self.cluster.runs(0) {
            self.cluster.signal(0, Signal::SIGCONT);
        }
        nodes.iter().for_each(|node| self.cluster.launch(*node));
        held.into_iter().for_each(|held| held.send(()).unwrap());
    }

    fn await_step(&mut self) -> Option<Held> {
        let mut held = None;
        wait_within(TIMEOUT, "the step", || {
            let status = self.tool.as_mut().and_then(Process::ended);
            // A node may pass the last steps of an adoption after the tool has succeeded.
            let is_possible = status.is_none_or(|status| status.success() && self.gate.is_none());
            assert!(is_possible, "the tool has ended before the step: {status:?}");
            held = self.gate.as_ref().and_then(|gate| gate.held.try_recv().ok());
            held.is_some() || (self.gate.is_none() && process::hangs(self.cluster.pid(0)))
        });
        self.watcher.iter().filter(|_| held.is_some()).for_each(Client::await_attempts);
        held
    }

    /// Runs `raft-proxy` through the kill, and again until the move is complete. After each failure, `recover` checks
    /// what is left, and returns whether the move is complete all the same.
    pub(super) fn run_tool(
        &mut self,
        arguments: &str,
        meanwhile: impl FnOnce(&mut Self),
        mut recover: impl FnMut(&mut Self) -> bool,
    ) {
        let (log, mut meanwhile) = (self.cluster.dir().join("tool.log"), Some(meanwhile));
        self.arm_gate();
        for _ in 0..RUNS {
            let mut command = Command::new(binary());
            command.args(arguments.split(' ')).current_dir(self.server.file("."));
            self.tool = Some(Process::start(&mut command, &log).unwrap());
            meanwhile.take().into_iter().for_each(|meanwhile| self.strike(meanwhile));
            if self.tool.take().is_some_and(|tool| tool.wait_for_end(TIMEOUT, String::new).success()) {
                return;
            }
            self.cluster.leader();
            self.watcher.iter().for_each(Client::await_attempts);
            if recover(self) {
                return;
            }
        }
        panic!("the move has failed {RUNS} times");
    }

    /// Waits until a write to one server has arrived at the other. Returns the number of writes up to it.
    pub(super) fn drain(&self, from: u16, to: u16) -> usize {
        let (key, position) = {
            let mut generator = self.generator();
            let key = generator.marker();
            retry("a marker's write", || ask::<()>(from, "SET", (&key, &key)));
            (key, generator.model.writes.len())
        };
        wait_within(TIMEOUT, "the marker's arrival", || ask(to, "EXISTS", &key).unwrap_or(false));
        position
    }

    pub(super) fn read(&self, port: u16) -> Data {
        read(port, self.case.product, self.has_exact_expiry)
    }

    /// Asserts that a server has the data and every acknowledged write.
    #[track_caller]
    pub(super) fn assert_current(&self, port: u16) {
        let generator = self.generator();
        assert_matches(generator.model.check(&self.read(port), generator.model.writes.len()..));
    }

    /// Asserts that a server has the data as it was at one moment, after at least `writes`.
    #[track_caller]
    pub(super) fn assert_since(&self, port: u16, writes: usize) {
        let found = self.read(port);
        assert_matches(self.generator().model.check(&found, writes..));
    }

    /// Asserts that the watcher sees the whole copy, and that the target takes writes.
    pub(super) fn assert_open(&mut self, port: u16) {
        self.watcher.take().iter().for_each(Client::await_successes);
        retry("a write to the target", || ask::<()>(port, "DEL", "missing"));
    }
}

#[track_caller]
pub(super) fn assert_matches(result: Result<(), String>) {
    if let Err(differences) = result {
        panic!("{differences}");
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let output = std::fs::read(self.cluster.dir().join("tool.log")).unwrap_or_default();
            eprintln!("--- output of the tool in {}\n{}", self.case, String::from_utf8_lossy(&output));
        }
    }
}
