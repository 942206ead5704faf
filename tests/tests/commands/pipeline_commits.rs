//! A pipeline is one commit, on the leader and through a follower, and has the replies of Redis.

use rand::RngExt;
use rand::rngs::SmallRng;
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, Engine};
use tests::raw::{Client, encode};
use tests::stock::{Flavor, Stock};

/// Commands separated by `;`.
fn lines(text: &str) -> Vec<&str> {
    text.split_terminator(';').collect()
}

fn shown(replies: &[Frame]) -> String {
    replies.iter().map(|reply| format!("{reply:?}")).collect::<Vec<_>>().join(" ")
}

/// Runs commands between two writes in one pipeline. Returns their replies, and whether those writes share a log entry.
fn in_one_entry(client: &mut Client, text: &str) -> (Vec<Frame>, bool) {
    let mut replies = client.pipeline(&lines(&format!("SET first 1;{text}SET last 1")));
    replies.truncate(replies.len() - 1);
    replies.remove(0);
    let revisions = client.call(&[b"RAFT.REVISION", b"first", b"last"]);
    let [Frame::Integer(first), Frame::Integer(last)] = revisions.items()[..] else {
        panic!("{revisions:?}")
    };
    (replies, first == last)
}

/// Sends commands as one pipeline, without reading their replies.
fn send(client: &mut Client, text: &str) {
    let request = |line: &str| encode(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    let requests = text.split(';').filter(|line| !line.is_empty()).flat_map(request);
    std::io::Write::write_all(&mut client.stream, &Vec::from_iter(requests)).unwrap();
}

/// The leader and a follower.
fn both(cluster: &Cluster) -> [usize; 2] {
    let leader = cluster.leader();
    [leader, (leader + 1) % 3]
}

/// Rounds of commands, and the replies to the eighth of a pipeline.
const ROUNDS: &[(&str, &str)] = &[
    ("SET k v;", "+OK"),
    ("EVAL return(redis.call('INCR','e')) 0;", ":8"),
    ("MULTI;INCR n;EXPIRE n 9000;EXEC;", "+OK +QUEUED +QUEUED [:8, :1]"),
    ("HINCRBY h f 1;HGETALL h;", ":8 [\"f\", \"8\"]"),
    ("ZINCRBY z 1 m;ZREVRANK z m;", "\"8\" :0"),
    ("LPUSH q job;BRPOP q 0;", ":1 [\"q\", \"job\"]"),
    ("SELECT 1;INCR d;SELECT 0;DECR d;", "+OK :8 +OK :-8"),
    (
        "MULTI;SELECT 2;INCR t;SELECT 0;DECR t;EXEC;",
        "+OK +QUEUED +QUEUED +QUEUED +QUEUED [+OK, :8, +OK, :-8]",
    ),
    ("INCR p;PUBLISH c m;", ":8 :0"),
    ("INCR u;PUBSUB NUMSUB c;", ":8 [\"c\", :0]"),
    ("INCR c;CLUSTER KEYSLOT c;COMMAND GETKEYS GET c;ACL WHOAMI;", ":8 :7365 [\"c\"] \"default\""),
    ("INCR v;ACL USERS;", ":8 [\"default\"]"),
    ("INCR w;CLIENT SETNAME a;CLIENT GETNAME;CLIENT SETNAME b;", ":8 +OK \"a\" +OK"),
    ("INCR x;RAFT.CONSISTENCY lease;RAFT.CONSISTENCY;READWRITE;", ":8 +OK \"lease\" +OK"),
    ("GET r;INCR r;", "\"7\" :8"),
    ("PUBLISH c m;INCR s;PING;GET;", ":0 :8 +PONG -ERR wrong number of arguments for 'get' command"),
];

#[test]
fn eight_rounds_share_one_log_entry() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        for index in both(&cluster) {
            let mut client = cluster.client(index);
            assert_eq!(client.ask("FLUSHALL"), "+OK");
            for (round, expected) in ROUNDS {
                let (replies, is_one) = in_one_entry(&mut client, &round.repeat(8));
                assert_eq!(shown(&replies[7 * lines(round).len()..]), *expected, "{round}");
                assert!(is_one, "{round} on node {}", index + 1);
            }
        }
        cluster.assert_equal_digests();
    });
}

