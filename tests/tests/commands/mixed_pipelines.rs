//! Pipelines that mix reads and writes on three nodes: their replies, and their cost in entries and quorum rounds.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, Engine};
use tests::raw::Client;

/// Pairs of a `SET` and a `GET` in a pipeline.
const PAIRS: u64 = 16;

fn in_turn(key: &str) -> Vec<String> {
    (0..PAIRS).flat_map(|n| [format!("SET {key} {n}"), format!("GET {key}")]).collect()
}

fn check_in_turn(replies: &[Frame], whose: &str) {
    for (n, pair) in replies.chunks(2).enumerate() {
        assert_eq!(format!("{pair:?}"), format!("[+OK, \"{n}\"]"), "{whose}, pair {n}");
    }
}

#[test]
fn a_read_in_a_pipeline_sees_exactly_the_writes_before_it_on_every_node() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        for index in 0..3 {
            let mut client = cluster.client(index);
            let large = "x".repeat(100_000);
            let asked = [
                ("DEL k h l s", None),
                ("GET k", Some("null")),
                ("SET k 1", Some("+OK")),
                ("GET k", Some("\"1\"")),
                ("INCR k", Some(":2")),
                ("GET k", Some("\"2\"")),
                ("STRLEN k", Some(":1")),
                ("HSET h a 1 b 2", Some(":2")),
                ("HGET h b", Some("\"2\"")),
                ("HMGET h a c", Some("[\"1\", null]")),
                ("GET h", Some("-WRONGTYPE Operation against a key holding the wrong kind of value")),
                ("RPUSH l x y", Some(":2")),
                ("LRANGE l 0 -1", Some("[\"x\", \"y\"]")),
                ("LPOP l", Some("\"x\"")),
                ("LLEN l", Some(":1")),
                ("GET", Some("-ERR wrong number of arguments for 'get' command")),
                ("EXISTS k h l s", Some(":3")),
                ("INCR h", Some("-WRONGTYPE Operation against a key holding the wrong kind of value")),
                ("RAFT.READ lease GET k", Some("\"2\"")),
                ("SETRANGE s 20000 x", Some(":20001")),
                ("STRLEN s", Some(":20001")),
                ("GETRANGE s 19999 -1", Some("\"\\x00x\"")),
                ("RENAME k s", Some("+OK")),
                ("MGET k s", Some("[null, \"2\"]")),
                ("DEL s", Some(":1")),
                ("RAFT.READ session EXISTS s", Some(":0")),
                (&*format!("SET k {large}"), Some("+OK")),
                ("SET s 1", Some("+OK")),
                ("GET k", Some(&*format!("\"{large}\""))),
                ("SET k 2", Some("+OK")),
                ("GET k", Some("\"2\"")),
            ]
            .map(|(line, reply)| (line.to_owned(), reply.map(str::to_owned)));
            let (lines, expected): (Vec<String>, Vec<_>) = asked.into_iter().unzip();
            let replies = client.pipeline(&lines);
            for ((line, expected), reply) in lines.iter().zip(expected).zip(replies) {
                let line = &line[..line.len().min(40)];
                assert!(
                    expected.is_none_or(|expected| expected == format!("{reply:?}")),
                    "node {}: {line}",
                    index + 1
                );
            }
        }
        cluster.assert_equal_digests();
    });
}

/// The number of measurements per pipeline.
const TRIES: usize = 3;

/// The leader's last log index and its number of ReadIndex rounds.
fn spent(cluster: &Cluster, leader: usize) -> (u64, u64) {
    let metric = |name| cluster.metric(leader, name) as u64;
    (metric("log_last_index"), metric("read_index_rounds_total"))
}

#[test]
#[ignore = "make test-all: slow"]
fn alternating_set_and_get_cost_one_log_entry_and_no_quorum_round() {
    engine::on_each(|engine| {
        let cluster = Cluster::prepare(&[engine; 3], &[]).with_http().formed();
        let leader = cluster.leader();
        for index in [leader, (leader + 1) % 3] {
            let mut client = cluster.client(index);
            for level in ["linearizable", "lease", "session"] {
                assert_eq!(client.ask(&format!("RAFT.CONSISTENCY {level}")), "+OK");
                // Let the previous pipeline finish.
                assert!(!client.ask("GET k").starts_with('-'));
                // Internal entries, such as address updates, may intervene, so take the minimum.
                let least = (0..TRIES).map(|_| {
                    let before = spent(&cluster, leader);
                    let replies = client.pipeline(&in_turn("k"));
                    let after = spent(&cluster, leader);
                    check_in_turn(&replies, level);
                    (after.0 - before.0, after.1 - before.1)
                });
                let least = least.min().unwrap();
                assert_eq!(least, (1, 0), "{level}, node {} (leader {})", index + 1, leader + 1);
            }
            // Reads before the first write join its entry, and those of a pipeline without writes share one round.
            assert_eq!(client.ask("RAFT.CONSISTENCY linearizable"), "+OK");
            for (round, cost) in [("GET k;SET k 1", (1, 0)), ("GET k;SELECT 0;MULTI;GET k;EXEC", (0, 1))] {
                let least = (0..TRIES).map(|_| {
                    let before = spent(&cluster, leader);
                    client.pipeline(&Vec::from_iter(round.split(';')).repeat(8));
                    let after = spent(&cluster, leader);
                    (after.0 - before.0, after.1 - before.1)
                });
                assert_eq!(least.min(), Some(cost), "{round}, node {}", index + 1);
            }
        }
    });
}

