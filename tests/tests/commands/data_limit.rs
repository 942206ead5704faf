//! `maxmemory`: which commands are rejected over the limit, and how a node recovers.

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

const OOM: &str = "-OOM command not allowed when used memory > 'maxmemory'.";

/// The (connection, command) pairs to run before the limit is set. `BEHIND` runs afterwards.
const BEFORE: &[(usize, &str)] = &[
    (0, "SET k v"),
    (0, "RPUSH l a b c"),
    (1, "MULTI"),
    (1, "SET x 1"),
    (2, "MULTI"),
    (2, "DEL x"),
    (3, "MULTI"),
    (3, "SET x 1"),
];
const BEHIND: &[(usize, &str)] = &[
    (0, "SET a 1"),
    (0, "GET a"),
    (0, "LPUSH l x"),
    (0, "LPOP l"),
    (0, "EXPIRE l 100"),
    (0, "PUBLISH c m"),
    (1, "EXEC"),
    (2, "EXEC"),
    (3, "GET a"),
    (3, "EXEC"),
    (4, "MULTI"),
    (4, "DEL a"),
    (4, "EXEC"),
    (4, "MULTI"),
    (4, "EXEC"),
    (4, "MULTI"),
    (4, "DISCARD"),
];
/// Scripts with various calls and shebang flags.
const SCRIPTS: &[&str] = &[
    "return redis.call('SET', 'a', '1')",
    "return redis.pcall('SET', 'a', '1')",
    "return redis.call('DEL', 'a')",
    "redis.call('DEL', 'a') return redis.call('SET', 'a', '1')",
    "return redis.call('GET', 'a')",
    "#!lua\nreturn redis.call('GET', 'a')",
    "#!lua flags=no-writes\nreturn redis.call('GET', 'a')",
    "#!lua flags=allow-oom\nreturn redis.call('SET', 'a', '5')",
];

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn commands_rejected_at_the_limit_match_redis() {
    let (redis, solo) = (Stock::start(Flavor::Redis8, &[]), Solo::start(&[]));
    let mut theirs: Vec<Client> = (0..5).map(|_| redis.client()).collect();
    let mut ours: Vec<Client> = (0..5).map(|_| solo.client()).collect();
    let mut compare = |calls: &[(usize, &str)]| {
        for (connection, line) in calls {
            let reply = ours[*connection].ask(line);
            assert_eq!(reply, theirs[*connection].ask(line), "{line} by {connection}");
        }
    };
    compare(BEFORE);
    compare(&[(0, "CONFIG SET maxmemory 1")]);
    compare(BEHIND);
    for script in SCRIPTS {
        let call: [&[u8]; 3] = [b"EVAL", script.as_bytes(), b"0"];
        assert_eq!(ours[0].call(&call), theirs[0].call(&call), "{script}");
    }
    ours[0].check(&[
        ("RAFT.IF nothing 0 SET a 1", OOM),
        ("RAFT.IF nothing 0 DEL a", ":1"),
        ("CONFIG SET maxmemory 0", "+OK"),
        ("SET a 1", "+OK"),
    ]);
}

