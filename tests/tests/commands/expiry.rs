//! Expiry: random commands on every storage against a small model with a simulated clock, and real nodes in real time.
//!
//! A key expires at exactly its deadline. Writes use the log's clock, and reads the later of the log's and their own.
//! Only a log entry removes the key.

use std::collections::BTreeMap;
use std::time::Duration;

use adapter::Reply;
use proptest::prelude::*;
use tests::cluster::Cluster;
use tests::differential::storage::{self, Storage};
use tests::differential::{Call, call};
use tests::engine;

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
/// When a case begins, Unix milliseconds. All commands of all cases share one log, whose time never goes back.
const START: u64 = 1_700_000_000_000;
/// More than a case can last.
const CASE: u64 = 1_000_000;

/// What a case does next. Times are milliseconds; relative ones may be negative.
#[derive(Clone, Debug)]
enum Action {
    /// Time passes.
    Wait(u64),
    /// Writes a string, with a time to live or without.
    Set(usize, Option<u64>),
    /// Writes a string and keeps the deadline.
    SetKeepTtl(usize),
    /// Creates or updates a hash, without changing its deadline.
    Add(usize),
    /// Sets a time to live.
    Expire(usize, i64),
    /// Sets a deadline, relative to the start of the case.
    ExpireAt(usize, u64),
    /// Takes the deadline away.
    Persist(usize),
    /// Gives the value and the deadline to another key.
    Rename(usize, usize),
    /// Copies the value and the deadline.
    Copy(usize, usize),
    /// The log removes the keys that are due.
    Reap,
    /// Reads with a clock that is ahead of the log by this much.
    Read(u64),
}

fn action() -> impl Strategy<Value = Action> {
    let key = || 0..KEYS.len();
    // Few and small times, so that deadlines are met exactly.
    let time = || 1..8_u64;
    prop_oneof![
        4 => (0..5_u64).prop_map(Action::Wait),
        3 => (key(), prop::option::of(time())).prop_map(|(key, ttl)| Action::Set(key, ttl)),
        1 => key().prop_map(Action::SetKeepTtl),
        2 => key().prop_map(Action::Add),
        3 => (key(), -1..8_i64).prop_map(|(key, ttl)| Action::Expire(key, ttl)),
        1 => (key(), 0..60_u64).prop_map(|(key, at)| Action::ExpireAt(key, at)),
        1 => key().prop_map(Action::Persist),
        1 => (key(), key()).prop_map(|(from, to)| Action::Rename(from, to)),
        1 => (key(), key()).prop_map(|(from, to)| Action::Copy(from, to)),
        1 => Just(Action::Reap),
        4 => (0..6_u64).prop_map(Action::Read),
    ]
}

/// The type and the deadline of a key that has not been removed.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Held {
    hash: bool,
    deadline: Option<u64>,
}

#[derive(Default)]
struct Model(BTreeMap<&'static str, Held>);

impl Model {
    fn alive(&self, key: &str, now: u64) -> Option<Held> {
        self.0.get(key).copied().filter(|held| held.deadline.is_none_or(|deadline| deadline > now))
    }

    fn due(&self, now: u64) -> Vec<&'static str> {
        self.0.keys().copied().filter(|key| self.alive(key, now).is_none()).collect()
    }

    /// Applies a write to the model, and returns the equivalent command.
    fn write(&mut self, action: &Action, start: u64, now: u64) -> Call {
        let text = |number: u64| number.to_string().into_bytes();
        match *action {
            Action::Set(key, ttl) => {
                self.0.insert(KEYS[key], Held { hash: false, deadline: ttl.map(|ttl| now + ttl) });
                match ttl {
                    Some(ttl) => call(&[b"SET", KEYS[key].as_bytes(), b"v", b"PX", &text(ttl)]),
                    None => call(&[b"SET", KEYS[key].as_bytes(), b"v"]),
                }
            }
            Action::SetKeepTtl(key) => {
                let deadline = self.alive(KEYS[key], now).and_then(|held| held.deadline);
                self.0.insert(KEYS[key], Held { hash: false, deadline });
                call(&[b"SET", KEYS[key].as_bytes(), b"v", b"KEEPTTL"])
            }
            Action::Add(key) => {
                if self.alive(KEYS[key], now).is_none() {
                    self.0.insert(KEYS[key], Held { hash: true, deadline: None });
                }
                call(&[b"HSET", KEYS[key].as_bytes(), b"f", b"v"])
            }
            Action::Expire(key, ttl) => {
                self.set_deadline(key, Some(now.saturating_add_signed(ttl)), now);
                call(&[b"PEXPIRE", KEYS[key].as_bytes(), ttl.to_string().as_bytes()])
            }
            Action::ExpireAt(key, at) => {
                self.set_deadline(key, Some(start + at), now);
                call(&[b"PEXPIREAT", KEYS[key].as_bytes(), &text(start + at)])
            }
            Action::Persist(key) => {
                self.set_deadline(key, None, now);
                call(&[b"PERSIST", KEYS[key].as_bytes()])
            }
            Action::Rename(from, to) => {
                if let Some(held) = self.alive(KEYS[from], now) {
                    self.0.remove(KEYS[from]);
                    self.0.insert(KEYS[to], held);
                }
                call(&[b"RENAME", KEYS[from].as_bytes(), KEYS[to].as_bytes()])
            }
            Action::Copy(from, to) => {
                if let Some(held) = self.alive(KEYS[from], now).filter(|_| from != to) {
                    self.0.insert(KEYS[to], held);
                }
                call(&[b"COPY", KEYS[from].as_bytes(), KEYS[to].as_bytes(), b"REPLACE"])
            }
            Action::Reap => {
                for key in self.due(now) {
                    self.0.remove(key);
                }
                let keys = KEYS.iter().map(|key| key.as_bytes());
                call(&[&b"RAFT.EXPIRE"[..]].into_iter().chain(keys).collect::<Vec<_>>())
            }
            Action::Wait(_) | Action::Read(_) => unreachable!("not a write"),
        }
    }

    fn set_deadline(&mut self, key: usize, deadline: Option<u64>, now: u64) {
        let Some(held) = self.alive(KEYS[key], now) else { return };
        if deadline.is_some_and(|deadline| deadline <= now) {
            self.0.remove(KEYS[key]);
        } else {
            self.0.insert(KEYS[key], Held { deadline, ..held });
        }
    }
}

