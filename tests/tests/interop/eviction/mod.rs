//! `maxmemory-policy`: which keys are evicted, and what clients see meanwhile.

use std::collections::BTreeSet;
use std::ops::Range;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::http;
use tests::raw::Client;
use tests::solo::Solo;

const OOM: &str = "-OOM command not allowed when used memory > 'maxmemory'.";
/// The accounted size of a key from [`fill`]: its overhead, name and value.
const KEY_BYTES: usize = 32 + 5 + 1000;

fn names(numbers: Range<usize>) -> Vec<String> {
    numbers.map(|n| format!("k{n:04}")).collect()
}

/// Sets keys in one pipeline.
fn fill(client: &mut Client, numbers: Range<usize>, options: impl Fn(usize) -> String) {
    for n in numbers.clone() {
        client.say(&format!("SET k{n:04} {n:01000}{}", options(n)));
    }
    numbers.for_each(|n| assert_eq!(format!("{:?}", client.receive()), "+OK", "key {n}"));
}

fn no_options(_: usize) -> String {
    String::new()
}

fn keys(client: &mut Client) -> Vec<String> {
    let reply = client.call(&[b"KEYS", b"*"]);
    let sorted: BTreeSet<_> = reply.items().iter().map(|key| key.bytes().unwrap().to_vec()).collect();
    sorted.into_iter().map(|key| String::from_utf8(key).unwrap()).collect()
}

fn count(client: &mut Client) -> usize {
    client.call(&[b"DBSIZE"]).integer().unwrap() as usize
}

