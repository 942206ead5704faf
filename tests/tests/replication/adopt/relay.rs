//! What clients see before the switch.

use tests::ask::ask;
use tests::engine;

use super::live::{assert_has, ctl, on_kiwi, prepare, wait_for_counter};

/// Each leaves the data as it was.
const TYPED: [&str; 24] = [
    "HGETALL hash",
    "HGETALL missing",
    "SMEMBERS set",
    "SINTER set set",
    "SUNION set set",
    "SDIFF set set",
    "SPOP set 1",
    "SADD set m",
    "ZSCORE zset m",
    "ZSCORE zset missing",
    "ZINCRBY zset 0 m",
    "ZMSCORE zset m missing",
    "ZRANGE zset 0 -1",
    "ZRANGE zset 0 -1 WITHSCORES",
    "ZREVRANGE zset 0 -1 WITHSCORES",
    "ZRANGEBYSCORE zset -inf +inf WITHSCORES",
    "ZREVRANGEBYSCORE zset +inf -inf WITHSCORES LIMIT 0 1",
    "LPOP missing 2",
    "VADD vectors VALUES 2 0 1 other NOQUANT",
    "VISMEMBER vectors other",
    "VREM vectors other",
    "VEMB vectors e",
    "VSIM vectors VALUES 2 1 0 WITHSCORES",
    "GET missing",
];

#[test]
fn replies_have_the_same_types_before_and_after_the_switch() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine]);
        on_kiwi(
            &cluster,
            &["HSET hash f v", "SADD set m", "ZADD zset 1.5 m", "VADD vectors VALUES 2 1 0 e NOQUANT"],
        );
        cluster.launch_all();
        wait_for_counter(&cluster, 0, 41);
        let replies = || {
            ["HELLO 2", "HELLO 3"].map(|hello| {
                let mut client = cluster.client(0);
                client.ask(hello);
                TYPED.map(|command| (command, client.ask(command)))
            })
        };
        let before = replies();
        assert_eq!(before[1][0].1, r#"{"f": "v"}"#);
        ctl(cluster.nodes[0].port, "adopt --max-pause 10s").unwrap();
        before
            .into_iter()
            .flatten()
            .zip(replies().into_iter().flatten())
            .for_each(|(old, new)| assert_eq!(old, new));
    });
}

#[test]
fn relayed_commands_claim_no_replica_and_their_errors_name_the_cause() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = prepare(&[engine; 2]);
        redis::cmd("SETRANGE")
            .arg("large")
            .arg(8 << 20)
            .arg("x")
            .exec(&mut cluster.kiwi(0).connect())
            .unwrap();
        cluster.nodes[0].set("storage.settle_time", "10m");
        cluster.launch_all();
        wait_for_counter(&cluster, 1, 41);
        let mut client = cluster.client(1);
        client.check(&[("INCR counter", ":42"), ("WAIT 1 0", ":0"), ("WAITAOF 1 1 0", "[:0, :0]")]);
        client.check(&[("SADD set a b", ":2"), ("SREM set a a", ":1"), ("SMEMBERS set", r#"["b"]"#)]);
        for (command, cause) in [
            ("UNLINK counter", "-LOADING unlink is not available until `raft-proxy ctl adopt`"),
            ("SET counter 1 NX", "it runs on Kiwi, which lacks many options"),
            ("GET large", "truncates a reply of this size"),
            // If this counted as a timeout, the switch would wait for the settle time.
            ("LINSERT jobs:timeout BEFORE a b", "Key not found: jobs:timeout"),
        ] {
            assert_has(client.ask(command), cause);
        }
        client.check(&[("DEL large", ":1")]);
        assert_has(cluster.client(0).ask("RAFT.CLUSTER INIT ADOPT MAXPAUSE 10000"), "+OK");
        assert_eq!(ask(&mut cluster.connect(1), "UNLINK counter"), Ok(1));
    });
}
