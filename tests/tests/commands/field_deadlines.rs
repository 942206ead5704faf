//! Hash field expiry: every storage against the in-memory one, and replicas under load.
//!
//! The replies are compared with Redis 7.4 in `adapter/commands/src/command/hash/deadlines.txt`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::ask::{ask, connect, wait_for, words};
use tests::cluster::Cluster;
use tests::differential::{Call, show, storage};
use tests::engine::{self, ALL_ON_KIWI};

/// When the log of the random calls begins, Unix milliseconds.
const START: u64 = 1_700_000_000_000;
/// Random calls.
const CALLS: usize = 6000;

/// Command templates: `K` is a key, `F` a field, `T` a timestamp near the present, `N` a few milliseconds.
const FORMS: &[&str] = &[
    "HSET K F v F w",
    "HSET K F a-value-that-is-longer-than-what-is-kept-beside-a-kiwi",
    "HSETNX K F v",
    "HINCRBY K n 1",
    "HDEL K F F",
    "HPEXPIREAT K T FIELDS 2 F F",
    "HPEXPIREAT K T GT FIELDS 2 F F",
    "HPEXPIREAT K T LT FIELDS 3 F F n",
    "HPEXPIRE K N NX FIELDS 1 F",
    "HPERSIST K FIELDS 1 F",
    "HPEXPIRETIME K FIELDS 2 F n",
    "HSETEX K PXAT T FIELDS 1 F v",
    "HSETEX K KEEPTTL FIELDS 2 F v F w",
    "HGETEX K PXAT T FIELDS 2 F F",
    "HGETEX K PERSIST FIELDS 1 F",
    "HGETDEL K FIELDS 2 F F",
    "HGET K F",
    "HLEN K",
    "HGETALL K",
    "HSCAN K 0 NOVALUES",
    "HRANDFIELD K 3",
    "EXISTS K",
    "PEXPIREAT K T",
    "PERSIST K",
    "RENAME K K",
    "COPY K K REPLACE",
    "RAFT.EXPIRE K K",
    "EVAL redis.call('HSET',KEYS[1],'f1',2)redis.call('HPEXPIRE',KEYS[1],5,'FIELDS',1,'f1')return(redis.call('HLEN',KEYS[1])) 1 K",
];

fn random_call(chance: &mut SmallRng, now: u64) -> Call {
    let form = FORMS.choose(chance).unwrap();
    let mut word = |word: &str| match word {
        "K" => format!("h{}", chance.random_range(0..3)),
        "F" => format!("f{}", chance.random_range(0..6)),
        "T" => (now + chance.random_range(0..12) - 1).to_string(),
        "N" => chance.random_range(0..9).to_string(),
        other => other.to_owned(),
    };
    form.split(' ').map(|part| word(part).into_bytes()).collect()
}

#[test]
#[ignore = "make test-all: slow"]
fn all_storages_agree_while_fields_expire() {
    let mut storages = storage::all();
    let seed = tests::seed::seed();
    let mut chance = SmallRng::seed_from_u64(seed);
    let mut now = START;
    for number in 0..CALLS {
        now += *[0, 0, 0, 1, 2, 5].choose(&mut chance).unwrap();
        let call = random_call(&mut chance, now);
        let replies: Vec<_> =
            storages.iter_mut().map(|storage| storage.apply(&call, now, number as u64)).collect();
        assert!(replies.iter().all(|reply| *reply == replies[0]), "{}: {replies:?}", show(&call));
        if number % 500 == 0 {
            storages.iter().for_each(|storage| storage.settle());
            let digests: Vec<_> = storages.iter().map(|storage| storage.digest()).collect();
            assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
            let due: Vec<_> = storages.iter().map(|storage| storage.due_keys(now, 100)).collect();
            assert!(due.iter().all(|other| *other == due[0]), "{due:?}");
        }
    }
}

/// Writes fields with short TTLs until `stop` is set.
fn write(port: u16, number: u64, stop: &AtomicBool, done: &AtomicU64) {
    let mut connection = connect(port);
    let mut chance = SmallRng::seed_from_u64(number);
    while !stop.load(Ordering::Relaxed) {
        let (key, field) = (chance.random_range(0..20), chance.random_range(0..50));
        let mut pipe = redis::pipe();
        pipe.add_command(words(&format!("HSET h{key} f{field} {number} stays{field} {number}")));
        let life = chance.random_range(0..400);
        pipe.add_command(words(&format!("HPEXPIRE h{key} {life} FIELDS 1 f{field}")));
        pipe.add_command(words(&format!("HSET only{key} f {number}")));
        pipe.add_command(words(&format!("HPEXPIRE only{key} {life} FIELDS 1 f")));
        match pipe.query::<()>(&mut connection) {
            Ok(()) => drop(done.fetch_add(1, Ordering::Relaxed)),
            // The node is down, or there is no leader yet.
            Err(_) => {
                thread::sleep(Duration::from_millis(20));
                if let Ok(next) = redis::Client::open(format!("redis://127.0.0.1:{port}"))
                    .and_then(|client| client.get_connection_with_timeout(Duration::from_secs(1)))
                {
                    connection = next;
                }
            }
        }
    }
}

#[test]
#[ignore = "make test-all: load"]
fn replicas_are_equal_while_fields_expire_under_load_and_through_a_failover() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let ports = cluster.ports();
        let writers: Vec<_> = (0..6)
            .map(|number| {
                let (stop, done, port) = (Arc::clone(&stop), Arc::clone(&done), ports[number as usize % 3]);
                thread::spawn(move || write(port, number, &stop, &done))
            })
            .collect();
        let wait = |more| {
            let target = done.load(Ordering::Relaxed) + more;
            wait_for("writes", || done.load(Ordering::Relaxed) >= target);
        };
        wait(300);
        let leader = cluster.leader();
        cluster.kill(leader);
        wait(300);
        cluster.launch(leader);
        wait(100);
        stop.store(true, Ordering::Relaxed);
        writers.into_iter().for_each(|writer| writer.join().unwrap());

        // Only fields without a TTL remain, on every node.
        for index in 0..3 {
            let mut connection = cluster.connect(index);
            wait_for("fields to expire", || {
                let keys: Vec<String> = ask(&mut connection, "KEYS *").unwrap();
                keys.iter().all(|key| {
                    let fields: Vec<String> = ask(&mut connection, &format!("HKEYS {key}")).unwrap();
                    fields.iter().all(|field| field.starts_with("stays"))
                })
            });
        }
        cluster.assert_equal_when_settled();
    });
}
