//! Sharding on real nodes.

use std::process::{Command, Stdio};

use serde_json::Value;
use tests::ask::{wait_for, wait_for_some};
use tests::cli::{assert_exits, json, run, succeeded};
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::{Embedded, StandIn};
use tests::raw::Client;

use crate::fixture::CROSS_SLOT;
use crate::shards::{UPPER, moved, pair, slots, status, stop_move_at, wait_until_idle};

fn ask_json(client: &mut Client, subcommand: &[&[u8]]) -> Value {
    serde_json::from_slice(client.call_ok(&[&[&b"RAFT.SHARD"[..]], subcommand].concat()).bytes().unwrap())
        .unwrap()
}

/// The reply to `EXEC`.
fn exec(client: &mut Client, lines: &[&str]) -> String {
    format!("{:?}", client.pipeline(&[&["MULTI"], lines, &["EXEC"]].concat()).last().unwrap())
}

#[test]
fn a_running_cluster_becomes_a_shard_and_back() {
    let mut cluster = Cluster::start(&[Embedded, StandIn]);
    let address = cluster.address(0);
    let ctl = |verb: &str| run(&["ctl", "--addr", &address, "--json", "shard", verb]);
    cluster.run(0, "MSET a 1 b 2");
    assert_eq!(json(ctl("status"))["enabled"], false);
    for _ in 0..2 {
        succeeded(ctl("enable"));
    }
    let shards = &json(ctl("status"))["shards"];
    assert_eq!((shards.as_array().unwrap().len(), &shards[0]["slots"]), (1, &"0-16383".into()));

    cluster.restart(0);
    cluster.leader();
    for index in 0..2 {
        let client = &mut cluster.client(index);
        client.check(&[("GET a", "\"1\""), ("MGET a b", CROSS_SLOT), ("MSET a 3 b 3", CROSS_SLOT)]);
        for lines in
            [["GET a", "GET b"], ["SET a 3", "GET b"], ["GET a", "EVAL_RO redis.call('GET',ARGV[1]) 1 a b"]]
        {
            assert_eq!(exec(client, &lines), CROSS_SLOT, "{lines:?}");
        }
        assert_eq!(exec(client, &["GET a", "GET {a}x"]), "[\"1\", null]");
        client.check(&[("WATCH a", "+OK")]);
        assert_eq!(exec(client, &["SET a 3", "SET b 3"]), CROSS_SLOT);
        client.check(&[("WATCH a {a}x", "+OK")]);
        assert_eq!(exec(client, &["SET {a}x 1", "DEL {a}x"]), "[+OK, :1]");
        client.check(&[
            ("SSUBSCRIBE a b", CROSS_SLOT),
            ("SPUBLISH a hello", ":0"),
            ("PUBLISH b hello", ":0"),
        ]);
        assert!(client.ask("SENTINEL MASTERS").starts_with("-ERR a sharded cluster has no Sentinel"));
        assert!(client.ask("CLUSTER SLOTS").starts_with("[[:0, :16383, "));
    }
    succeeded(ctl("disable"));
    cluster.client(1).check(&[("MGET a b", "[\"1\", \"2\"]")]);
    cluster.assert_equal_when_settled();
}

#[test]
fn the_check_reports_what_a_shard_would_refuse() {
    let cluster = Cluster::start(&[Embedded]);
    let (checker, client) = (&mut cluster.client(0), &mut cluster.client(0));
    checker.check(&[("RAFT.SHARD CHECK START", "+OK")]);
    for line in ["MGET a b", "MGET a c", "MGET a {a}b", "SWAPDB 1 2", "SENTINEL MASTERS"] {
        client.ask(line);
    }
    for other in ["b", "{a}b"] {
        client.ask(&format!("EVAL redis.call('SET',ARGV[1],1) 1 a {other}"));
        exec(client, &["SET a 1", &format!("GET {other}")]);
    }
    let findings = ask_json(checker, &[b"CHECK", b"STOP"]);
    let calls = findings.as_array().unwrap().iter().map(|it| format!("{} {}", it["command"], it["calls"]));
    assert_eq!(
        Vec::from_iter(calls),
        ["\"exec\" 1", "\"mget\" 2", "\"script\" 1", "\"sentinel\" 1", "\"swapdb\" 1"]
    );

    let args = ["ctl", "--addr", &cluster.address(0), "shard", "check", "--seconds", "1"];
    assert!(succeeded(run(&args)).contains("would refuse none"));
    // A check sees nothing if this test is not scheduled during its second.
    let found = wait_for_some("a check that overlaps a command", || {
        let mut ctl =
            Command::new(binary()).args(args).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        wait_for("the end of the check", || {
            client.ask("EXISTS a b") == ":2" && ctl.try_wait().unwrap().is_some()
        });
        Some(ctl.wait_with_output().unwrap()).filter(|output| !output.status.success())
    });
    assert_exits(&found, 2, "a shard would refuse these commands");
    assert!(String::from_utf8_lossy(&found.stdout).contains("exists"), "{found:?}");
}

#[test]
fn a_move_survives_the_loss_of_both_leaders() {
    let (mut source, mut target) = pair(&[Embedded, Embedded, StandIn], &[Embedded]);
    let value = |number: usize| format!("{number:04}").repeat(1 << 10);
    source.client(0).pipeline(&Vec::from_iter((0..500).map(|n| format!("SET {{a}}{n} {}", value(n)))));
    stop_move_at("shard-parcel:3", &source, &mut target);
    let first = source.leader();
    source.kill(first);
    source.run(source.leader(), "SET {a}later 1");
    target.crash_and_restart(0);
    target.leader();
    wait_until_idle(&source);
    assert_eq!(slots(&target), UPPER, "{}", status(&source, source.leader()));

    source.launch(first);
    source.assert_equal_digests();
    for index in 0..3 {
        source.client(index).check(&[("DBSIZE", ":0"), ("GET {a}0", &moved(15495, &target))]);
    }
    let there = &mut target.client(0);
    there.check(&[("DBSIZE", ":501"), ("GET {a}later", "\"1\"")]);
    for number in 0..500 {
        there.check(&[(&format!("GET {{a}}{number}"), &format!("\"{}\"", value(number)))]);
    }
    source.assert_equal_when_settled();
}