#[test]
fn each_command_of_an_entry_has_the_user_and_the_protocol_of_its_place() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    for index in both(&cluster) {
        let mut client = cluster.client(index);
        client.check(&[
            ("ACL SETUSER u on >p ~own* +@all", "+OK"),
            ("FLUSHALL", "+OK"),
            ("HSET h f 1", ":1"),
        ]);
        let text = "HGETALL h;ACL WHOAMI;HELLO 3;HGETALL h;AUTH u wrong;AUTH u p;ACL WHOAMI;SET own 1;KEYS *;GET h;\
                    CLIENT INFO;SLOWLOG LEN;HELLO 2 AUTH default any;HGETALL h;";
        let (replies, is_one) = in_one_entry(&mut client, text);
        let texts = Vec::from_iter(replies.iter().map(|reply| format!("{reply:?}")));
        assert!(matches!(replies[3], Frame::Map(_)) && texts[4].starts_with("-WRONGPASS"), "{texts:?}");
        assert_eq!(
            [0, 1, 6, 8, 13].map(|at| &*texts[at]).join(" "),
            r#"["f", "1"] "default" "u" ["own"] ["f", "1"]"#
        );
        assert!(texts[9].starts_with("-NOPERM") && texts[10].contains(" user=u "), "{texts:?}");
        assert!(is_one, "{texts:?}");
    }
}

#[test]
fn a_pop_that_blocks_keeps_the_user_and_the_protocol_of_its_place() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    let (mut client, mut other) = (cluster.client(0), cluster.client(0));
    other.check(&[("ACL SETUSER u on >p ~own* +@all", "+OK")]);
    send(&mut client, "INCR n;BZPOPMIN z 0;HELLO 3 AUTH u p SETNAME late;ZINCRBY own 1 m");
    other.await_info("clients", "blocked_clients:1");
    assert!(!other.ask("CLIENT LIST").contains("name=late"));
    other.check(&[("ZADD z 2 m", ":1")]);
    let replies = Vec::from_iter((0..4).map(|_| client.receive()));
    assert_eq!(shown(&replies[..2]), r#":1 ["z", "m", "2"]"#);
    assert!(matches!(replies[2..], [Frame::Map(_), Frame::Double(_)]), "{replies:?}");
}

#[test]
fn suppressed_replies_end_no_entry() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    for index in both(&cluster) {
        let mut client = cluster.client(index);
        assert_eq!(client.ask("FLUSHALL"), "+OK");
        let (skip, off, on) = ("CLIENT REPLY SKIP", "CLIENT REPLY OFF", "CLIENT REPLY ON");
        let round = format!("INCR n;{skip};INCR n;GET n;{off};INCR n;GET n;PING;{on};");
        send(&mut client, &format!("SET first 1;{};SET last 1;GET n;{skip};GET n;GET last", round.repeat(2)));
        let replies = Vec::from_iter((0..10).map(|_| client.receive()));
        assert_eq!(shown(&replies), "+OK :1 \"2\" +OK :4 \"5\" +OK +OK \"6\" \"1\"");
        let revisions = client.call(&[b"RAFT.REVISION", b"first", b"last"]);
        assert_eq!(revisions.items()[0], revisions.items()[1]);
    }
}

#[test]
fn a_pop_that_blocks_is_answered_in_its_own_reply_mode() {
    let cluster = Cluster::start(&[Engine::Embedded]);
    for (before, after, expected) in
        [("ON", "OFF", "+OK :1 [\"q\", \"job\"] +OK :3"), ("OFF", "ON", "+OK :2 +OK :3")]
    {
        let (mut client, mut other) = (cluster.client(0), cluster.client(0));
        assert_eq!(other.ask("FLUSHALL"), "+OK");
        let rest = format!("CLIENT REPLY {after};INCR n;CLIENT REPLY ON;INCR n");
        send(&mut client, &format!("CLIENT REPLY {before};INCR n;BLPOP q 0;{rest}"));
        other.await_info("clients", "blocked_clients:1");
        other.ask("RPUSH q job");
        let replies = Vec::from_iter((0..if before == "ON" { 5 } else { 4 }).map(|_| client.receive()));
        assert_eq!(shown(&replies), expected);
    }
}

#[test]
fn info_counts_the_keys_at_its_place_in_the_entry() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine; 3]);
        for index in both(&cluster) {
            let mut client = cluster.client(index);
            assert_eq!(client.ask("FLUSHALL"), "+OK");
            let text = "INFO keyspace;SET a 1 EX 9000;INFO;DEL a;INFO keyspace;INFO cpu;";
            let (replies, is_one) = in_one_entry(&mut client, text);
            let counts = |reply: &Frame| {
                let text = String::from_utf8_lossy(reply.bytes().unwrap());
                text.split_once("# Keyspace").unwrap().1.trim().to_owned()
            };
            let line = |(keys, expires)| format!("db0:keys={keys},expires={expires},avg_ttl=0");
            assert_eq!([0, 2, 4].map(|at| counts(&replies[at])), [(1, 0), (2, 1), (1, 0)].map(line));
            assert!(is_one);
            assert_eq!(counts(&client.call(&[b"INFO", b"keyspace"])), line((2, 0)));
        }
        cluster.assert_equal_digests();
    });
}

