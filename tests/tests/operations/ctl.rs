//! `raft-proxy ctl`: output, changes and exit codes.

use std::process::{Command, Output};

use serde_json::Value;
use tests::ask::wait_for;
use tests::cli::{succeeded, text};
use tests::cluster::{Cluster, binary};
use tests::engine::Engine::Embedded;
use tests::history::Writers;

fn ctl(port: u16, args: &[&str]) -> Output {
    tests::cli::run(&[&["ctl", "--addr", &format!("127.0.0.1:{port}")], args].concat())
}

/// Runs `ctl`, which must succeed, and returns its output.
fn shows(port: u16, args: &[&str]) -> String {
    succeeded(ctl(port, args))
}

fn json(port: u16, args: &[&str]) -> Value {
    serde_json::from_str(&shows(port, &[args, &["--json"]].concat())).unwrap()
}

/// Asserts that `ctl` exits with `code` and prints `reason`.
fn fails(port: u16, args: &[&str], code: i32, reason: &str) {
    let output = ctl(port, args);
    assert_eq!(output.status.code(), Some(code), "{args:?}: {}", text(&output));
    assert!(text(&output).contains(reason), "{args:?}: {}", text(&output));
}

#[test]
fn status_members_and_health_show_a_healthy_cluster() {
    let cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.leader() as u64 + 1;
    let port = cluster.nodes[0].port;
    let status = json(port, &["status"]);
    assert_eq!(status.as_array().unwrap().len(), 3);
    for node in &cluster.nodes {
        let (client, raft) = (format!("127.0.0.1:{}", node.port), format!("127.0.0.1:{}", node.raft_port));
        let tables = [shows(port, &["status"]), shows(port, &["members"]), shows(port, &["health"])];
        assert!(tables.iter().all(|table| table.contains(&client)), "{tables:?}");
        assert!(tables[1].contains(&raft), "{tables:?}");
    }
    let members = json(port, &["members"]);
    let leads = |member: &&Value| member["role"] == "leader";
    let leaders: Vec<u64> = members
        .as_array()
        .unwrap()
        .iter()
        .filter(leads)
        .map(|member| member["id"].as_u64().unwrap())
        .collect();
    assert_eq!(leaders, [leader]);
    assert!(members.as_array().unwrap().iter().all(|member| member["membership"] == "voter"));
    let health = json(port, &["health"]);
    assert_eq!((&health["healthy"], &health["error"]), (&Value::Bool(true), &Value::Null));
}

#[test]
fn health_reports_an_unhealthy_node_or_cluster() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.leader();
    let port = cluster.nodes[leader].port;
    cluster.kill((leader + 1) % 3);
    fails(port, &["health"], 2, "not every node is healthy");
    assert!(shows(port, &["members"]).contains("unreachable"));
    let output = ctl(port, &["health", "--json"]);
    let health: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(health["healthy"], false);
    let ill: Vec<&Value> =
        health["nodes"].as_array().unwrap().iter().filter(|node| node["healthy"] == false).collect();
    assert_eq!(ill.len(), 1);
    assert_eq!(ill[0]["error"], "unreachable");
    cluster.kill((leader + 2) % 3);
    fails(port, &["status"], 2, "1 of 3 voters are reachable: there is no majority");
    fails(port, &["health"], 2, "1 of 3 voters are reachable: there is no majority");
    cluster.kill(leader);
    fails(port, &["health"], 1, "cannot connect");
}

#[test]
fn finalizing_fails_until_the_leader_is_upgraded() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
    cluster.nodes.iter_mut().for_each(|node| node.speaks = Some(7));
    cluster.form();
    let leader = cluster.leader();
    for index in [(leader + 1) % 3, (leader + 2) % 3, leader] {
        cluster.stop(index);
        cluster.nodes[index].speaks = None;
        cluster.launch(index);
        let port = cluster.nodes[cluster.leader()].port;
        wait_for("a healthy cluster", || ctl(port, &["health"]).status.success());
        if index == leader {
            assert_eq!(json(port, &["version", "--finalize"])["reply"], "OK 8");
        } else {
            fails(port, &["version", "--finalize"], 1, "versions up to 7, not 8: upgrade it first");
        }
    }
}

