//! Exports and replicas together with JSON, eviction and `REPLICAOF`.

use std::process::Command;

use tests::ask::wait_for;
use tests::cli::succeeded;
use tests::cluster::{Cluster, binary};
use tests::contents;
use tests::engine::Engine;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::{assert_replicated, catch_up, info, node, replica_of, run};

#[test]
#[ignore = "make test-all: interoperability suite"]
fn evicted_keys_are_removed_on_replicas() {
    let cluster = node(Engine::Embedded);
    let port = cluster.nodes[0].port;
    let replicas = [replica_of(Flavor::Valkey9, port)];
    let mut client = Client::connect(port);
    run(&mut client, &["SET kept 1"]);
    for number in 0..20 {
        run(&mut client, &[&format!("SET volatile{number} 1 EX 100000")]);
    }
    catch_up(port, &replicas);
    run(&mut client, &["CONFIG SET maxmemory-policy volatile-random maxmemory 1"]);
    wait_for("the evictions", || client.ask("DBSIZE") == ":2");
    run(&mut client, &["CONFIG SET maxmemory 0"]);
    assert_replicated(port, &replicas);
    assert_eq!(info(port, "stats", "sync_full"), "1");
}

/// None of the stock servers here has the JSON module, so a second cluster is the replica.
#[test]
#[ignore = "make test-all: interoperability suite"]
fn json_documents_reach_a_replica_and_a_file() {
    let source = node(Engine::Embedded);
    let target = Cluster::prepare_beside_others(&[Engine::Embedded], &[]).formed();
    let (port, target_port) = (source.nodes[0].port, target.nodes[0].port);
    let (mut client, mut replica) = (Client::connect(port), Client::connect(target_port));
    let large = format!("[\"{}\"]", "x".repeat(1_200_000));
    client.call_ok(&[b"JSON.SET", b"large", b"$", large.as_bytes()]);
    run(&mut client, &[r#"JSON.SET small $ {"list":[1],"n":1}"#, "EXPIRE small 100000"]);
    run(&mut replica, &[&format!("REPLICAOF 127.0.0.1 {port}")]);
    wait_for("the snapshot", || replica.ask("EXISTS small large") == ":2");
    run(
        &mut client,
        &["JSON.ARRAPPEND small $.list 2", "COPY small copied", "JSON.SET large $[0] 0", "SET done 1"],
    );
    wait_for("the changes", || replica.ask("EXISTS done") == ":1");
    contents::assert_equal(port, target_port);

    let dir = tempfile::tempdir().unwrap();
    let raft_proxy = |args: String| {
        succeeded(Command::new(binary()).args(args.split(' ')).current_dir(dir.path()).output().unwrap())
    };
    let report = raft_proxy(format!("export out.rdb --from 127.0.0.1:{port}"));
    assert!(report.contains("needs the JSON module for 3 documents"), "{report}");
    run(&mut replica, &["REPLICAOF NO ONE", "FLUSHALL"]);
    raft_proxy(format!("import out.rdb --to 127.0.0.1:{target_port}"));
    contents::assert_equal(port, target_port);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_cluster_that_follows_a_server_passes_on_keys_that_look_expired() {
    let source = Stock::start(Flavor::Redis8, &[]);
    let mut writer = source.client();
    // Until the source removes the key, a delayed write may still extend its time.
    run(&mut writer, &["DEBUG SET-ACTIVE-EXPIRE 0", "SET due 1 PX 1", "SET kept 1"]);
    let cluster = node(Engine::Embedded);
    let port = cluster.nodes[0].port;
    let mut client = Client::connect(port);
    run(&mut client, &[&format!("REPLICAOF 127.0.0.1 {}", source.port)]);
    wait_for("the copy", || client.ask("GET kept") == "\"1\"");
    let replica = replica_of(Flavor::Valkey9, port);
    wait_for("the copy of the copy", || replica.client().ask("GET kept") == "\"1\"");
    replica.client().check(&[("DBSIZE", ":2"), ("GET due", "null")]);
    run(&mut writer, &["GET due", "XADD stream * a 1", "SET done 1"]);
    wait_for("the changes", || replica.client().ask("GET done") == "\"1\"");
    assert_eq!(replica.client().ask("DBSIZE"), ":3");
    contents::assert_equal(source.port, replica.port);
}
