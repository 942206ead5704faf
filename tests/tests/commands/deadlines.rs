//! A node that was down while keys expired converges with the others, by log replay or by snapshot.

use std::collections::BTreeMap;

use redis::{Connection, Pipeline};
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};

/// The number of keys for each type and `Fate`.
const KEYS: usize = 50;
/// The shortest TTL, in milliseconds. It leaves time for the key's follow-up commands.
const SOON: usize = 2500;
/// How far apart the first and the last deadline are, milliseconds.
const SPREAD: usize = 500;
/// A TTL that outlasts the test.
const LATE: usize = 3_600_000;
const KINDS: [&str; 5] = ["string", "hash", "list", "set", "zset"];

/// What happens to a key after it gets a TTL.
#[derive(Clone, Copy, Debug)]
enum Fate {
    Expires,
    /// Replaced by a string without a TTL.
    Overwritten,
    Persisted,
    /// Given a longer TTL.
    Prolonged,
    /// Given an expiry time in the past.
    Past,
    /// Expires under another name.
    Renamed,
    /// Copied, and the copy is persisted.
    Copied,
    /// Appended to before it expires.
    Grown,
    /// Recreated with another type after it expires.
    Recreated,
}

use Fate::{Copied, Expires, Grown, Overwritten, Past, Persisted, Prolonged, Recreated, Renamed};

const FATES: [Fate; 9] =
    [Expires, Overwritten, Persisted, Prolonged, Past, Renamed, Copied, Grown, Recreated];

