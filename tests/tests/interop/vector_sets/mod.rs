//! Vector sets beside Redis 8: replies, search results, and data that moves either way.

use std::process::{Command, Output};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tests::ask::{ask, connect, wait_for};
use tests::cli::stderr;
use tests::cluster::{Cluster, binary};
use tests::differential::resp::Frame;
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

/// Sets of each kind: the key, and the options before and after the vector.
const SETS: [(&str, &str, &str); 4] = [
    ("plain", "", "NOQUANT M 8"),
    ("int8", "", "Q8"),
    ("binary", "", "BIN"),
    ("reduced", "REDUCE 20 ", "NOQUANT"),
];
const DIMENSION: usize = 70;

fn node(engine: Engine) -> (Cluster, u16) {
    let cluster = Cluster::start(&[engine]);
    let port = cluster.nodes[0].port;
    (cluster, port)
}

/// Whether two replies are equal, except that numbers may differ by `tolerance`.
fn is_close(one: &Frame, other: &Frame, tolerance: f64) -> bool {
    let number = |text: &[u8]| str::from_utf8(text).ok()?.parse::<f64>().ok();
    let near = |one: &[u8], other: &[u8]| {
        number(one).zip(number(other)).is_some_and(|(a, b)| (a - b).abs() <= tolerance)
    };
    one == other
        || match (one, other) {
            (Frame::Bulk(one), Frame::Bulk(other)) => near(one, other),
            (Frame::Double(one), Frame::Double(other)) => near(one.as_bytes(), other.as_bytes()),
            (Frame::Array(one), Frame::Array(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(a, b)| is_close(a, b, tolerance))
            }
            (Frame::Map(one), Frame::Map(other)) => {
                one.len() == other.len()
                    && one.iter().zip(other).all(|(a, b)| a.0 == b.0 && is_close(&a.1, &b.1, tolerance))
            }
            _ => false,
        }
}

fn assert_agree(clients: &mut [Client; 2], line: &str, last: Option<&str>, tolerance: f64) {
    let args: Vec<&[u8]> = line.split(' ').chain(last).map(str::as_bytes).collect();
    let [ours, theirs] = clients.each_mut().map(|client| client.call(&args));
    assert!(is_close(&ours, &theirs, tolerance), "{line} {last:?}\n  ours: {ours:?}\ntheirs: {theirs:?}");
}

fn values(random: &mut StdRng) -> String {
    (0..DIMENSION).fold(format!("VALUES {DIMENSION}"), |text, _| {
        format!("{text} {}", random.random_range(-1.0..1.0_f32))
    })
}

