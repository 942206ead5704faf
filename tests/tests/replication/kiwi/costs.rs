//! What commands cost Kiwi, counted by the stand-in. On a real Kiwi, only the results are checked.

use std::collections::BTreeSet;

use nix::sys::signal::Signal;
use redis::{Connection, cmd};
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI};

fn on_each(test: impl Fn(&Cluster, &mut Connection)) {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine], &ALL_ON_KIWI);
        cluster.settle();
        test(&cluster, &mut cluster.connect(0));
    });
}

/// Checks how much a counter grows until everything that `work` does is flushed.
pub(super) fn assert_costs_at_most(cluster: &Cluster, counter: &str, most: u64, work: impl FnOnce()) {
    cluster.settle();
    let before = cluster.kiwi(0).cost(counter);
    work();
    cluster.settle();
    if let Some((after, before)) = cluster.kiwi(0).cost(counter).zip(before) {
        assert!(after - before <= most, "{counter}: {}", after - before);
    }
}

#[test]
fn binary_members_share_requests_unless_they_collide_as_text() {
    on_each(|cluster, client| {
        let noise = tests::seed::noise(16 * 1000);
        let mut members: BTreeSet<Vec<u8>> = noise.chunks(16).map(<[u8]>::to_vec).collect();
        members.extend([&b"\xff"[..], b"\xfe", b"\xfd", "\u{fffd}".as_bytes()].map(<[u8]>::to_vec));
        assert_costs_at_most(cluster, "sadd", 10, || {
            cmd("SADD").arg("set").arg(&members).exec(client).unwrap()
        });
        let mut kiwi = cluster.kiwi(0).connect();
        let (_, found): (u64, BTreeSet<Vec<u8>>) = ask(&mut kiwi, "SSCAN set 0 COUNT 2000").unwrap();
        assert!(found == members);

        let scored: Vec<_> = members.iter().map(|member| (1, member)).collect();
        assert_costs_at_most(cluster, "zadd", 2, || {
            cmd("ZADD").arg("zset").arg(&scored).exec(client).unwrap()
        });
        assert_eq!(ask::<usize>(&mut kiwi, "ZCARD zset").unwrap(), members.len());
        members.pop_first();
        assert_costs_at_most(cluster, "srem", 2, || {
            cmd("SREM").arg("set").arg(&members).exec(client).unwrap()
        });
        assert_costs_at_most(cluster, "zrem", 2, || {
            cmd("ZREM").arg("zset").arg(&members).exec(client).unwrap()
        });
        assert_eq!(ask::<usize>(&mut kiwi, "SCARD set").unwrap(), 1);
        assert_eq!(ask::<usize>(&mut kiwi, "ZCARD zset").unwrap(), 1);
    });
}

#[test]
fn scripts_fetch_their_values_in_few_rounds() {
    on_each(|cluster, client| {
        let numbers: Vec<u64> = (0..2000).collect();
        cmd("RPUSH").arg("list").arg(&numbers).exec(client).unwrap();
        let pairs: Vec<_> = (0..500).map(|number| (number, number)).collect();
        cmd("HSET").arg("hash").arg(&pairs).exec(client).unwrap();
        cmd("MSET").arg(&pairs).exec(client).unwrap();
        // Each script fails at its first missing value, so no attempt reveals a second one.
        let mut sum = |count: u64, call: &str, keys: &[u64]| -> u64 {
            let script = format!("local s = 0 for i = 1, {count} do s = s + redis.call({call}) end return s");
            cmd("EVAL").arg(script).arg(keys.len()).arg(keys).query(client).unwrap()
        };
        let of = |range: std::ops::Range<u64>| range.sum::<u64>();
        assert_costs_at_most(cluster, "lrange", 10, || {
            assert_eq!(sum(500, "'LPOP', 'list'", &[]), of(0..500))
        });
        assert_costs_at_most(cluster, "lrange", 10, || {
            assert_eq!(sum(500, "'RPOP', 'list'", &[]), of(1500..2000))
        });
        assert_costs_at_most(cluster, "hmget", 10, || {
            assert_eq!(sum(500, "'HGET', 'hash', i - 1", &[]), of(0..500))
        });
        // The worker's check of its markers is an MGET too.
        assert_costs_at_most(cluster, "mget", 60, || {
            assert_eq!(sum(500, "'GET', KEYS[i]", &numbers[..500]), of(0..500))
        });
    });
}

