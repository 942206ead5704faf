//! Cheap commands that are costly together: in long transactions, in long pipelines, and from many clients.

use adapter::usage::MEMORY_EXCEEDED;
use rand::prelude::*;
use tests::differential::resp::Frame;
use tests::engine::Engine;
use tests::seed;

use super::connect;
use super::sweep::{at_once, start, under_cap};

/// Rewriting all of them at once takes more memory than the cap.
const KEYS: usize = 24_000;
const VALUE_BYTES: usize = 7800;
const CLIENTS: usize = 12;

/// For each type, a command that creates a key of `VALUE_BYTES`, and the cheap commands that rewrite it.
const TYPES: [(&str, &[&str]); 3] = [
    ("HSET # f", &["HSET # a 1", "HMSET # a 1", "HINCRBY # a 1", "EXPIRE # 9999"]),
    ("SADD #", &["SADD # a", "PEXPIRE # 9999999"]),
    ("ZADD # 1", &["ZADD # 1 a", "ZINCRBY # 1 a", "EVAL return(redis.call('ZADD',KEYS[1],2,'a')) 1 #"]),
];

/// One line for each key, whose type is its number modulo that of the types.
fn for_all_keys(mut line: impl FnMut(usize) -> String) -> Vec<String> {
    (0..KEYS).map(|key| line(key % TYPES.len()).replace('#', &key.to_string())).collect()
}

fn assert_succeeded(replies: &[Frame]) {
    assert_eq!(replies.iter().find(|reply| matches!(reply, Frame::Error(_))), None);
}

#[test]
#[ignore = "make test-all: slow"]
fn cheap_commands_are_bounded_in_a_transaction_in_a_pipeline_and_from_many_clients() {
    // A byte map packs no collections.
    let (cluster, mut rng) = (start(Engine::Embedded), seed::rng());
    let mut client = connect(&cluster, cluster.leader());
    under_cap(&cluster, || {
        for (number, (create, _)) in TYPES.iter().enumerate() {
            client.ask(&format!(
                "{} {}",
                create.replace('#', &format!("t{number}")),
                "v".repeat(VALUE_BYTES)
            ));
        }
        for copies in for_all_keys(|kind| format!("COPY t{kind} #")).chunks(1000) {
            assert_succeeded(&client.pipeline(copies));
        }
        let mut draw = || for_all_keys(|kind| (*TYPES[kind].1.choose(&mut rng).unwrap()).to_owned());
        let transaction = |lines: &[String]| [&["MULTI".to_owned()], lines, &["EXEC".to_owned()]].concat();

        // The records of the first 2,000 keys alone exceed the limit, although the arguments do not.
        let before = client.ask("RAFT.REVISION 0 1 2");
        for lines in [&draw()[..2000], &draw(), &for_all_keys(|_| "SET # 1".to_owned())] {
            assert_eq!(
                client.pipeline(&transaction(lines)).pop(),
                Some(Frame::Error(MEMORY_EXCEEDED.to_owned()))
            );
        }
        assert_eq!(client.ask("RAFT.REVISION 0 1 2"), before);

        assert_succeeded(&client.pipeline(&draw()));
        let lines = draw();
        let parts = Vec::from_iter(lines.chunks(KEYS / CLIENTS));
        at_once(&cluster, CLIENTS, |number, client| {
            let lines = match number % 2 {
                0 => parts[number].to_vec(),
                _ => parts[number].chunks(200).flat_map(transaction).collect(),
            };
            assert_succeeded(&client.pipeline(&lines));
        });
        cluster.assert_equal_when_settled();
    });
}
