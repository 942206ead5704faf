//! A single node, optionally with resource limits.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::ask::retry;
use crate::cluster::{Node, WAIT_TIMEOUT};
use crate::engine::Engine;
use crate::raw;
use crate::{ports, process};

/// A node with its directory and log. The process is killed on drop.
pub struct Solo {
    /// Its port for clients.
    pub port: u16,
    /// Its HTTP port, as `host:port`.
    pub http: String,
    node: Node,
    _dir: TempDir,
}

impl Solo {
    /// Configures a node with settings such as `limits.max_clients`. It is standalone unless they set
    /// `cluster.enabled`.
    pub fn prepare(settings: &[(&str, &str)]) -> Self {
        Self::prepare_on(Engine::Embedded, settings)
    }

    /// Like [`Self::prepare`], on any engine.
    pub fn prepare_on(engine: Engine, settings: &[(&str, &str)]) -> Self {
        let dir = TempDir::with_prefix("raft-proxy-solo-").unwrap();
        let mut node = Node::prepare(engine, 1, dir.path());
        fs::create_dir_all(&node.dir).unwrap();
        node.set("cluster.enabled", "false");
        for (name, value) in settings {
            node.set(name, value);
        }
        Self { port: node.port, http: format!("127.0.0.1:{}", ports::free()), node, _dir: dir }
    }

    /// Starts a node, and waits until it answers.
    pub fn start(settings: &[(&str, &str)]) -> Self {
        let mut solo = Self::prepare(settings);
        solo.launch();
        solo.wait();
        solo
    }

    /// Sets the soft and hard open file limits that the node starts with.
    pub fn open_files(mut self, most: u64) -> Self {
        self.node.open_files = Some(most);
        self
    }

    /// Sets an environment variable for the process.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.node.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Its data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.node.data_dir()
    }

    /// Starts the process.
    pub fn launch(&mut self) {
        self.node.launch_kiwi();
        let command = self.node.command(|serve| {
            serve.set("listen.http", &self.http);
        });
        self.node.launch(command);
    }

    /// Waits until the node accepts a write.
    pub fn wait(&mut self) {
        let ready = |port: u16| -> redis::RedisResult<()> {
            let client = redis::Client::open(format!("redis://127.0.0.1:{port}/"))?;
            let mut connection = client.get_connection_with_timeout(Duration::from_secs(1))?;
            redis::cmd("SET").arg("ready").arg("1").query(&mut connection)
        };
        retry("the node to accept a write", || {
            assert_eq!(self.node.process.as_mut().unwrap().ended(), None, "the node has exited");
            ready(self.port)
        });
    }

    /// Waits for the process to exit.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        self.node.wait_for_exit()
    }

    /// Opens a raw RESP connection.
    pub fn client(&self) -> raw::Client {
        raw::Client::connect(self.port)
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.node.running().id()
    }

    /// Changes the soft limit of open files of the running process.
    pub fn set_open_files(&self, most: u64) {
        let limit = format!("--nofile={most}:");
        let done = Command::new("prlimit").args(["--pid", &self.pid().to_string(), &limit]).status();
        assert!(done.unwrap().success());
    }

    /// How many files and connections it has open.
    pub fn open_now(&self) -> u64 {
        fs::read_dir(format!("/proc/{}/fd", self.pid())).unwrap().count() as u64
    }

    /// A memory field of `/proc/<pid>/status`, such as `VmRSS` or `VmHWM`, in bytes.
    pub fn memory(&self, name: &str) -> u64 {
        process::memory(self.pid(), name).unwrap()
    }

    /// The CPU time used so far, in clock ticks of 10 ms.
    pub fn ticks(&self) -> u64 {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid())).unwrap();
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
        fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
    }

    /// The ticks that it uses in the quietest of three periods. The others may include periodic or leftover work.
    pub fn idle_ticks(&self, period: Duration) -> u64 {
        let measure = |_| {
            let before = self.ticks();
            sleep(period);
            self.ticks() - before
        };
        (0..3).map(measure).min().unwrap()
    }

    /// Its log so far.
    pub fn log(&self) -> String {
        self.node.log()
    }

    /// The value of an INFO field.
    pub fn info(&self, name: &str) -> String {
        self.client().info(name)
    }
}

impl Drop for Solo {
    fn drop(&mut self) {
        let killed = self.node.kill();
        if std::thread::panicking() {
            eprintln!("--- log\n{}", self.log());
        } else if let Some(Err(status)) = killed {
            panic!("the node exited unexpectedly: {status}\n{}", self.log());
        }
    }
}

/// Whether the server closes the connection within `patience`. Discards any data that it sends first.
pub fn is_closed(client: &raw::Client, patience: Duration) -> bool {
    use std::io::Read as _;
    let deadline = Instant::now() + patience;
    let mut stream = &client.stream;
    stream.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
    let mut buffer = [0; 4096];
    let closed = loop {
        match stream.read(&mut buffer) {
            Ok(0) => break true,
            Ok(_) => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                if Instant::now() > deadline {
                    break false;
                }
            }
            Err(_) => break true,
        }
    };
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    closed
}