#[test]
fn renaming_a_large_hash_fetches_it_in_large_requests() {
    on_each(|cluster, client| {
        let pairs: Vec<_> = (0..10_000).map(|number| (number, number)).collect();
        cmd("HSET").arg("from").arg(&pairs).exec(client).unwrap();
        assert_costs_at_most(cluster, "hmget", 6, || ask(client, "RENAME from to").unwrap());
        let mut found: Vec<(i32, i32)> = ask(client, "HGETALL to").unwrap();
        found.sort_unstable();
        assert!(found == pairs);
    });
}

#[test]
fn other_writes_continue_while_a_large_key_is_fetched_to_be_moved() {
    engine::on_each_kiwi(|engine| {
        let settings = [&ALL_ON_KIWI[..], &[("storage.timeout", "60s")]].concat();
        let cluster = Cluster::start_with(&[engine], &settings);
        let (mut mover, mut client) = (cluster.client(0), cluster.connect(0));
        let pairs: Vec<(i32, i32)> = (0..3000).map(|number| (number, number)).collect();
        for (command, reply) in [("RENAME from to", "+OK"), ("COPY from to", ":1")] {
            ask::<()>(&mut client, "DEL from to").unwrap();
            cmd("HSET").arg("from").arg(&pairs).exec(&mut client).unwrap();
            cluster.settle();
            cluster.kiwi(0).signal(Signal::SIGSTOP);
            wait_for("Kiwi to stop", || tests::process::hangs(cluster.kiwi(0).pid()));
            mover.say(command);
            assert!(mover.hangs(), "{command} needs Kiwi");
            let unrelated = ask::<()>(&mut client, "SET unrelated 1");
            cluster.kiwi(0).signal(Signal::SIGCONT);
            unrelated.unwrap();
            assert_eq!(format!("{:?}", mover.receive()), reply);
            let mut found: Vec<(i32, i32)> = ask(&mut client, "HGETALL to").unwrap();
            found.sort_unstable();
            assert!(found == pairs);
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn pushes_onto_a_long_list_are_coalesced() {
    on_each(|cluster, client| {
        let mut expected: Vec<u64> = (0..20_000).collect();
        cmd("RPUSH").arg("list").arg(&expected).exec(client).unwrap();
        cluster.settle();
        let (began, before) = (std::time::Instant::now(), cluster.kiwi(0).cost("lpush"));
        let mut kiwi = cluster.kiwi(0).connect();
        for number in 0..20 {
            cmd("LPUSH").arg("list").arg(number).exec(client).unwrap();
            expected.insert(0, number);
            // Other keys are not held back, and each push has a flush of its own.
            cmd("SET").arg("other").arg(number).exec(client).unwrap();
            wait_for("a flush", || ask::<Option<u64>>(&mut kiwi, "GET other").unwrap() == Some(number));
        }
        assert!(ask::<Vec<u64>>(client, "LRANGE list 0 -1").unwrap() == expected);
        cluster.settle();
        if let Some((after, before)) = cluster.kiwi(0).cost("lpush").zip(before) {
            assert!(
                after - before <= 1 + began.elapsed().as_secs(),
                "{} in {:?}",
                after - before,
                began.elapsed()
            );
        }
        assert!(ask::<Vec<u64>>(&mut kiwi, "LRANGE list 0 -1").unwrap() == expected);
    });
}

#[test]
fn a_key_that_is_written_without_a_pause_still_reaches_kiwi() {
    on_each(|cluster, client| {
        let mut kiwi = cluster.kiwi(0).connect();
        std::thread::scope(|scope| {
            let watcher = scope.spawn(|| {
                let mut seen = BTreeSet::new();
                wait_for("five flushes", || {
                    seen.extend(ask::<Option<u64>>(&mut kiwi, "GET count").unwrap());
                    seen.len() == 5
                });
            });
            while !watcher.is_finished() {
                ask::<()>(client, "INCR count").unwrap();
            }
        });
    });
}

#[test]
fn pushed_elements_are_sent_once() {
    engine::on_each_kiwi(|engine| {
        // Short elements stay in the index.
        let cluster = Cluster::start(&[engine]);
        let (mut client, numbers) = (cluster.connect(0), (0..500).collect::<Vec<u64>>());
        cmd("RPUSH").arg("list").arg("first").exec(&mut client).unwrap();
        assert_costs_at_most(&cluster, "lset", 1, || {
            redis::pipe()
                .atomic()
                .rpush("list", &numbers)
                .lset("list", 0, 7)
                .lset("list", 1, 8)
                .exec(&mut client)
                .unwrap();
        });
        assert_eq!(ask::<Vec<u64>>(&mut cluster.kiwi(0).connect(), "LRANGE list 0 2").unwrap(), [7, 8, 1]);
    });
}

#[test]
fn scattered_bits_rewrite_a_bitmap_once() {
    const BYTES: usize = 1 << 20;
    on_each(|cluster, client| {
        // The second half is a gap.
        let mut expected = tests::seed::noise(BYTES / 2);
        cmd("SET").arg("bitmap").arg(&expected).exec(client).unwrap();
        cmd("SETRANGE").arg("bitmap").arg(BYTES - 1).arg("x").exec(client).unwrap();
        expected.resize(BYTES, 0);
        expected[BYTES - 1] = b'x';
        let mut bits = redis::pipe();
        for byte in (0..30).map(|number| number * 33_333) {
            bits.cmd("SETBIT").arg("bitmap").arg(byte * 8).arg(u8::from(expected[byte] < 0x80));
            expected[byte] ^= 0x80;
        }
        assert_costs_at_most(cluster, "setrange:work", BYTES as u64, || bits.atomic().exec(client).unwrap());
        for connection in [client, &mut cluster.kiwi(0).connect()] {
            assert!(ask::<Vec<u8>>(connection, "GET bitmap").unwrap() == expected);
        }
    });
}

#[test]
fn a_lone_push_onto_a_long_list_waits_for_credit_or_for_the_shutdown() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine], &ALL_ON_KIWI);
        let (mut client, mut kiwi) = (cluster.connect(0), cluster.kiwi(0).connect());
        cmd("RPUSH").arg("list").arg((0..20_000).collect::<Vec<u64>>()).exec(&mut client).unwrap();
        cluster.settle();
        // The size of a list is estimated from its new elements, so this one waits for minutes.
        let head = "h".repeat(10_000);
        redis::pipe()
            .lpush("list", &head)
            .rpush("list", "tail")
            .lset("list", 1, "changed")
            .exec(&mut client)
            .unwrap();
        wait_for("the other changes", || ask(&mut kiwi, "LINDEX list 0") == Ok("changed".to_owned()));
        assert_eq!(ask(&mut kiwi, "LLEN list"), Ok(20_001));
        assert!(ask::<Vec<String>>(&mut client, "LRANGE list 0 2").unwrap() == [&head, "changed", "1"]);
        cluster.stop(0);
        assert!(ask::<Vec<String>>(&mut kiwi, "LRANGE list 0 2").unwrap() == [&head, "changed", "1"]);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn many_pushes_at_the_head_write_a_list_once() {
    on_each(|cluster, client| {
        let numbers: Vec<u64> = (0..23_000).collect();
        cmd("LPUSH").arg("list").arg(&numbers[..3000]).exec(client).unwrap();
        assert_costs_at_most(cluster, "lpush", 0, || {
            cmd("LPUSH").arg("list").arg(&numbers[3000..]).exec(client).unwrap()
        });
        for connection in [client, &mut cluster.kiwi(0).connect()] {
            assert!(ask::<Vec<u64>>(connection, "LRANGE list 0 -1").unwrap().iter().rev().eq(&numbers));
        }
    });
}

#[test]
fn only_a_node_whose_client_waits_pads_its_fetches() {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let mut client = cluster.connect(cluster.leader_other_than(0));
        ask::<()>(&mut client, "SET k a").unwrap();
        assert_costs_at_most(&cluster, "exists", 0, || ask(&mut client, "APPEND k b").unwrap());
        assert_eq!(ask(&mut cluster.kiwi(0).connect(), "GET k"), Ok("ab".to_owned()));
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_routine_snapshot_waits_until_clients_have_written_as_much_as_it_copies() {
    const DATA_BYTES: usize = 8 << 20;
    on_each(|cluster, client| {
        let noise = tests::seed::noise(DATA_BYTES);
        let values: Vec<_> = noise.chunks(64 << 10).enumerate().collect();
        values.iter().for_each(|pair| cmd("SET").arg(pair).exec(client).unwrap());
        let snapshot = || cluster.status(0).unwrap().snapshot;
        let index: u64 = ask(client, "RAFT.SNAPSHOT CREATE").unwrap();
        wait_for("the first snapshot", || snapshot() >= index);
        ask::<()>(client, "CONFIG SET raft.snapshot_log_bytes 1MiB").unwrap();

        let (first, mut written) = (snapshot(), 0);
        wait_for("a routine snapshot", || {
            for pair in &values[..4] {
                cmd("SET").arg(pair).exec(client).unwrap();
                written += pair.1.len();
            }
            snapshot() > first
        });
        assert!(written >= DATA_BYTES * 9 / 10, "{written}");
    });
}
