//! `raft-proxy migrate` from a source without `PSYNC` and `DUMP`.

use std::process::Command;

use tests::ask::{ask, connect, wait_for};
use tests::cluster::WAIT_TIMEOUT;
use tests::process::Process;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};
use tests::{contents, ports};

use super::migrate::migrate;
use super::{Migrate, assert_has, data};

const FINAL: [&str; 4] = ["--replace", "--yes", "--writers-stopped", "--skip-unsupported"];

/// Keys that take several pages, and empty ones.
fn add_edge_cases(source: &mut Client) {
    for add in [
        "RPUSH list #",
        "SADD set #",
        "ZADD zset #.1 #",
        "HSET hash # #",
        "XADD stream #-1 f #",
        "SET key# #",
    ] {
        data::run(source, &(0..512).map(|n| add.replace('#', &n.to_string())).collect::<Vec<_>>());
    }
    let lines = "SET empty ;SETRANGE long 262143 x;SET timed 1 EX 9000;XGROUP CREATE none g $ MKSTREAM;XADD drained 5-1 f v;\
        XDEL drained 5-1;XGROUP CREATE stream g 0;XREADGROUP GROUP g c COUNT 300 STREAMS stream >;XDEL stream 7-1;\
        XGROUP CREATECONSUMER stream g idle;SETBIT bitmap 2000000 1";
    data::run(source, &lines.split(';').map(str::to_owned).collect::<Vec<_>>());
    source.call(&[b"HSET", b"\xff\r\n", b"\xfe", b"\0"]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_redis_without_dump_is_copied_by_type() {
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &[]));
    let mut source = stock.client();
    data::fill(&stock, 100_000);
    add_edge_cases(&mut source);
    source.check(&[("XNACK stream g FAIL IDS 1 3-1", ":1")]);
    let expected = contents::of(stock.port);
    source.check(&[("VADD vectors VALUES 1 1 e", ":1"), ("ACL SETUSER default -psync -sync -dump", "+OK")]);
    let refused = migrate(&stock, &solo, &["--replace", "--check"], 1);
    assert_has(&refused, &["the commands of each type", "FAILED   keys: key \"vectors\"", "ok       mode"]);
    assert_has(&migrate(&stock, &solo, &FINAL, 0), &["Skipped: key \"vectors\"", "none differs"]);
    assert_eq!(expected.differences(&contents::of(solo.port)), "");

    source.check(&[("ACL SETUSER default -pexpiretime", "+OK")]);
    assert_has(&migrate(&stock, &solo, &FINAL, 0), &["none differs"]);
    assert!((8000..=9005).contains(&ask::<i64>(&mut connect(solo.port), "TTL timed").unwrap()));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_kvrocks_is_copied_by_type() {
    let (solo, dir, port) = (Solo::start(&[]), tempfile::tempdir().unwrap(), ports::free());
    let mut command =
        Command::new(std::env::home_dir().unwrap().join(".cache/kiwi-raft/kvrocks/bin/kvrocks"));
    command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--dir"]).arg(dir.path());
    let _kvrocks = Process::start(&mut command, &dir.path().join("output")).expect("`make servers` has run");
    wait_for("Kvrocks", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
    let (mut source, mut node) = (Client::connect(port), solo.client());
    add_edge_cases(&mut source);
    source.check(&[(r#"JSON.SET json $ {"a":[1,2.5,"x"]}"#, "+OK"), ("PFADD sketch a", ":1")]);
    // Acknowledging an entry twice leaves a count of 2^64 - 1 pending entries.
    let twice =
        "XADD acked 1 f v;XGROUP CREATE acked g 0;XREADGROUP GROUP g c STREAMS acked >;XACK acked g 1-0 1-0";
    data::run(&mut source, &twice.split(';').map(str::to_owned).collect::<Vec<_>>());
    let run = |flags: &[&str], code| Migrate::start(port, &[solo.port], flags).finish(code, WAIT_TIMEOUT);
    assert_has(&run(&["--replace", "--check"], 1), &["is Kvrocks 2", "has the type hyperloglog"]);
    assert_has(&run(&FINAL, 0), &["Skipped: key \"sketch\"", "Copied 526 keys", "none differs"]);
    let reads = "LRANGE list 0 -1;SCARD set;ZRANGE zset 0 -1;HLEN hash;HGET hash 511;XRANGE stream - +;GET key511;GET empty;\
        GET long;PEXPIRETIME timed;TYPE none;XPENDING stream g;BITPOS bitmap 1;JSON.GET json";
    for read in reads.split(';') {
        assert_eq!(node.ask(read), source.ask(read), "{read}");
    }
    assert_eq!(node.call(&[b"HGET", b"\xff\r\n", b"\xfe"]).bytes(), Some(&b"\0"[..]));
    node.check(&[
        ("XPENDING acked g - + 9", "[]"),
        ("XLEN acked", ":1"),
        ("DBSIZE", ":526"),
        ("SELECT 1", "+OK"),
        ("DBSIZE", ":0"),
    ]);
}
