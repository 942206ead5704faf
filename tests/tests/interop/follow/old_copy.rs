//! A full synchronization replaces the data only once it is complete.

use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, Redb, StandIn};
use tests::stock::{Flavor, Stock};
use tests::{contents, engine};

use super::replicaof::{follow, settled};
use super::{await_drained, await_state, data, info};

const KEYS: usize = 100;

/// The port of a server that dies whenever it has sent this many bytes on a connection.
fn dying(server: u16, bytes: u64) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut client in listener.incoming().map(Result::unwrap) {
            let Ok(server) = TcpStream::connect(("127.0.0.1", server)) else { return };
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || drop((io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both))));
            // The leader may have died.
            thread::spawn(move || {
                drop((io::copy(&mut server.take(bytes), &mut client), client.shutdown(Shutdown::Write)))
            });
        }
    });
    port
}

/// A server with a library, and keys in two databases, whose names and values contain `name`.
fn server(name: &str, other_database: u8) -> Stock {
    let stock = Stock::start(Flavor::Redis8, &["--rdbcompression", "no", "--repl-diskless-sync-delay", "0"]);
    let mut client = stock.client();
    let library = format!("#!lua name={name}\nredis.register_function('f', function() return '{name}' end)");
    client.call_ok(&[b"FUNCTION", b"LOAD", library.as_bytes()]);
    let lines = format!(
        "DEBUG POPULATE {KEYS} {name} 1000; SET both {name} EX 86400; SELECT {other_database}; RPUSH list {name} x; HSET hash f {name}"
    );
    data::run(&mut client, &lines.split("; ").map(str::to_owned).collect::<Vec<_>>());
    stock
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_old_data_outlasts_a_source_and_a_leader_that_die_during_a_snapshot() {
    let (old, new) = (server("old", 3), server("new", 5));
    let mut cluster = Cluster::start(&[Embedded, engine::kiwis().pop().unwrap_or(StandIn), Redb]);
    cluster.wait_for_newest_version();
    let mut node = cluster.client(cluster.leader());
    follow(&mut node, old.port);
    await_drained(&mut old.client(), &mut node);

    follow(&mut node, dying(new.port, 500 * KEYS as u64));
    wait_for("a part of the snapshot", || {
        info(&mut node, "source0_error").contains("the snapshot is incomplete")
    });
    cluster.kill_all();
    cluster.launch_all();
    let mut node = cluster.client(cluster.leader());
    await_state(&mut node, "down");
    wait_for("a read to be refused", || node.ask("GET both").starts_with("-LOADING the dataset"));
    assert_eq!(settled(&mut node, "REPLICAOF NO ONE"), "+OK");
    let assert_equal = |source: &Stock| {
        for port in cluster.ports() {
            contents::assert_equal(source.port, port);
        }
        cluster.assert_equal_digests();
    };
    assert_eq!(settled(&mut node, "FCALL f 0"), "\"old\"");
    assert_equal(&old);

    follow(&mut node, new.port);
    await_drained(&mut new.client(), &mut node);
    assert_eq!(settled(&mut node, "REPLICAOF NO ONE"), "+OK");
    assert_equal(&new);
    assert_eq!(node.ask("INFO keyspace").matches("keys=").count(), 2);
}
