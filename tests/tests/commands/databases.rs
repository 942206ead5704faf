//! Multiple databases: compared with Redis, and replicated to every node.

use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::differential::server::RedisServer;
use tests::engine::{self, Engine};
use tests::raw;
use tests::solo::Solo;

/// Commands to run in order on one connection. The replies must match Redis's.
const CALLS: &str = "
    SELECT 1
    SET k one
    SELECT 0
    GET k
    SET k zero
    RPUSH l a b c
    MOVE l 1
    MOVE l 1
    MOVE k 1
    MOVE k 0
    MOVE k 16
    MOVE k -1
    MOVE k abc
    MOVE nokey 1
    LRANGE l 0 -1
    SELECT 1
    LRANGE l 0 -1
    EXPIRE l 1000
    COPY l l DB 5
    COPY l l DB 5
    COPY l l DB 5 REPLACE
    COPY l l
    COPY l l DB 1
    COPY l l DB 16
    COPY l other DB abc
    SELECT 5
    TTL l
    DBSIZE
    SELECT 15
    SELECT 16
    SELECT -1
    SELECT abc
    SELECT 4294967296
    SELECT 9223372036854775808
    SELECT
    DBSIZE
    SWAPDB 15 5
    KEYS *
    SWAPDB 0 1
    SWAPDB 0 16
    SWAPDB a 1
    SWAPDB 1 a
    SWAPDB 0 0
    SELECT 0
    GET k
    SELECT 1
    GET k
    RANDOMKEY
    TYPE l
    FLUSHDB
    DBSIZE
    SELECT 0
    DBSIZE
    SCAN 0 COUNT 1000 MATCH l*
    MULTI
    SET k before
    SELECT 3
    SET k inside
    GET k
    SELECT 99
    MOVE k 99
    MOVE k 4
    DBSIZE
    SELECT 4
    GET k
    SWAPDB 3 4
    GET k
    EXEC
    GET k
    DBSIZE
    SELECT 0
    GET k
    MULTI
    SELECT 7
    DISCARD
    GET k
    MULTI
    GET k
    SELECT 3
    GET k
    DBSIZE
    EXEC
    GET k
    WATCH k
    SELECT 9
    WATCH k
    SET k changed
    MULTI
    SET k lost
    EXEC
    GET k
    SELECT 8
    WATCH k
    SELECT 9
    SET k again
    MULTI
    SELECT 8
    SET k done
    EXEC
    GET k
    FLUSHDB ASYNC
    FLUSHDB foo
    FLUSHALL
    DBSIZE
    SELECT 0
    DBSIZE
";

fn shown(frame: &Frame) -> String {
    let mut text = format!("{frame:?}");
    if let Frame::Array(items) = frame
        && items.iter().all(|item| matches!(item, Frame::Bulk(_)))
    {
        let mut items: Vec<_> = items.iter().map(|item| format!("{item:?}")).collect();
        items.sort();
        text = format!("{items:?}");
    }
    text
}

#[test]
fn databases_are_as_in_redis() {
    let redis = RedisServer::start_with_databases(16);
    let mut theirs = redis.connect(raft_proxy::resp::reply::Protocol::Resp2);
    let node = Solo::start(&[]);
    let mut ours = node.client();
    ours.ask("FLUSHALL");
    for line in CALLS.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let expected = theirs.call(&tests::differential::call(&args));
        assert_eq!(shown(&ours.call(&args)), shown(&expected), "{line}");
    }
}

