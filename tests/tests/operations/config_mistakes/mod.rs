//! An operator's mistake must not expose or break a cluster.

mod access;
mod certificates;
mod configuration;
mod text;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tests::ask::wait_for;
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::Embedded;
use tests::raw::Client;

const NO_AUTH: &str = "-NOAUTH Authentication required.";

/// The exit code and the output of a command whose standard input is closed, so that `serve` stops once it is ready.
fn outcome(command: &mut Command) -> (i32, String) {
    let output = command.stdin(Stdio::null()).output().unwrap();
    (output.status.code().unwrap(), tests::cli::text(&output))
}

/// Runs `check` or `serve` on a configuration, with the data directory `dir/data`.
fn run(verb: &str, dir: &Path, text: impl AsRef<[u8]>) -> (i32, String) {
    fs::write(dir.join("cluster.conf"), text).unwrap();
    let mut command = Command::new(binary());
    command.current_dir(dir).args([verb, "--config", "cluster.conf", "--node-data-dir", "data"]);
    if verb == "serve" {
        command.args([
            "--until-stdin-closes",
            "--listen-resp",
            "127.0.0.1:0",
            "--listen-raft",
            "127.0.0.1:0",
        ]);
    }
    outcome(&mut command)
}

#[track_caller]
fn assert_says((code, said): (i32, String), wanted_code: i32, part: &str) {
    assert!(
        code == wanted_code && said.contains(part),
        "wanted {wanted_code} and {part:?}, got {code}: {said}"
    );
}

/// Nodes that are not started yet, with a file that an option names.
fn with_file(nodes: usize, option: &str, text: impl AsRef<[u8]>) -> (Cluster, PathBuf) {
    let mut cluster = Cluster::prepare(&vec![Embedded; nodes], &[]);
    let path = cluster.dir().join("file");
    fs::write(&path, text).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set(option, path.to_str().unwrap()));
    (cluster, path)
}

/// A connection as soon as the node listens.
fn connect(cluster: &Cluster, index: usize) -> Client {
    let port = cluster.nodes[index].port;
    wait_for("the node to listen", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
    Client::connect(port)
}

/// Connects, authenticates, and waits until the node serves data.
fn log_in(cluster: &Cluster, index: usize, login: &str) -> Client {
    let mut client = connect(cluster, index);
    client.check(&[(&format!("AUTH {login}"), "+OK")]);
    wait_for("the node to serve", || client.ask("EXISTS none") == ":0");
    client
}
