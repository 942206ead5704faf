//! A Kiwi process: the stand-in, or the real one that `KIWI_BIN` names.

use std::collections::HashMap;
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::cluster::{WAIT_TIMEOUT, beside_tests};
use crate::engine::Engine;
use crate::ports;
use crate::raw::Client;

/// A Kiwi process and its directory. The process is killed on drop.
pub struct Kiwi {
    /// Its port.
    pub port: u16,
    /// Lines of its configuration file, besides the port and the directory.
    pub settings: Vec<(&'static str, String)>,
    /// Extra command-line options for the stand-in. Ignored for a real Kiwi.
    pub options: Vec<String>,
    engine: Engine,
    dir: PathBuf,
    /// The temporary directory, unless the caller supplied one.
    _own: Option<TempDir>,
    child: Option<Child>,
}

impl Kiwi {
    /// Starts a Kiwi with its files in `dir`. `options` apply only to the stand-in.
    pub fn start(engine: Engine, dir: &Path, options: &[&str]) -> Self {
        let mut kiwi = Self::prepare(engine, dir);
        kiwi.options = options.iter().map(|option| (*option).to_owned()).collect();
        kiwi.launch();
        kiwi
    }

    /// Starts a Kiwi in a temporary directory that is removed on drop.
    pub fn start_anywhere(engine: Engine, options: &[&str]) -> Self {
        let dir = TempDir::with_prefix("kiwi-").unwrap();
        let mut kiwi = Self::start(engine, dir.path(), options);
        kiwi._own = Some(dir);
        kiwi
    }

    /// Configures a Kiwi without starting it.
    pub fn prepare(engine: Engine, dir: &Path) -> Self {
        assert!(engine.is_kiwi(), "{engine} is none");
        Self {
            port: ports::free(),
            settings: Vec::new(),
            options: Vec::new(),
            engine,
            dir: dir.to_owned(),
            _own: None,
            child: None,
        }
    }

    /// Starts the process and waits until it listens.
    pub fn launch(&mut self) {
        self.spawn();
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            assert!(Instant::now() < deadline, "{} does not listen\n{}", self.engine, self.log());
            sleep(Duration::from_millis(5));
        }
    }

    /// Starts the process.
    pub fn spawn(&mut self) {
        assert!(self.child.is_none(), "it runs already");
        fs::create_dir_all(self.data_dir()).unwrap();
        let mut config = format!("# a configuration\nport {}\nbinding 127.0.0.1\n", self.port);
        config += &format!("data-dir {}\n", self.data_dir().display());
        self.settings.iter().for_each(|(key, value)| config += &format!("{key} {value}\n"));
        let path = self.dir.join("kiwi.conf");
        fs::write(&path, config).unwrap();
        let mut command = match self.engine {
            Engine::Kiwi => {
                let mut command = Command::new(std::env::var_os("KIWI_BIN").expect("KIWI_BIN names a Kiwi"));
                command.arg("--config").arg(path).current_dir(&self.dir);
                command
            }
            _ => {
                let mut command = Command::new(beside_tests("kiwi-stand-in"));
                command.arg("--config").arg(path).args(&self.options);
                command
            }
        };
        let log = File::options().create(true).append(true).open(self.dir.join("log")).unwrap();
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.child = Some(command.spawn().unwrap());
    }

    /// Whether this is the stand-in or a real Kiwi.
    pub fn engine(&self) -> Engine {
        self.engine
    }

    /// Its address.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The log output so far.
    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    /// Whether the process was started and has not been stopped through this handle.
    pub fn runs(&self) -> bool {
        self.child.is_some()
    }

    /// Whether the process is still running.
    pub fn is_alive(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().unwrap().is_none())
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.pid() as i32), signal).unwrap();
    }

    /// Makes the stand-in lose its unsynced writes and exit.
    pub fn cut_power(&mut self) {
        self.signal(Signal::SIGUSR1);
        self.child.take().expect("it runs").wait().unwrap();
    }

    /// Opens a redis-rs connection.
    pub fn connect(&self) -> redis::Connection {
        redis::Client::open(("127.0.0.1", self.port)).unwrap().get_connection().unwrap()
    }

    /// One of the stand-in's counters: the calls of a command, or its `:work`. None for a real Kiwi.
    pub fn cost(&self, name: &str) -> Option<u64> {
        (self.engine == Engine::StandIn).then(|| {
            let costs: HashMap<String, u64> =
                redis::cmd("STAND-IN.COSTS").query(&mut self.connect()).unwrap();
            costs.get(name).copied().unwrap_or(0)
        })
    }

    /// Opens a raw RESP connection.
    pub fn raw(&self) -> Client {
        Client::connect(self.port)
    }
}

impl Drop for Kiwi {
    fn drop(&mut self) {
        self.kill();
    }
}