/// They count against the transaction's limit, which all nodes must reach at the same command.
#[test]
fn the_reads_of_a_transaction_run_on_every_node() {
    engine::on_each_kiwi(|engine| {
        let settings = [("storage.keep_values", "0"), ("storage.cache_size", "1MiB")];
        let cluster = Cluster::start_with(&[engine; 3], &settings);
        let leader = cluster.leader();
        // Lookups of Kiwi values, whether cached or not.
        let count = |index: usize, name: &str| cluster.backend(index, name).parse::<u64>().unwrap();
        let asked_for = |index: usize| count(index, "cache_hits") + count(index, "cache_misses");
        assert_eq!(cluster.client(leader).ask("SET k v"), "+OK");
        for index in 0..3 {
            let mut client = cluster.client(index);
            wait_for("a value that is in the Kiwi alone", || {
                let before = asked_for(index);
                assert!(!client.ask("RAFT.READ eventual GET k").starts_with('-'));
                asked_for(index) > before
            });
        }
        for index in 0..3 {
            let before = [0, 1, 2].map(asked_for);
            let transaction = ["MULTI", "SET other 1", "GET k", "EXEC"].map(str::to_owned);
            let replies = cluster.client(index).pipeline(&transaction);
            assert_eq!(format!("{:?}", replies[3]), "[+OK, \"v\"]");
            cluster.settle();
            let has_asked = [0, 1, 2].map(|index| asked_for(index) > before[index]);
            assert_eq!(has_asked, [true; 3], "through node {}", index + 1);
        }
        cluster.assert_equal_digests();
    });
}

/// The last acknowledged sequence number of each writer.
#[derive(Default)]
struct Told([AtomicU64; 3]);

#[test]
#[ignore = "make test-all: slow"]
fn pipelined_read_sees_its_own_write_or_a_newer_one() {
    engine::on_each(own_or_newer);
}

fn own_or_newer(engine: Engine) {
    let cluster = Cluster::start(&[engine; 3]);
    let told = Told::default();
    let deadline = Instant::now() + Duration::from_secs(4);
    thread::scope(|scope| {
        for writer in 0..3 {
            let (told, port) = (&told, cluster.nodes[writer].port);
            scope.spawn(move || {
                let mut client = Client::connect(port);
                let mut number = 0;
                while Instant::now() < deadline {
                    // Writes acknowledged before this pipeline is sent must be ordered before it.
                    let others = told.0.each_ref().map(|told| told.load(Ordering::SeqCst));
                    let first = number + 1;
                    number += PAIRS;
                    let set = |n| format!("SET k {writer}:{n}");
                    let lines: Vec<String> =
                        (first..=number).flat_map(|n| [set(n), "GET k".to_owned()]).collect();
                    let replies = client.pipeline(&lines);
                    for (own, pair) in (first..).zip(replies.chunks(2)) {
                        let [Frame::Status(_), Frame::Bulk(value)] = pair else { panic!("{pair:?}") };
                        let (by, n) = std::str::from_utf8(value).unwrap().split_once(':').unwrap();
                        let (by, n): (usize, u64) = (by.parse().unwrap(), n.parse().unwrap());
                        let is_right = if by == writer { n == own } else { n > others[by] };
                        assert!(is_right, "{by}:{n} behind {writer}:{own}, others were told {others:?}");
                    }
                    told.0[writer].store(number, Ordering::SeqCst);
                }
            });
        }
        // Transfer leadership while the pipelines run.
        for _ in 0..3 {
            thread::sleep(Duration::from_secs(1));
            let leader = cluster.leader();
            let _: redis::RedisResult<redis::Value> =
                ask(&mut cluster.connect(leader), &format!("RAFT.TRANSFER_LEADER {}", (leader + 1) % 3 + 1));
        }
    });
    let done: Vec<u64> = told.0.iter().map(|told| told.load(Ordering::SeqCst)).collect();
    assert!(done.iter().all(|done| *done > 0), "{done:?}");
    cluster.assert_equal_when_settled();
}
