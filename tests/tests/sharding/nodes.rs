//! Sharding on real nodes.

use std::process::{Command, Stdio};

use adapter::command::slot;
use serde_json::Value;
use tests::ask::{wait_for, wait_for_some};
use tests::cli::{assert_exits, json, run, succeeded};
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::{Embedded, StandIn};
use tests::raw::Client;

use crate::fixture::{CROSS_SLOT, MOVING};

fn ask_json(client: &mut Client, subcommand: &[&[u8]]) -> Value {
    serde_json::from_slice(client.call_ok(&[&[&b"RAFT.SHARD"[..]], subcommand].concat()).bytes().unwrap())
        .unwrap()
}

fn status(cluster: &Cluster, index: usize) -> Value {
    ask_json(&mut cluster.client(index), &[b"STATUS"])
}

/// Whether the source has finished its move. A stalled machine makes it cancel, and `begin` is then sent again.
fn has_moved(source: &Cluster, index: usize, begin: &str) -> bool {
    let status = status(source, index);
    if status["state"] != "idle" {
        return false;
    }
    let Some(reason) = status["last_move"]["reason"].as_str() else { return true };
    assert!(reason.starts_with("no progress: "), "{status}");
    source.run(index, begin);
    false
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
fn slots_move_between_clusters_under_a_writer() {
    let source = Cluster::start(&[Embedded, StandIn]);
    let target = Cluster::prepare_beside_others(&[Embedded], &[("cluster.id", "target")]).formed();
    let (here, there) = (&mut source.client(1), &mut target.client(0));
    let keys: Vec<String> = (0..200).map(|number| format!("key{number}")).collect();
    here.pipeline(&Vec::from_iter(keys.iter().map(|key| format!("SET {key} {key}"))));
    let add = format!("RAFT.SHARD ADD {}", target.nodes[0].raft_address());
    here.check(&[(&add, "-ERR sharding is not enabled"), ("RAFT.SHARD ENABLE", "+OK")]);
    there.check(&[("SET k v", "+OK")]);
    here.check(&[(&add, "-ERR the new shard is not empty; FLUSHALL deletes its data")]);
    there.check(&[("MSET a 1 b 1", "+OK"), ("FLUSHALL", "+OK")]);
    here.check(&[(&add, "+OK"), (&add, "+OK")]);

    let id = status(&target, 0)["id"].as_str().unwrap().to_owned();
    let begin = format!("RAFT.SHARD MOVE 8192-16383 {id}");
    here.check(&[
        (&format!("RAFT.SHARD MOVE 0-9,9 {id}"), "-ERR slot 9 is given twice"),
        ("RAFT.SHARD MOVE 0 1", "-ERR the target is not another shard of this cluster"),
        (&begin, "+OK"),
    ]);
    assert!(slot::of(b"a") >= 8192);
    let mut count = 0;
    wait_for("the end of the move", || {
        let reply = here.ask("INCR a");
        let reply = if reply.starts_with("-MOVED ") { there.ask("INCR a") } else { reply };
        if reply != MOVING {
            count += 1;
            assert_eq!(reply, format!(":{count}"));
        }
        has_moved(&source, 1, &begin)
    });
    there.check(&[("INCR a", &format!(":{}", count + 1))]);
    for key in &keys {
        let (slot, get) = (slot::of(key.as_bytes()), format!("GET {key}"));
        if slot < 8192 {
            here.check(&[(&get, &format!("\"{key}\""))]);
        } else {
            there.check(&[(&get, &format!("\"{key}\""))]);
            here.check(&[(&get, &format!("-MOVED {slot} {}", target.address(0)))]);
        }
    }
    let elsewhere = format!("-MOVED {} {}", slot::of(b"a"), target.address(0));
    here.check(&[("SSUBSCRIBE a", &elsewhere), ("SPUBLISH a hello", &elsewhere), ("PUBLISH a hello", ":0")]);
    there.check(&[("SPUBLISH a hello", ":0")]);
    let second = format!("[:8192, :16383, [\"127.0.0.1\", :{}, ", target.nodes[0].port);
    for client in [here, there] {
        let slots = client.ask("CLUSTER SLOTS");
        assert!(slots.starts_with("[[:0, :8191, ") && slots.contains(&second), "{slots}");
    }
    source.assert_equal_when_settled();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_move_survives_the_loss_of_both_leaders() {
    let mut source = Cluster::start(&[Embedded, Embedded, StandIn]);
    let mut target =
        Cluster::prepare_beside_others(&[Embedded, Embedded, StandIn], &[("cluster.id", "target")]).formed();
    let value = |number: usize| format!("{number:04}").repeat(4 << 10);
    source.client(0).pipeline(&Vec::from_iter((0..500).map(|n| format!("SET {{a}}{n} {}", value(n)))));
    source.run(0, "RAFT.SHARD ENABLE");
    source.run(0, &format!("RAFT.SHARD ADD {}", target.nodes[0].raft_address()));
    let begin = format!("RAFT.SHARD MOVE 8192-16383 {}", status(&target, 0)["id"].as_str().unwrap());

    // Without a target, the leader that begins the move cannot finish it.
    target.kill_all();
    let first = source.leader();
    source.run(first, &begin);
    source.kill(first);
    let second = source.leader();
    source.run(second, "SET {a}later 1");
    target.launch_all();
    let receiver = target.leader();
    wait_for("the first parcel", || {
        has_moved(&source, second, &begin) || status(&target, receiver)["hidden_keys"] != 0
    });
    target.kill(receiver);
    target.leader();
    wait_for("the end of the move", || has_moved(&source, second, &begin));

    source.launch(first);
    target.launch(receiver);
    source.leader();
    target.leader();
    for index in 0..3 {
        let (here, there) = (&mut source.client(index), &mut target.client(index));
        assert!(here.ask("GET {a}0").starts_with("-MOVED "));
        here.check(&[("DBSIZE", ":0")]);
        there.check(&[("DBSIZE", ":501"), ("GET {a}later", "\"1\"")]);
        for number in (index..500).step_by(3) {
            there.check(&[(&format!("GET {{a}}{number}"), &format!("\"{}\"", value(number)))]);
        }
    }
    source.assert_equal_when_settled();
    target.assert_equal_when_settled();
}

#[test]
fn an_operator_cancels_a_move_to_a_shard_that_is_down() {
    let source = Cluster::start(&[Embedded]);
    let mut target = Cluster::prepare_beside_others(&[Embedded], &[("cluster.id", "target")]).formed();
    let address = source.address(0);
    let ctl = |args: &[&str]| run(&[&["ctl", "--addr", &address, "shard"], args].concat());
    succeeded(ctl(&["enable"]));
    succeeded(ctl(&["add", &target.nodes[0].raft_address()]));
    let id = status(&target, 0)["id"].as_str().unwrap().to_owned();
    assert_exits(&ctl(&["cancel"]), 1, "no slots are moving");

    target.kill(0);
    succeeded(ctl(&["move", "0-16383", &id]));
    source.run(0, "SET a 1");
    succeeded(ctl(&["cancel"]));
    assert!(succeeded(ctl(&["status"])).ends_with(": cancelled\n"));
    source.client(0).check(&[("INCR a", ":2")]);
    target.launch_all();
    wait_for("the end of the move", || status(&source, 0)["state"] == "idle");
    assert!(target.client(0).ask("GET a").starts_with("-MOVED "));
}
