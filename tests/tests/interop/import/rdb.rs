//! Payloads and RDB files.

use std::fs;

use tests::cli::succeeded;
use tests::cluster::Cluster;
use tests::contents;
use tests::differential::resp::Frame;
use tests::engine;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::data::{assert_same_stream_state, fill};
use super::{command, command_to, empty, empty_node, import, run, save};

/// Everything about the consumer groups of the stream, times included.
fn groups(client: &mut Client) -> String {
    let Frame::Array(info) = client.call_ok(&[b"XINFO", b"STREAM", b"stream", b"FULL"]) else { panic!() };
    format!("{:?}", info.last().unwrap())
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn restore_accepts_every_payload() {
    let node = empty_node(&[]);
    let ours = &mut node.client();
    for flavor in Flavor::ALL {
        let server = Stock::start(flavor, &[]);
        fill(&server, 600);
        let (theirs, expected) = (&mut server.client(), contents::of(server.port));
        for ((database, key), value) in &expected.values {
            run(theirs, &format!("SELECT {database}"));
            run(ours, &format!("SELECT {database}"));
            let (key, deadline) = (key.bytes().unwrap(), value.deadline.unwrap_or(0).to_string());
            let payload = theirs.call_ok(&[b"DUMP", key]);
            let reply =
                ours.call(&[b"RESTORE", key, deadline.as_bytes(), payload.bytes().unwrap(), b"ABSTTL"]);
            assert_eq!(format!("{reply:?}"), "+OK", "{flavor:?}: {}", key.escape_ascii());
        }
        ours.call_ok(&[b"FUNCTION", b"RESTORE", theirs.call_ok(&[b"FUNCTION", b"DUMP"]).bytes().unwrap()]);
        assert_eq!(expected.differences(&contents::of(node.port)), "", "{flavor:?}");
        if flavor == Flavor::Redis8 {
            assert_same_stream_state([theirs, ours]);
        }
        empty(ours);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_rdb_file_is_imported_whole() {
    let node = empty_node(&[]);
    let ours = &mut node.client();
    for flavor in Flavor::ALL {
        // Under these policies, keys are saved with their idle time or their frequency.
        let policy = if flavor == Flavor::Redis8 { "allkeys-lfu" } else { "allkeys-lru" };
        let server = Stock::start(flavor, &["--maxmemory-policy", policy]);
        fill(&server, 4500);
        let (path, expected) = (save(&server), contents::of(server.port));

        let checked = succeeded(command_to(&path, node.port).args(["--dry-run", "--json"]).output().unwrap());
        let checked: serde_json::Value = serde_json::from_str(&checked).unwrap();
        assert_eq!(checked["rdb_keys"], expected.keys());
        assert_eq!(checked["databases"], serde_json::json!([0, 3, 15]));
        assert_eq!(contents::of(node.port), contents::Contents::default());

        let report = import(&path, node.port);
        assert!(report.contains(&format!("The cluster has {} keys", expected.keys())), "{report}");
        assert_eq!(expected.differences(&contents::of(node.port)), "", "{flavor:?}");
        assert_eq!(ours.ask("FCALL hello 0"), server.client().ask("FCALL hello 0"));
        match flavor {
            Flavor::Redis7 => {}
            Flavor::Redis8 => assert_same_stream_state([&mut server.client(), ours]),
            Flavor::Valkey9 => assert_eq!(groups(ours), groups(&mut server.client())),
        }
        empty(ours);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn every_backend_takes_an_import() {
    let server = Stock::start(Flavor::Redis8, &[]);
    fill(&server, 600);
    let path = save(&server);
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine]);
        import(&path, cluster.nodes[0].port);
        contents::assert_equal(server.port, cluster.nodes[0].port);
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn files_from_a_cluster_node_and_from_redis_cli_are_accepted() {
    let node = empty_node(&[]);
    for flavor in [Flavor::Redis8, Flavor::Valkey9] {
        let bus = tests::ports::free().to_string();
        let options = ["--cluster-enabled", "yes", "--cluster-port", &bus, "--rdbchecksum", "no"];
        let server = Stock::start(flavor, &options);
        let theirs = &mut server.client();
        run(theirs, "CLUSTER ADDSLOTSRANGE 0 16383");
        tests::ask::wait_for("the slots to be served", || theirs.ask("SET a 1") == "+OK");
        run(theirs, "SET b 2; SADD c 3");
        import(&save(&server), node.port);
        contents::assert_equal(server.port, node.port);
        empty(&mut node.client());

        let mut download = std::process::Command::new(flavor.program("redis-cli"));
        let downloaded = download.args(["-p", &server.port.to_string(), "--rdb", "-"]).output().unwrap();
        let path = server.dir().join("downloaded.rdb");
        fs::write(&path, downloaded.stdout).unwrap();
        assert!(succeeded(command(&path).arg("--dry-run").output().unwrap()).contains("3 keys"));
    }
}
