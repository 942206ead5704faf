//! Several connections to one node, and the same to a real Redis: each sees the same frames in the same order.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::differential::resp::Frame;
use tests::differential::server::RedisServer;
use tests::raw;
use tests::solo::Solo;

/// Sends a marker `PING`, and returns the frames that arrive before its reply.
fn heard(client: &mut raw::Client, mark: &str) -> Vec<Frame> {
    client.send(&[b"PING", mark.as_bytes()]);
    let is_mark = |frame: &Frame| {
        let last = frame.items().last().copied().unwrap_or(frame);
        last.bytes() == Some(mark.as_bytes())
    };
    std::iter::from_fn(|| Some(client.receive()).filter(|frame| !is_mark(frame))).collect()
}

/// The number of connections per side. The last one never subscribes.
const CONNECTIONS: usize = 4;

/// Both sides, with the same connections.
struct Pair {
    is_7_2: bool,
    _redis: RedisServer,
    _node: Solo,
    theirs: Vec<raw::Client>,
    ours: Vec<raw::Client>,
}

impl Pair {
    /// Every other connection speaks RESP3.
    fn start() -> Self {
        let (redis, node) = (RedisServer::start_with_port(), Solo::start(&[]));
        let [theirs, ours] = [redis.port(), node.port].map(|port| {
            let connect = |protocol: &[u8]| {
                let mut client = raw::Client::connect(port);
                client.call(&[b"HELLO", protocol]);
                client
            };
            [&b"2"[..], b"3"].into_iter().cycle().take(CONNECTIONS).map(connect).collect()
        });
        Self { is_7_2: redis.is_7_2(), theirs, ours, _redis: redis, _node: node }
    }

    /// Sends commands on one connection of each side, and compares the frames that every connection receives.
    fn step(&mut self, speaker: usize, lines: &[&str]) -> Result<(), String> {
        for line in lines {
            self.theirs[speaker].say(line);
            self.ours[speaker].say(line);
        }
        // Read the sender first: once it has its replies, the messages to the others have been sent.
        let listeners = (0..CONNECTIONS).filter(|index| *index != speaker);
        for index in [speaker].into_iter().chain(listeners) {
            let theirs = heard(&mut self.theirs[index], "the end");
            let theirs = orderly(if self.is_7_2 { theirs } else { behind_their_replies(theirs) });
            let ours = orderly(heard(&mut self.ours[index], "the end"));
            if ours != theirs {
                return Err(format!(
                    "{speaker}: {lines:?}, on {index}\n  ours   {ours:?}\n  theirs {theirs:?}"
                ));
            }
        }
        Ok(())
    }
}

/// Moves a publisher's own messages after its `PUBLISH` reply, which is the order since Redis 7.2.
fn behind_their_replies(frames: Vec<Frame>) -> Vec<Frame> {
    let is_message = |frame: &Frame| matches!(frame, Frame::Push(items) if items[0].bytes().is_some_and(|word| word.ends_with(b"message")));
    let (mut ordered, mut messages) = (Vec::new(), Vec::new());
    for frame in frames {
        if is_message(&frame) {
            messages.push(frame);
            continue;
        }
        let is_count = frame.integer().is_some();
        if !is_count {
            ordered.append(&mut messages);
        }
        ordered.push(frame);
        ordered.append(&mut messages);
    }
    ordered.append(&mut messages);
    ordered
}

/// Sorts the frames that Redis emits in hash table order: unsubscribe confirmations and pattern matches.
fn orderly(frames: Vec<Frame>) -> Vec<String> {
    let word = |frame: &Frame| frame.items().first().and_then(|word| word.bytes()).map(<[u8]>::to_vec);
    let has_no_order = |word: &[u8]| word.ends_with(b"unsubscribe") || word == b"pmessage";
    let mut ordered = Vec::new();
    for run in frames.chunk_by(|one, next| word(one) == word(next)) {
        let is_run = word(&run[0]).is_some_and(|word| has_no_order(&word));
        let mut shown: Vec<String> = run.iter().map(|frame| format!("{frame:?}")).collect();
        if is_run && word(&run[0]).as_deref() == Some(b"pmessage") {
            shown.sort_unstable();
        } else if is_run {
            let mut names: Vec<String> = run.iter().map(|frame| format!("{:?}", frame.items()[1])).collect();
            names.sort_unstable();
            let counts = run.iter().map(|frame| format!("{:?}", frame.items()[2]));
            shown =
                names.into_iter().zip(counts).map(|(name, count)| format!("ended {name} {count}")).collect();
        }
        ordered.extend(shown);
    }
    ordered
}