/// The keys that are left: their types, and whether they have a deadline.
type Left = BTreeMap<String, (&'static str, bool)>;

/// Creates a key of this type, or appends to it.
fn put(pipe: &mut Pipeline, kind: &str, key: &str, part: usize) {
    let value = format!("{key}:{part}").repeat(4);
    match kind {
        "string" => pipe.cmd("APPEND").arg(key).arg(value),
        "hash" => pipe.cmd("HSET").arg(key).arg(part).arg(value),
        "list" => pipe.cmd("RPUSH").arg(key).arg(value),
        "set" => pipe.cmd("SADD").arg(key).arg(value),
        _ => pipe.cmd("ZADD").arg(key).arg(part).arg(value),
    }
    .ignore();
}

/// Queues one key's commands before its expiry, and records the expected survivors in `left`.
fn live(pipe: &mut Pipeline, key: &str, kind: &'static str, fate: Fate, deadline: usize, left: &mut Left) {
    put(pipe, kind, key, 0);
    put(pipe, kind, key, 1);
    pipe.cmd("PEXPIRE").arg(key).arg(deadline).ignore();
    match fate {
        Expires => {}
        Overwritten => {
            pipe.cmd("SET").arg(key).arg("over").ignore();
            left.insert(key.to_owned(), ("string", false));
        }
        Persisted => {
            pipe.cmd("PERSIST").arg(key).ignore();
            left.insert(key.to_owned(), (kind, false));
        }
        Prolonged => {
            pipe.cmd("PEXPIRE").arg(key).arg(LATE).ignore();
            left.insert(key.to_owned(), (kind, true));
        }
        Past => {
            pipe.cmd("PEXPIREAT").arg(key).arg(1).ignore();
        }
        Renamed => {
            pipe.cmd("RENAME").arg(key).arg(format!("{key}:renamed")).ignore();
        }
        Copied => {
            let copy = format!("{key}:copy");
            pipe.cmd("COPY").arg(key).arg(&copy).ignore().cmd("PERSIST").arg(&copy).ignore();
            left.insert(copy, (kind, false));
        }
        Grown => put(pipe, kind, key, 2),
        Recreated => {
            let next = KINDS.iter().position(|other| *other == kind).map_or(0, |index| index + 1);
            left.insert(key.to_owned(), (KINDS[next % KINDS.len()], false));
        }
    }
}

/// Writes keys of every type and fate, and waits until the log has removed those that expire.
fn pass_deadlines(node: &mut Connection, round: usize, left: &mut Left) {
    let mut again = Pipeline::new();
    for number in 0..KEYS {
        let mut pipe = Pipeline::new();
        for kind in KINDS {
            for fate in FATES {
                let key = format!("{round}:{kind}:{fate:?}:{number}");
                live(&mut pipe, &key, kind, fate, SOON + number * SPREAD / KEYS, left);
                if let (Recreated, Some((next, _))) = (fate, left.get(&key)) {
                    put(&mut again, next, &key, 0);
                }
            }
        }
        let () = pipe.query(node).unwrap();
    }
    let recreated = KINDS.len() * KEYS;
    wait_for("the log removes what is due", || count(node) == left.len() - recreated);
    let () = again.query(node).unwrap();
}

fn count(node: &mut Connection) -> usize {
    redis::cmd("DBSIZE").query(node).unwrap()
}

/// Asserts that a node has exactly the keys in `left`.
fn check(node: &mut Connection, left: &Left) {
    assert_eq!(count(node), left.len());
    let mut pipe = Pipeline::new();
    for key in left.keys() {
        pipe.cmd("TYPE").arg(key).cmd("PTTL").arg(key);
    }
    let found: Vec<redis::Value> = pipe.query(node).unwrap();
    for ((key, (kind, has_deadline)), found) in left.iter().zip(found.as_chunks::<2>().0) {
        let found_kind: String = redis::from_redis_value(found[0].clone()).unwrap();
        let ttl: i64 = redis::from_redis_value(found[1].clone()).unwrap();
        assert_eq!((&found_kind[..], ttl > 0), (*kind, *has_deadline), "{key}: {ttl} ms");
    }
}

/// Takes each follower down in turn while keys expire, and checks it after it has caught up.
fn come_back(engines: &[Engine], by_snapshot: bool) {
    let settings = [("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "10")];
    let settings = [if by_snapshot { &settings[..] } else { &[] }, &ALL_ON_KIWI].concat();
    let mut cluster = Cluster::start_with(engines, &settings);
    let leader = cluster.leader();
    let mut left = Left::new();
    for away in (0..engines.len()).filter(|index| *index != leader) {
        let before = cluster.status(away).unwrap();
        cluster.kill(away);
        let mut at_leader = cluster.connect(leader);
        pass_deadlines(&mut at_leader, away, &mut left);
        if by_snapshot {
            purge(&cluster, leader, cluster.status(leader).unwrap().last_log);
        }
        cluster.launch(away);
        cluster.leader();
        cluster.assert_equal_digests();
        let snapshot = cluster.status(away).unwrap().snapshot;
        assert_eq!(snapshot > before.applied, by_snapshot, "it came back otherwise: {snapshot}, {before:?}");
        for index in [away, leader] {
            check(&mut cluster.connect(index), &left);
        }
        cluster.assert_equal_when_settled();
    }
}

/// Writes short-lived keys until the leader has purged its log past `index`.
fn purge(cluster: &Cluster, leader: usize, index: u64) {
    let mut node = cluster.connect(leader);
    let value = "v".repeat(16 * 1024);
    let fillers: Vec<String> = (0..20).map(|key| format!("filler:{key}")).collect();
    wait_for("the log is purged", || {
        let mut pipe = Pipeline::new();
        for filler in &fillers {
            pipe.cmd("SET").arg(filler).arg(&value).arg("PX").arg(1);
        }
        let () = pipe.query(&mut node).unwrap();
        cluster.status(leader).is_some_and(|status| status.purged > index)
    });
    let () = redis::cmd("DEL").arg(&fillers).query(&mut node).unwrap();
}

#[test]
#[ignore = "make test-all: slow"]
fn node_that_missed_expirations_catches_up_from_the_log() {
    engine::on_each(|engine| come_back(&[engine; 3], false));
}

#[test]
#[ignore = "make test-all: slow"]
fn node_that_missed_expirations_catches_up_from_a_snapshot() {
    engine::on_each(|engine| come_back(&[engine; 3], true));
}

#[test]
#[ignore = "make test-all: slow"]
fn expiry_is_consistent_in_a_cluster_of_mixed_engines() {
    engine::on_each_kiwi(|kiwi| {
        come_back(&[Engine::Embedded, kiwi, kiwi], false);
        come_back(&[Engine::Embedded, kiwi, kiwi], true);
    });
}