/// Adds the same elements whenever it is given the same numbers.
fn fill(port: u16, numbers: std::ops::Range<u64>) {
    let mut pipeline = redis::pipe();
    for number in numbers {
        let values = values(&mut StdRng::seed_from_u64(number));
        let attributes =
            if number % 3 == 0 { String::new() } else { format!(r#" SETATTR {{"n":{number}}}"#) };
        for (key, before, after) in SETS {
            pipeline.add_command(tests::ask::words(&format!(
                "VADD {key} {before}{values} e{number} {after}{attributes}"
            )));
        }
    }
    pipeline.exec(&mut connect(port)).unwrap();
}

fn assert_same_sets(ours: u16, theirs: u16) {
    let clients = &mut [ours, theirs].map(Client::connect);
    for (key, ..) in SETS {
        assert_agree(clients, &format!("VRANGE {key} - +"), None, 0.0);
        let names: Vec<String> = ask(&mut connect(theirs), &format!("VRANGE {key} - +")).unwrap();
        assert!(!names.is_empty(), "{key}");
        for name in names {
            assert_agree(
                clients,
                &format!("VEMB {key} {name}"),
                None,
                if key == "int8" { 0.01 } else { 1e-5 },
            );
            assert_agree(clients, &format!("VGETATTR {key} {name}"), None, 0.0);
        }
    }
}

fn raft_proxy(cluster: &Cluster, args: &str) -> Output {
    Command::new(binary()).args(args.split(' ')).current_dir(cluster.dir()).output().unwrap()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replies_and_filters_are_those_of_redis() {
    let redis = Stock::start(Flavor::Redis8, &[]);
    engine::on_each(|engine| {
        let (_cluster, port) = node(engine);
        for hello in ["HELLO 2", "HELLO 3"] {
            let clients = &mut [port, redis.port].map(Client::connect);
            clients.iter_mut().for_each(|client| drop([hello, "FLUSHALL"].map(|line| client.ask(line))));
            for line in include_str!("commands.txt").lines() {
                assert_agree(clients, line, None, 1e-5);
            }
            for filter in include_str!("filters.txt").lines() {
                assert_agree(clients, "VSIM k ELE a TRUTH FILTER", Some(filter), 0.0);
            }
        }
        let mut python = Command::new(std::env::var_os("PYTHON").unwrap_or("python3".into()));
        let output = python.args(["-c", include_str!("redis_py.py"), &port.to_string()]).output().unwrap();
        assert!(output.status.success(), "{}", stderr(&output));
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn search_is_exact_after_a_snapshot_and_a_restart() {
    let redis = Stock::start(Flavor::Redis8, &[]);
    fill(redis.port, 0..300);
    engine::on_each(|engine| {
        let (mut cluster, port) = node(engine);
        fill(port, 0..200);
        assert_eq!(Client::connect(port).ask("SAVE"), "+OK");
        fill(port, 200..300);
        cluster.kill(0);
        cluster.launch_all();
        let (clients, random) =
            (&mut [port, redis.port].map(Client::connect), &mut StdRng::seed_from_u64(u64::MAX));
        for key in ["plain", "reduced"] {
            for options in ["COUNT 1", "COUNT 25", "FILTER .n%7==1", "EPSILON 0.38 COUNT 300"] {
                assert_agree(
                    clients,
                    &format!("VSIM {key} {} WITHSCORES TRUTH {options}", values(random)),
                    None,
                    1e-5,
                );
            }
        }
        let picked: std::collections::HashSet<String> =
            ask(&mut connect(port), "VRANDMEMBER plain 50").unwrap();
        assert_eq!(picked.len(), 50);
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn sets_move_in_from_redis_by_dump_and_by_replication() {
    let (redis, (_cluster, port)) = (Stock::start(Flavor::Redis8, &[]), node(Engine::Embedded));
    fill(redis.port, 0..40);
    let mut client = Client::connect(port);
    for (key, ..) in SETS {
        let payload: Vec<u8> = ask(&mut connect(redis.port), &format!("DUMP {key}")).unwrap();
        assert_eq!(
            client.call(&[b"RESTORE", key.as_bytes(), b"0", &payload]),
            Frame::Status("OK".to_owned())
        );
    }
    assert_same_sets(port, redis.port);
    client.check(&[("FLUSHALL", "+OK"), (&format!("REPLICAOF 127.0.0.1 {}", redis.port), "+OK")]);
    wait_for("the snapshot", || client.ask("VCARD plain") == ":40");
    fill(redis.port, 30..50);
    redis.client().check(&[("VSETATTR int8 e3 {}", ":1"), ("VREM plain e1", ":1"), ("SET done 1", "+OK")]);
    wait_for("the changes", || client.ask("EXISTS done") == ":1");
    assert_same_sets(port, redis.port);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_redis_replica_gets_sets_that_its_graph_search_can_use() {
    let (redis, (_cluster, port)) = (Stock::start(Flavor::Redis8, &[]), node(Engine::Embedded));
    fill(port, 0..400);
    let (mut client, mut replica) = (Client::connect(port), redis.client());
    replica.check(&[(&format!("REPLICAOF 127.0.0.1 {port}"), "+OK")]);
    wait_for("the snapshot", || replica.ask("VCARD plain") == ":400");
    fill(port, 390..410);
    client.call(&[b"VSETATTR", b"int8", b"e1", b""]);
    client.check(&[("VREM plain e2", ":1"), ("COPY plain copy", ":1"), ("SET done 1", "+OK")]);
    wait_for("the changes", || replica.ask("EXISTS done") == ":1");
    assert_same_sets(port, redis.port);
    assert_eq!(replica.ask("VCARD copy"), ":409");
    client.await_info("stats", "sync_full:1");
    let mut found = 0;
    for number in 10..30 {
        let search =
            |port| ask::<Vec<String>>(&mut connect(port), &format!("VSIM plain ELE e{number}")).unwrap();
        let (exact, approximate) = (search(port), search(redis.port));
        found += exact.iter().filter(|name| approximate.contains(name)).count();
    }
    assert!(found >= 190, "Redis finds {found} of 200 nearest neighbors");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_server_without_vector_sets_is_refused_by_name() {
    let (valkey, (cluster, port)) = (Stock::start(Flavor::Valkey9, &[]), node(Engine::Embedded));
    valkey.client().check(&[(&format!("REPLICAOF 127.0.0.1 {port}"), "+OK")]);
    valkey.client().await_info("replication", "master_link_status:up");
    let mut client = Client::connect(port);
    client.check(&[("VADD films VALUES 2 3 4 a NOQUANT", ":1")]);
    cluster.wait_for_log(0, "is a vector set, which valkey-9 cannot store");

    let refused = raft_proxy(&cluster, &format!("export out.rdb --for redis-7.4 --from 127.0.0.1:{port}"));
    assert!(stderr(&refused).contains(r#"key "films" of database 0 is a vector set"#), "{refused:?}");
    assert!(!refused.status.success() && !cluster.dir().join("out.rdb").exists());
    for step in ["export out.rdb --from", "import out.rdb --to"] {
        let output = raft_proxy(&cluster, &format!("{step} 127.0.0.1:{port}"));
        assert!(output.status.success(), "{output:?}");
        assert_eq!(ask::<Vec<f32>>(&mut connect(port), "VEMB films a").unwrap(), [3.0, 4.0]);
        client.check(&[("FLUSHALL", "+OK")]);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_without_vector_sets_costs_no_snapshots_until_they_are_gone() {
    let cluster = Cluster::start(&[Engine::StandIn, Engine::Embedded]);
    let [mut client, mut other] = [0, 1].map(|node| cluster.client(node));
    let fill: String = (0..5000).map(|number| format!(" k{number} v")).collect();
    client.check(&[
        (&format!("MSET{fill}"), "+OK"),
        ("VADD films VALUES 1 1 a", ":1"),
        ("COPY films books", ":1"),
    ]);
    let valkey =
        Stock::start(Flavor::Valkey9, &["--replicaof", "127.0.0.1", &cluster.nodes[0].port.to_string()]);
    let refusals = || valkey.log().matches("NOMASTERLINK database 0 has a vector set").count();
    for key in ["films", "books"] {
        let before = refusals();
        wait_for("two more attempts", || refusals() >= before + 2);
        assert!(client.ask("INFO stats").contains("sync_full:1\\r"));
        let conditions = other.ask("RAFT.STATUS CONDITIONS");
        assert!(
            conditions.contains("which valkey-9 cannot store") && !conditions.contains(key),
            "{conditions}"
        );
        client.check(&[(&format!("DEL {key}"), ":1")]);
    }
    valkey.client().await_info("replication", "master_link_status:up");
    assert!(!other.ask("RAFT.STATUS CONDITIONS").contains("replica-refused"));
}
