//! What Redis 8 and Valkey 9 write to their AOFs, and so to their replicas, executes here with the same result.

use bytes::Bytes;
use tests::ask::wait_for;
use tests::differential::resp::{Frame, decode};
use tests::differential::storage::{self, Storage};
use tests::differential::{Call, compare, now_ms, show};
use tests::engine::Engine;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

use adapter::command::replicated::translate;

use super::calls::{case, differences};
use super::random::{cases, listing, reader};
use super::{send, words};

/// The commands of the only AOF file whose name has this ending, from an offset on. Advances the offset.
fn read_aof(server: &Stock, ending: &str, offset: &mut usize) -> Vec<Call> {
    let files =
        std::fs::read_dir(server.dir().join("appendonlydir")).unwrap().map(|file| file.unwrap().path());
    let newest = files.filter(|path| path.to_string_lossy().ends_with(ending)).max().unwrap();
    let bytes = std::fs::read(newest).unwrap();
    let commands = std::iter::from_fn(|| {
        let (frame, used) = decode(&bytes[*offset..])?;
        *offset += used;
        Some(frame.items().iter().map(|arg| arg.bytes().unwrap().to_vec()).collect())
    });
    commands.collect()
}

fn replay(storage: &mut dyn Storage, commands: Vec<Call>) {
    for command in commands {
        if ["multi", "exec", "select"].iter().any(|name| command[0].eq_ignore_ascii_case(name.as_bytes())) {
            continue;
        }
        let Some(translated) = translate(command.iter().cloned().map(Bytes::from).collect()) else {
            continue;
        };
        let reply = storage.apply(&translated.iter().map(|arg| arg.to_vec()).collect(), now_ms(), 0);
        assert!(!reply.is_error(), "{}: {reply:?}", show(&command));
    }
}

/// Hides the counters of idempotence that a replica does not get.
fn replicated(reply: Frame) -> Frame {
    let Frame::Array(items) = reply else { return reply };
    let is_counter = |name: &Frame| matches!(name.bytes(), Some(b"iids-added" | b"iids-duplicates"));
    Frame::Array(items.chunks(2).filter(|pair| !is_counter(&pair[0])).flatten().cloned().collect())
}

