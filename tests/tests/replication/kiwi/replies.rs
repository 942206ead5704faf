//! Each of Kiwi's commands through a sidecar, beside a bare Kiwi and Redis 8.

use std::collections::BTreeSet;

use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, ALL_ON_KIWI};
use tests::kiwi::Kiwi;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

const CALLS: &str = include_str!("replies.txt");
/// The number of commands in Kiwi cb39927.
const KIWI_COMMANDS: usize = 119;
const UNORDERED: [&str; 6] = ["HGETALL", "HKEYS", "HVALS", "SINTER", "SMEMBERS", "SUNION"];

fn name(line: &str) -> &str {
    line.split(' ').next().unwrap()
}

fn reply(client: &mut Client, line: &str) -> Frame {
    client.say(line);
    let mut reply = client.receive();
    match &mut reply {
        Frame::Array(items) | Frame::Set(items) if UNORDERED.contains(&name(line)) => items.sort(),
        Frame::Map(entries) if UNORDERED.contains(&name(line)) => entries.sort(),
        _ => {}
    }
    reply
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn every_command_of_kiwi_replies_like_kiwi_or_like_redis() {
    assert_eq!(CALLS.lines().map(name).collect::<BTreeSet<_>>().len(), KIWI_COMMANDS);
    let redis = Stock::start(Flavor::Redis8, &[]);
    engine::on_each_kiwi(|engine| {
        let (cluster, kiwi) =
            (Cluster::start_with(&[engine], &ALL_ON_KIWI), Kiwi::start_anywhere(engine, &[]));
        for hello in ["HELLO 2", "HELLO 3"] {
            let mut clients = [cluster.nodes[0].port, kiwi.port, redis.port].map(Client::connect);
            clients.iter_mut().for_each(|client| drop(client.ask(hello)));
            for line in CALLS.lines() {
                let [ours, of_kiwi, of_redis] = clients.each_mut().map(|client| reply(client, line));
                assert!(!format!("{of_kiwi:?}").contains("unknown command"), "{line}");
                assert!(
                    ours == of_kiwi || ours == of_redis,
                    "{hello}, {line}\n ours: {ours:?}\n Kiwi: {of_kiwi:?}\nRedis: {of_redis:?}"
                );
            }
        }
    });
}
