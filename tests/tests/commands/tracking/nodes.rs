//! Writes on any node invalidate the caches of clients on all nodes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rand::seq::IndexedRandom;
use rand::{RngExt, rng};
use redis::Connection;
use tests::ask::{ask, wait_for};
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::differential::resp::Frame;
use tests::engine;
use tests::raw::{Client, encode};
use tests::talk::StepRunner;

/// Turns tracking on after the node has applied all earlier writes. A write that is being applied when a node's first
/// client starts tracking invalidates that client's whole cache.
fn tracking_client(port: u16) -> StepRunner {
    let mut talk = StepRunner::with(port);
    talk.play("a: RAFT.READ linearizable GET k");
    talk.play("a: CLIENT TRACKING ON");
    talk
}

#[test]
#[ignore = "make test-all: slow"]
fn write_on_one_node_invalidates_every_kind_of_read_on_another() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        let leader = cluster.leader();
        let [follower, other] = [(leader + 1) % 3, (leader + 2) % 3];
        let () =
            ask(&mut cluster.connect(leader), "ACL SETUSER reader on >pw ~* +@read +@scripting").unwrap();
        for (reader, writer) in [(follower, leader), (follower, other), (leader, follower)] {
            let mut writer = cluster.connect(writer);
            let mut talk = tracking_client(cluster.nodes[reader].port);
            for read in [
                "GET k",
                "RAFT.READ eventual GET k",
                "RAFT.READ session GET k",
                "RAFT.READ bounded MAXLAG 10000 GET k",
                "SET x 1 | GET k | SET y 1",
                "MULTI | GET k | EXEC",
                "MULTI | GET k | SET x 1 | EXEC",
                "EVAL 'return redis.call(\"GET\", KEYS[1])' 1 k",
                "EVAL_RO 'return redis.call(\"GET\", KEYS[1])' 1 k",
                "RAFT.READ eventual EVAL_RO 'return redis.call(\"GET\", KEYS[1])' 1 k",
                // A script's reads count, whatever it has declared.
                "EVAL_RO 'return redis.call(\"GET\", \"k\")' 1 x",
                "MULTI | EVAL_RO 'return redis.call(\"GET\", \"k\")' 0 | EXEC",
                "AUTH reader pw | EVAL_RO 'return redis.call(\"GET\", \"k\")' 0",
            ] {
                talk.play(&format!("a: {read}"));
                let () = ask(&mut writer, "INCR k").unwrap();
                assert_eq!(format!("{:?}", talk.hear("a")), ">[\"invalidate\", [\"k\"]]", "{read}");
            }
        }
    });
}

const KEYS: [&str; 6] = ["k0", "k1", "k2", "k3", "k4", "k5"];

/// A client that caches values until they are invalidated, as client libraries do.
struct Cache {
    client: Client,
    kept: BTreeMap<&'static str, i64>,
    told: usize,
}

impl Cache {
    fn new(port: u16) -> Self {
        let mut client = Client::connect(port);
        client.call(&[b"HELLO", b"3"]);
        assert_eq!(client.ask("CLIENT TRACKING ON"), "+OK");
        Self { client, kept: BTreeMap::new(), told: 0 }
    }

    /// Returns the next reply, and applies any invalidations that precede it.
    fn reply(&mut self) -> Frame {
        loop {
            let push = match self.client.receive() {
                Frame::Push(items) => items,
                reply => return reply,
            };
            self.told += 1;
            match &push[1] {
                Frame::Null => self.kept.clear(),
                keys => {
                    let is_told =
                        |key: &str| keys.items().iter().any(|told| told.bytes() == Some(key.as_bytes()));
                    self.kept.retain(|key, _| !is_told(key));
                }
            }
        }
    }

    /// Reads a key by the method that `way` selects, and caches the value.
    fn read(&mut self, key: &'static str, way: u32) {
        let own = format!("own:{key}");
        let script = "return redis.call('GET', KEYS[1])";
        let set = ["SET", &own, "1"];
        let calls: Vec<Vec<&str>> = match way {
            0 => vec![vec!["GET", key]],
            1 => vec![vec!["RAFT.READ", "eventual", "GET", key]],
            2 => vec![set.to_vec(), vec!["GET", key], set.to_vec()],
            3 => vec![vec!["MULTI"], vec!["GET", key], vec!["EXEC"]],
            4 => vec![vec!["MULTI"], set.to_vec(), vec!["GET", key], vec!["EXEC"]],
            5 => vec![vec!["EVAL", script, "1", key]],
            _ => vec![vec!["EVAL_RO", script, "1", key]],
        };
        let bytes = |call: &Vec<&str>| encode(&call.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>());
        let request: Vec<u8> = calls.iter().flat_map(bytes).collect();
        std::io::Write::write_all(&mut self.client.stream, &request).unwrap();
        let replies: Vec<Frame> = calls.iter().map(|_| self.reply()).collect();
        let value = match way {
            2 => &replies[1],
            3 | 4 => *replies.last().unwrap().items().last().unwrap(),
            _ => &replies[0],
        };
        let text = value.bytes().map(|bytes| std::str::from_utf8(bytes).unwrap());
        self.kept.insert(key, text.map_or(0, |text| text.parse().unwrap()));
    }

