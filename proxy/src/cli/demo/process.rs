//! A child process with a log file.

use std::fs::{self, File};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cli::failure::Failure;

pub(super) struct Process {
    child: Child,
    log: PathBuf,
    /// [`Self::poll_exit`] has reported the exit.
    pub(super) ended: bool,
}

impl Process {
    /// Spawns a command whose output is appended to `log`. `name` is for errors.
    pub(super) fn start(command: &mut Command, name: &str, log: PathBuf) -> Result<Self, Failure> {
        let open =
            || File::options().create(true).append(true).open(&log).map_err(Failure::because(log.display()));
        // Ctrl-C reaches the demo only, which stops its children in order.
        let child = command.stdout(open()?).stderr(open()?).process_group(0).spawn();
        Ok(Self {
            child: child.map_err(Failure::because(format!("cannot start {name}")))?,
            log,
            ended: false,
        })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// If the process has exited since the last call, describes how, as a phrase to follow its name.
    pub(super) fn poll_exit(&mut self) -> Result<Option<String>, Failure> {
        if self.ended {
            return Ok(None);
        }
        let status = self.child.try_wait().map_err(Failure::because("cannot check a child process"))?;
        self.ended = status.is_some();
        Ok(status.map(ending))
    }

    /// The last lines of the log.
    pub(super) fn last_lines(&self) -> String {
        let text = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(8)..].join("\n")
    }

    /// Sends SIGTERM.
    pub(super) fn terminate(&self) {
        if let (false, Ok(pid)) = (self.ended, i32::try_from(self.pid())) {
            // This fails harmlessly if the process has just exited.
            let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
        }
    }

    /// Waits for the exit, and kills the process at the deadline.
    pub(super) fn reap(&mut self, deadline: Instant) {
        while Instant::now() < deadline && matches!(self.child.try_wait(), Ok(None)) {
            std::thread::sleep(Duration::from_millis(20));
        }
        // Both fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn ending(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, Some(signal)) => format!("was terminated by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}
