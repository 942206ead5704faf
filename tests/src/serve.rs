//! The `serve` command line of every node that a cluster, a solo or the harness starts.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

/// Builds the command that runs a node.
pub(crate) struct Serve(Command);

impl Serve {
    /// `open_files` is the soft and hard limit of open files, if it is not the tests' own.
    pub(crate) fn new(program: &Path, namespace: Option<&str>, open_files: Option<u64>) -> Self {
        let mut command = match open_files {
            None => in_namespace(namespace, program),
            Some(limit) => {
                let mut shell = in_namespace(namespace, Path::new("sh"));
                shell.args(["-c", &format!("ulimit -n {limit}; exec \"$@\""), "sh"]).arg(program);
                shell
            }
        };
        // If the test dies, the pipe closes and the node exits.
        command.args(["serve", "--until-stdin-closes"]).stdin(Stdio::piped());
        Self(command)
    }

    /// Adds a setting such as `raft.keep_entries`.
    pub(crate) fn set(&mut self, name: &str, value: impl AsRef<OsStr>) -> &mut Self {
        self.0.arg(format!("--{}", name.replace(['.', '_'], "-"))).arg(value);
        self
    }

    pub(crate) fn set_all(&mut self, settings: &[(impl AsRef<str>, impl AsRef<OsStr>)]) -> &mut Self {
        for (name, value) in settings {
            self.set(name.as_ref(), value);
        }
        self
    }

    pub(crate) fn env(&mut self, name: &str, value: &str) -> &mut Self {
        self.0.env(name, value);
        self
    }

    pub(crate) fn envs(&mut self, variables: &[(String, String)]) -> &mut Self {
        self.0.envs(variables.iter().cloned());
        self
    }

    pub(crate) fn into_command(self) -> Command {
        self.0
    }
}

/// A command that runs in a network namespace, or in the tests' own.
pub(crate) fn in_namespace(namespace: Option<&str>, program: &Path) -> Command {
    let Some(name) = namespace else { return Command::new(program) };
    let mut command = Command::new("ip");
    command.args(["netns", "exec", name]).arg(program);
    command
}
