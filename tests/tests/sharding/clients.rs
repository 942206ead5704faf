//! What connected clients see of a move.

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::engine::Engine::{Embedded, StandIn};
use tests::process::hangs;
use tests::raw::{Client, encode};

use crate::fixture::MOVING;
use crate::shards::{
    LOWER, UPPER, group, id, join, move_to, moved, pair, resume, stop_move_at, wait_until_idle,
};

fn send(client: &mut Client, text: &str) {
    let request = |line: &str| encode(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    std::io::Write::write_all(&mut client.stream, &Vec::from_iter(text.split(';').flat_map(request)))
        .unwrap();
}

fn receive(client: &mut Client, count: usize) -> Vec<String> {
    (0..count).map(|_| format!("{:?}", client.receive())).collect()
}

#[test]
fn a_frozen_slot_holds_its_writes_and_what_follows_them() {
    let patient = [("raft.request_timeout", "60s")];
    let (source, mut target) = (group(&[Embedded, StandIn], &patient), group(&[Embedded], &patient));
    join(&source, &target);
    source.run(0, "SET a 1");
    stop_move_at("shard-seal", &source, &mut target);
    let elsewhere = format!("-MOVED 15495 {}", target.address(0));
    // The proxy sees no key in the scripts, so only the log holds them.
    let script = "EVAL return(redis.call('INCR',ARGV[1])) 0 a";
    let cases = [
        ("INCR a".to_owned(), vec![&*elsewhere]),
        (script.to_owned(), vec![&*elsewhere]),
        (format!("MULTI;PING;{script};EXEC"), vec!["+OK", "+QUEUED", "+QUEUED", &*elsewhere]),
    ];
    let mut clients = Vec::new();
    for (number, (text, _)) in cases.iter().enumerate() {
        let (mut client, mut other) = (source.client(number % 2), source.client(0));
        send(&mut client, &format!("INCR {{b}}{number};{text};INCR {{b}}{number}"));
        wait_for("the first write", || other.ask(&format!("GET {{b}}{number}")) != "null");
        other.check(&[("GET a", "\"1\""), ("SET b 1", "+OK"), (&format!("GET {{b}}{number}"), "\"1\"")]);
        clients.push(client);
    }
    resume(&target);
    for (client, (text, replies)) in clients.iter_mut().zip(cases) {
        assert_eq!(receive(client, replies.len() + 2), [&[":1"], &replies[..], &[":2"]].concat(), "{text}");
    }
    target.client(0).check(&[("INCR a", ":2")]);
    wait_until_idle(&source);
    source.assert_equal_when_settled();
}

#[test]
fn held_writes_run_once_and_in_order_if_the_move_is_cancelled() {
    let (source, mut target) =
        (group(&[Embedded], &[("raft.request_timeout", "60s")]), group(&[Embedded], &[]));
    join(&source, &target);
    source.run(0, "RPUSH {a}queue job");
    stop_move_at("shard-seal", &source, &mut target);
    let (mut client, mut other) = (source.client(0), source.client(0));
    let script = "EVAL return(redis.call('INCR',ARGV[1])) 0 a";
    send(
        &mut client,
        &format!("INCR b;MULTI;EVAL return(1) 0;{script};EXEC;{script};INCR a;BLPOP {{a}}queue 0"),
    );
    wait_for("the first write", || other.ask("GET b") != "null");
    other.check(&[("GET a", "null"), ("RAFT.SHARD CANCEL", "+OK")]);
    let expected = [":1", "+OK", "+QUEUED", "+QUEUED", "[:1, :1]", ":2", ":3", "[\"{a}queue\", \"job\"]"];
    assert_eq!(receive(&mut client, 8), expected);
    resume(&target);
}

#[test]
fn a_pipeline_waits_for_a_stuck_move_only_once() {
    let (source, mut target) =
        (group(&[Embedded], &[("raft.request_timeout", "2s")]), group(&[Embedded], &[]));
    join(&source, &target);
    stop_move_at("shard-seal", &source, &mut target);
    let replies = source.client(0).pipeline(&["INCR a"; 100]);
    assert!(replies.iter().all(|reply| format!("{reply:?}") == MOVING), "{replies:?}");
    resume(&target);
    wait_until_idle(&source);
    move_to(&target, UPPER);
    target.client(0).check(&[("GET a", "null")]);
}

#[test]
fn a_writer_that_follows_redirects_gets_no_other_error() {
    let (first, second) = pair(&[Embedded, StandIn], &[StandIn]);
    let mut count = 0;
    std::thread::scope(|scope| {
        let moves = scope.spawn(|| [&second, &first, &second].map(|target| move_to(target, UPPER)));
        let mut clients = [first.client(1), second.client(0)];
        while !moves.is_finished() {
            for reply in clients[0].pipeline(&["INCR a"; 4]).iter().map(|reply| format!("{reply:?}")) {
                if !reply.starts_with("-MOVED 15495 ") {
                    count += 1;
                    assert_eq!(reply, format!(":{count}"));
                }
            }
            clients.reverse();
        }
    });
    second.client(0).check(&[("GET a", &format!("\"{count}\""))]);
    first.assert_equal_when_settled();
}

#[test]
fn a_release_ends_whatever_waits_for_its_keys() {
    let (source, target) = pair(&[Embedded, Embedded], &[Embedded]);
    source.run(0, "XGROUP CREATE {a}s g $ MKSTREAM");
    let pops = [
        "BLPOP a 0",
        "XREAD BLOCK 0 STREAMS {a}s $",
        "XREADGROUP GROUP g c BLOCK 0 STREAMS {a}s >",
        "BLPOP b 0",
    ];
    let mut blocked = Vec::from_iter(pops.iter().enumerate().map(|(number, pop)| {
        let mut client = source.client(number % 2);
        client.say(pop);
        client
    }));
    (0..2).for_each(|index| source.client(index).await_info("clients", "blocked_clients:2"));
    let (mut subscriber, mut cache) = (source.client(1), source.client(1));
    subscriber.check(&[
        ("SSUBSCRIBE b", "[\"ssubscribe\", \"b\", :1]"),
        ("SSUBSCRIBE a", "[\"ssubscribe\", \"a\", :2]"),
    ]);
    cache.pipeline(&["HELLO 3", "CLIENT TRACKING ON", "GET {a}cached"]);

    move_to(&target, UPPER);
    for client in &mut blocked[..3] {
        assert_eq!(receive(client, 1), [moved(15495, &target)]);
    }
    assert_eq!(receive(&mut subscriber, 1), ["[\"sunsubscribe\", \"a\", :1]"]);
    assert!(receive(&mut cache, 1)[0].contains("invalidate"));
    source.client(0).check(&[
        ("RPUSH b job", ":1"),
        ("SPUBLISH b hello", ":1"),
        ("SSUBSCRIBE a", &moved(15495, &target)),
    ]);
    assert_eq!(receive(&mut blocked[3], 1), ["[\"b\", \"job\"]"]);
    assert_eq!(receive(&mut subscriber, 1), ["[\"smessage\", \"b\", \"hello\"]"]);
}

#[test]
fn an_undelivered_element_follows_its_key() {
    let (mut source, target) = pair(&[Embedded; 3], &[Embedded]);
    source.run(0, "RPUSH a first second");
    source.kill_all();
    (0..2).for_each(|index| source.launch_with_failpoint(index, "put-back"));
    let leader = source.leader();
    source.client(leader).check(&[("LLEN a", ":2")]);
    // No node can lead without the leader's last entry, so the pop is applied after its client has given up.
    source.signal(1 - leader, Signal::SIGSTOP);
    assert!(!source.client(leader).try_ask("BLPOP a 0").is_ok_and(|reply| reply.contains("first")));
    source.signal(1 - leader, Signal::SIGCONT);
    wait_for("the put-back", || hangs(source.pid(leader)));

    source.launch(2);
    wait_for("another leader", || source.client(1 - leader).try_ask("SET b 1").is_ok_and(|it| it == "+OK"));
    source.run(1 - leader, &format!("RAFT.SHARD MOVE {UPPER} {}", id(&target)));
    wait_for("the move", || target.client(0).ask("LRANGE a 0 -1") == r#"["second"]"#);
    source.signal(leader, Signal::SIGCONT);
    wait_for("the element", || target.client(0).ask("LRANGE a 0 -1") == r#"["first", "second"]"#);
}

#[test]
fn a_follower_sends_a_cluster_client_straight_to_the_owner() {
    let (source, target) = pair(&[Embedded, Embedded], &[Embedded]);
    move_to(&target, UPPER);
    let follower = &mut source.client(1 - source.leader());
    follower.ask("DBSIZE");
    let map = follower.ask("CLUSTER SLOTS");
    let second = format!("[:8192, :16383, [\"127.0.0.1\", :{}, ", target.nodes[0].port);
    assert!(map.starts_with("[[:0, :8191, ") && map.contains(&second), "{map}");
    follower.check(&[("SET a 1", &moved(15495, &target)), ("SET b 1", &moved(3300, &source))]);
}

#[test]
fn a_message_reaches_the_subscribers_of_all_shards_once() {
    let (first, second) = pair(&[Embedded, Embedded], &[Embedded, Embedded]);
    move_to(&second, LOWER);
    let mut subscribers = [first.client(0), second.client(0), second.client(1)];
    for subscriber in &mut subscribers {
        subscriber.ask("SUBSCRIBE news");
    }
    let script = "EVAL redis.call('PUBLISH','news','hello') 0";
    for index in 0..2 {
        for text in [
            "PUBLISH news hello",
            script,
            "MULTI;SET a 1;PUBLISH news hello;EXEC",
            "SET a 1;PUBLISH news hello;SET a 2",
        ] {
            first.client(index).pipeline(&Vec::from_iter(text.split(';')));
            for subscriber in &mut subscribers {
                assert_eq!(receive(subscriber, 1), ["[\"message\", \"news\", \"hello\"]"], "{text}");
            }
        }
    }
    first.client(first.leader()).check(&[("PUBLISH news end", ":1")]);
    for subscriber in &mut subscribers {
        assert_eq!(receive(subscriber, 1), ["[\"message\", \"news\", \"end\"]"]);
    }
}