    /// Processes all invalidations sent so far.
    fn hear_all(&mut self) {
        for _ in 0..2 {
            self.client.send(&[b"PING"]);
            self.reply();
        }
    }
}

/// The current values of all keys, and a session token that covers the last write.
fn truth(connection: &mut Connection) -> (BTreeMap<&'static str, i64>, u64) {
    let read = |key| (key, ask::<Option<i64>>(connection, &format!("GET {key}")).unwrap().unwrap_or(0));
    let kept = KEYS.map(read);
    (kept.into(), ask(connection, "RAFT.TOKEN").unwrap())
}

#[test]
#[ignore = "make test-all: slow"]
fn no_cache_stays_stale_while_all_nodes_write() {
    const ROUNDS: usize = 12;
    const WAYS: u32 = 7;
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        let mut told = [0; 3];
        for round in 0..ROUNDS {
            let is_over = AtomicBool::new(false);
            let mut caches: Vec<Cache> = (0..3).map(|node| Cache::new(cluster.nodes[node].port)).collect();
            thread::scope(|scope| {
                let writers: Vec<_> = (0..3)
                    .map(|node| {
                        let mut connection = cluster.connect(node);
                        scope.spawn(move || {
                            let until = Instant::now() + Duration::from_millis(300);
                            while Instant::now() < until {
                                let key = KEYS.choose(&mut rng()).unwrap();
                                let () = ask(&mut connection, &format!("INCR {key}")).unwrap();
                            }
                        })
                    })
                    .collect();
                for cache in &mut caches {
                    let is_over = &is_over;
                    scope.spawn(move || {
                        while !is_over.load(Ordering::Relaxed) {
                            let key = *KEYS.choose(&mut rng()).unwrap();
                            if !cache.kept.contains_key(key) {
                                cache.read(key, rng().random_range(0..WAYS));
                            }
                            cache.hear_all();
                        }
                    });
                }
                writers.into_iter().for_each(|writer| writer.join().unwrap());
                is_over.store(true, Ordering::Relaxed);
            });
            let (truth, token) = truth(&mut cluster.connect(0));
            for (node, cache) in caches.iter_mut().enumerate() {
                let wait = format!("RAFT.WAIT {token} {}", WAIT_TIMEOUT.as_millis());
                cluster.run(node, &wait);
                cache.hear_all();
                let expected = truth.iter().filter(|(key, _)| cache.kept.contains_key(*key));
                assert!(
                    cache.kept.iter().eq(expected),
                    "round {round}, node {node}: {:?}, not {truth:?}",
                    cache.kept
                );
                told[node] += cache.told;
            }
        }
        assert!(told.iter().all(|told| *told > 0), "somebody was told nothing: {told:?}");
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn installing_a_snapshot_invalidates_all_keys() {
    engine::on_each(|engine| {
        let settings = [
            ("raft.snapshot_log_bytes", "64KiB"),
            ("raft.keep_entries", "0"),
            // A node that notices its isolation disconnects tracking clients instead.
            ("raft.election_timeout_min", "15s"),
            ("raft.election_timeout_max", "16s"),
        ];
        let cluster = Cluster::start_linked(&[engine; 3], &settings);
        let leader = cluster.leader();
        let away = (leader + 1) % 3;
        let mut writer = cluster.connect(leader);
        let () = ask(&mut writer, "SET k before").unwrap();
        let mut talk = tracking_client(cluster.nodes[away].port);
        assert_eq!(talk.play("a: GET k"), ["[\"before\"]"]);
        let mut subscriber = cluster.client(away);
        subscriber.call_ok(&[b"SUBSCRIBE", b"c"]);
        cluster.isolate(away);
        let before = cluster.status(leader).unwrap().last_log;
        assert_eq!(talk.play("a: RAFT.READ eventual GET k"), ["[\"before\"]"]);
        let () = ask(&mut writer, "SET k after").unwrap();
        let large = "v".repeat(16 * 1024);
        wait_for("the log to be purged", || {
            let () = redis::cmd("SET").arg("large").arg(&large).query(&mut writer).unwrap();
            cluster.status(leader).is_some_and(|status| status.purged > before)
        });
        cluster.mend_all();
        assert_eq!(format!("{:?}", talk.hear("a")), ">[\"invalidate\", null]");
        cluster.wait_for_status(away, "it to have come by snapshot", |status| status.snapshot > before);
        assert_eq!(talk.play("a: GET k"), ["[\"after\"]"]);
        // The skipped entries may have had messages for it.
        assert!(tests::solo::is_closed(&subscriber, tests::cluster::WAIT_TIMEOUT));
    });
}
