//! Multiple databases: the embedded and in-memory storages must give the same replies and hold the same content.

use std::time::{Duration, Instant};

use adapter_api::batch::{Batch, CommandBuffer};
use adapter_api::keyspace::DatabaseKey;
use adapter_api::snapshot::Origin;
use adapter_api::{Adapter, ReadCall, Reply, Run};
use adapter_commands::command::expire_due;
use adapter_memory::MemoryAdapter;
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::{new_adapter, open, position, wait};
use crate::embedded::EmbeddedAdapter;

/// Enough keys that a flush of their database gives it another id.
const MANY: usize = 600;

struct Both {
    memory: MemoryAdapter,
    embedded: EmbeddedAdapter,
    index: u64,
    dir: TempDir,
}

impl Both {
    fn new() -> Self {
        let (dir, embedded) = new_adapter();
        Self { memory: MemoryAdapter::new(), embedded, index: 0, dir }
    }

    /// Applies calls, each in its database, as one run.
    fn apply(&mut self, now_ms: u64, calls: &[(u8, Vec<String>)]) {
        let mut commands = CommandBuffer::default();
        for (database, words) in calls {
            let args: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
            commands.push_in(Some(*database), &args);
        }
        self.apply_commands(now_ms, &commands, &format!("{calls:?}"));
    }

    fn apply_commands(&mut self, now_ms: u64, commands: &CommandBuffer, what: &str) {
        self.index += 1;
        let batch = Batch::new(now_ms, 7, [commands]).at_revision(self.index);
        let run = Run { batches: vec![batch], position: position(self.index) };
        let replies = wait(self.memory.apply(run.clone())).unwrap();
        assert_eq!(wait(self.embedded.apply(run)).unwrap(), replies, "{what}");
    }

    fn read(&self, database: u8, words: &str, now_ms: u64) -> Reply {
        let args: Vec<Bytes> = words.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let expected = wait(self.memory.read(database, args.clone(), now_ms)).reply;
        assert_eq!(wait(self.embedded.read(database, args, now_ms)).reply, expected, "{words} in {database}");
        expected
    }

    fn compare(&self) {
        for database in 0..5 {
            self.read(database, "DBSIZE", 0);
            self.read(database, "KEYS *", 0);
            self.read(database, "SCAN 0 COUNT 100000", 0);
            self.read(database, "GET k3", 0);
            self.read(database, "LRANGE l1 0 -1", 0);
        }
        self.read(0, "raft.keyspace", 0);
        assert_eq!(wait(self.embedded.digest()).unwrap(), wait(self.memory.digest()).unwrap());
        let due = |mut keys: Vec<DatabaseKey>| {
            keys.sort();
            keys
        };
        let [of_memory, of_embedded] = [
            wait(self.memory.due_keys(1 << 40, usize::MAX)),
            wait(self.embedded.due_keys(1 << 40, usize::MAX)),
        ];
        assert_eq!(due(of_embedded.unwrap()), due(of_memory.unwrap()));
    }
}

fn words(call: &str) -> Vec<String> {
    call.split(' ').map(str::to_owned).collect()
}

fn many() -> Vec<String> {
    let pairs = (0..MANY).flat_map(|number| [format!("k{number}"), number.to_string()]);
    ["MSET".to_owned()].into_iter().chain(pairs).collect()
}

fn any_call(rng: &mut StdRng) -> Vec<String> {
    let (key, other) = (rng.random_range(0..6), rng.random_range(0..6));
    let (one, two) = (rng.random_range(0..5), rng.random_range(0..5));
    words(&match rng.random_range(0..17) {
        0 => format!("SWAPDB {one} {two}"),
        1 => "FLUSHDB".to_owned(),
        2 if rng.random_ratio(1, 8) => "FLUSHALL".to_owned(),
        2 | 3 => return many(),
        4 | 5 => format!("MOVE k{key} {one}"),
        6 => format!("MOVE l{key} {one}"),
        7 => format!("COPY l{key} l{other} DB {one} REPLACE"),
        8 => format!("COPY k{key} k{other} DB {one}"),
        9 | 10 => format!("RPUSH l{key} a b c"),
        11 => format!("SET k{key} {other} PX 100000"),
        12 => format!("PEXPIRE l{key} 100000"),
        13 => format!("DEL k{key} l{other}"),
        14 => format!("RENAME k{key} k{other}"),
        15 => "RANDOMKEY".to_owned(),
        _ => format!("SET k{key} {other}"),
    })
}