#[test]
fn a_rejected_exactly_once_transaction_ends_and_can_be_repeated_on_its_connection() {
    let solo = Solo::start(&[]);
    let (mut client, mut admin) = (solo.client(), solo.client());
    let exec = format!("RAFT.ONCE {} 1 EXEC", client.ask("RAFT.SESSION OPEN").replace('"', ""));
    client.check(&[("SET k v", "+OK"), ("WATCH k", "+OK"), ("MULTI", "+OK"), ("INCR n", "+QUEUED")]);
    admin.check(&[("CONFIG SET maxmemory 1", "+OK")]);
    client.check(&[(&exec, OOM), ("EXISTS n", ":0")]);
    admin.check(&[("CONFIG SET maxmemory 0", "+OK"), ("DEL k", ":1")]);
    for _ in 0..2 {
        client.check(&[("MULTI", "+OK"), ("INCR n", "+QUEUED"), (&exec, "[:1]")]);
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn overwrites_of_little_live_data_are_never_refused() {
    let solo = Solo::start(&[("limits.max_data_bytes", "30MiB")]);
    let mut client = solo.client();
    let value: Vec<u8> = (0..100_000).map(|_| rand::random()).collect();
    for round in 0..2000 {
        let key = format!("key:{}", round % 25);
        let call: &[&[u8]] = match round % 25 {
            0..13 => &[b"SET", key.as_bytes(), &value],
            _ => &[b"HMSET", b"hash", key.as_bytes(), &value],
        };
        assert_eq!(format!("{:?}", client.call(call)), "+OK", "overwrite {round}");
    }
}

#[test]
fn a_node_that_is_full_takes_writes_again_when_enough_is_removed() {
    let solo = Solo::start(&[("limits.max_data_bytes", "24MiB"), ("storage.write_buffer_bytes", "8MiB")]);
    let mut client = solo.client();
    // Incompressible data.
    let value: Vec<u8> =
        (0..100_000_u64).map(|i| (i.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8).collect();
    let mut keys = 0;
    let refused = loop {
        let reply = client.call(&[b"SET", format!("key:{keys}").as_bytes(), &value]);
        if format!("{reply:?}") != "+OK" {
            break format!("{reply:?}");
        }
        keys += 1;
        assert!(keys < 2000, "nothing is refused");
    };
    assert_eq!(refused, OOM);
    for key in 0..keys {
        client.say(&format!("DEL key:{key}"));
        assert_eq!(format!("{:?}", client.receive()), ":1", "key:{key}");
    }
    wait_for("room for a write", || client.ask("SET k v") == "+OK");
    client.check(&[("GET k", "\"v\""), ("DBSIZE", ":2")]);
}

#[test]
fn write_rejected_by_one_node_is_applied_on_none() {
    let (mut cluster, other) = (Cluster::prepare(&[Engine::Embedded; 3], &[]), 2);
    cluster.nodes[other].set("limits.max_data_bytes", "1");
    // From version 8 on, the majority would overrule it.
    cluster.nodes.iter_mut().for_each(|node| node.speaks = Some(7));
    cluster.launch_all();
    let leader = cluster.leader_other_than(other);
    let (mut full, mut free) = (cluster.client(other), cluster.client(leader));
    full.check(&[("SET a 1", OOM)]);
    free.check(&[("SET a 2", "+OK")]);
    let script: [&[u8]; 3] = [b"EVAL", b"return redis.pcall('SET', 'a', '3')['err'] or 'done'", b"0"];
    assert!(format!("{:?}", full.call(&script)).contains("OOM"));
    full.check(&[("GET a", "\"2\""), ("DEL a", ":1")]);
    free.check(&[("GET a", "null")]);
    cluster.assert_equal_digests();
}

#[test]
fn info_and_a_metric_give_the_size_that_the_limit_counts() {
    for policy in ["noeviction", "allkeys-lru"] {
        let solo = tests::solo::Solo::start(&[
            ("limits.max_data_bytes", "30MiB"),
            ("limits.eviction_policy", policy),
        ]);
        let used = || solo.info("maxmemory_used").parse::<u64>().unwrap();
        assert!(used() < 1000, "{}", used());
        let value: Vec<u8> = (0..1_000_000).map(|_| rand::random()).collect();
        solo.client().call(&[b"SET", b"k", &value]);
        assert!((990_000..1_010_000).contains(&used()), "{}", used());
        let scrape = tests::http::get(&solo.http, "/metrics").body;
        for line in [
            format!("data_bytes {}", used()),
            format!("data_limit_bytes {}", 30 << 20),
            format!("eviction_enabled {}", u8::from(policy != "noeviction")),
        ] {
            assert!(scrape.contains(&format!("raft_proxy_{line}\n")), "{line}");
        }
    }
}