#[test]
fn a_token_in_a_pipeline_covers_the_write_before_it() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let mut client = cluster.client(both(&cluster)[1]);
    let (replies, is_one) = in_one_entry(&mut client, "RAFT.TOKEN;");
    let revision = client.call(&[b"RAFT.REVISION", b"first"]);
    assert_eq!((&replies[0], is_one), (revision.items()[0], true));
}

#[test]
fn waiting_for_replicas_ends_an_entry_only_beyond_a_majority() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    for index in both(&cluster) {
        for (wanted, is_implied) in [(0, true), (1, true), (2, false)] {
            let text = format!("WAIT {wanted} 0;INCR n;WAITAOF 1 {wanted} 0;");
            let (replies, is_one) = in_one_entry(&mut cluster.client(index), &text);
            let ([Frame::Integer(logs), ..], [Frame::Integer(1), Frame::Integer(synced)]) =
                (&replies[..], &replies[2].items()[..])
            else {
                panic!("{replies:?}")
            };
            assert!([logs, synced].iter().all(|count| (wanted..=2).contains(*count)), "{replies:?}");
            assert_eq!(is_one, is_implied, "{text}");
        }
    }
}

#[test]
fn a_first_large_reply_needs_no_second_entry_and_a_larger_one_keeps_the_order() {
    let cluster = Cluster::start_with(&[Engine::Embedded; 3], &[("limits.max_client_memory", "256MiB")]);
    for index in both(&cluster) {
        // An idle node reserves 2 MiB for the first attempt.
        for (length, fits) in [(1 << 20, true), (3 << 20, false)] {
            let text =
                format!("DEL v n;SETRANGE v {} x;INCR n;GET v;MULTI;INCR n;DEL v;EXEC;GET n;", length - 1);
            let (mut replies, is_one) = in_one_entry(&mut cluster.client(index), &text);
            assert_eq!(replies.remove(3).bytes().map(<[u8]>::len), Some(length));
            assert_eq!(shown(&replies[2..]), ":1 +OK +QUEUED +QUEUED [:2, :1] \"2\"");
            assert_eq!(is_one, fits, "{length}");
        }
    }
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_long_read_runs_outside_the_log_and_sees_only_the_writes_before_it() {
    // An idle node reserves 16 MiB for the first attempt.
    let cluster = Cluster::start_with(&[Engine::Embedded; 3], &[("limits.max_client_memory", "4GiB")]);
    let mut client = cluster.client(both(&cluster)[1]);
    let push = format!("RPUSH l{}", " a".repeat(1000));
    client.pipeline(&[&*push; 99]);
    for (write, read, expected, is_short) in [
        ("RPUSH l b", "LPOS l b", ":99000", true),
        (&*format!("{push};{push}"), "LPOS l c", "null", false),
        ("RPUSH l c", "LPOS l c", ":101001", false),
    ] {
        let (replies, is_one) = in_one_entry(&mut client, &format!("{write};{read};LPUSH l c;LPOP l;"));
        assert_eq!((&*shown(&replies[lines(write).len()..][..1]), is_one), (expected, is_short), "{read}");
    }
    for (length, is_short) in [(15 << 20, true), (17 << 20, false)] {
        let text = format!("SETRANGE v {} x;GET v;DEL v;", length - 1);
        let (replies, is_one) = in_one_entry(&mut client, &text);
        assert_eq!((replies[1].bytes().map(<[u8]>::len), is_one), (Some(length), is_short));
    }
    cluster.assert_equal_digests();
}

#[test]
fn the_commands_after_a_pop_that_blocks_run_once_after_it() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    for (index, pop) in both(&cluster).into_iter().flat_map(|index| {
        ["BLPOP q 0", "XREADGROUP GROUP g c BLOCK 0 STREAMS x >", "XREAD BLOCK 0 STREAMS x 0"]
            .map(|pop| (index, pop))
    }) {
        let (mut client, mut other) = (cluster.client(index), cluster.client(index));
        other.pipeline(&["FLUSHALL", "XGROUP CREATE x g 0 MKSTREAM"]);
        let text = format!("INCR n;{pop};INCR n;SELECT 1;MULTI;INCR n;EXEC;MULTI;SELECT 0");
        send(&mut client, &text);
        other.await_info("clients", "blocked_clients:1");
        assert_eq!(shown(&other.pipeline(&["GET n", "SELECT 1", "GET n", "SELECT 0"])), "\"1\" +OK null +OK");
        other.pipeline(&["RPUSH q job", "XADD x 1 job 1"]);
        let replies: Vec<_> = lines(&text).iter().map(|_| client.receive()).collect();
        assert!(shown(&replies[1..2]).contains("job"), "{pop}: {replies:?}");
        assert_eq!(shown(&replies[2..]), ":2 +OK +OK +QUEUED [:1] +OK +QUEUED", "{pop}");
        client.check(&[("EXEC", "[+OK]"), ("GET n", "\"2\"")]);
    }
}