#[test]
#[ignore = "make test-all: slow"]
fn both_storages_agree_under_random_database_commands() {
    for seed in 0..12 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut both = Both::new();
        for round in 0..40 {
            let calls: Vec<_> =
                (0..rng.random_range(1..8)).map(|_| (rng.random_range(0..5), any_call(&mut rng))).collect();
            both.apply(1000, &calls);
            both.compare();
            if round % 10 == 9 {
                wait(both.embedded.flush()).unwrap();
                drop(both.embedded);
                both.embedded = open(both.dir.path());
                both.compare();
            }
        }
        let mut stream = Vec::new();
        both.embedded.snapshot().unwrap().write(Origin::anywhere(), &mut stream).unwrap();
        let (_dir, other) = new_adapter();
        wait(other.install(Box::new(std::io::Cursor::new(stream)))).unwrap();
        assert_eq!(wait(other.digest()).unwrap(), wait(both.memory.digest()).unwrap());
    }
}

#[test]
fn keys_expire_in_every_database() {
    let mut both = Both::new();
    let calls = [(0, words("SET a 1 PX 50")), (3, words("SET a 2 PX 60")), (3, words("SET b 3"))];
    both.apply(1000, &calls);
    assert_eq!(both.read(3, "GET a", 1055), Reply::bulk(b"2"));
    let outcome = wait(both.embedded.read(3, vec!["GET".into(), "a".into()], 2000));
    assert_eq!(outcome.expired, [DatabaseKey { database: 3, key: "a".into() }]);
    let due = wait(both.embedded.due_keys(2000, 10)).unwrap();
    assert_eq!(due.len(), 2);
    both.apply_commands(2000, &expire_due(&due), "expire");
    both.compare();
    assert_eq!(both.read(3, "KEYS *", 0), Reply::bulks(["b".into()]));
}

#[test]
fn a_flushed_database_is_swept_even_after_a_restart() {
    let mut both = Both::new();
    both.apply(1000, &[(0, many()), (2, many()), (2, words("RPUSH l1 a")), (1, words("SET k3 x"))]);
    both.apply(1000, &[(0, words("FLUSHDB")), (2, words("FLUSHDB"))]);
    both.compare();
    wait(both.embedded.flush()).unwrap();
    drop(both.embedded);
    both.embedded = open(both.dir.path());
    both.compare();
    let began = Instant::now();
    while !both.embedded.store().state().databases.dropped().is_empty() {
        assert!(began.elapsed() < Duration::from_secs(20), "it is not removed");
        std::thread::sleep(Duration::from_millis(5));
    }
    both.compare();
    both.apply(1000, &[(0, words("SET k1 y")), (2, words("SET k1 z"))]);
    both.compare();
}

#[test]
fn a_command_logged_without_a_database_affects_only_database_zero() {
    let mut both = Both::new();
    let mut commands = CommandBuffer::default();
    for call in ["SET k 1", "MOVE k 1", "COPY k k DB 1", "FLUSHDB", "SET k 2"] {
        commands.push(&call.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    both.apply_commands(1000, &commands, "old");
    both.compare();
    assert_eq!(both.read(1, "DBSIZE", 0), Reply::Integer(0));
    assert_eq!(both.read(0, "GET k", 0), Reply::bulk(b"2"));
}

#[test]
fn reads_that_share_a_view_each_use_their_own_database() {
    let mut both = Both::new();
    both.apply(1000, &[(0, words("SET k 0")), (1, words("SET k 1")), (0, words("SWAPDB 0 1"))]);
    let calls: Vec<_> =
        [0, 1].map(|database| ReadCall { database, args: vec!["GET".into(), "k".into()] }).into();
    let replies = wait(both.embedded.read_together(calls, 0));
    assert_eq!([&replies[0].reply, &replies[1].reply], [&Reply::bulk(b"1"), &Reply::bulk(b"0")]);
}