/// Lowers `maxmemory` to fit `keys` keys plus the internal ones, and waits for the eviction.
fn shrink_to(client: &mut Client, keys: usize) {
    client.check(&[(&format!("CONFIG SET maxmemory {}", keys * KEY_BYTES + 900), "+OK")]);
    wait_for("the eviction", || count(client) <= keys);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn writes_at_the_limit_succeed_on_a_follower_and_all_nodes_evict_the_same_keys() {
    const ROOM: usize = 200;
    const WRITTEN: usize = 1500;
    engine::on_each(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        cluster.settle();
        let leader = cluster.leader();
        let connect = |after: usize| cluster.client((leader + after) % 3);
        let (mut client, mut tracker, mut listener) = (connect(1), connect(2), connect(2));
        tracker.ask("HELLO 3");
        tracker.check(&[("DBSIZE", ":0"), ("CLIENT TRACKING ON", "+OK")]);
        let script = client.ask("SCRIPT LOAD return(7)").replace('"', "");
        let limit = format!("maxmemory {}", ROOM * KEY_BYTES);
        client.check(&[
            ("ACL SETUSER kept on nopass +@all", "+OK"),
            (&format!("CONFIG SET {limit} maxmemory-policy allkeys-lru notify-keyspace-events Ee"), "+OK"),
            ("SELECT 5", "+OK"),
            ("JSON.SET document $ [1]", "+OK"),
            ("HSET hash f v", ":1"),
            ("SELECT 0", "+OK"),
            ("SET cached v", "+OK"),
        ]);
        for node in 0..3 {
            connect(node).await_info("memory", "maxmemory_policy:allkeys-lru");
        }
        listener.ask("PSUBSCRIBE __keyevent@*__:evicted");
        tracker.check(&[("GET cached", "\"v\"")]);
        for first in (0..WRITTEN).step_by(50) {
            fill(&mut client, first..first + 50, no_options);
        }
        // The small key `cached` may be among those that are left.
        wait_for("the eviction", || count(&mut client) <= ROOM);
        let left = count(&mut client);
        assert!(left > ROOM - 10, "{left} keys are left");
        assert!(keys(&mut client).contains(&format!("k{:04}", WRITTEN - 1)));

        // With a limit of one byte, everything except the proxy's internal keys is evicted.
        client.check(&[("CONFIG SET maxmemory 1", "+OK")]);
        for node in 0..3 {
            connect(node).await_info("stats", &format!("evicted_keys:{}", WRITTEN + 3));
        }
        let evicted: BTreeSet<_> =
            (0..WRITTEN + 3).map(|_| format!("{:?}", listener.receive().items()[2..].to_vec())).collect();
        assert_eq!(evicted.len(), WRITTEN + 3);
        assert!(evicted.contains(r#"["__keyevent@5__:evicted", "document"]"#));
        assert_eq!(format!("{:?}", tracker.receive()), r#">["invalidate", ["cached"]]"#);
        wait_for("OOM on the follower", || client.ask("SET k v") == OOM);
        client.check(&[(&format!("EVALSHA {script} 0"), ":7"), ("AUTH kept any", "+OK")]);
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn reads_on_a_follower_decide_what_stays_even_under_a_new_leader() {
    let (frequent, recent) = (0..20, 20..40);
    for (policy, expected) in [("allkeys-lru", recent.clone()), ("allkeys-lfu", frequent.clone())] {
        let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).with_http().formed();
        let leader = cluster.leader();
        let mut client = cluster.client((leader + 1) % 3);
        fill(&mut client, 0..200, no_options);
        client.check(&[(&format!("CONFIG SET maxmemory 1gb maxmemory-policy {policy}"), "+OK")]);
        // Repeats a command until all nodes track `known` keys.
        let mut report = |line: &str, known: usize| {
            let gauge = format!("\nraft_proxy_eviction_tracked_keys {known}\n");
            wait_for(&gauge, || {
                client.ask(line);
                (0..3).all(|node| http::get(cluster.http(node), "/metrics").body.contains(&gauge))
            });
        };
        report(&format!("MGET {}", vec![names(frequent.clone()).join(" "); 500].join(" ")), 20);
        // Once the first has arrived, so have all reads before it. The second advances the log, which is the clock.
        report("GET first", 21);
        report("DEL second", 22);
        (0..3).for_each(|node| cluster.client(node).check(&[("EXISTS second", ":0")]));
        report(&format!("MGET {}", names(recent.clone()).join(" ")), 42);
        cluster.kill(leader);
        cluster.leader();
        shrink_to(&mut client, 20);
        assert_eq!(keys(&mut client), names(expected), "{policy}");
        cluster.assert_equal_digests();
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn volatile_policies_spare_keys_without_an_expiry_time_and_then_refuse_writes() {
    let solo = Solo::start(&[]);
    let mut client = solo.client();
    for policy in ["volatile-ttl", "volatile-lru", "volatile-lfu", "volatile-random"] {
        client.check(&[
            (&format!("CONFIG SET maxmemory 0 maxmemory-policy {policy}"), "+OK"),
            ("FLUSHALL", "+OK"),
        ]);
        fill(&mut client, 0..50, no_options);
        fill(&mut client, 50..150, |n| format!(" EX {}", 100_000 - 100 * n));
        shrink_to(&mut client, 80);
        let left = keys(&mut client);
        assert!(left.len() == 80 && left.starts_with(&names(0..50)), "{policy}: {left:?}");
        if policy == "volatile-ttl" {
            assert_eq!(left, names(0..80));
        }
        client.check(&[(&format!("CONFIG SET maxmemory {}", 50 * KEY_BYTES - 1), "+OK")]);
        wait_for("OOM", || client.ask("SETNX k0000 v") == OOM);
        assert_eq!(keys(&mut client), names(0..50), "{policy}");
        assert!(client.ask("EVAL return(redis.call('SET','k','v')) 0").starts_with("-OOM"));
        client.check(&[("EXPIRE k0000 1000", ":1"), ("DEL k0001", ":1")]);
        wait_for("room", || client.ask("SETNX k0002 v") == ":0");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn nothing_is_evicted_by_default_nor_for_a_flushed_database() {
    let solo = Solo::start(&[]);
    let mut client = solo.client();
    client.check(&[("FLUSHALL", "+OK")]);
    fill(&mut client, 0..100, no_options);
    client.check(&[
        ("CONFIG GET maxmemory-policy", r#"["maxmemory-policy", "noeviction"]"#),
        ("CONFIG SET maxmemory 1", "+OK"),
        ("SET k v", OOM),
        ("CONFIG SET maxmemory 1gb maxmemory-policy allkeys-random", "+OK"),
        ("SELECT 1", "+OK"),
    ]);
    (0..50).for_each(|round| fill(&mut client, round * 100..round * 100 + 100, no_options));
    // Its keys are removed in the background, and must not count meanwhile.
    client.check(&[("FLUSHDB", "+OK"), ("SELECT 0", "+OK")]);
    shrink_to(&mut client, 90);
    client.await_info("stats", "evicted_keys:10");
    client.check(&[("DBSIZE", ":90"), ("CONFIG RESETSTAT", "+OK")]);
    client.await_info("stats", "evicted_keys:0");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn redis_cli_finds_the_keys_that_are_hot_on_another_node() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let mut client = cluster.client(0);
    client.check(&[("MSET hot 1 cold 1", "+OK")]);
    assert!(client.ask("OBJECT FREQ hot").starts_with("-ERR An LFU maxmemory policy is not selected"));
    client.check(&[("CONFIG SET maxmemory-policy allkeys-lfu", "+OK"), ("OBJECT FREQ cold", ":5")]);
    assert_eq!(client.ask("OBJECT FREQ missing"), client.ask("GET missing"));
    let port = cluster.nodes[1].port;
    wait_for("the accesses on another node", || {
        client.ask("MGET hot hot hot hot");
        Client::connect(port).ask("OBJECT FREQ hot")[1..].parse().is_ok_and(|counter: u8| counter > 5)
    });
    let output = std::process::Command::new("redis-cli")
        .args(["-p", &port.to_string(), "--hotkeys"])
        .output()
        .unwrap();
    let report = String::from_utf8(output.stdout).unwrap();
    let found = report.lines().filter_map(|line| Some(line.split_once("keyname: ")?.1.trim_matches('"')));
    assert_eq!(found.collect::<Vec<_>>(), ["hot", "cold"], "{report}");
}
