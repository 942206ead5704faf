//! Starts, signals and stops the nodes of a cluster.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::process::Output;

use nix::sys::signal::Signal;

use super::{Cluster, SECRET};
use crate::ask::wait_for;
use crate::cli;

impl Cluster {
    /// Builds the command that runs a node.
    pub fn command(&self, index: usize) -> Command {
        let node = &self.nodes[index];
        let members: Vec<String> = self
            .nodes
            .iter()
            .filter(|_| node.founder)
            .filter(|node| node.founder)
            .map(|node| format!("{}={}", node.configured_id.unwrap_or(node.id), node.raft_address()))
            .collect();
        node.command(|serve| {
            serve
                .set("node.id", node.configured_id.unwrap_or(node.id).to_string())
                .set("listen.raft", format!("{}:{}", node.host, node.raft_port))
                .set("cluster.members", members.join(","))
                .set_all(&self.settings)
                .env("RAFT_PROXY_CLUSTER_SECRET", SECRET);
            if !self.is_shipped {
                serve.env("RAFT_PROXY_LISTEN_FAILURE_REPLIES", "explicit");
            }
        })
    }

    /// Builds a command such as `restore`, with the settings of a node.
    pub fn offline_command(&self, index: usize, verb: &str) -> Command {
        let serve = self.command(index);
        let mut command = Command::new(serve.get_program());
        command.arg(verb).env("RAFT_PROXY_CLUSTER_SECRET", SECRET);
        command.args(serve.get_args().filter(|arg| *arg != "serve" && *arg != "--until-stdin-closes"));
        command
    }

    /// Runs `ctl` with these space-separated arguments on a node.
    pub fn ctl(&self, index: usize, line: &str) -> Output {
        cli::run(&Vec::from_iter(["ctl", "--addr", &self.address(index)].into_iter().chain(line.split(' '))))
    }

    /// Takes a backup from a node. Returns the report.
    pub fn backup(&self, index: usize, file: &Path) -> serde_json::Value {
        cli::json(cli::run(&["backup", "--json", "--from", &self.address(index), file.to_str().unwrap()]))
    }

    /// Starts a node's process, for the first time or again.
    pub fn launch(&mut self, index: usize) {
        let command = self.command(index);
        self.nodes[index].launch(command);
    }

    /// Starts a node that pauses at a failpoint, in this run only. Does not wait for that.
    pub fn launch_with_failpoint(&mut self, index: usize, step: &str) {
        self.nodes[index].stop_at = Some(step.to_owned());
        self.launch(index);
        self.nodes[index].stop_at = None;
    }

    /// Starts all nodes and their Kiwis without waiting for a leader.
    pub fn launch_each(&mut self) {
        for index in 0..self.nodes.len() {
            self.nodes[index].launch_kiwi();
            self.launch(index);
        }
    }

    /// Starts all nodes, and the Kiwis that do not run yet, and waits for a leader.
    pub fn launch_all(&mut self) {
        self.launch_each();
        self.leader();
    }

    /// A node's log file.
    pub fn log_path(&self, index: usize) -> PathBuf {
        self.nodes[index].log_path()
    }

    /// A node's log so far.
    pub fn log(&self, index: usize) -> String {
        self.nodes[index].log()
    }

    /// Sends a signal to a node. For SIGSTOP, waits until the process is paused.
    pub fn signal(&self, index: usize, signal: Signal) {
        self.nodes[index].running().signal(signal).unwrap();
        if signal == Signal::SIGSTOP {
            wait_for("a node to hang", || self.nodes[index].running().is_stopped());
        }
    }

    /// A node's process id.
    pub fn pid(&self, index: usize) -> u32 {
        self.nodes[index].running().id()
    }

    /// Whether a node has been launched and not yet killed or reaped by this cluster.
    pub fn runs(&self, index: usize) -> bool {
        self.nodes[index].process.is_some()
    }

    /// The nodes that [run](Self::runs).
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|index| self.runs(*index)).collect()
    }

    /// `kill -9`.
    pub fn kill(&mut self, index: usize) {
        if let Err(status) = self.nodes[index].kill().expect("the node runs") {
            panic!("node {} exited unexpectedly: {status}", index + 1);
        }
    }

    /// Kills every running node.
    pub fn kill_all(&mut self) {
        self.running().into_iter().for_each(|index| self.kill(index));
    }

    /// Kills a node and starts it again.
    pub fn crash_and_restart(&mut self, index: usize) {
        self.kill(index);
        self.launch(index);
    }

    /// Stops a node and starts it again.
    pub fn restart(&mut self, index: usize) {
        self.stop(index);
        self.launch(index);
    }

    /// Kills a node, unless it has exited with this reason in its log.
    pub fn kill_unless_refused(&mut self, index: usize, reason: &str) {
        let killed = self.nodes[index].kill().expect("the node runs");
        assert!(killed.is_ok() || self.log(index).contains(reason), "node {}: {killed:?}", index + 1);
    }

    /// Stops a node with SIGTERM and asserts that it exits with 0.
    pub fn stop(&mut self, index: usize) {
        self.signal(index, Signal::SIGTERM);
        let code = self.wait_for_end(index);
        assert_eq!(code, Some(0), "node {}\n{}", index + 1, self.log(index));
    }

    /// Waits for a node to exit. Returns its exit code, or `None` if a signal killed it.
    pub fn wait_for_end(&mut self, index: usize) -> Option<i32> {
        self.nodes[index].wait_for_exit().code()
    }
}