/// Compares the storage with the model for a reader whose clock, `now`, may be ahead of the log's.
fn check(storage: &dyn Storage, model: &Model, now: u64) -> Result<(), TestCaseError> {
    for key in KEYS {
        let alive = model.alive(key, now);
        let (kind, expired) = storage.read(&call(&[b"TYPE", key.as_bytes()]), now);
        let expected = alive.map_or("none", |held| if held.hash { "hash" } else { "string" });
        prop_assert_eq!(kind, Reply::status(expected), "TYPE {} on {}", key, storage.name());
        let hidden = model.0.contains_key(key) && alive.is_none();
        prop_assert_eq!(expired.len(), usize::from(hidden), "hidden keys of {} on {}", key, storage.name());
        let (pttl, _) = storage.read(&call(&[b"PTTL", key.as_bytes()]), now);
        let left = match alive {
            None => -2,
            Some(held) => held.deadline.map_or(-1, |deadline| (deadline - now) as i64),
        };
        prop_assert_eq!(pttl, Reply::Integer(left), "PTTL {} on {}", key, storage.name());
    }
    let (keys, _) = storage.read(&call(&[b"KEYS", b"*"]), now);
    let Reply::Array(keys) = keys else { panic!("KEYS answers an array") };
    prop_assert_eq!(keys.len(), model.0.len() - model.due(now).len(), "KEYS on {}", storage.name());
    let mut due = storage.due_keys(now, 100);
    due.sort();
    prop_assert_eq!(due, model.due(now), "due keys on {}", storage.name());
    Ok(())
}

#[test]
#[ignore = "make test-all: slow"]
fn keys_are_gone_at_their_deadline_and_removed_by_the_log_alone() {
    let storages = std::cell::RefCell::new((storage::all(), START));
    let config = ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() };
    let result = proptest::test_runner::TestRunner::new(config).run(
        &prop::collection::vec(action(), 1..60),
        |actions| {
            let (storages, next_start) = &mut *storages.borrow_mut();
            let start = std::mem::replace(next_start, *next_start + CASE);
            let (mut model, mut now) = (Model::default(), start);
            storages.iter_mut().for_each(|storage| drop(storage.apply(&call(&[b"FLUSHALL"]), start, 0)));
            for action in &actions {
                match action {
                    Action::Wait(time) => now += time,
                    Action::Read(ahead) => {
                        for storage in storages.iter() {
                            check(&**storage, &model, now + ahead)?;
                        }
                    }
                    write => {
                        let call = model.write(write, start, now);
                        let replies: Vec<_> =
                            storages.iter_mut().map(|storage| storage.apply(&call, now, 0)).collect();
                        prop_assert!(replies.iter().all(|reply| *reply == replies[0]), "{:?}", replies);
                    }
                }
            }
            let digests: Vec<_> = storages.iter().map(|storage| storage.digest()).collect();
            prop_assert!(digests.iter().all(|digest| *digest == digests[0]), "{:?}", digests);
            Ok(())
        },
    );
    if let Err(error) = result {
        panic!("{error}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_hides_a_due_key_at_once_although_the_log_removes_it_elsewhere() {
    engine::on_each(|engine| {
        let cluster = Cluster::start_linked(&[engine; 3], &[]);
        let leader = cluster.leader();
        let mut at_leader = cluster.connect(leader);
        let follower = (leader + 1) % 3;
        let mut at_follower = cluster.connect(follower);
        cluster.link(follower).delay(Duration::from_millis(10));
        let seen: Vec<_> = (0..50).map(|_| read_when_due(&mut at_leader, &mut at_follower)).collect();
        // A brief stall of the machine delays the follower's view of the log's clock.
        let hidden = seen.iter().filter(|seen| **seen == (None, false, -2)).count();
        assert!(hidden >= 45, "{hidden} of 50: {seen:?}");
    });
}

/// Sets a key at one node, and reads it at another right after its deadline: its value, EXISTS, PTTL.
fn read_when_due(
    writer: &mut redis::Connection,
    reader: &mut redis::Connection,
) -> (Option<String>, bool, i64) {
    let () = redis::cmd("SET").arg("soon").arg("here").arg("PX").arg(5).query(writer).unwrap();
    // A follower's clock lags by the time to replicate a write: the append, its response and the commit notice, 10 ms
    // each on this link.
    std::thread::sleep(Duration::from_millis(60));
    let mut reads = redis::pipe();
    reads.cmd("GET").arg("soon").cmd("EXISTS").arg("soon").cmd("PTTL").arg("soon");
    reads.query(reader).unwrap()
}
