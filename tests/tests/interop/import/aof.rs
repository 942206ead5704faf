//! Append-only files. The reference is a new server that loads the same files.

use std::fs;
use std::path::PathBuf;

use rand::RngExt;
use tests::ask::wait_for;
use tests::contents;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::data::{LATER, fill};
use super::{empty, empty_node, import, run};

/// The name needs quotes in the manifest.
const OPTIONS: [&str; 8] = [
    "--appendonly",
    "yes",
    "--appendfsync",
    "no",
    "--aof-timestamp-enabled",
    "yes",
    "--appendfilename",
    "my data.aof",
];

/// Sets deadlines in a transaction, where the server's clock is frozen, and then keeps using the keys.
fn outlive_deadlines(client: &mut Client, flavor: Flavor, prefix: &str) {
    let mut lines = format!(
        "SET @persisted v PX 200; PERSIST @persisted;
         SET @extended v PX 200; PEXPIREAT @extended {LATER} GT;
         SET @counted 1 PX 200; INCR @counted;
         RPUSH @queue a b; PEXPIRE @queue 200; RPUSH @queue c; LMOVE @queue @taken LEFT RIGHT;
         SET @moved v PX 200; RENAME @moved @renamed; COPY @renamed @copied DB 2; COPY @renamed @kept; PERSIST @kept;
         SET @distant v PXAT 9999999999999; APPEND @distant w; SET @alone v PX 200"
    );
    if flavor != Flavor::Redis7 {
        lines += &format!(
            "; HSET @fields plain 1 persisted 2 counted 3 extended 4;
             HPEXPIRE @fields 200 FIELDS 3 persisted counted extended; HPERSIST @fields FIELDS 1 persisted;
             HINCRBY @fields counted 1; HPEXPIREAT @fields {LATER} FIELDS 1 extended;
             HSETEX @fields PX 200 FIELDS 2 px 5 set 6; HPERSIST @fields FIELDS 1 px"
        );
    }
    run(client, &format!("MULTI; {}; EXEC", lines.replace('@', prefix)));
}

fn rewrite(client: &mut Client) {
    run(client, "BGREWRITEAOF");
    client.await_info("persistence", "aof_rewrite_scheduled:0");
    client.await_info("persistence", "aof_rewrite_in_progress:0");
}

/// Writes a base file and an incremental one. Returns a server that has loaded a copy of them, and that copy.
fn history(flavor: Flavor, preamble: &str) -> (Stock, PathBuf) {
    let server = Stock::start(flavor, &[&OPTIONS[..], &["--aof-use-rdb-preamble", preamble]].concat());
    fill(&server, 600);
    let client = &mut server.client();
    // Otherwise the server logs the removal of what expires, which hides a key that wrongly survives.
    run(client, "DEBUG SET-ACTIVE-EXPIRE 0");
    outlive_deadlines(client, flavor, "base:");
    rewrite(client);
    outlive_deadlines(client, flavor, "tail:");
    let payload = client.call_ok(&[b"DUMP", b"timed-hash:100"]);
    client.call_ok(&[b"RESTORE", b"restored", b"86400000", payload.bytes().unwrap()]);
    client.call_ok(&[b"EVAL", b"redis.call('INCR', 'scripted') redis.call('SPOP', 'set:100')", b"0"]);
    run(
        client,
        "PERSIST timed; INCRBYFLOAT float 0.1; SORT intset:100 STORE sorted; XREADGROUP GROUP readers one STREAMS stream >;
         XADD stream MAXLEN ~ 120 * f v; MOVE int16 1; SELECT 7; SET flushed v; FLUSHDB; SET swapped v; SWAPDB 7 8;
         SELECT 9; SET sentinel v PX 200",
    );
    match flavor {
        Flavor::Redis7 => {}
        Flavor::Redis8 => {
            run(client, "XADD log IDMP p 1 * f v; XADD log IDMP p 1 * f v; MSETEX 2 a 1 b 2 EX 86400; INCR b")
        }
        Flavor::Valkey9 => run(client, "MSETEX 2 a 1 b 2 EX 86400; INCR b; SET c 1; DELIFEQ c 1"),
    }
    // Everything else with a short TTL has expired before it.
    wait_for("the deadlines to pass", || client.ask("EXISTS sentinel") == ":0");
    // The AOF is written before this is answered.
    run(client, "PING");
    let copy = tempfile::tempdir().unwrap();
    let directory = copy.path().join("appendonlydir");
    fs::create_dir(&directory).unwrap();
    for entry in fs::read_dir(server.dir().join("appendonlydir")).unwrap().map(Result::unwrap) {
        // History files are deleted in the background.
        let _ = fs::copy(entry.path(), directory.join(entry.file_name()));
    }
    (Stock::start_in(flavor, copy, &OPTIONS), directory)
}

