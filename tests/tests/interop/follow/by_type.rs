//! `raft-proxy migrate` from a source without `PSYNC` and `DUMP`.

use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;
use tests::ask::{ask, connect, wait_for};
use tests::engine::Engine;
use tests::process::Process;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};
use tests::{contents, ports};

use super::migrate::{TIMEOUT, migrate};
use super::{Migrate, assert_has, data};

const FINAL: [&str; 4] = ["--replace", "--yes", "--writers-stopped", "--skip-unsupported"];

/// A Kvrocks with the password `admin`.
struct Kvrocks {
    port: u16,
    _process: Process,
    _dir: TempDir,
}

impl Kvrocks {
    fn start(options: &str) -> Self {
        let (dir, port) = (tempfile::tempdir().unwrap(), ports::free());
        // It saves namespaces in this file.
        let file = dir.path().join("kvrocks.conf");
        let config = format!(
            "bind 127.0.0.1\nport {port}\ndir {}\nrequirepass admin\n{options}\n",
            dir.path().display()
        );
        std::fs::write(&file, config).unwrap();
        let mut command =
            Command::new(std::env::home_dir().unwrap().join(".cache/kiwi-raft/kvrocks/bin/kvrocks"));
        let process = Process::start(command.arg("-c").arg(file), &dir.path().join("output"))
            .expect("`make servers` has run");
        wait_for("Kvrocks", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
        Self { port, _process: process, _dir: dir }
    }

    fn client(&self) -> Client {
        let mut client = Client::connect(self.port);
        client.check(&[("AUTH admin", "+OK")]);
        client
    }

    fn migrate(&self, password: &str, to: &Solo, flags: &[&str], code: i32) -> String {
        let flags =
            [&["--source-password", password, "--replace", "--yes", "--writers-stopped"], flags].concat();
        Migrate::start(self.port, &[to.port], &flags).finish(code, TIMEOUT)
    }
}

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
    source.check(&[("XGROUP CREATE once g 0 MKSTREAM", "+OK"), ("XCFGSET once IDMP-DURATION 86400", "+OK")]);
    assert!(source.ask("XADD once IDMP producer message * f v").starts_with('"'));
    source.check(&[("XADD released 1 f v", r#""1-0""#), ("XADD released 2 f v", r#""2-0""#)]);
    source.check(&[("XGROUP CREATE released g 0", "+OK"), ("XNACK released g FAIL IDS 2 2 1 FORCE", ":2")]);
    // Only the source's version gives the function a valid name.
    let library = b"#!lua name=picky\nredis.register_function(redis.REDIS_VERSION_NUM >= 0x80800 and 'picky' or '', function() end)";
    source.call_ok(&[b"FUNCTION", b"LOAD", library]);
    let refused = migrate(&stock, &solo, &["--replace", "--check"], 1);
    assert_has(&refused, &["FAILED   functions: library \"picky\" does not load here"]);
    source.check(&[("FUNCTION DELETE picky", "+OK")]);
    assert_has(&refused, &["key \"released\" of database 0 has entries that XNACK has released"]);
    assert_has(&refused, &["the commands of each type", "FAILED   keys: key \"vectors\"", "ok       mode"]);
    assert_has(&refused, &["key \"once\" of database 0 has idempotent producers"]);
    assert_has(&migrate(&stock, &solo, &FINAL, 0), &["Skipped: key \"vectors\"", "none differs"]);
    assert_eq!(expected.differences(&contents::of(solo.port)), "");

    source.check(&[("ACL SETUSER default -pexpiretime", "+OK")]);
    assert_has(&migrate(&stock, &solo, &FINAL, 0), &["none differs"]);
    assert!((8000..=9005).contains(&ask::<i64>(&mut connect(solo.port), "TTL timed").unwrap()));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_kvrocks_is_copied_by_type() {
    tests::engine::on_each(copy_kvrocks);
}

fn copy_kvrocks(engine: Engine) {
    let (mut solo, kvrocks) = (Solo::prepare_on(engine, &[]), Kvrocks::start(""));
    solo.launch();
    solo.wait();
    let (mut source, mut node) = (kvrocks.client(), solo.client());
    add_edge_cases(&mut source);
    source.check(&[(r#"JSON.SET json $ {"a":[1,2.5,"x"]}"#, "+OK"), ("PFADD sketch a", ":1")]);
    // Acknowledging an entry twice leaves a count of 2^64 - 1 pending entries.
    let twice =
        "XADD acked 1 f v;XGROUP CREATE acked g 0;XREADGROUP GROUP g c STREAMS acked >;XACK acked g 1-0 1-0";
    data::run(&mut source, &twice.split(';').map(str::to_owned).collect::<Vec<_>>());
    let run = |flags: &[&str], code| kvrocks.migrate("admin", &solo, flags, code);
    assert_has(&run(&["--check"], 1), &["is Kvrocks 2", "has the type hyperloglog"]);
    assert_has(
        &run(&["--skip-unsupported"], 0),
        &["Skipped: key \"sketch\"", "Copied 526 keys", "none differs"],
    );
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

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_kvrocks_whose_cursors_are_names_is_copied_whole() {
    let (solo, kvrocks) = (Solo::start(&[]), Kvrocks::start("redis-cursor-compatible no"));
    let (mut source, mut node) = (kvrocks.client(), solo.client());
    // In pages of 256, these end at `0`, at a name with an underscore, and at one that is not UTF-8.
    let names = |first: u8| (0..255).map(move |second| vec![first, second]);
    let names: Vec<Vec<u8>> = [(b'!', &b"0"[..]), (b'A', b"_z"), (b'a', b"\xfe\xff"), (0xff, b"\xff\xff")]
        .into_iter()
        .flat_map(|(first, last)| names(first).chain([last.to_vec()]))
        .collect();
    // A command, and the arguments before and after each name.
    for (start, before, after) in
        [("MSET", "", "v"), ("SADD set", "", ""), ("HSET hash", "", "v"), ("ZADD zset", "1", "")]
    {
        let each = names.iter().flat_map(|name| [before.as_bytes(), name, after.as_bytes()]);
        source.call_ok(
            &start
                .split(' ')
                .map(str::as_bytes)
                .chain(each.filter(|arg| !arg.is_empty()))
                .collect::<Vec<_>>(),
        );
    }
    assert_has(&kvrocks.migrate("admin", &solo, &[], 0), &["none differs"]);
    node.check(&[
        ("DBSIZE", ":1027"),
        ("SCARD set", ":1024"),
        ("HLEN hash", ":1024"),
        ("ZCARD zset", ":1024"),
    ]);
    let members = node.call(&[b"ZRANGE", b"zset", b"0", b"-1"]);
    assert!(members.items().iter().map(|member| member.bytes().unwrap()).eq(&names));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn what_a_kvrocks_holds_arrives_unchanged_or_is_refused_by_name() {
    let (solo, kvrocks) = (Solo::start(&[]), Kvrocks::start(""));
    let (mut source, mut node) = (kvrocks.client(), solo.client());
    let lines = "SETBIT large 0 1;SETBIT large 32767 1;SETBIT large 136000001 1;BITFIELD counter INCRBY u16 0 1000 SET i64 8190 -2;\
        JSON.SET long $ [123456789012345678901];JSON.SET short $ [18446744073709551615];NAMESPACE ADD second token;\
        AUTH token;SET theirs 1;AUTH admin";
    data::run(&mut source, &lines.split(';').map(str::to_owned).collect::<Vec<_>>());
    for flags in [&["--check"][..], &[]] {
        let refused = kvrocks.migrate("admin", &solo, flags, 1);
        let keys = [
            "\"counter\" of database 0 is a bitmap",
            "\"long\" of database 0 has an integer of over 64 bits",
        ];
        assert_has(&refused, &[&keys[..], &["the namespace \"second\"", "nothing was changed"]].concat());
        assert!(!refused.contains("token"), "{refused}");
    }
    node.check(&[("KEYS *", r#"["ready"]"#)]);

    let output = kvrocks.migrate("admin", &solo, &["--bitfields", "count*", "--skip-unsupported"], 0);
    assert_has(&output, &["Skipped: the namespace \"second\"", "Skipped: key \"long\"", "none differs"]);
    node.check(&[
        ("DBSIZE", ":3"),
        ("BITFIELD_RO counter GET u16 0 GET i64 8190", "[:1000, :-2]"),
        ("JSON.GET short", r#""[18446744073709551615]""#),
        ("STRLEN large", ":17000001"),
        ("BITCOUNT large", ":3"),
        ("BITFIELD_RO large GET u1 0 GET u1 32767 GET u1 136000001", "[:1, :1, :1]"),
    ]);
    kvrocks.migrate("token", &solo, &[], 0);
    node.check(&[("KEYS *", r#"["theirs"]"#)]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_copy_that_fails_or_is_interrupted_is_never_served() {
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &[]));
    let (mut node, mut source) = (solo.client(), stock.client());
    source.call_ok(&[b"FUNCTION", b"LOAD", data::LIBRARY.as_bytes()]);
    // Only the comparison needs `SCARD`.
    source.check(&[("SADD set a", ":1"), ("ACL SETUSER default -psync -sync -dump -scard", "+OK")]);
    assert_has(&migrate(&stock, &solo, &FINAL, 1), &["Copied 1 keys", "refused SCARD"]);
    node.check(&[("KEYS *", r#"["ready"]"#), ("FUNCTION LIST", "[]")]);

    source.check(&[("ACL SETUSER default +scard", "+OK")]);
    let signal = |signal| kill(Pid::from_raw(stock.pid().cast_signed()), signal).unwrap();
    let mut running = Migrate::start(stock.port, &[solo.port], &["--replace"]);
    wait_for("the checks", || running.output().contains("Start copying?"));
    signal(Signal::SIGSTOP);
    running.answer("y\ny");
    wait_for("the copy", || node.ask("DBSIZE").starts_with("-LOADING"));
    drop(running);
    signal(Signal::SIGCONT);
    assert_has(&node.ask("GET ready"), &["-LOADING"]);
    assert_has(&migrate(&stock, &solo, &["--check"], 1), &["--replace deletes them"]);
    migrate(&stock, &solo, &FINAL, 0);
    contents::assert_equal(stock.port, solo.port);
}
