//! A plug-in storage, `examples/custom-storage`, in real nodes.

mod conformance;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, Redb};
use tests::ledger::Ledgers;
use tests::solo::Solo;

use crate::partial_faults::metric;

/// Writes keys of every type, and then large strings until the leader has purged the log that a stopped node needs.
fn write_past_the_log(cluster: &Cluster, name: &str) -> u64 {
    let leader = cluster.leader();
    let (before, mut client) = (cluster.status(leader).unwrap().last_log, cluster.client(leader));
    for write in [
        "HSET @h b 1 a 2",
        "HEXPIRE @h 9000 FIELDS 1 a",
        "RPUSH @l a b",
        "SADD @s 2 1 x",
        "ZADD @z 1 a",
        "XADD @x * f v",
        "JSON.SET @j $ [1]",
    ] {
        let reply = client.ask(&write.replace('@', name));
        assert!(!reply.starts_with('-'), "{write}: {reply}");
    }
    wait_for("the log to be purged", || {
        client.call(&[b"SET", name.as_bytes(), &[b'v'; 100_000]]);
        cluster.status(leader).unwrap().purged > before
    });
    before
}

#[test]
#[ignore = "make test-all: slow"]
fn a_redb_node_and_two_embedded_nodes_stay_equal_through_leader_kills_and_snapshots() {
    let settings = [("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "10")];
    let mut cluster = Cluster::start_shipped(&[Redb, Embedded, Embedded], &settings);
    assert_eq!(cluster.status(0).unwrap().storage_kind, "redb");
    let writers = Ledgers::start(3, &cluster.ports());
    // The redb node first installs a snapshot of the embedded engine, and then sends one of its own.
    for (victim, successor) in [(0, 1), (1, 0)] {
        cluster.elect(victim);
        writers.wait_for(50);
        cluster.kill(victim);
        cluster.elect(successor);
        let before = write_past_the_log(&cluster, &format!("round{victim}"));
        cluster.launch(victim);
        wait_for("a snapshot", || cluster.status(victim).is_some_and(|status| status.snapshot > before));
    }
    writers.finish().check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
    cluster.client(0).check(&[("CONFIG SET raft.compare_interval 1s", "+OK")]);
    wait_for("a comparison", || metric(&cluster, 0, "raft_proxy_last_comparison_time_seconds") > 0.0);
}

#[test]
fn a_redb_node_serves_blocked_clients_transactions_scripts_and_expiry() {
    let mut node = Solo::prepare_on(Redb, &[]);
    node.launch();
    node.wait();
    let (mut client, mut blocked) = (node.client(), node.client());
    blocked.say("BLPOP jobs 0");
    client.await_info("clients", "blocked_clients:1");
    client.check(&[
        ("MULTI", "+OK"),
        ("EVAL return(redis.call('RPUSH','jobs','a')) 0", "+QUEUED"),
        ("SET brief 1 PX 50", "+QUEUED"),
        ("EXEC", "[:1, +OK]"),
    ]);
    assert_eq!(format!("{:?}", blocked.receive()), r#"["jobs", "a"]"#);
    client.await_info("stats", "expired_keys:1");
}
