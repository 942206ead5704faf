//! A leader that hangs: its process is paused with `SIGSTOP`, or its machine vanishes, simulated by taking its
//! namespace's link down. Peers get no TCP reset, and connections stay open.

mod first_success;
mod late_writes;

use std::time::Duration;

use redis::{Connection, RedisResult};
use tests::ask::text_of;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::netns::Network;

/// Three nodes, each in a network namespace of its own.
fn in_namespaces(settings: &[(&str, &str)]) -> (Cluster, Network) {
    let network = Network::require(3);
    (Cluster::prepare(&[Engine::Embedded; 3], settings).in_network(&network).formed(), network)
}

/// The outcome of a write: applied, rejected or unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteOutcome {
    Done,
    NotDone,
    Unknown,
}

fn told<T>(reply: &RedisResult<T>) -> WriteOutcome {
    match reply {
        Ok(_) => WriteOutcome::Done,
        Err(error) => match text_of(error) {
            text if text.starts_with("CLUSTERDOWN ") => WriteOutcome::NotDone,
            text if text.starts_with("TIMEOUT ") => WriteOutcome::Unknown,
            text => panic!("{text}"),
        },
    }
}

/// Connects with a read timeout longer than any reply takes.
fn connect(cluster: &Cluster, index: usize) -> Connection {
    let connection = cluster.connect(index);
    connection.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    connection
}
