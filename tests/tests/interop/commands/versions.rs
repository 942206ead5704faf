//! The newer commands and options, in entries before cluster version 5 and in a current cluster.

use adapter::Reply;
use adapter::batch::{Batch, CommandBuffer};
use adapter::command::run_batch;
use adapter::command::scripting::{SCRIPT, ScriptContext};
use adapter::memory::MemoryKeyspace;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::raw::Client;

use super::{send, words};

const SETUP: &[&str] = &["SET k v", "HSET h f v", "GEOADD z 1 1 m", "XADD s 1 f v", "XGROUP CREATE s g 0"];

const SYNTAX: &str = "ERR syntax error";
const BAD_ID: &str = "ERR Invalid stream ID specified as stream command argument";

/// Writes with a newer option, and the error that cluster version 4 has for them.
const WRITES: &[(&str, &str)] = &[
    ("SET k w IFEQ v", SYNTAX),
    ("BITOP ONE d k k", SYNTAX),
    ("ZUNIONSTORE u 1 z AGGREGATE COUNT", SYNTAX),
    ("GEOSEARCHSTORE u z BYPOLYGON 3 0 0 5 0 0 5", SYNTAX),
    ("HSETEX h XX FIELDS 1 f w", "ERR unknown argument: XX"),
    ("HEXPIRE h 9000 FIELDS 1 f NX", "ERR The `numfields` parameter must match the number of arguments"),
    (
        "HEXPIRE h 9000 NX NX FIELDS 1 f",
        "ERR Mandatory argument FIELDS is missing or not at the right position",
    ),
    ("XADD s IDMP p i * f v", BAD_ID),
    ("XADD s ACKED * f v", BAD_ID),
    ("XTRIM s MAXLEN 2 DELREF", SYNTAX),
    ("XREADGROUP GROUP g c CLAIM 5 STREAMS s >", SYNTAX),
];

/// The same for reads, whose replies a script can store.
const READS: &[(&str, &str)] = &[
    ("BITCOUNT k 0", SYNTAX),
    ("ZSCAN z 0 NOSCORES", SYNTAX),
    ("ZINTER 1 z AGGREGATE COUNT", SYNTAX),
    ("XREAD STREAMS s +", BAD_ID),
];

const COMMANDS: &[&str] = &[
    "DELEX k IFEQ x",
    "DELIFEQ k x",
    "INCREX n",
    "MSETEX 1 a b",
    "XACKDEL s g IDS 1 9",
    "XCFGSET s IDMP-MAXSIZE 5",
    "XDELEX s IDS 1 9",
    "XNACK s g FAIL IDS 1 9",
];

const LIBRARY: &[u8] =
    b"#!lua name=valkey\nserver.register_function('f', function() return server.call('GET', 'k') end)";

/// The reply to a command in an entry of a cluster version.
fn apply(version: u16, args: &[&[u8]]) -> Reply {
    let mut commands = CommandBuffer::default();
    for line in SETUP {
        commands.push_in(Some(0), &line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    commands.push_in(Some(0), args);
    let batch = Batch::new(1000, 0, [&commands]).at_version(version);
    run_batch(&mut MemoryKeyspace::new(1000), &batch, || true).unwrap().pop().unwrap()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_old_entry_with_a_newer_option_replays_to_its_old_error() {
    for (line, error) in WRITES.iter().chain(READS) {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        assert_eq!(apply(4, &args), Reply::error(error), "{line}");
        assert!(!apply(5, &args).is_error(), "{line}");
    }
    let bad_range: [&[u8]; 4] = [b"BITCOUNT", b"none", b"x", b"y"];
    assert_eq!((apply(4, &bad_range), apply(5, &bad_range).is_error()), (Reply::Integer(0), true));
    let load: [&[u8]; 3] = [b"FUNCTION", b"LOAD", LIBRARY];
    assert_eq!((apply(4, &load).is_error(), apply(5, &load)), (true, Reply::bulk(b"valkey")));
}

/// The reply to a script in an entry of cluster version 4. `line` has its arguments.
fn apply_old_script(script: &str, line: &str) -> Reply {
    let context = ScriptContext { version: 4, ..ScriptContext::default() }.encode();
    let mut args: Vec<&[u8]> = vec![SCRIPT.as_bytes(), &context, b"EVAL", script.as_bytes(), b"0"];
    args.extend(line.split_whitespace().map(str::as_bytes));
    apply(4, &args)
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_old_script_replays_without_the_newer_commands_and_options() {
    let call = |line| apply_old_script("return redis.pcall(unpack(ARGV)).err", line);
    for (line, error) in WRITES.iter().chain(READS) {
        assert_eq!(call(line), Reply::bulk(error.as_bytes()), "{line}");
    }
    let others = ["DIGEST k", "XREAD BLOCK 5 STREAMS s 0", "WAITAOF 0 0 0", "JSON.SET d $ 1"];
    for line in COMMANDS.iter().chain(&others) {
        assert!(matches!(call(line), Reply::Bulk(error) if error.starts_with(b"ERR")), "{line}");
    }
    assert_eq!(apply_old_script("return redis.REDIS_VERSION", ""), Reply::bulk(b"7.2.0"));
    let reply = apply_old_script("return server.call('SET', 'k', 'x')", "");
    assert!(matches!(reply, Reply::Error(error) if error.contains("nonexistent global variable")));
}

/// Calls a command in a script that stores what it saw, so that nodes which disagree get different digests.
fn in_script(client: &mut Client, line: &str) -> String {
    let script = "local reply = redis.pcall(unpack(ARGV))
        local seen = type(reply) == 'table' and reply.err or 'ok'
        redis.call('RPUSH', 'seen', seen)
        return seen";
    send(client, &[vec![b"EVAL".to_vec(), script.into(), b"0".to_vec()], words(line)].concat()).text()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn all_storages_agree_on_the_newer_commands_and_options() {
    let cluster = Cluster::start(&[Engine::Embedded, Engine::StandIn, Engine::Embedded]);
    let mut client = cluster.client(1);
    for line in SETUP {
        assert!(!client.ask(line).starts_with('-'), "{line}");
    }
    for line in WRITES.iter().map(|(line, _)| line).chain(COMMANDS) {
        assert!(!client.ask(line).starts_with('-'), "{line}");
        assert_eq!(in_script(&mut client, line), "ok", "{line}");
    }
    client.call(&[b"FUNCTION", b"LOAD", LIBRARY]);
    let version = "EVAL redis.call('SET','version',redis.REDIS_VERSION)return(redis.REDIS_VERSION) 0";
    client.check(&[(version, r#""7.4.0""#), ("FCALL f 0", r#""w""#)]);
    cluster.assert_equal_when_settled();
}
