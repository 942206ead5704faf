//! One node of a [`Cluster`](super::Cluster) or a [`Solo`](crate::solo::Solo): its configuration and its process.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use super::WAIT_TIMEOUT;
use crate::engine::Engine;
use crate::kiwi::Kiwi;
use crate::link::Link;
use crate::ports;
use crate::process::Process;
use crate::serve::Serve;

/// One node's process.
pub struct Node {
    /// Its id.
    pub id: u64,
    /// The id in its configuration, if it has rejoined under another.
    pub configured_id: Option<u64>,
    /// Its address.
    pub host: String,
    /// The network namespace that it runs in, if that is not the tests' own.
    pub namespace: Option<String>,
    /// Its client port.
    pub port: u16,
    /// Its Raft port.
    pub raft_port: u16,
    /// Its storage engine.
    pub engine: Engine,
    /// Its Kiwi, if it has one.
    pub kiwi: Option<Kiwi>,
    /// The relay through which peers reach its Raft port, if any.
    pub link: Option<Link>,
    /// Its settings in addition to the cluster's.
    pub settings: Vec<(String, String)>,
    /// Whether it is an initial member in `cluster.members`. Other nodes wait to join.
    pub founder: bool,
    /// Its program, if that is not [its engine's](Engine::program).
    pub program: Option<PathBuf>,
    /// The failpoint at which it stops, effective from its next start. See `adapter::failpoint`.
    pub stop_at: Option<String>,
    /// Environment variables of its process.
    pub environment: Vec<(String, String)>,
    /// Caps the cluster version that it supports, effective from its next start. See `raft::version`.
    pub speaks: Option<u16>,
    /// Its directory.
    pub dir: PathBuf,
    /// `ulimit -n`, if it is not the tests' own.
    pub(crate) open_files: Option<u64>,
    pub(crate) process: Option<Process>,
}

impl Node {
    pub(crate) fn prepare(engine: Engine, id: u64, dir: &Path) -> Self {
        let dir = dir.join(format!("node{id}"));
        let kiwi = engine.is_kiwi().then(|| Kiwi::prepare(engine, &dir.join("kiwi")));
        let address = kiwi.as_ref().map(Kiwi::address);
        let settings = engine.settings(address.as_deref());
        let settings =
            settings.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (port, raft_port) = (ports::free(), ports::free());
        let host = "127.0.0.1".to_owned();
        Self {
            id,
            configured_id: None,
            host,
            namespace: None,
            port,
            raft_port,
            engine,
            kiwi,
            link: None,
            settings,
            founder: true,
            program: None,
            stop_at: None,
            environment: Vec::new(),
            speaks: None,
            dir,
            open_files: None,
            process: None,
        }
    }

    /// Adds or replaces a node-specific setting.
    pub fn set(&mut self, name: &str, value: &str) {
        self.settings.retain(|(other, _)| other != name);
        self.settings.push((name.to_owned(), value.to_owned()));
    }

    /// The address at which its peers reach it.
    pub fn raft_address(&self) -> String {
        format!("{}:{}", self.host, self.link.as_ref().map_or(self.raft_port, |link| link.port))
    }

    /// The value of a node-specific setting.
    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// The command that runs it. `configure` adds arguments and variables before the node's own.
    pub(crate) fn command(&self, configure: impl FnOnce(&mut Serve)) -> Command {
        let program = self.program.clone().unwrap_or_else(|| self.engine.program());
        let mut serve = Serve::new(&program, self.namespace.as_deref(), self.open_files);
        serve
            .set("node.data_dir", self.data_dir())
            .set("listen.resp", format!("{}:{}", self.host, self.port));
        if self.namespace.is_some() && self.setting("listen.protected_mode").is_none() {
            // From the node's namespace, the test is a remote client.
            serve.set("listen.protected_mode", "false");
        }
        configure(&mut serve);
        serve.set_all(&self.settings).envs(&self.environment);
        if let Some(step) = &self.stop_at {
            serve.env("STOP_AT_STEP", step);
        }
        if let Some(version) = self.speaks {
            serve.env("SPEAK_CLUSTER_VERSION", &version.to_string());
        }
        serve.into_command()
    }

    /// Starts its Kiwi, if it has one that is not running.
    pub(crate) fn launch_kiwi(&mut self) {
        if let Some(kiwi) = self.kiwi.as_mut().filter(|kiwi| !kiwi.runs()) {
            kiwi.launch();
        }
    }

    pub(crate) fn launch(&mut self, mut command: Command) {
        assert!(self.process.is_none(), "node {} runs already", self.id);
        fs::create_dir_all(&self.dir).unwrap();
        self.process = Some(Process::start(&mut command, &self.log_path()).unwrap());
    }

    pub(crate) fn running(&self) -> &Process {
        self.process.as_ref().expect("the node runs")
    }

    /// Sends SIGKILL. Returns `None` without a process, and an error if the process had already exited.
    pub(crate) fn kill(&mut self) -> Option<Result<(), ExitStatus>> {
        Some(self.process.take()?.kill_running())
    }

    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        let process = self.process.take().expect("the node runs");
        process.wait_for_end(WAIT_TIMEOUT, || format!("node {}\n{}", self.id, self.log()))
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.dir.join("log")
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }
}