fn start(flavor: Flavor) -> Stock {
    Stock::start(flavor, &["--appendonly", "yes", "--appendfsync", "no", "--aof-use-rdb-preamble", "no"])
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replicated_random_calls_give_the_content_of_their_source() {
    let (mut storage, mut rng) = (storage::on(Engine::Embedded), tests::seed::rng());
    for flavor in [Flavor::Redis8, Flavor::Valkey9] {
        let server = start(flavor);
        let (mut client, mut offset) = (server.client(), 0);
        for number in 0..cases(28) {
            let mut calls = case(flavor, number, 40, &mut rng);
            // Redis does not replicate the delivery counts that reading the history increments.
            calls.retain(|call| call[0] != b"xreadgroup" || call.last().is_some_and(|id| id == b">"));
            for call in &calls {
                // Nor does it replicate a consumer whose claim finds nothing.
                for creation in compare::new_consumers(call) {
                    send(&mut client, &creation);
                }
                send(&mut client, call);
            }
            // The server writes its AOF before it replies.
            replay(&mut *storage, read_aof(&server, ".incr.aof", &mut offset));
            let mut ours = reader(&*storage);
            let different = differences(&mut |call| replicated(ours(call)), &mut |call| {
                replicated(send(&mut client, call))
            });
            assert!(different.is_empty(), "{flavor:?}:\n{}{different}", listing(&calls));
        }
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_rewritten_aof_restores_released_entries_idempotence_and_field_deadlines() {
    let of_redis = [
        "XADD s IDMP p first * f v",
        "XCFGSET s IDMP-DURATION 5000 IDMP-MAXSIZE 7",
        "XADD s IDMP p second * f v",
        "XADD t 1 f v",
        "XADD t 2 f v",
        "XGROUP CREATE t g 0",
        "XREADGROUP GROUP g c STREAMS t >",
        "XNACK t g FATAL IDS 1 2",
        "HSETEX h PXAT 70368744177663 FIELDS 1 f v",
    ];
    let of_valkey = ["HSETEX h PXAT 9000000000000000000 FIELDS 1 f v"];
    for (flavor, lines) in [(Flavor::Redis8, &of_redis[..]), (Flavor::Valkey9, &of_valkey[..])] {
        let (server, mut storage) = (start(flavor), storage::on(Engine::Embedded));
        let mut client = server.client();
        for line in lines.iter().chain(&["BGREWRITEAOF"]) {
            assert!(!client.ask(line).starts_with('-'), "{line}");
        }
        wait_for("the rewrite", || {
            let info = client.call(&[b"INFO", b"persistence"]).text();
            info.contains("aof_rewrites:1") && info.contains("aof_rewrite_in_progress:0")
        });
        replay(&mut *storage, read_aof(&server, ".base.aof", &mut 0));
        let mut ours = reader(&*storage);
        let different =
            differences(&mut |call| replicated(ours(call)), &mut |call| replicated(send(&mut client, call)));
        assert!(different.is_empty(), "{flavor:?}: {different}");
        assert_eq!(format!("{:?}", ours(&words("HPEXPIRETIME h FIELDS 1 f"))), "[:70368744177663]");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_dump_keeps_idempotent_ids_and_released_entries_or_is_refused() {
    let (node, old, new) = (
        Solo::start(&[]),
        Stock::start(Flavor::Redis7, &[]),
        Stock::start(Flavor::Redis8, &["--sanitize-dump-payload", "yes"]),
    );
    let (mut ours, mut theirs) = (node.client(), new.client());
    ours.check(&[("XGROUP CREATE s g 0 MKSTREAM", "+OK"), ("XCFGSET s IDMP-DURATION 86400", "+OK")]);
    let adds = ["XADD s IDMP p a * f v", "XADD s IDMP other a * f v", "XADD s IDMP p b * f v"];
    let ids = adds.map(|add| ours.ask(add));
    let [first, _, last] = ids.each_ref().map(|id| id.trim_matches('"'));
    for line in
        ["XREADGROUP GROUP g c STREAMS s >".to_owned(), format!("XNACK s g FAIL IDS 2 {last} {first}")]
    {
        assert!(!ours.ask(&line).starts_with('-'), "{line}");
        let payload = ours.call(&[b"DUMP", b"s"]);
        for client in [&mut ours, &mut theirs] {
            client.call_ok(&[b"RESTORE", b"copy", b"0", payload.bytes().unwrap(), b"REPLACE"]);
            assert_eq!(adds.map(|add| client.ask(&add.replace(" s ", " copy "))), ids);
            assert!(client.ask("XINFO STREAM copy").contains(r#""idmp-duration", :86400"#));
        }
        let refused = ours.ask(&format!("MIGRATE 127.0.0.1 {} s 0 60000", old.port));
        assert!(refused.contains("payload version"), "{refused}");
    }
    for client in [&mut ours, &mut theirs] {
        assert!(!client.ask("XINFO CONSUMERS copy g").contains(r#""name", """#));
        let claimed = client.ask("XREADGROUP GROUP g d COUNT 1 CLAIM 3600000 STREAMS copy >");
        assert!(claimed.contains(&ids[2]), "the first to be released is {last}: {claimed}");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn stream_values_that_servers_pack_differently_are_migrated_to_each() {
    let node = Solo::start(&[]);
    let mut ours = node.client();
    for flavor in Flavor::ALL {
        let server = Stock::start(flavor, &[]);
        let mut theirs = server.client();
        for (id, len) in [(1, 16_378), (2, 1), (3, 2_097_146)] {
            ours.ask(&format!("XADD s {id} f {} g v", "x".repeat(len)));
        }
        let reads = ["XRANGE s - +", "XREVRANGE s + -"];
        let (expected, payload) = (reads.map(|read| ours.ask(read)), ours.call(&[b"DUMP", b"s"]));
        let restored = theirs.call(&[b"RESTORE", b"s", b"0", payload.bytes().unwrap()]);
        assert_eq!(!matches!(restored, Frame::Error(_)), flavor == Flavor::Redis8, "{flavor:?}");
        assert!(flavor != Flavor::Redis8 || reads.map(|read| theirs.ask(read)) == expected);
        ours.check(&[("MSET before 1 after 2", "+OK")]);
        ours.say(&format!("MIGRATE 127.0.0.1 {}  0 60000 REPLACE KEYS before s after", server.port));
        assert_eq!(ours.receive(), Frame::Status("OK".to_owned()));
        ours.check(&[("EXISTS before s after", ":0")]);
        assert!(reads.map(|read| theirs.ask(read)) == expected, "{flavor:?}");
        theirs.check(&[("DBSIZE", ":3")]);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_redis_7_replica_receives_the_effects_of_the_newer_commands() {
    let (node, mut rng) = (Solo::start(&[]), tests::seed::rng());
    let replica = Stock::start(Flavor::Redis7, &["--replicaof", "127.0.0.1", &node.port.to_string()]);
    let (mut ours, mut theirs) = (node.client(), replica.client());
    theirs.await_info("replication", "master_link_status:up");
    // Redis 7 cannot store what these write, and would be refused.
    let is_state = |word: &Vec<u8>| {
        ["xnack", "idmp", "idmpauto", "xcfgset", "xidmprecord"].iter().any(|name| word == name.as_bytes())
    };
    let state = |client: &mut tests::raw::Client| {
        let reads = [
            "MGET s1 s2 s3",
            "XRANGE x1 - +",
            "XRANGE p - +",
            "XPENDING x1 g1 - + 99",
            "XPENDING x1 g2 - + 99",
        ];
        reads.map(|line| compare::timeless(&send(client, &words(line))))
    };
    for number in 0..cases(7) {
        let mut calls = case(Flavor::Redis8, number, 40, &mut rng);
        calls.retain(|call| !call.iter().any(is_state));
        for call in &calls {
            send(&mut ours, call);
        }
        ours.ask(&format!("SET case {number}"));
        wait_for("the replica", || theirs.ask("GET case") == format!("\"{number}\""));
        assert_eq!(state(&mut ours), state(&mut theirs), "{}", listing(&calls));
    }
}
