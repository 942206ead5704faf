//! Behaviour of a single Redis that applications rely on, across the nodes of a cluster.

use std::thread;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::engine::{self, ALL_ON_KIWI};
use tests::raw::Client;
use tests::solo::Solo;

const PUBLISH_IN_SCRIPT: &str = "EVAL return(redis.call('PUBLISH','news','logged')) 0";

fn next(client: &mut Client) -> String {
    format!("{:?}", client.receive())
}

/// Sends commands in one packet and returns their replies.
fn pipeline(client: &mut Client, lines: &[&str]) -> Vec<String> {
    client.pipeline(lines).iter().map(|reply| format!("{reply:?}")).collect()
}

fn pairs_of_nodes() -> impl Iterator<Item = (usize, usize)> {
    (0..9).map(|pair| (pair / 3, pair % 3))
}

#[test]
#[ignore = "make test-all: slow"]
fn a_limiter_that_uses_time_as_its_member_admits_exactly_its_limit() {
    const LIMITER: &str = "if redis.call('ZCARD', KEYS[1]) >= 100 then return 0 end
        local now = redis.call('TIME')
        redis.call('ZADD', KEYS[1], now[1], now[1] .. '.' .. now[2])
        return 1";
    engine::on_each(|engine| {
        let cluster = Cluster::start_shipped(&[engine; 3], &ALL_ON_KIWI);
        let caller = |number: usize| {
            let mut client = cluster.client(number % 3);
            let call =
                move |_| client.call(&[b"EVAL", LIMITER.as_bytes(), b"1", b"window"]).integer().unwrap();
            thread::spawn(|| (0..40).map(call).sum::<i64>())
        };
        let callers: Vec<_> = (0..50).map(caller).collect();
        assert_eq!(callers.into_iter().map(|caller| caller.join().unwrap()).sum::<i64>(), 100);
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn evalsha_finds_an_evaluated_script_and_all_nodes_evict_the_same() {
    let cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    let mut caller = cluster.client(0);
    let mut names = Vec::new();
    for thousand in 0..18 {
        let others: Vec<String> = (0..1025).map(|n| format!("EVAL return({thousand}.{n}) 0")).collect();
        pipeline(&mut caller, &others.iter().map(String::as_str).collect::<Vec<_>>());
        let source = format!("return(redis.sha1hex(ARGV[1]))--{thousand}{}", "x".repeat(70_000));
        names.push(caller.ask(&format!("EVAL {source} 0 {source}")).replace('"', ""));
        assert!(cluster.client(1).ask(&format!("EVALSHA {} 0 x", names[thousand])).starts_with('"'));
        assert!(caller.ask(&format!("EVALSHA {} 0 x", names[0])).starts_with('"'), "a script in use stays");
    }
    caller.check(&[(&format!("SCRIPT EXISTS {}", names[..3].join(" ")), "[:1, :0, :1]")]);
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-all: slow"]
fn a_short_blocking_pop_on_a_follower_finds_an_acknowledged_push() {
    let cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    for (pusher, popper) in pairs_of_nodes() {
        let (mut pusher, mut popper) = (cluster.client(pusher), cluster.client(popper));
        for _ in 0..50 {
            pusher.check(&[("RPUSH k x", ":1")]);
            popper.check(&[("BLPOP k 0.001", r#"["k", "x"]"#)]);
        }
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_blocked_client_is_served_before_the_pushers_next_command() {
    let cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    let cases: [(&str, &[&str]); 7] = [
        ("BLPOP k 0", &["LPUSH k 1", "DEL k"]),
        ("BLPOP k 0", &["LPUSH k 1", "LLEN k"]),
        ("BLPOP k 0", &["LPUSH k 1", "FLUSHDB", "DBSIZE"]),
        ("BLPOP k 0", &["LPUSH other 1", "RENAME other k", "DEL k"]),
        ("BLPOP k 0", &["EVAL redis.call('LPUSH',KEYS[1],1) 1 k", "DEL k"]),
        ("BLPOP k 0", &["MULTI", "LPUSH k 0", "DEL k", "LPUSH k 1", "LLEN k", "EXEC", "DEL k"]),
        ("BZPOPMIN k 0", &["ZADD k 5 1", "ZREM k 1"]),
    ];
    for (from, at) in pairs_of_nodes() {
        let [mut pusher, mut waiter, mut observer] = [from, at, at].map(|node| cluster.client(node));
        for ((blocking, commands), at_once) in cases.iter().flat_map(|case| [(case, 1), (case, 10)]) {
            waiter.say(blocking);
            observer.await_info("clients", "blocked_clients:1");
            let replies: Vec<_> =
                commands.chunks(at_once).flat_map(|lines| pipeline(&mut pusher, lines)).collect();
            assert_eq!(replies.last().unwrap(), ":0", "{commands:?} at node {from}, waiter at {at}");
            assert!(next(&mut waiter).starts_with(r#"["k", "1""#));
        }
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn scripts_and_transactions_count_subscribers_and_their_messages_are_not_overtaken() {
    engine::on_each(|engine| {
        let cluster = Cluster::start_shipped(&[engine; 3], &ALL_ON_KIWI);
        for (from, at) in pairs_of_nodes() {
            let (mut publisher, mut subscriber) = (cluster.client(from), cluster.client(at));
            subscriber.ask("SUBSCRIBE news");
            for _ in 0..10 {
                let direct = "PUBLISH news direct";
                let replies = pipeline(
                    &mut publisher,
                    &[PUBLISH_IN_SCRIPT, direct, "MULTI", "PUBLISH news logged", "EXEC", direct],
                );
                assert_eq!(replies, [":1", ":1", "+OK", "+QUEUED", "[:1]", ":1"]);
                for message in ["logged", "direct"].repeat(2) {
                    assert_eq!(next(&mut subscriber), format!(r#"["message", "news", "{message}"]"#));
                }
            }
            subscriber.ask("UNSUBSCRIBE");
            publisher.check(&[(PUBLISH_IN_SCRIPT, ":0")]);
        }
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn subscribers_stop_counting_when_they_or_their_nodes_are_gone() {
    let mut cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    let [first, _second, _third] = [0, 1, 2].map(|node| {
        let mut subscriber = cluster.client(node);
        pipeline(&mut subscriber, &["SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE shard"]);
        subscriber
    });
    let mut publisher = cluster.client(0);
    publisher.check(&[
        ("FLUSHALL", "+OK"),
        (PUBLISH_IN_SCRIPT, ":6"),
        ("EVAL return(redis.call('SPUBLISH','shard','m')) 0", ":3"),
        ("EVAL return(redis.call('PUBSUB','NUMSUB','news','none')) 0", r#"["news", :3, "none", :0]"#),
        ("EVAL return(redis.call('PUBSUB','NUMPAT')) 0", ":1"),
        ("EVAL return(redis.call('PUBSUB','SHARDCHANNELS','s*')) 0", r#"["shard"]"#),
        ("EVAL return(redis.call('INFO','server'):match('redis_version:(%d+)')) 0", r#""7""#),
    ]);
    let mut counts = |count| wait_for(count, || publisher.ask(PUBLISH_IN_SCRIPT) == count);
    drop(first);
    counts(":4");
    cluster.crash_and_restart(1);
    counts(":2");
    cluster.kill(2);
    counts(":0");
}

#[test]
fn keyspace_notifications_are_configured_for_the_whole_cluster() {
    let mut cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    cluster.stop(2);
    let mut admin = cluster.client(0);
    admin.check(&[("CONFIG SET notify-keyspace-events KA maxmemory 1gb", "+OK")]);
    assert!(admin.ask("CONFIG SET maxmemory 1 raft.request_timeout never").starts_with("-ERR"));
    cluster.launch(2);
    for node in 0..3 {
        cluster.run(node, "DBSIZE");
        let mut subscriber = cluster.client(node);
        subscriber.ask("SUBSCRIBE __keyspace@0__:k");
        admin.check(&[("SET k v", "+OK")]);
        assert_eq!(next(&mut subscriber), r#"["message", "__keyspace@0__:k", "set"]"#);
        cluster.client(node).check(&[("CONFIG GET maxmemory", r#"["maxmemory", "1073741824"]"#)]);
    }
    admin.check(&[("CONFIG SET limits.max_data_bytes default", "+OK")]);
    (0..3).for_each(|node| cluster.client(node).check(&[("CONFIG GET maxmemory", r#"["maxmemory", "0"]"#)]));
}

#[test]
fn a_wrapped_command_needs_the_key_permissions_of_the_command_itself() {
    let solo = Solo::start(&[]);
    let mut client = solo.client();
    client.check(&[("ACL SETUSER app on >pw ~app:* %R~shared:* +@all", "+OK"), ("AUTH app pw", "+OK")]);
    let id = client.ask("RAFT.SESSION OPEN").replace('"', "");
    let denied = "-NOPERM No permissions to access a key";
    client.check(&[
        (&format!("RAFT.ONCE {id} 1 INCR app:n"), ":1"),
        (&format!("RAFT.ONCE {id} 2 GET shared:n"), "null"),
        (&format!("RAFT.ONCE {id} 3 INCR shared:n"), denied),
        ("MULTI", "+OK"),
        ("INCR app:n", "+QUEUED"),
        (&format!("RAFT.ONCE {id} 4 EXEC"), "[:2]"),
        ("RAFT.IF shared:n 0 INCR app:n", ":3"),
        ("RAFT.IF secret 0 INCR app:n", denied),
        ("RAFT.IF app:m 0 INCR shared:n", denied),
        ("COMMAND GETKEYS RAFT.ONCE id 1 RENAME a b", r#"["a", "b"]"#),
        ("EVAL return(redis.acl_check_cmd('RAFT.ONCE')) 0", ":1"),
    ]);
}