#[test]
fn digest_compares_all_nodes_during_writes() {
    let cluster = Cluster::start(&[Embedded; 3]);
    let port = cluster.nodes[1].port;
    let still = json(port, &["digest", "--all"]);
    assert_eq!(still["equal"], true);
    let writers = Writers::start(4, cluster.ports());
    writers.wait_for(200);
    let moving = json(port, &["digest", "--all"]);
    assert_eq!(moving["equal"], true);
    assert!(moving["index"].as_u64() > still["index"].as_u64());
    let digests: Vec<&Value> =
        moving["nodes"].as_array().unwrap().iter().map(|node| &node["digest"]).collect();
    assert!(digests.len() == 3 && digests.iter().all(|digest| *digest == digests[0]), "{moving}");
    drop(writers.finish());
    // Wait until every node has applied the last entry.
    cluster.assert_equal_digests();
    let (index, digest): (u64, String) = redis::cmd("RAFT.DIGEST").query(&mut cluster.connect(1)).unwrap();
    assert_eq!(shows(port, &["digest"]), format!("{digest} at index {index}\n"));
    assert_eq!(json(port, &["digest", "--at", &index.to_string()])["digest"], digest);
    fails(port, &["digest", "--at", "1"], 1, "ERR this node has already applied");
}

#[test]
fn ctl_takes_a_snapshot_and_changes_the_log_level() {
    let cluster = Cluster::start(&[Embedded]);
    let port = cluster.nodes[0].port;
    let mut connection = cluster.connect(0);
    for number in 0..20 {
        let () = redis::cmd("SET").arg(number).arg(number).query(&mut connection).unwrap();
    }
    let applied = cluster.status(0).unwrap().applied;
    let made = json(port, &["snapshot"])["snapshot_index"].as_u64().unwrap();
    assert!(made >= applied, "{made} is before {applied}");
    assert_eq!(cluster.status(0).unwrap().snapshot, made);

    assert_eq!(shows(port, &["logs-level"]), "info,openraft=warn\n");
    assert_eq!(shows(port, &["logs-level", "warn"]), "the log level is warn\n");
    assert_eq!(json(port, &["logs-level"])["level"], "warn");
    fails(port, &["logs-level", "loud"], 1, "must be error, warn, info, debug or off");
}

#[test]
fn ctl_changes_membership_and_transfers_leadership() {
    let mut cluster = Cluster::prepare(&[], &[]);
    for index in 0..3 {
        cluster.add(Embedded);
        cluster.launch(index);
    }
    let port = |index: usize| cluster.nodes[index].port;
    let raft = |index: usize| format!("127.0.0.1:{}", cluster.nodes[index].raft_port);
    // A node may take a moment to listen.
    let () = redis::cmd("RAFT.CLUSTER").arg("INIT").query(&mut cluster.connect(0)).unwrap();
    cluster.connect(1);
    cluster.connect(2);
    fails(port(1), &["leave"], 1, "NOCLUSTER No Raft Cluster");
    assert_eq!(shows(port(1), &["join", "127.0.0.1:1", &raft(0)]), "the node has joined, or is joining\n");
    let membership = |index: usize, id: u64| -> String {
        let members = json(port(index), &["members"]);
        let member = members.as_array().unwrap().iter().find(|member| member["id"] == id);
        member.map_or_else(|| "none".to_owned(), |member| member["membership"].as_str().unwrap().to_owned())
    };
    let until = |id: u64, wanted: &str| wait_for(wanted, || membership(0, id) == wanted);
    until(2, "voter");
    let added = json(port(1), &["add", "0", &raft(2)]);
    assert_eq!(added["id"], 3, "{added}");
    fails(port(1), &["remove", "9"], 1, "node id does not exist");
    assert!(shows(port(2), &["join", &raft(1)]).contains("joined"));
    until(3, "voter");
    assert_eq!(shows(port(1), &["transfer", "3"]), "node 3 is the leader\n");
    assert_eq!(cluster.leader(), 2);
    assert_eq!(shows(port(0), &["demote", "2"]), "node 2 is a learner\n");
    until(2, "learner");
    assert_eq!(shows(port(0), &["promote", "2"]), "node 2 is a voter\n");
    until(2, "voter");
    assert_eq!(json(port(0), &["transfer"])["reply"], "OK");
    assert_ne!(cluster.leader(), 2);
    assert_eq!(shows(port(0), &["remove", "2"]), "node 2 was removed\n");
    until(2, "none");
    assert_eq!(shows(port(2), &["leave"]), "the node has left its cluster\n");
    until(3, "none");
    fails(port(0), &["remove", "1", "--force"], 1, "the last voter");
}

