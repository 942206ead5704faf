//! Unmodified Redis and Valkey servers on loopback. `make servers` installs them.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::ask::wait_for;
use crate::ports;
use crate::process::Process;
use crate::raw::Client;

/// A product and its major version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flavor {
    /// The distribution's Redis, which is 7.0 on Debian 12.
    Redis7,
    /// conda-forge's Redis 8.
    Redis8,
    /// conda-forge's Valkey 9.
    Valkey9,
}

impl Flavor {
    /// Every flavor.
    pub const ALL: [Self; 3] = [Self::Redis7, Self::Redis8, Self::Valkey9];

    /// The path of one of its programs, such as `redis-cli`. Valkey installs them under Redis's names too.
    pub fn program(self, name: &str) -> PathBuf {
        let prefix = match self {
            Self::Redis7 => return name.into(),
            Self::Redis8 => "redis8",
            Self::Valkey9 => "valkey9",
        };
        std::env::home_dir().unwrap().join(".cache/kiwi-raft").join(prefix).join("bin").join(name)
    }
}

/// A server with its own directory. It saves nothing unless asked to, and is killed on drop.
#[derive(Debug)]
pub struct Stock {
    /// Which server it is.
    pub flavor: Flavor,
    /// Its port.
    pub port: u16,
    process: Process,
    dir: TempDir,
}

impl Stock {
    /// Starts an empty server. `options` are command-line arguments and override the defaults.
    pub fn start(flavor: Flavor, options: &[&str]) -> Self {
        Self::start_in(flavor, tempfile::tempdir().unwrap(), options)
    }

    /// Starts a server that loads the files in `dir`, and waits until it has loaded them.
    pub fn start_in(flavor: Flavor, dir: TempDir, options: &[&str]) -> Self {
        Self::start_program(&flavor.program("redis-server"), flavor, dir, options)
    }

    /// Like [`Self::start_in`], with another build of the server.
    pub fn start_program(program: &Path, flavor: Flavor, dir: TempDir, options: &[&str]) -> Self {
        let port = ports::free();
        let is_redis_6 = Command::new(program)
            .arg("--version")
            .output()
            .is_ok_and(|version| version.stdout.starts_with(b"Redis server v=6."));
        let mut command = Command::new(program);
        command
            .args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""])
            .args(["--repl-diskless-sync-delay", "0"])
            .args(if is_redis_6 { &[][..] } else { &["--enable-debug-command", "local"] })
            .args(options)
            .current_dir(dir.path());
        let process = Process::start(&mut command, &dir.path().join("server.log"))
            .unwrap_or_else(|error| panic!("cannot start {flavor:?} (run `make servers`): {error}"));
        let mut server = Self { flavor, port, process, dir };
        wait_for("the server to load its data", || {
            assert!(server.process.ended().is_none(), "{flavor:?} exited: {}", server.log());
            server.log().contains("Ready to accept connections")
                && TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        server
    }

    /// Opens a connection.
    pub fn client(&self) -> Client {
        Client::connect(self.port)
    }

    /// Its working directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Everything that it has logged.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.dir().join("server.log")).unwrap()).into_owned()
    }
}
