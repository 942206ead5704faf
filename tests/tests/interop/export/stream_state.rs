//! Idempotent ids and released entries reach Redis 8.8, and other servers are refused.

use tests::ask::wait_for;
use tests::cli::assert_exits;
use tests::contents;
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stock::Flavor;

use super::files::{export, load, raft_proxy};
use super::{assert_holds, assert_replicated, catch_up, info, node, replica_of, run};

/// The last message of each producer. The entry of the second is trimmed.
const ADDS: [&str; 2] = ["XADD # IDMP p b * f v", "XADD # IDMP other a * f v"];

fn ask(client: &mut Client, key: &str, line: &str) -> String {
    client.ask(&line.replace('#', key))
}

/// Gives a new stream settings, idempotent ids, and two entries released in reverse order. Returns the replies to `ADDS`.
fn write(client: &mut Client, key: &str) -> [String; 2] {
    let start = ["XGROUP CREATE # g 0 MKSTREAM", "XCFGSET # IDMP-DURATION 86400 IDMP-MAXSIZE 7"];
    start.iter().for_each(|line| assert_eq!(ask(client, key, line), "+OK"));
    let trimmed = ask(client, key, ADDS[1]);
    let ids = ["XADD # IDMP p a * f v", ADDS[0]].map(|line| ask(client, key, line));
    let [first, second] = ids.each_ref().map(|id| id.trim_matches('"'));
    run(client, &[&format!("XTRIM {key} MAXLEN 2"), &format!("XREADGROUP GROUP g c STREAMS {key} >")]);
    client.check(&[(&format!("XNACK {key} g FAIL IDS 2 {second} {first}"), ":2")]);
    [ids[1].clone(), trimmed]
}

#[track_caller]
fn assert_kept(client: &mut Client, key: &str, ids: &[String; 2]) {
    assert_eq!(ADDS.map(|line| ask(client, key, line)), *ids, "{key}");
    let info = ask(client, key, "XINFO STREAM # FULL");
    for field in [r#""idmp-duration", :86400"#, r#""idmp-maxsize", :7"#, r#""nacked-count", :2"#] {
        assert!(info.contains(field), "{key}: {info}");
    }
    let claimed = ask(client, key, "XREADGROUP GROUP g next COUNT 1 CLAIM 86400000 STREAMS # >");
    assert!(claimed.contains(&ids[0]), "{key}: {claimed}");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_export_keeps_the_state_of_streams_or_fails() {
    let cluster = node(Engine::Embedded);
    let (dir, port) = (tempfile::tempdir().unwrap(), cluster.nodes[0].port);
    let (dir, from, mut client) = (dir.path(), format!("--from 127.0.0.1:{port}"), Client::connect(port));
    let refuses = |server: &str, reason: &str| {
        assert_exits(&raft_proxy(dir, &format!("export refused.rdb {from} --for {server}")), 1, reason);
        assert!(!dir.join("refused.rdb").exists());
    };
    run(
        &mut client,
        &["XADD plain 1 f v", "XGROUP CREATE once g 0 MKSTREAM", "XCFGSET once IDMP-DURATION 86400"],
    );
    let id = ask(&mut client, "once", ADDS[0]);
    run(&mut client, &["XREADGROUP GROUP g c STREAMS once >"]);
    for server in ["redis-8.4", "valkey-9.1"] {
        refuses(server, "key \"once\" of database 0 has idempotent ids");
    }
    let (report, file) = export(dir, &from);
    assert!(report.contains("loads on redis-8.6, with") && file.starts_with(b"REDIS0013"), "{report}");
    assert_eq!(ask(&mut load(Flavor::Redis8, &file).client(), "once", ADDS[0]), id);

    let ids = write(&mut client, "s");
    let expected = contents::of(port);
    refuses("redis-8.6", "key \"s\" of database 0 has entries that XNACK has released");
    let (report, file) = export(dir, &from);
    assert!(report.contains("loads on redis-8.8, with") && file.starts_with(b"REDIS0014"), "{report}");
    let redis = load(Flavor::Redis8, &file);
    assert_holds(&redis, &expected);
    assert_kept(&mut redis.client(), "s", &ids);

    let (report, file) = export(dir, &format!("{from} --for valkey-9 --drop-stream-state"));
    assert!(report.contains("2 streams were exported without"), "{report}");
    assert_holds(&load(Flavor::Valkey9, &file), &expected);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_state_of_streams_arrives_in_the_snapshot_and_as_effects() {
    engine::on_each(|engine| {
        let cluster = node(engine);
        let port = cluster.nodes[0].port;
        let mut client = Client::connect(port);
        let old = write(&mut client, "old");
        // The entries of this stream follow the snapshot as commands.
        run(&mut client, &["COPY old deferred", &format!("XADD deferred * f {}", "x".repeat(16_378))]);
        let replicas = [replica_of(Flavor::Redis8, port)];
        catch_up(port, &replicas);
        let new = write(&mut client, "new");
        run(&mut client, &["COPY new whole"]);
        assert_replicated(port, &replicas);
        assert_eq!(info(port, "stats", "sync_full"), "1");
        let mut redis = replicas[0].client();
        redis.check(&[("REPLICAOF NO ONE", "+OK")]);
        for (key, ids) in [("old", &old), ("deferred", &old), ("new", &new), ("whole", &new)] {
            assert_kept(&mut redis, key, ids);
        }
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_is_refused_while_a_stream_has_state_that_it_cannot_store() {
    let cluster = node(Engine::Embedded);
    let port = cluster.nodes[0].port;
    let (mut client, replicas) = (Client::connect(port), [replica_of(Flavor::Valkey9, port)]);
    run(&mut client, &["XADD s 1 f v", "XGROUP CREATE s g 0"]);
    catch_up(port, &replicas);
    for (write, cause, undo) in [
        ("XNACK s g FAIL IDS 1 1 FORCE", "entries that XNACK has released", "XACK s g 1"),
        ("XADD s IDMP p a * f v", "idempotent ids", "DEL s"),
    ] {
        run(&mut client, &[write]);
        let refusal = format!("NOMASTERLINK a stream of database 0 has {cause}");
        wait_for("the refusal", || replicas[0].log().contains(&refusal));
        run(&mut client, &[undo]);
        assert_replicated(port, &replicas);
    }
}