#[test]
fn a_password_is_given_by_flag_or_environment() {
    let cluster = Cluster::start(&[Embedded]);
    let port = cluster.nodes[0].port;
    cluster.run(0, "CONFIG SET requirepass hunter2");
    fails(port, &["status"], 1, "NOAUTH");
    fails(port, &["status", "--password", "wrong"], 1, "WRONGPASS");
    shows(port, &["status", "--password", "hunter2"]);
    let mut command = Command::new(binary());
    command.args(["ctl", "members", "--addr", &format!("127.0.0.1:{port}")]);
    let output = command.env("RAFT_PROXY_LISTEN_PASSWORD", "hunter2").output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
fn a_wrong_command_line_exits_with_64() {
    for args in [
        &[][..],
        &["nonsense"],
        &["remove"],
        &["remove", "zero"],
        &["promote", "0"],
        &["add", "1"],
        &["join"],
        &["digest", "--at", "1", "--all"],
        &["status", "--timeout", "0"],
    ] {
        fails(1, args, 64, "");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn every_surface_shows_the_same_conditions() {
    let source = tests::stock::Stock::start(tests::stock::Flavor::Redis7, &[]);
    tests::engine::on_each(|engine| {
        let directory = tempfile::tempdir().unwrap();
        let destination = directory.path().join("backups");
        let settings = [("backup.destination", destination.to_str().unwrap()), ("backup.interval", "2s")];
        let cluster = Cluster::prepare(&[engine; 3], &settings).with_http().formed();
        let follower = (cluster.leader() + 1) % 3;
        let (port, get) =
            (cluster.nodes[follower].port, |path| tests::http::get(cluster.http(follower), path).body);
        let assert_shown = |name: &str| {
            wait_for(name, || {
                get("/metrics")
                    .lines()
                    .any(|line| line.contains(&format!("name=\"{name}\"")) && line.ends_with(" 1"))
            });
            fails(port, &["health"], 2, name);
            for surface in [shows(port, &["status"]), get("/readyz?verbose"), get("/ui/state")] {
                assert!(surface.contains(name), "{name}: {surface}");
            }
        };
        assert_shown("backup-failing");
        std::fs::create_dir(&destination).unwrap();
        let mut client = tests::raw::Client::connect(port);
        client.check(&[("SET key value", "+OK"), ("CONFIG SET maxmemory 1", "+OK")]);
        assert_shown("out-of-memory");
        assert_eq!(get("/readyz"), "ok\n", "deletions must still reach the node");
        client.check(&[
            ("CONFIG SET maxmemory 0", "+OK"),
            (&format!("REPLICAOF 127.0.0.1 {}", source.port), "+OK"),
        ]);
        assert_shown("read-only");
        client.check(&[("REPLICAOF NO ONE", "+OK")]);
        wait_for("a healthy cluster", || ctl(port, &["health"]).status.success());
    });
}

#[test]
fn the_presets_give_no_more_than_their_purpose_needs() {
    let cluster = Cluster::start(&[tests::engine::Engine::Embedded]);
    let port = cluster.nodes[0].port;
    for (user, allowed, denied) in [
        ("app", "FUNCTION LOAD code; PUBLISH news 1", "FLUSHALL"),
        (
            "shop --keys shop:*",
            "FCALL f 1 shop:1; SCRIPT LOAD code",
            "FUNCTION FLUSH; FUNCTION LOAD REPLACE code; FUNCTION DELETE l; FUNCTION RESTORE dump; SCRIPT FLUSH",
        ),
        (
            "reader --read-only",
            "GET k; SUBSCRIBE +switch-master -sdown; PSUBSCRIBE [-+]sdown",
            "SUBSCRIBE news; PSUBSCRIBE *; PUBLISH +switch-master x",
        ),
        (
            "viewer --viewer",
            "INFO; RAFT.STATUS CONDITIONS",
            "GET k; KEYS *; SCAN 0; SLOWLOG GET; SUBSCRIBE news",
        ),
    ] {
        let args: Vec<&str> = user.split(' ').collect();
        shows(port, &[&["user", "add"], &args[..]].concat());
        let permits =
            |line| tests::raw::Client::connect(port).ask(&format!("ACL DRYRUN {} {line}", args[0])) == "+OK";
        assert!(allowed.split("; ").all(permits) && !denied.split("; ").any(permits), "{user}");
    }
}