#[test]
fn a_connection_shows_its_database_and_a_reset_goes_back_to_the_first() {
    let node = Solo::start(&[("limits.databases", "3")]);
    let mut client = node.client();
    client.check(&[("SELECT 3", "-ERR DB index is out of range"), ("SELECT 2", "+OK"), ("SET k v", "+OK")]);
    assert!(client.ask("CLIENT LIST").contains(" db=2 "));
    let keyspace = client.ask("INFO keyspace");
    assert!(keyspace.contains("db2:keys=1,expires=0,avg_ttl=0"), "{keyspace}");
    client.check(&[
        ("RESET", "+RESET"),
        ("GET k", "null"),
        ("CONFIG GET databases", r#"["databases", "3"]"#),
    ]);
    assert!(client.ask("CLIENT LIST").contains(" db=0 "));
}

/// Each command of a single-packet pipeline, including inline reads, runs in the database selected before it.
#[test]
fn a_pipeline_may_select_in_its_middle() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    let lines = "SET k 0|SELECT 1|SET k 1|GET k|APPEND k 1|GET k|SELECT 0|GET k|MOVE k 2|SELECT 2|GET k|SELECT 1|GET k";
    let lines: Vec<Vec<&[u8]>> =
        lines.split('|').map(|line| line.split(' ').map(str::as_bytes).collect()).collect();
    let sent: Vec<u8> = lines.iter().flat_map(|args| raw::encode(args)).collect();
    std::io::Write::write_all(&mut client.stream, &sent).unwrap();
    let replies: Vec<_> = lines.iter().map(|_| format!("{:?}", client.receive())).collect();
    let expected =
        "+OK|+OK|+OK|\"1\"|:2|\"11\"|+OK|\"0\"|:1|+OK|\"0\"|+OK|\"11\"".split('|').collect::<Vec<_>>();
    assert_eq!(replies, expected);
}

#[test]
#[ignore = "make test-all: slow"]
fn databases_are_equal_on_all_nodes_after_restarts_and_snapshots() {
    engine::on_each(spread);
}

fn spread(engine: Engine) {
    let settings = [("raft.snapshot_log_bytes", "64KiB"), ("raft.keep_entries", "10")];
    let mut cluster = Cluster::start_with(&[engine; 3], &settings);
    let fill = |cluster: &Cluster, node: usize, database: u8, from: usize| {
        let mut client = cluster.client(node);
        assert_eq!(client.ask(&format!("SELECT {database}")), "+OK");
        for number in from..from + 200 {
            assert_eq!(client.ask(&format!("SET key:{number} {database}:{number}")), "+OK");
            client.ask(&format!("HSET hash:{} field:{number} {}", number % 7, "x".repeat(200)));
        }
    };
    for (node, database) in [(0, 0), (1, 3), (2, 12)] {
        fill(&cluster, node, database, 0);
    }
    // A node that is down in the meantime catches up by snapshot.
    let away = (cluster.leader() + 1) % 3;
    cluster.stop(away);
    let there = cluster.leader();
    let mut client = cluster.client(there);
    client.check(&[("SWAPDB 0 3", "+OK"), ("MOVE key:1 7", ":1"), ("SELECT 12", "+OK")]);
    for round in 1..4 {
        fill(&cluster, there, 12, round * 200);
    }
    // `FLUSHDB` frees this many keys in the background.
    client.check(&[("FLUSHDB", "+OK"), ("SET left 1", "+OK"), ("SET short 1 PX 300", "+OK")]);
    cluster.launch(away);
    cluster.leader();
    cluster.settle();
    let keyspace = |cluster: &Cluster, node: usize| -> String {
        let info: String = ask(&mut cluster.connect(node), "INFO keyspace").unwrap();
        info.lines().filter(|line| line.starts_with("db")).collect::<Vec<_>>().join(" ")
    };
    let expected = "db0:keys=206,expires=0,avg_ttl=0 db3:keys=207,expires=0,avg_ttl=0 \
                    db7:keys=1,expires=0,avg_ttl=0 db12:keys=1,expires=0,avg_ttl=0";
    let check = |cluster: &Cluster| {
        for node in 0..3 {
            wait_for("what expires is gone", || keyspace(cluster, node) == expected);
            let mut client = cluster.client(node);
            client.check(&[
                ("GET key:2", r#""3:2""#),
                ("SELECT 3", "+OK"),
                ("GET key:2", r#""0:2""#),
                ("SELECT 7", "+OK"),
                ("GET key:1", r#""3:1""#),
                ("SELECT 12", "+OK"),
                ("KEYS *", r#"["left"]"#),
            ]);
        }
    };
    check(&cluster);
    cluster.assert_equal_digests();
    for node in 0..3 {
        cluster.crash_and_restart(node);
        cluster.leader();
    }
    check(&cluster);
    cluster.assert_equal_when_settled();
}
