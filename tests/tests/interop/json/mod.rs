//! JSON documents in clusters. The replies of single commands are tested in the `adapter` crate.

use std::io::Write;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::raw::Client;
use tests::solo::Solo;

const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";

fn start(engines: &[Engine]) -> Cluster {
    let cluster = Cluster::start_with(engines, &ALL_ON_KIWI);
    cluster.settle();
    cluster
}

/// The output of a `raft-proxy` command that must succeed.
fn run(args: &[&str]) -> Vec<u8> {
    let output = tests::cli::run(args);
    assert!(output.status.success(), "{args:?}: {output:?}");
    output.stdout
}

/// An array of many chunks.
fn large(len: usize) -> String {
    format!("[{}]", (0..len).map(|n| n.to_string()).collect::<Vec<_>>().join(","))
}

fn text(client: &mut Client, key: &str) -> String {
    let reply = client.call(&[b"JSON.GET", key.as_bytes()]);
    String::from_utf8(reply.bytes().unwrap_or_else(|| panic!("{key}: {reply:?}")).to_vec()).unwrap()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn documents_are_replicated_and_survive_restarts_backups_and_exports() {
    engine::on_each(|engine| {
        let mut cluster = start(&[engine, engine, Engine::Embedded]);
        let mut client = cluster.client((cluster.leader() + 1) % 3);
        client.check(&[
            ("SET small string", "+OK"),
            ("JSON.SET small $ 1", WRONG_TYPE),
            ("DEL small", ":1"),
            (r#"JSON.SET small $ {"n":1,"l":[]}"#, "+OK"),
            ("HSET small f v", WRONG_TYPE),
            ("XADD small * f v", WRONG_TYPE),
            ("EXPIRE small 5000", ":1"),
            ("JSON.NUMINCRBY small $.n 1", r#""[2]""#),
            ("EVAL return(redis.call('JSON.ARRAPPEND',KEYS[1],'l',7)) 1 small", ":1"),
            (&format!("JSON.SET large $ {}", large(30_000)), "+OK"),
            (&format!(r#"JSON.SET large $[7] {{"a":1,"l":{}}}"#, large(5000)), "+OK"),
            ("JSON.DEL large $[7].a", ":1"),
            ("JSON.GET large $[7].l[-1]", r#""[4999]""#),
            ("JSON.SET large $[7] 7", "+OK"),
            ("COPY large copy", ":1"),
            ("JSON.ARRTRIM copy . 0 9999", ":10000"),
            ("JSON.ARRAPPEND large . 30000", ":30001"),
            ("RENAME copy renamed", "+OK"),
            ("COPY small moved", ":1"),
            ("MOVE moved 1", ":1"),
            ("JSON.MSET replaced $ 1 expired $ 1", "+OK"),
            ("SET replaced string", "+OK"),
            ("PEXPIRE expired 1", ":1"),
        ]);
        wait_for("the expiry", || client.ask("DBSIZE") == ":4");
        let check = |port| {
            let mut client = Client::connect(port);
            assert_eq!(text(&mut client, "small"), r#"{"n":2,"l":[7]}"#);
            assert!(
                text(&mut client, "large") == large(30_001) && text(&mut client, "renamed") == large(10_000)
            );
            assert!(client.call(&[b"TTL", b"small"]).integer().unwrap() > 4000);
            client.check(&[
                ("GET replaced", r#""string""#),
                ("JSON.GET expired", "null"),
                ("SELECT 1", "+OK"),
                ("TYPE moved", "+ReJSON-RL"),
                ("SCAN 0 TYPE ReJSON-RL", r#"["0", ["moved"]]"#),
            ]);
        };
        cluster.assert_equal_digests();
        cluster.settle();
        cluster.crash_and_restart(0);
        cluster.leader();
        cluster.settle();
        cluster.ports().into_iter().for_each(check);
        cluster.assert_equal_digests();

        let from = cluster.address(0);
        let [backup, rdb] = ["backup", "dump.rdb"].map(|name| cluster.dir().join(name).display().to_string());
        let mut restored = Solo::prepare(&[]);
        run(&["backup", "--from", &from, &backup]);
        run(&[
            "restore",
            "--cluster-enabled",
            "false",
            "--dir",
            restored.data_dir().to_str().unwrap(),
            &backup,
        ]);
        restored.launch();
        restored.wait();
        restored.client().check(&[("DEL ready", ":1")]);
        check(restored.port);

        restored.client().check(&[("FLUSHALL", "+OK")]);
        run(&["export", "--from", &from, &rdb]);
        run(&["import", &rdb, "--to", &format!("127.0.0.1:{}", restored.port)]);
        check(restored.port);

        if engine.is_kiwi() {
            cluster.settle();
            let summary: serde_json::Value =
                serde_json::from_slice(&run(&["ctl", "detach", "--export", "--json", "--addr", &from]))
                    .unwrap();
            assert_eq!([&summary["keys"], &summary["exported_keys"]], [1, 4]);
            let mut client = restored.client();
            client.check(&[("UNLINK small large renamed", ":3")]);
            client
                .stream
                .write_all(&std::fs::read(summary["export_path"].as_str().unwrap()).unwrap())
                .unwrap();
            client.say("ECHO loaded");
            while client.receive() == Frame::Status("OK".to_owned()) {}
            check(restored.port);
        }
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn protocols_notifications_and_permissions_are_those_of_the_module() {
    let solo = Solo::start(&[("listen.keyspace_events", "Ed")]);
    let (mut client, mut listener) = (solo.client(), solo.client());
    listener.ask("PSUBSCRIBE __keyevent@0__:*");
    client.check(&[
        (r#"JSON.SET d $ {"a":1,"b":1.5,"c":"s"}"#, "+OK"),
        ("JSON.TYPE d a", r#""integer""#),
        ("JSON.NUMINCRBY d $.* 1", r#""[2,2.5,null]""#),
        ("JSON.TOGGLE d $.a", "[null]"),
    ]);
    client.ask("HELLO 3");
    client.check(&[
        ("JSON.TYPE d a", r#"["integer"]"#),
        ("JSON.NUMMULTBY d $.* 3", "[:6, ,7.5, null]"),
        ("EVAL return(redis.call('JSON.TYPE','d','b')) 0", r#""number""#),
        ("ACL SETUSER reader on nopass ~* +@json -@write", "+OK"),
        ("AUTH reader any", "+OK"),
        ("JSON.GET d a", r#""6""#),
    ]);
    assert!(client.ask("JSON.DEL d").starts_with("-NOPERM") && client.ask("GET d").starts_with("-NOPERM"));
    solo.client().check(&[("JSON.FORGET d", ":1")]);
    for event in ["set", "numincrby", "nummultby", "del"] {
        let expected = format!(r#"["pmessage", "__keyevent@0__:*", "__keyevent@0__:json.{event}", "d"]"#);
        assert_eq!(format!("{:?}", listener.receive()), expected);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_deepest_document_passes_through_the_log_and_scripts() {
    let cluster = start(&[Engine::Embedded; 3]);
    let mut client = cluster.client((cluster.leader() + 1) % 3);
    let deepest = "{\"a\":".repeat(127) + "1" + &"}".repeat(127);
    let path = format!("${}{}", "[?@".repeat(15), "]".repeat(15));
    client.check(&[
        (&format!("JSON.SET d $ {deepest}"), "+OK"),
        (&format!("JSON.MERGE d $ {deepest}"), "+OK"),
        (&format!("JSON.OBJLEN d {path}"), "[:1]"),
        ("EVAL return(#redis.call('JSON.RESP','d')) 0", ":3"),
        ("MULTI", "+OK"),
        ("JSON.NUMINCRBY d ..a 1", "+QUEUED"),
        ("JSON.RESP d", "+QUEUED"),
    ]);
    let Frame::Array(replies) = client.call(&[b"EXEC"]) else { panic!("the transaction has failed") };
    assert_eq!(format!("{:?}", replies[1]), "[+{, \"a\", ".repeat(127) + ":2" + &"]".repeat(127));
    assert!(client.ask("JSON.DEL d $..*..*..*..*..*").contains("work limit"));
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn documents_are_evicted() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    let mut client = cluster.client(0);
    client.check(&[("SET k v", "+OK"), ("JSON.SET d $ 1", "+OK")]);
    client.check(&[("CONFIG SET maxmemory-policy allkeys-lru maxmemory 1", "+OK")]);
    wait_for("the eviction of both keys", || client.ask("DBSIZE") == ":0");
}
