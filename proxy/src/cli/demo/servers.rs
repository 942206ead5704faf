//! The demo's storage servers: one beside each node, with its files in the node's directory.

use std::ffi::OsStr;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use adapter::ServerProgram;
use clap::{Arg, ArgMatches, value_parser};
use nix::unistd::{AccessFlags, access};

use super::process::Process;
use crate::cli::failure::Failure;
use crate::cli::private;

/// How far above its node's client port a server's port is.
pub(super) const PORT_OFFSET: u16 = 1_000;
/// How long a server may take to start listening. If its port is in use, it may keep running without listening.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a server may take to shut down before it is killed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The option that names each server's executable.
pub(in crate::cli) fn options() -> impl Iterator<Item = Arg> {
    adapter::servers().map(|(name, ServerProgram { title, flag, .. })| {
        let help = format!(
            "The {title} binary for --backend {name}, started once for each node; by default, the one in PATH"
        );
        Arg::new(flag).long(flag).value_name("PATH").value_parser(value_parser!(PathBuf)).help(help)
    })
}

/// The executable of a backend's server.
pub(super) struct Executable {
    name: &'static str,
    program: ServerProgram,
    path: PathBuf,
}

impl Executable {
    /// Returns `None` if the backend has no server.
    pub(super) fn of(backend: &str, args: &ArgMatches) -> Result<Option<Self>, Failure> {
        let mut found = None;
        for (name, program) in adapter::servers() {
            let given = args.get_one::<PathBuf>(program.flag);
            if name == backend {
                found =
                    Some(Self { name, program, path: find(name, program, given).map_err(Failure::Usage)? });
            } else if given.is_some() {
                return Err(Failure::Usage(format!("--{} requires --backend {name}", program.flag)));
            }
        }
        Ok(found)
    }
}

/// Finds the executable: `given`, or else `name` in `PATH`.
fn find(name: &str, program: ServerProgram, given: Option<&PathBuf>) -> Result<PathBuf, String> {
    let ServerProgram { title, flag, .. } = program;
    let runs = |path: &Path| path.is_file() && access(path, AccessFlags::X_OK).is_ok();
    if let Some(path) = given {
        return match path.canonicalize() {
            Ok(path) if runs(&path) => Ok(path),
            Ok(path) => Err(format!("--{flag} {}: not an executable", path.display())),
            Err(error) => Err(format!("--{flag} {}: {error}", path.display())),
        };
    }
    let dirs = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&dirs).map(|dir| dir.join(name)).find(|path| runs(path)).ok_or_else(|| {
        format!("--backend {name} needs a {title}: --{flag} PATH, or a program named {name} in PATH")
    })
}

/// A server process, which is terminated on drop.
pub(super) struct Server {
    pub(super) title: &'static str,
    pub(super) port: u16,
    /// The command line that restarts it.
    pub(super) command: String,
    pub(super) process: Process,
}

impl Server {
    /// Spawns a server without waiting for it to listen.
    pub(super) fn start(executable: &Executable, dir: &Path, port: u16) -> Result<Self, Failure> {
        let Executable { name, program, path } = executable;
        let dir = dir.join(name);
        private::make_directory(&dir)?;
        let args = (program.prepare)(&dir, port).map_err(Failure::because(dir.display()))?;
        let command = format!("{} {}", path.display(), args.join(OsStr::new(" ")).display());
        let process = Process::start(
            Command::new(path).args(args).current_dir(&dir).stdin(Stdio::null()),
            &path.display().to_string(),
            dir.join(format!("{name}.log")),
        )?;
        Ok(Self { title: program.title, port, command, process })
    }

    /// Waits until the server listens, or `stop` is set.
    pub(super) fn wait(&mut self, stop: &AtomicBool) -> Result<(), Failure> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        let what = loop {
            if TcpStream::connect(("127.0.0.1", self.port)).is_ok() || stop.load(Ordering::Relaxed) {
                return Ok(());
            }
            if let Some(ending) = self.process.poll_exit()? {
                break ending;
            }
            if Instant::now() >= deadline {
                break format!("does not listen after {}", conf::value::write_duration(STARTUP_TIMEOUT));
            }
            std::thread::sleep(Duration::from_millis(20));
        };
        let (title, port, command) = (self.title, self.port, &self.command);
        let log = self.process.last_lines();
        Err(Failure::Failed(format!("the {title} of port {port} ({command}) {what}\n{log}")))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.terminate();
        self.process.reap(Instant::now() + SHUTDOWN_TIMEOUT);
    }
}
