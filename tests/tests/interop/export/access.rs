//! Permissions, TLS and bad handshakes.

use tests::ask::wait_for;
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::{info, node, run};

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_connects_with_tls_as_a_restricted_user() {
    let (certificates, mut cluster) = (Certificates::new(), Cluster::prepare(&[Engine::Embedded], &[]));
    certificates.give(&mut cluster, &[("tls.mode", "allow")]);
    certificates.issue("replica", None);
    cluster.form();
    let port = cluster.nodes[0].port;
    let mut admin = Client::connect(port);
    run(&mut admin, &["ACL SETUSER copier on >secret +ping +replconf +psync", "SET before 1"]);
    run(&mut admin, &["ACL SETUSER reader on >secret ~* +@read"]);
    let mut reader = Client::connect(port);
    run(&mut reader, &["AUTH reader secret"]);
    for command in ["SYNC", "PSYNC ? -1", "REPLCONF rdb-only 1"] {
        assert!(reader.ask(command).starts_with("-NOPERM"), "{command}");
    }

    let [ca, cert, key] = ["ca", "replica", "replica-key"].map(|name| certificates.path(name));
    let tls = [
        "--tls-replication",
        "yes",
        "--tls-ca-cert-file",
        &ca,
        "--tls-cert-file",
        &cert,
        "--tls-key-file",
        &key,
    ];
    let port_text = port.to_string();
    let login = ["--masteruser", "copier", "--masterauth", "secret", "--replicaof", "127.0.0.1", &port_text];
    let replica = Stock::start(Flavor::Redis7, &[&tls[..], &login].concat());
    wait_for("the snapshot", || replica.client().ask("GET before") == "\"1\"");
    run(&mut admin, &["SET after 2"]);
    wait_for("the write", || replica.client().ask("GET after") == "\"2\"");
    let listed = admin.ask("CLIENT LIST TYPE replica");
    assert!(listed.contains("flags=S") && listed.contains("user=copier"), "{listed}");

    admin.check(&[("CLIENT KILL TYPE replica", ":1")]);
    wait_for("the second synchronization", || info(port, "stats", "sync_partial_ok") == "1");
    run(&mut admin, &["ACL SETUSER copier -psync"]);
    wait_for("the replica to be disconnected", || info(port, "replicas", "connected_replicas") == "0");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_bad_handshake_gets_an_error_and_the_connection_stays_usable() {
    let cluster = node(Engine::Embedded);
    let port = cluster.nodes[0].port;
    Client::connect(port).check(&[
        ("REPLCONF listening-port", "-ERR syntax error"),
        ("REPLCONF listening-port 65536", "-ERR Invalid port"),
        ("REPLCONF nonsense 1", "-ERR Unrecognized REPLCONF option: nonsense"),
        ("REPLCONF rdb-filter-only keys", "-ERR Unsupported rdb-filter-only option: keys"),
        ("PSYNC ? x", "-ERR value is not an integer or out of range"),
        ("REPLCONF capa unknown rdb-filter-only functions", "+OK"),
        ("SYNC", "-ERR a filtered RDB file needs REPLCONF rdb-only 1"),
        ("MULTI", "+OK"),
        ("SYNC", "-ERR Command not allowed inside a transaction"),
        ("DISCARD", "+OK"),
        ("PING", "+PONG"),
    ]);
    assert_eq!(info(port, "stats", "sync_full"), "0");
}
