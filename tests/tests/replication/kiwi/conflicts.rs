//! Flushes that Kiwi rejects.

use redis::{Connection, Value};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::http;

/// For each type: a command that creates the key `@`, a read, and the writes that are flushed as changes.
const TYPES: [(&str, &str, &[&str]); 5] = [
    ("SETRANGE @ 100000 a", "GETRANGE @ 99999 100000", &["SETRANGE @ 300000 b"]),
    ("HSET @ a 1 b 2", "HMGET @ a b c", &["HSET @ c 3", "HDEL @ a"]),
    ("SADD @ a b", "SMISMEMBER @ a b c", &["SADD @ c", "SREM @ a"]),
    ("ZADD @ 1 a 2 b", "ZRANGE @ 0 -1", &["ZADD @ 3 c", "ZREM @ a"]),
    ("RPUSH @ a b c", "LRANGE @ 0 -1", &["RPUSH @ d", "LPUSH @ d", "LTRIM @ 1 -1", "LSET @ 2 d"]),
];

/// A key's creation, its change on Kiwi, a write, and a read.
fn cases() -> Vec<[String; 4]> {
    let mut cases = Vec::new();
    let mut add = |case: [&str; 4]| {
        let key = format!("key:{}", cases.len());
        cases.push(case.map(|line| line.replace('@', &key)));
    };
    for (create, read, writes) in TYPES {
        for (other, ..) in TYPES.iter().filter(|other| other.0 != create) {
            writes.iter().for_each(|write| add([create, &format!("DEL @;{other}"), write, read]));
        }
    }
    for change in ["DEL @", "RPOP @"] {
        add(["RPUSH @ a b c", change, "LSET @ 2 d", "LRANGE @ 0 -1"]);
    }
    cases
}

fn run_step(connection: &mut Connection, cases: &[[String; 4]], step: usize) {
    cases.iter().flat_map(|case| case[step].split(';')).for_each(|line| ask(connection, line).unwrap());
}

#[test]
#[ignore = "make test-all: slow"]
fn a_key_of_any_type_that_was_replaced_by_any_other_is_rewritten() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::prepare(&[engine, Engine::Embedded], &ALL_ON_KIWI);
        cluster.nodes[0].set("storage.settle_time", "1h");
        cluster.launch_all();
        cluster.wait_for_newest_version();
        let (cases, mut client, mut kiwi) = (cases(), cluster.connect(1), cluster.kiwi(0).connect());
        run_step(&mut client, &cases, 0);
        cluster.settle();
        run_step(&mut kiwi, &cases, 1);
        run_step(&mut client, &cases, 2);
        cluster.settle();
        for case @ [.., read] in &cases {
            assert_eq!(ask(&mut kiwi, read), Ok(ask::<Value>(&mut client, read).unwrap()), "{case:?}");
        }
        assert!(!cluster.log(0).contains("the storage is rebuilt"), "{}", cluster.log(0));
        cluster.assert_equal_digests();
    });
}

#[test]
fn a_replaced_key_whose_values_no_peer_has_is_rebuilt_from_the_log() {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine], &ALL_ON_KIWI);
        let (mut client, mut kiwi) = (cluster.connect(0), cluster.kiwi(0).connect());
        let () = ask(&mut client, "RPUSH list 2").unwrap();
        cluster.settle();
        let () = ask(&mut kiwi, "SET list wrong").unwrap();
        let () = ask(&mut client, "LPUSH list 1").unwrap();
        wait_for("the list", || ask(&mut kiwi, "LRANGE list 0 -1") == Ok((1, 2)));
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn flushes_that_keep_failing_fail_readiness_and_raise_an_alarm() {
    let mut cluster = Cluster::prepare(&[Engine::StandIn], &ALL_ON_KIWI).with_http();
    cluster.kiwi_mut(0).options = ["--unreadable-key", "set"].map(str::to_owned).to_vec();
    cluster.launch_all();
    let is_alarmed = |cluster: &Cluster| {
        cluster.status(0).unwrap().alarms.iter().any(|alarm| alarm.name == "storage-down")
    };
    cluster.run(0, "SADD set member");
    wait_for("the state", || cluster.backend(0, "state") == "failing");
    wait_for("the alarm and the reason", || {
        let ready = http::get(cluster.http(0), "/readyz");
        assert_eq!(ready.status, 503);
        is_alarmed(&cluster) && cluster.backend(0, "detail").contains("flushes have failed")
    });

    cluster.kiwi_mut(0).kill();
    cluster.kiwi_mut(0).options.clear();
    cluster.kiwi_mut(0).launch();
    wait_for("the recovery", || http::get(cluster.http(0), "/readyz").status == 200 && !is_alarmed(&cluster));
    assert_eq!(ask(&mut cluster.kiwi(0).connect(), "SCARD set"), Ok(1));
}