#[test]
fn all_subscription_kinds_match_redis() {
    let mut pair = Pair::start();
    for (speaker, lines) in [
        (0, &["SUBSCRIBE news sport", "PSUBSCRIBE n* *s", "SSUBSCRIBE news"][..]),
        (1, &["SUBSCRIBE news", "GET nothing", "PUBLISH news 1", "PUBLISH sport 2", "PING"]),
        (3, &["PUBLISH news a", "SPUBLISH news b", "SET k v", "PUBLISH nobody c", "PUBLISH sport d"]),
        (3, &["MULTI", "SET k w", "PUBLISH news in-multi", "SPUBLISH news in-multi", "GET k", "EXEC"]),
        (1, &["MULTI", "UNSUBSCRIBE news", "SUBSCRIBE a b", "PING", "EXEC", "PUBLISH a mine"]),
        (0, &["GET k", "UNSUBSCRIBE sport", "PUNSUBSCRIBE"]),
        (3, &["PUBLISH news e", "PUBLISH sport f", "PUBSUB NUMSUB news sport a", "PUBSUB NUMPAT"]),
        (1, &["RESET", "PUBLISH a gone", "GET k"]),
        (0, &["UNSUBSCRIBE", "GET k", "SUNSUBSCRIBE", "GET k"]),
        (3, &["PUBLISH news g", "SPUBLISH news h", "PUBSUB CHANNELS"]),
    ] {
        pair.step(speaker, lines).unwrap_or_else(|difference| panic!("{difference}"));
    }
}

/// A random command. Subscribers do not publish in transactions, because Redis 7.0 corrupts the `EXEC` reply then.
fn line(chance: &mut SmallRng, speaker: usize) -> String {
    let channel = ["a", "b", "ab", ""].choose(chance).copied().unwrap_or_default();
    let pattern = ["a*", "*b", "*", "[ab]", "?"].choose(chance).copied().unwrap_or_default();
    let number = chance.random_range(0..100);
    let is_publisher = speaker == CONNECTIONS - 1;
    match chance.random_range(if is_publisher { 8..14 } else { 0..12 }) {
        0 | 1 => format!("SUBSCRIBE {channel}"),
        2 => format!("PSUBSCRIBE {pattern}"),
        3 => format!("SSUBSCRIBE {channel}"),
        4 => format!("UNSUBSCRIBE {channel}"),
        5 => format!("PUNSUBSCRIBE {pattern}"),
        6 => format!("SUNSUBSCRIBE {channel}"),
        7 => ["UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"]
            .choose(chance)
            .copied()
            .unwrap_or_default()
            .to_owned(),
        8 | 9 => format!("PUBLISH {channel} {number}"),
        10 => format!("SPUBLISH {channel} {number}"),
        11 => format!("PUBSUB NUMSUB a {channel} b"),
        12 => format!("MULTI|PUBLISH {channel} {number}|SET k {number}|SPUBLISH {channel} {number}|EXEC"),
        _ => format!("EVAL redis.call('publish',KEYS[1],ARGV[1])return(1) 1 {channel} {number}"),
    }
}

#[test]
fn random_command_sequences_match_redis() {
    let seed = tests::seed::seed();
    let mut chance = SmallRng::seed_from_u64(seed);
    let mut pair = Pair::start();
    let mut said = Vec::new();
    for _ in 0..600 {
        let speaker = chance.random_range(0..CONNECTIONS);
        let made: Vec<String> = (0..chance.random_range(1..6)).map(|_| line(&mut chance, speaker)).collect();
        let lines: Vec<&str> = made.iter().flat_map(|line| line.split('|')).collect();
        said.push(format!("{speaker}: {lines:?}"));
        if let Err(difference) = pair.step(speaker, &lines) {
            let before = said[said.len().saturating_sub(12)..].join("\n");
            panic!("seed {seed}\n{before}\n{difference}");
        }
    }
}