#[test]
fn a_client_that_is_blocked_elsewhere_is_served_before_the_pop_of_a_pipeline() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let [leader, follower] = both(&cluster);
    let mut waiter = cluster.client(leader);
    waiter.say("BLPOP q 0");
    cluster.client(leader).await_info("clients", "blocked_clients:1");
    let replies = cluster.client(follower).pipeline(&["INCR n", "RPUSH q a b", "BLPOP q 0", "INCR n"]);
    assert_eq!(shown(&replies), ":1 :2 [\"q\", \"b\"] :2");
    assert_eq!(shown(&[waiter.receive()]), "[\"q\", \"a\"]");
}

#[test]
fn before_finalization_no_scopes_are_chained() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]);
    cluster.nodes.iter_mut().for_each(|node| node.speaks = Some(7));
    cluster.launch_all();
    let mut client = cluster.client(both(&cluster)[1]);
    for (round, expected) in ROUNDS {
        let (replies, is_one) = in_one_entry(&mut client, &round.repeat(8));
        assert_eq!(shown(&replies[7 * lines(round).len()..]), *expected, "{round}");
        let only_writes = ["SET", "EVAL"].iter().any(|name| round.starts_with(name));
        assert_eq!(is_one, only_writes, "{round}");
    }
}

/// Parts of a random pipeline. `#` stands for a digit.
const PARTS: &[&str] = &[
    "SET s# #;",
    "INCR s#;",
    "APPEND s# x;",
    "MGET s# s#;",
    "DEL s# l# z#;",
    "HSET h# f #;HGETALL h#;",
    "ZINCRBY z# # m#;",
    "ZRANGE z# 0 -1 WITHSCORES;ZREVRANK z# m#;",
    "SADD t #;SINTERCARD 1 t;SORT_RO t;",
    "RPUSH l# # #;",
    "LRANGE l# 0 -1;",
    "LPUSH q #;BRPOP none q 0;",
    "RPUSH q #;BLMOVE q l# LEFT RIGHT 0;",
    "ZADD y # m;BZPOPMIN y 0;",
    "XADD x 1-* f #;XREAD COUNT 1 BLOCK 0 STREAMS x 0;XLEN x;",
    "MULTI;INCR s#;LPUSH s# #;GET s#;PING;EXEC;",
    "MULTI;GET s#;LLEN l#;EXEC;",
    "MULTI;INCR s#;GET;EXEC;",
    "MULTI;INCR s#;DISCARD;",
    "MULTI;EXEC;",
    "SELECT #;",
    "PUBLISH c #;",
    "EVAL return(redis.call('APPEND',KEYS[1],#)) 1 s#;",
    "EVAL_RO return(redis.call('LRANGE',KEYS[1],0,-1)) 1 l#;",
    "ECHO #;DBSIZE;",
    "GET l#;",
    "BLPOP q never;",
    "SELECT 9999;EXEC;",
];

fn random_pipeline(rng: &mut SmallRng) -> String {
    let parts: String = (0..16).map(|_| PARTS[rng.random_range(0..PARTS.len())]).collect();
    parts.chars().map(|it| if it == '#' { rng.random_range('0'..='2') } else { it }).collect()
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn random_pipelines_share_one_log_entry_and_have_the_replies_of_redis() {
    let (redis, mut rng) = (Stock::start(Flavor::Redis8, &[]), tests::seed::rng());
    engine::on_each(|engine| {
        let (cluster, mut theirs) = (Cluster::start(&[engine; 3]), redis.client());
        assert_eq!(theirs.ask("FLUSHALL"), "+OK");
        let mut clients = both(&cluster).map(|index| cluster.client(index));
        for turn in 0..40 {
            let text = random_pipeline(&mut rng) + "SELECT 0;";
            let expected = theirs.pipeline(&lines(&format!("SET first 1;{text}SET last 1")));
            let (replies, is_one) = in_one_entry(&mut clients[turn % 2], &text);
            assert_eq!(shown(&replies), shown(&expected[1..expected.len() - 1]), "{text}");
            assert!(is_one, "{text}");
        }
        cluster.assert_equal_digests();
    });
}
