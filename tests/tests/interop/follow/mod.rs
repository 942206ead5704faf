//! Following a stock server with `REPLICAOF`, and `raft-proxy migrate`.

mod by_type;
mod data;
mod drill;
mod migrate;
mod old_copy;
mod replicaof;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::NamedTempFile;
use tests::ask::wait_for;
use tests::cluster::binary;
use tests::process::{Parent, wait_for_end};
use tests::raw::Client;

const READONLY: &str = "-READONLY You can't write against a read only replica.";

/// A field of `INFO`; empty if it is missing.
fn info<S: Read + Write>(client: &mut Client<S>, name: &str) -> String {
    client.call(&[b"INFO", b"replication", b"stats", b"keyspace"]).field(name).unwrap_or_default()
}

/// Waits until the node's first source is in a state.
fn await_state(node: &mut Client, state: &str) {
    wait_for(state, || info(node, "source0").contains(&format!("state={state},")));
}

/// Waits until the node has applied what the source has now.
fn await_drained(source: &mut Client, node: &mut Client) {
    wait_for("the link", || {
        info(node, "source0").contains(&format!("streaming,replid={},", info(source, "master_replid")))
    });
    let wanted: u64 = info(source, "master_repl_offset").parse().unwrap();
    wait_for("the offset", || info(node, "slave_repl_offset").parse().is_ok_and(|at: u64| at >= wanted));
}

/// A running `raft-proxy migrate`.
struct Migrate {
    process: Parent,
    output: NamedTempFile,
}

impl Migrate {
    fn start(from: u16, to: &[u16], flags: &[&str]) -> Self {
        let output = NamedTempFile::new().unwrap();
        let file = File::options().append(true).open(output.path()).unwrap();
        let to: Vec<String> = to.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let child = Command::new(binary())
            .args(["migrate", "--from", &format!("127.0.0.1:{from}"), "--to", &to.join(",")])
            .args(flags)
            .stdin(Stdio::piped())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn();
        Self { process: Parent(child.unwrap()), output }
    }

    fn output(&self) -> String {
        fs::read_to_string(self.output.path()).unwrap()
    }

    fn answer(&mut self, answer: &str) {
        writeln!(self.process.0.stdin.as_mut().unwrap(), "{answer}").unwrap();
    }

    /// Closes its input, checks its exit status, and returns its output.
    fn finish(mut self, code: i32, patience: Duration) -> String {
        drop(self.process.0.stdin.take());
        let output = || fs::read_to_string(self.output.path()).unwrap();
        let status = wait_for_end(&mut self.process.0, patience, output);
        assert_eq!(status.code(), Some(code), "{}", self.output());
        self.output()
    }
}

impl Drop for Migrate {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- output of migrate\n{}", self.output());
        }
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
