//! `raft-proxy ctl detach` leaves a Kiwi that is usable on its own.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::Output;

use nix::sys::signal::Signal;
use tests::ask::{ask, wait_for, wait_for_some};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::process;

fn detach(port: u16) -> Output {
    detach_with(port, &["--export"])
}

fn detach_with(port: u16, flags: &[&str]) -> Output {
    tests::cli::run(&[&["ctl", "detach", "--json", "--addr", &format!("127.0.0.1:{port}")], flags].concat())
}

fn error_of(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn start(engine: Engine, lines: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(&[engine], &ALL_ON_KIWI);
    cluster.settle();
    let mut client = cluster.connect(0);
    for line in lines {
        ask::<redis::Value>(&mut client, line).unwrap();
    }
    cluster
}

#[test]
fn a_detached_kiwi_has_plain_names_and_expiry_times_and_the_rest_is_exported() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = start(
            engine,
            &[
                "SET string of-database-1 EX 5000",
                "SWAPDB 0 1",
                "SET string value EX 1000",
                "SETRANGE long 100000 end",
                "RPUSH list a b c",
                "EXPIRE list 2000",
                "SADD set a b",
                "ZADD zset 0.1 a 1700000000001 b",
                "ZADD infinite +inf a",
                "HSET hash a 1 b 2",
                "HEXPIRE hash 3000 FIELDS 1 a",
                "XADD stream 1-1 field value",
                "SCRIPT LOAD return(1)",
            ],
        );
        let port = cluster.nodes[0].port;
        for flags in [&[][..], &["--dry-run"]] {
            let refused =
                error_of(&detach_with(port, flags)).split_whitespace().collect::<Vec<_>>().join(" ");
            for key in [
                "'stream' (stream)",
                "'hash' (expiring fields)",
                "'infinite' (infinite scores)",
                "'string' (database 1)",
            ] {
                assert!(refused.contains(key), "{refused}");
            }
        }
        let checked = detach_with(port, &["--dry-run", "--export"]);
        assert!(
            checked.status.success() && !cluster.data_dir(0).join("detached.resp").exists(),
            "{checked:?}"
        );
        cluster.run(0, "SADD set c");
        let output = detach(port);
        assert!(output.status.success(), "{output:?}\n{}", cluster.log(0));
        let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!([&summary["keys"], &summary["expiring_keys"], &summary["exported_keys"]], [7, 2, 4]);
        assert_eq!(cluster.backend(0, "state"), "refused");

        let mut kiwi = cluster.kiwi(0).connect();
        let keys: BTreeSet<String> = ask(&mut kiwi, "KEYS *").unwrap();
        assert_eq!(
            keys,
            ["string", "long", "list", "set", "zset", "infinite", "hash"].map(str::to_owned).into()
        );
        assert_eq!(ask::<String>(&mut kiwi, "GET string").unwrap(), "value");
        assert!((900..=1000).contains(&ask::<i64>(&mut kiwi, "TTL string").unwrap()));
        assert!((1900..=2000).contains(&ask::<i64>(&mut kiwi, "TTL list").unwrap()));
        assert_eq!(ask::<i64>(&mut kiwi, "TTL set").unwrap(), -1);

        let other = Cluster::prepare_beside_others(&[Engine::Embedded], &[]).formed();
        let mut pipe = std::net::TcpStream::connect(("127.0.0.1", other.nodes[0].port)).unwrap();
        pipe.write_all(&std::fs::read(summary["export_path"].as_str().unwrap()).unwrap()).unwrap();
        pipe.write_all(b"SELECT 0\r\nSET loaded yes\r\n").unwrap();
        let mut client = other.connect(0);
        wait_for("the export is loaded", || ask(&mut client, "EXISTS loaded").unwrap());
        assert_eq!(ask::<u64>(&mut client, "XLEN stream").unwrap(), 1);
        assert_eq!(ask::<String>(&mut client, "ZSCORE infinite a").unwrap(), "inf");
        assert!((2900..=3000).contains(&ask::<Vec<i64>>(&mut client, "HTTL hash FIELDS 1 a").unwrap()[0]));
        let () = ask(&mut client, "SELECT 1").unwrap();
        assert_eq!(ask::<String>(&mut client, "GET string").unwrap(), "of-database-1");
        assert!((4900..=5000).contains(&ask::<i64>(&mut client, "TTL string").unwrap()));
        assert!(error_of(&detach(other.nodes[0].port)).contains("not a Kiwi"));

        // The node never claims that Kiwi again, not even an empty one.
        let () = ask(&mut kiwi, "FLUSHALL").unwrap();
        cluster.crash_and_restart(0);
        cluster.wait_for_storage(0, "it was detached");
        assert_eq!(ask::<Vec<String>>(&mut kiwi, "KEYS *").unwrap(), [""; 0]);
    });
}

