//! `RESTORE`, `FUNCTION RESTORE` and `raft-proxy import`, with payloads and files that real servers write.

mod aof;
mod benchmark;
mod data;
mod failover;
mod interrupted;
mod old_formats;
mod other_servers;
mod packaging;
mod rdb;
mod readers;
mod refusals;
mod selection;

use std::path::{Path, PathBuf};
use std::process::Command;

use tests::cli::succeeded;
use tests::cluster::binary;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::Stock;

/// `raft-proxy import`, without a target.
fn command(path: &Path) -> Command {
    let mut command = Command::new(binary());
    command.arg("import").arg(path).env_remove("RAFT_PROXY_LISTEN_PASSWORD");
    command
}

fn command_to(path: &Path, port: u16) -> Command {
    let mut command = command(path);
    command.args(["--to", &format!("127.0.0.1:{port}")]);
    command
}

#[track_caller]
fn import(path: &Path, port: u16) -> String {
    succeeded(command_to(path, port).output().unwrap())
}

/// Sends semicolon-separated commands, which must succeed.
#[track_caller]
fn run(client: &mut Client, lines: &str) {
    for line in lines.split(';') {
        let reply = client.ask(line);
        assert!(!reply.starts_with('-') && !reply.contains("-ERR"), "{line}: {reply}");
    }
}

fn empty(client: &mut Client) {
    run(client, "FLUSHALL; FUNCTION FLUSH");
}

/// Starts a standalone node, and removes the key that shows that it is ready.
fn empty_node(settings: &[(&str, &str)]) -> Solo {
    let node = Solo::start(settings);
    empty(&mut node.client());
    node
}

/// Runs `SAVE`, and returns the RDB file's path.
fn save(server: &Stock) -> PathBuf {
    run(&mut server.client(), "SAVE");
    server.dir().join("dump.rdb")
}
