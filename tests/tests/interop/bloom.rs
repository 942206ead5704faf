//! Bloom filters on running nodes. The unit tests compare their bits with those of Redis and Valkey.

use std::process::Command;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tests::ask::{ask, connect, wait_for};
use tests::cluster::{Cluster, binary};
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

fn start(engines: &[Engine]) -> (Cluster, u16) {
    let cluster = Cluster::start(engines);
    let port = cluster.nodes[0].port;
    (cluster, port)
}

/// How many items get a positive reply.
fn count(port: u16, command: &str, key: &str, items: &[u64]) -> usize {
    let connection = &mut connect(port);
    items
        .chunks(1000)
        .flat_map(|items| redis::cmd(command).arg(key).arg(items).query::<Vec<usize>>(connection).unwrap())
        .sum()
}

fn dump(port: u16, key: &str) -> Vec<u8> {
    ask(&mut connect(port), &format!("DUMP {key}")).unwrap()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_error_rate_holds_and_no_item_is_lost_across_scaling_and_a_restart() {
    let items: Vec<u64> = StdRng::seed_from_u64(1).random_iter().take(35_000).collect();
    let (added, others) = items.split_at(15_000);
    engine::on_each(|engine| {
        let (mut cluster, port) = start(&[engine, Engine::Embedded, Engine::Redb]);
        Client::connect(port).check(&[("BF.RESERVE seen 0.01 1000", "+OK")]);
        count(port, "BF.MADD", "seen", &added[..5000]);
        Client::connect(port).check(&[("SAVE", "+OK")]);
        count(port, "BF.MADD", "seen", &added[5000..]);
        cluster.crash_and_restart(0);
        cluster.leader();
        cluster.settle();
        Client::connect(port).check(&[("BF.INFO seen FILTERS", "[:4]"), ("COPY seen copy", ":1")]);
        assert_eq!(count(port, "BF.MEXISTS", "copy", added), added.len());
        // Four full sub-filters have an error rate of 0.94%. The bounds are three standard deviations.
        let wrong = count(port, "BF.MEXISTS", "seen", others);
        assert!((146..=229).contains(&wrong), "{wrong} false positives of {}", others.len());
        cluster.assert_equal_when_settled();
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn filters_work_in_transactions_and_scripts_with_acls_and_notifications() {
    engine::on_each(|engine| {
        let (_cluster, port) = start(&[engine]);
        let [mut client, mut subscriber] = [port; 2].map(Client::connect);
        client.check(&[("CONFIG SET notify-keyspace-events Kg", "+OK")]);
        subscriber.ask("SUBSCRIBE __keyspace@0__:f");
        for line in ["MODULE LIST", "HELLO 2", "INFO modules"] {
            assert!(
                ["ReJSON", "bf", "vectorset"].iter().all(|name| client.ask(line).contains(name)),
                "{line}"
            );
        }
        client.check(&[
            ("MULTI", "+OK"),
            ("BF.RESERVE f 0.01 9", "+QUEUED"),
            ("BF.MADD f a a", "+QUEUED"),
            ("EXEC", "[+OK, [:1, :0]]"),
            ("EVAL return{redis.call('BF.ADD','f','a'),redis.call('BF.ADD','f','b')} 0", "[:0, :1]"),
            ("EXPIRE f 900", ":1"),
            ("ACL SETUSER reader on nopass ~* +@bloom -@write", "+OK"),
            ("AUTH reader any", "+OK"),
            ("BF.EXISTS f b", ":1"),
        ]);
        assert!(client.ask("BF.ADD f c").starts_with("-NOPERM"));
        for event in ["bloom.reserve", "bloom.add", "bloom.add", "expire"] {
            assert_eq!(subscriber.receive().items()[2].bytes(), Some(event.as_bytes()));
        }
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn filters_are_exported_only_for_their_own_server_and_are_imported_again() {
    engine::on_each(|engine| {
        let (cluster, port) = start(&[engine]);
        let run = |args: &str| {
            let output = Command::new(binary())
                .args(args.split(' '))
                .arg(format!("127.0.0.1:{port}"))
                .current_dir(cluster.dir())
                .output()
                .unwrap();
            (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
        };
        for (option, own, other) in
            [("EXPANSION 2", "redis-8", "valkey-9"), ("TIGHTENING 0.5", "valkey-9", "redis-8")]
        {
            let mut client = Client::connect(port);
            let filters =
                [("empty", 9, 0), ("grown", 9, 500), ("sparse", 3_000_000, 2), ("dense", 1_000_000, 2000)];
            for (key, capacity, items) in filters {
                client.check(&[
                    (&format!("BF.INSERT {key} CAPACITY {capacity} {option}"), "[]"),
                    (&format!("EXPIRE {key} 900"), ":1"),
                ]);
                count(port, "BF.MADD", key, &(0..items).collect::<Vec<_>>());
            }
            let before = filters.map(|(key, ..)| dump(port, key));
            assert!(
                run(&format!("export refused.rdb --for {other} --from"))
                    .unwrap()
                    .contains("of database 0 is a Bloom filter of")
            );
            assert_eq!(run(&format!("export {own}.rdb --for {own} --from")), None);
            client.check(&[("FLUSHALL", "+OK")]);
            assert_eq!(run(&format!("import {own}.rdb --to")), None);
            assert!(filters.map(|(key, ..)| dump(port, key)) == before);
            client.check(&[("PERSIST grown", ":1"), ("FLUSHALL", "+OK")]);
        }
    });
}

/// A raft-proxy is the replica with the module.
#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_gets_every_change_and_one_without_the_module_gets_all_others() {
    let ((_cluster, port), follower) = (start(&[Engine::Embedded]), Solo::start(&[]));
    let plain = Stock::start(Flavor::Redis7, &["--replicaof", "127.0.0.1", &port.to_string()]);
    plain.client().await_info("replication", "master_link_status:up");
    let mut client = Client::connect(port);
    client.check(&[("BF.INSERT old TIGHTENING 0.5 ITEMS a", "[:1]")]);
    follower.client().check(&[(&format!("REPLICAOF 127.0.0.1 {port}"), "+OK")]);
    follower.client().await_info("replication", "master_link_status:up");
    count(port, "BF.MADD", "old", &(0..3000).collect::<Vec<_>>());
    // A replica gets 1,024 items per command.
    client.check(&[("BF.INSERT exact ERROR 1e-12 CAPACITY 4000 TIGHTENING 0.5 ITEMS a", "[:1]")]);
    for len in 1023..=1025 {
        let items: Vec<String> = (0..len).map(|item| format!("{len}:{item}")).collect();
        assert_eq!(redis::cmd("BF.MADD").arg("exact").arg(items).query(&mut connect(port)), Ok(vec![1; len]));
    }
    for line in [
        "MULTI",
        "BF.INSERT new TIGHTENING 0.5 ITEMS a",
        "BF.ADD new b",
        "COPY old copy",
        "SET done 1",
        "EXEC",
    ] {
        assert!(!client.ask(line).contains('-'), "{line}");
    }
    wait_for("the changes", || {
        [plain.client().ask("EXISTS done"), follower.client().ask("EXISTS done")] == [":1"; 2]
    });
    assert!(["old", "exact", "new", "copy"].iter().all(|key| dump(port, key) == dump(follower.port, key)));
    client.await_info("stats", "sync_full:2");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn another_cluster_follows_the_types_of_both_redis_and_valkey() {
    let writes = [
        ("BF.ADD", "a"),
        ("BF.INSERT", "TIGHTENING 0.5 ITEMS a"),
        ("VADD", "VALUES 2 1 0 a NOQUANT"),
        ("HSETEX", "PXAT 9000000000000 FIELDS 1 f v"),
        ("JSON.SET", "$ [1]"),
    ];
    engine::on_each(|engine| {
        let ((_source, from), mut other) = (start(&[engine]), Cluster::prepare_beside_others(&[engine], &[]));
        other.form();
        let to = other.nodes[0].port;
        let [mut source, mut target] = [from, to].map(Client::connect);
        for phase in ["snapshot", "stream"] {
            for (command, rest) in writes {
                assert!(!source.ask(&format!("{command} {phase}:{command} {rest}")).starts_with('-'));
            }
            source.check(&[(&format!("SET {phase} 1"), "+OK")]);
            if phase == "snapshot" {
                target.check(&[(&format!("REPLICAOF 127.0.0.1 {from}"), "+OK")]);
            }
            wait_for(phase, || target.ask(&format!("EXISTS {phase}")) == ":1");
            for key in writes.map(|(command, _)| format!("{phase}:{command}")) {
                assert_eq!(dump(to, &key), dump(from, &key), "{key}");
            }
        }
        source.await_info("stats", "sync_full:1");
    });
}
