//! RDB files and stock replicas, checked with the real servers.

mod access;
mod features;
mod files;
mod replicas;
mod sample;
mod stream_state;
mod versions;
mod workload;

use std::sync::atomic::{AtomicU64, Ordering};

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::contents::{self, Contents};
use tests::engine::{ALL_ON_KIWI, Engine};
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

/// A single-node cluster. With Kiwi storage, it is configured to fetch values from Kiwi.
fn node(engine: Engine) -> Cluster {
    Cluster::start_with(&[engine], if engine.is_kiwi() { &ALL_ON_KIWI } else { &[] })
}

fn replica_of(flavor: Flavor, port: u16) -> Stock {
    Stock::start(flavor, &["--replicaof", "127.0.0.1", &port.to_string()])
}

/// Runs space-separated commands, which must succeed.
#[track_caller]
fn run(client: &mut Client, lines: &[&str]) {
    for line in lines {
        let reply = client.ask(line);
        assert!(!reply.starts_with('-'), "{line}: {reply}");
    }
}

/// The value of a field of `INFO`; empty if there is none.
fn info(port: u16, section: &str, name: &str) -> String {
    Client::connect(port).call(&[b"INFO", section.as_bytes()]).field(name).unwrap_or_default()
}

/// Waits until the replicas have applied everything that was written so far.
fn catch_up(port: u16, replicas: &[Stock]) {
    static MARKER: AtomicU64 = AtomicU64::new(0);
    let marker = MARKER.fetch_add(1, Ordering::Relaxed);
    let mut client = Client::connect(port);
    wait_for("the marker to be written", || client.ask(&format!("SET marker {marker}")) == "+OK");
    for replica in replicas {
        wait_for("the marker to arrive", || {
            assert!(!replica.log().contains("CRITICAL"), "{:?}: {}", replica.flavor, replica.log());
            replica.client().ask("GET marker") == format!("\"{marker}\"")
        });
    }
}

#[track_caller]
fn assert_holds(server: &Stock, expected: &Contents) {
    let differences = match server.flavor {
        Flavor::Redis7 => expected.clone().without_field_deadlines().differences(&contents::of(server.port)),
        _ => expected.differences(&contents::of(server.port)),
    };
    assert!(differences.is_empty(), "{:?} (right) differs:\n{differences}", server.flavor);
}

/// Checks that the replicas catch up without an error and then hold what the node holds.
#[track_caller]
fn assert_replicated(port: u16, replicas: &[Stock]) {
    catch_up(port, replicas);
    let expected = contents::of(port);
    for replica in replicas {
        assert_holds(replica, &expected);
        assert_eq!(info(replica.port, "stats", "unexpected_error_replies"), "0", "{}", replica.log());
    }
}
