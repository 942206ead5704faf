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
fn released_entries_stay_claimable_in_a_dump_for_redis_7() {
    let mut storage = storage::on(Engine::Embedded);
    let lines = [
        "XADD s 1 f v",
        "XADD s 2 f v",
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g c STREAMS s >",
        "XNACK s g FAIL IDS 1 2",
    ];
    replay(&mut *storage, lines.map(words).into());
    let payload = reader(&*storage)(&words("DUMP s"));
    let server = Stock::start(Flavor::Redis7, &["--sanitize-dump-payload", "yes"]);
    let mut client = server.client();
    assert_eq!(
        client.call(&[b"RESTORE", b"s", b"0", payload.bytes().unwrap()]),
        Frame::Status("OK".to_owned())
    );
    client.check(&[("XAUTOCLAIM s g d 3600000 0 JUSTID", r#"["0-0", ["2-0"], []]"#)]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_redis_7_replica_receives_the_effects_of_the_newer_commands() {
    let (node, mut rng) = (Solo::start(&[]), tests::seed::rng());
    let replica = Stock::start(Flavor::Redis7, &["--replicaof", "127.0.0.1", &node.port.to_string()]);
    let (mut ours, mut theirs) = (node.client(), replica.client());
    theirs.await_info("replication", "master_link_status:up");
    // A released entry belongs to the consumer with the empty name there, so only the pending lists are compared.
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
        let calls = case(Flavor::Redis8, number, 40, &mut rng);
        for call in &calls {
            send(&mut ours, call);
        }
        ours.ask(&format!("SET case {number}"));
        wait_for("the replica", || theirs.ask("GET case") == format!("\"{number}\""));
        assert_eq!(state(&mut ours), state(&mut theirs), "{}", listing(&calls));
    }
}