#[test]
fn a_kiwi_whose_content_differs_is_not_detached() {
    engine::on_each_kiwi(|engine| {
        let cluster = start(engine, &["SADD set a b", "SET k v EX 1000"]);
        cluster.settle();
        let mut kiwi = cluster.kiwi(0).connect();
        let () = ask(&mut kiwi, "SREM set b").unwrap();
        let () = ask(&mut kiwi, "SADD set c").unwrap();
        for flags in [&[][..], &["--dry-run"]] {
            assert!(error_of(&detach_with(cluster.nodes[0].port, flags)).contains("content differs"));
        }
        cluster.run(0, "SET still open");
        assert_eq!(cluster.backend(0, "state"), "up");
        assert_eq!(ask::<i64>(&mut kiwi, "TTL k").unwrap(), -1);
    });
}

#[test]
fn short_strings_are_verified_together_and_long_ones_alone() {
    // Over loopback, 128 strings of 4 KiB fill a reply.
    let lines = ["MSET a 1 b 2", "SETRANGE short 4095 x", "SETRANGE long 4096 x", "HSET hash f v"];
    let cluster = start(Engine::StandIn, &lines);
    cluster.settle();
    let (port, mut kiwi) = (cluster.nodes[0].port, cluster.kiwi(0).connect());
    let costs = || ["strlen", "pttl", "type"].map(|command| cluster.kiwi(0).cost(command).unwrap());
    let [lengths, deadlines, types] = costs();
    assert!(detach_with(port, &["--dry-run"]).status.success());
    assert_eq!(costs(), [lengths + 1, deadlines, types]);
    for (damage, undo) in [("SET new 1", "DEL new"), ("HSET hash g v", "HDEL hash g")] {
        ask::<()>(&mut kiwi, damage).unwrap();
        assert!(error_of(&detach_with(port, &["--dry-run"])).contains("content differs"), "{damage}");
        ask::<()>(&mut kiwi, undo).unwrap();
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn large_sets_are_verified_member_by_member_without_listing_them() {
    engine::on_each_kiwi(|engine| {
        let cluster = start(engine, &[]);
        let (mut client, mut kiwi) = (cluster.connect(0), cluster.kiwi(0).connect());
        for (key, count) in [("listed", 10_000), ("set", 10_001)] {
            let members: Vec<u32> = (1..count).collect();
            redis::cmd("SADD").arg(key).arg(members).arg(b"\xff").exec(&mut client).unwrap();
        }
        let tied: Vec<_> = (0..10_000).map(|member| (0.1, member)).collect();
        redis::cmd("ZADD").arg("zset").arg(tied).arg(("inf", b"\xff")).exec(&mut client).unwrap();
        cluster.settle();
        let mut change = |lines: &str| lines.split(';').for_each(|line| ask(&mut kiwi, line).unwrap());
        for (damage, undo) in [
            ("SREM set 7;SADD set x", "SREM set x;SADD set 7"),
            ("SADD set x", "SREM set x"),
            ("ZADD zset 0.2 7", "ZADD zset 0.1 7"),
        ] {
            change(damage);
            assert!(error_of(&detach(cluster.nodes[0].port)).contains("content differs"), "{damage}");
            change(undo);
        }
        let output = detach(cluster.nodes[0].port);
        assert!(output.status.success(), "{output:?}");
        assert!(
            cluster.kiwi(0).cost("sscan:work").is_none_or(|members| members > 0 && members % 10_000 == 0)
        );
        assert!(cluster.kiwi(0).cost("zrangebyscore").is_none_or(|calls| calls == 0));
    });
}

#[test]
fn a_detached_kiwi_has_every_acknowledged_write_and_exact_scores() {
    engine::on_each_kiwi(|engine| {
        let cluster = start(engine, &["ZADD zset 0 tiny 0.3 near 5 other"]);
        cluster.settle();
        cluster.run(0, "ZADD zset 1e-20 tiny 0.30000000000000004 near");
        let (port, mut client, mut acknowledged) = (cluster.nodes[0].port, cluster.connect(0), 0_u64);
        let mut increment = || ask(&mut client, "INCR counter").map(|count| acknowledged = count);
        increment().unwrap();
        let detaching = std::thread::spawn(move || detach_with(port, &[]));
        let refused = wait_for_some("the cluster to close", || increment().err());
        assert_eq!(refused.code(), Some("READONLY"));
        let output = detaching.join().unwrap();
        assert!(output.status.success(), "{output:?}");
        let mut kiwi = cluster.kiwi(0).connect();
        assert_eq!(ask(&mut kiwi, "GET counter"), Ok(acknowledged));
        assert_eq!(ask(&mut kiwi, "ZMSCORE zset tiny near other"), Ok([1e-20, 0.1 + 0.2, 5.0]));
    });
}

#[test]
fn a_write_during_the_verification_fails_the_detach() {
    let mut cluster = start(Engine::StandIn, &["SET k v", "RAFT.CLUSTER READONLY ON"]);
    cluster.stop(0);
    cluster.launch_with_failpoint(0, "detach-verifying");
    cluster.leader();
    cluster.settle();
    let port = cluster.nodes[0].port;
    let detaching = std::thread::spawn(move || detach(port));
    wait_for("the node stops at its step", || process::hangs(cluster.pid(0)));
    cluster.kiwi(0).signal(Signal::SIGSTOP);
    wait_for("Kiwi stops", || process::hangs(cluster.kiwi(0).pid()));
    cluster.signal(0, Signal::SIGCONT);
    cluster.run(0, "RAFT.CLUSTER READONLY OFF");
    cluster.run(0, "SET late v");
    cluster.kiwi(0).signal(Signal::SIGCONT);
    assert!(error_of(&detaching.join().unwrap()).contains("stop all writers"));
    cluster.settle();
    assert_eq!(ask::<String>(&mut cluster.kiwi(0).connect(), "GET late").unwrap(), "v");
}

#[test]
fn after_a_crash_while_detaching_the_node_rebuilds_its_kiwi() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = start(engine, &["SET k v EX 1000"]);
        cluster.stop(0);
        cluster.launch_with_failpoint(0, "detach-expiring");
        cluster.leader();
        cluster.settle();
        let port = cluster.nodes[0].port;
        let detaching = std::thread::spawn(move || detach(port));
        wait_for("the node stops at its step", || process::hangs(cluster.pid(0)));
        cluster.kill(0);
        error_of(&detaching.join().unwrap());
        cluster.launch(0);
        cluster.wait_for_log(0, "the storage has been rebuilt");
        cluster.settle();
        let mut kiwi = cluster.kiwi(0).connect();
        assert_eq!(ask::<i64>(&mut kiwi, "TTL k").unwrap(), -1);
        assert!(detach(port).status.success());
        assert!(ask::<i64>(&mut kiwi, "TTL k").unwrap() > 0);
    });
}