fn directory_loads_as_on(flavor: Flavor) {
    let node = empty_node(&[]);
    for preamble in ["yes", "no"] {
        let (reference, directory) = history(flavor, preamble);
        let expected = contents::of(reference.port);
        reference.client().check(&[("EXISTS tail:persisted tail:kept", ":2"), ("EXISTS tail:counted", ":0")]);
        import(&directory, node.port);
        assert_eq!(expected.differences(&contents::of(node.port)), "", "preamble {preamble}");
        empty(&mut node.client());

        if flavor == Flavor::Redis7 {
            // Before Redis 7, the base and the changes were one file.
            let base = if preamble == "yes" { "my data.aof.2.base.rdb" } else { "my data.aof.2.base.aof" };
            let parts = [base, "my data.aof.2.incr.aof"].map(|name| fs::read(directory.join(name)).unwrap());
            let single = reference.dir().join("single.aof");
            fs::write(&single, parts.concat()).unwrap();
            import(&single, node.port);
            assert_eq!(expected.differences(&contents::of(node.port)), "", "one file, preamble {preamble}");
            empty(&mut node.client());
        }
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_aof_loads_as_on_redis_7() {
    directory_loads_as_on(Flavor::Redis7);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_aof_loads_as_on_redis_8() {
    directory_loads_as_on(Flavor::Redis8);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_aof_loads_as_on_valkey_9() {
    directory_loads_as_on(Flavor::Valkey9);
}

/// The import merges and reorders commands, and runs batches concurrently. None of that may affect the result.
#[test]
#[ignore = "make test-all: interoperability suite"]
fn random_commands_on_few_keys_give_what_they_gave_on_the_source() {
    const LINES: [&str; 14] = [
        "SET A N",
        "SET A N",
        "SET A N",
        "SET A N PXAT 4102444800000",
        "INCR A",
        "APPEND A 1",
        "DEL A B",
        "RENAME A B",
        "COPY A B REPLACE",
        "MSET A N B N",
        "PERSIST A",
        "MOVE A D",
        "SELECT D",
        "SETNX A N",
    ];
    let server = Stock::start(Flavor::Redis8, &OPTIONS);
    let (client, mut rng) = (&mut server.client(), tests::seed::rng());
    for round in 0..60 {
        // Each fifth of the file has its own keys, so only some batches overlap.
        for _ in 0..100 {
            let line = LINES[rng.random_range(0..LINES.len())];
            let mut word = |word: &str| match word {
                "A" | "B" => format!("key:{}:{}", round / 12, rng.random_range(0..150)),
                "N" => rng.random_range(0..1000).to_string(),
                "D" => rng.random_range(0..2).to_string(),
                _ => word.to_owned(),
            };
            client.say(&line.split(' ').map(&mut word).collect::<Vec<_>>().join(" "));
        }
        // A command that fails is not logged.
        (0..100).for_each(|_| drop(client.receive()));
        if round == 30 {
            run(client, "SWAPDB 0 1");
        }
    }
    run(client, "PING");
    let node = empty_node(&[]);
    import(&server.dir().join("appendonlydir"), node.port);
    contents::assert_equal(server.port, node.port);
}
