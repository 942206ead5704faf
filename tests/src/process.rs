//! Spawns, signals, kills and waits for the processes of a test.

mod inspect;

use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use checker::failure::Failure;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

pub use self::inspect::{compaction_bytes, cpu_seconds, file_bytes, hangs, memory, sleeps, waits_for_disk};

/// A child process, killed on drop.
#[derive(Debug)]
pub struct Process {
    child: Child,
}

impl Process {
    /// Spawns a command and appends its output to `log`. Its standard input closes when this process exits.
    pub fn start(command: &mut Command, log: &Path) -> Result<Self, Failure> {
        let log = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let child = command.spawn().map_err(|error| Failure::Machine(format!("{command:?}: {error}")))?;
        Ok(Self { child })
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        send(&self.child, signal)
            .map_err(|error| Failure::Machine(format!("{signal} to {}: {error}", self.id())))
    }

    /// Sends SIGKILL and returns a description of the exit. Fails if the process exited for another reason.
    pub fn kill(&mut self) -> Result<String, Failure> {
        match self.kill_running() {
            Ok(()) => Ok(format!("process {} ended by signal 9", self.id())),
            Err(status) => Err(Failure::NoFault(format!("the process had already exited: {status}"))),
        }
    }

    /// Like [`kill_running`].
    pub(crate) fn kill_running(&mut self) -> Result<(), ExitStatus> {
        kill_and_reap(&mut self.child)
    }

    /// The exit status, if the process has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Waits up to `patience` for the exit status.
    pub fn wait(&mut self, patience: Duration) -> Option<ExitStatus> {
        poll_exit(&mut self.child, patience)
    }

    /// Like [`wait_for_end`].
    pub fn wait_for_end(mut self, timeout: Duration, diagnostics: impl FnOnce() -> String) -> ExitStatus {
        wait_for_end(&mut self.child, timeout, diagnostics)
    }

    /// Whether every thread of the process is stopped.
    pub fn is_stopped(&self) -> bool {
        hangs(self.id())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs a program to completion. Returns its standard output, or the reason for its failure.
pub fn run(program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(args).output().map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(format!("{program} {}: {}", args.join(" "), said.trim()))
}

/// Waits for a process to exit. On timeout, kills it and panics with the diagnostics from `said`.
pub fn wait_for_end(child: &mut Child, patience: Duration, said: impl FnOnce() -> String) -> ExitStatus {
    poll_exit(child, patience).unwrap_or_else(|| {
        let _ = kill_and_reap(child);
        panic!("it did not end within {patience:?}: {}", said())
    })
}

fn poll_exit(child: &mut Child, timeout: Duration) -> Option<ExitStatus> {
    let deadline = Instant::now() + timeout;
    loop {
        let status = child.try_wait().unwrap();
        if status.is_some() || Instant::now() >= deadline {
            return status;
        }
        sleep(Duration::from_millis(10));
    }
}

fn send(child: &Child, signal: Signal) -> nix::Result<()> {
    kill(Pid::from_raw(child.id() as i32), signal)
}

/// Kills a process that should still be running. Returns its status if it had already exited.
pub fn kill_running(mut child: Child) -> Result<(), ExitStatus> {
    kill_and_reap(&mut child)
}

fn kill_and_reap(child: &mut Child) -> Result<(), ExitStatus> {
    if let Some(status) = child.try_wait().unwrap() {
        return Err(status);
    }
    child.kill().unwrap();
    let status = child.wait().unwrap();
    if status.signal() == Some(Signal::SIGKILL as i32) { Ok(()) } else { Err(status) }
}

/// A process that receives SIGTERM on drop, so that it can stop its own children.
#[derive(Debug)]
pub struct Parent(pub Child);

impl Parent {
    /// Sends SIGINT and asserts that the process exits with 0.
    pub fn interrupt(mut self) {
        send(&self.0, Signal::SIGINT).unwrap();
        assert!(self.0.wait().unwrap().success());
    }
}

impl Drop for Parent {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let _ = send(&self.0, Signal::SIGTERM);
            let _ = self.0.wait();
        }
    }
}
