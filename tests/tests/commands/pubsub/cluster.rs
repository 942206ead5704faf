//! Pub/Sub across nodes: delivery, order, receiver counts, and unresponsive members.

use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::raw::Client;

use super::{message, subscriber};

/// Messages of each publisher.
const MESSAGES: usize = 2000;

fn nodes() -> (Cluster, Vec<u16>) {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    (cluster, ports)
}

#[test]
fn subscribers_on_every_node_receive_messages_once_and_in_order() {
    let (_cluster, ports) = nodes();
    let mut subscribers: Vec<Client> = ports.iter().map(|port| subscriber(*port, "news")).collect();
    thread::scope(|scope| {
        for (publisher, port) in ports.iter().enumerate() {
            scope.spawn(move || {
                let mut client = Client::connect(*port);
                for batch in 0..MESSAGES / 100 {
                    let numbers = batch * 100..(batch + 1) * 100;
                    for number in numbers.clone() {
                        client.send(&[b"PUBLISH", b"news", format!("{publisher} {number}").as_bytes()]);
                    }
                    numbers.for_each(|_| assert_eq!(format!("{:?}", client.receive()), ":3"));
                }
            });
        }
        for client in &mut subscribers {
            scope.spawn(move || {
                let mut next = [0; 3];
                while next != [MESSAGES; 3] {
                    let message = message(client);
                    let (publisher, number) = message.split_once(' ').unwrap();
                    let next = &mut next[publisher.parse::<usize>().unwrap()];
                    assert_eq!(number, next.to_string(), "of publisher {publisher}");
                    *next += 1;
                }
                assert_eq!(client.ask("PING"), r#"["pong", ""]"#, "more than once");
            });
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn subscribers_are_reached_and_counted_from_every_node() {
    let (_cluster, ports) = nodes();
    let mut publishers: Vec<Client> = ports.iter().map(|port| Client::connect(*port)).collect();
    for round in 0..300 {
        let (here, there) = (round % 3, (round + 1 + round % 2) % 3);
        let channel = format!("channel{round}");
        let mut client = subscriber(ports[here], &channel);
        assert_eq!(publishers[there].ask(&format!("PUBLISH {channel} x")), ":1", "{here} {there}");
        assert_eq!(message(&mut client), "x");
    }
    let mut clients: Vec<Client> = ports.iter().map(|port| subscriber(*port, "all")).collect();
    clients[0].ask("SUBSCRIBE one");
    clients[1].ask("PSUBSCRIBE a* b*");
    clients[2].ask("PSUBSCRIBE a*");
    clients[2].ask("SSUBSCRIBE shard");
    for client in &mut publishers {
        client.check(&[
            ("PUBSUB NUMSUB all one none", r#"["all", :3, "one", :1, "none", :0]"#),
            ("PUBSUB CHANNELS", r#"["all", "one"]"#),
            ("PUBSUB CHANNELS o*", r#"["one"]"#),
            ("PUBSUB NUMPAT", ":2"),
            ("PUBSUB SHARDCHANNELS", r#"["shard"]"#),
            ("PUBSUB SHARDNUMSUB shard all", r#"["shard", :1, "all", :0]"#),
            ("PUBLISH all x", ":5"),
            ("SPUBLISH shard x", ":1"),
        ]);
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn transaction_and_script_messages_are_delivered_once_on_every_node() {
    let (cluster, ports) = nodes();
    let mut subscribers: Vec<Client> = ports.iter().map(|port| subscriber(*port, "log")).collect();
    for (index, port) in ports.iter().enumerate() {
        let mut client = Client::connect(*port);
        client.check(&[
            ("MULTI", "+OK"),
            ("INCR n", "+QUEUED"),
            (&format!("PUBLISH log multi{index}"), "+QUEUED"),
            ("EXEC", &format!("[:{}, :3]", index + 1)),
        ]);
        let script = "redis.call('publish',KEYS[1],ARGV[1]) return redis.call('incr','m')";
        let text = format!("script{index}");
        let eval = [&b"EVAL"[..], script.as_bytes(), b"1", b"log", text.as_bytes()];
        assert_eq!(format!("{:?}", client.call(&eval)), format!(":{}", index + 1));
        // The script is rolled back, including its message.
        let fails = "redis.call('publish',KEYS[1],'undone') while true do end";
        assert!(format!("{:?}", client.call(&[b"EVAL", fails.as_bytes(), b"1", b"log"])).starts_with('-'));
    }
    for client in &mut subscribers {
        for index in 0..3 {
            assert_eq!(message(client), format!("multi{index}"));
            assert_eq!(message(client), format!("script{index}"));
        }
        assert_eq!(client.ask("PING"), r#"["pong", ""]"#);
    }
    cluster.assert_equal_digests();
}

#[test]
fn hung_member_does_not_block_publishers_and_counts_again_after_recovery() {
    let (cluster, ports) = nodes();
    let hangs = (cluster.leader() + 1) % 3;
    let mut subscribers: Vec<Client> = ports.iter().map(|port| subscriber(*port, "c")).collect();
    let mut publisher = Client::connect(ports[(hangs + 1) % 3]);
    assert_eq!(publisher.ask("PUBLISH c before"), ":3");
    cluster.signal(hangs, Signal::SIGSTOP);
    assert_eq!(publisher.ask("PUBLISH c first"), ":2");
    let begun = Instant::now();
    for _ in 0..100 {
        assert_eq!(publisher.ask("PUBLISH c more"), ":2");
    }
    let took = begun.elapsed();
    assert!(took < Duration::from_millis(900), "it is waited for: {took:?}");
    cluster.signal(hangs, Signal::SIGCONT);
    wait_for("the member is counted again", || publisher.ask("PUBLISH c again") == ":3");
    let last = publisher.ask("PUBLISH c last");
    assert_eq!(last, ":3");
    for client in &mut subscribers {
        assert_eq!(message(client), "before");
        let heard: Vec<String> =
            std::iter::from_fn(|| Some(message(client)).filter(|text| text != "last")).collect();
        let count = |text: &str| heard.iter().filter(|heard| *heard == text).count();
        assert_eq!((count("first"), count("more")), (1, 100), "{heard:?}");
        assert!(
            heard.is_sorted_by_key(|text| ["first", "more", "again"].iter().position(|known| known == text))
        );
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_subscriber_that_has_missed_messages_is_disconnected() {
    let cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).with_http().formed();
    let ports = cluster.ports();
    let (leader, hangs) = (cluster.leader(), (cluster.leader() + 1) % 3);
    let (mut stays, misses) = (subscriber(ports[leader], "c"), subscriber(ports[hangs], "c"));
    cluster.signal(hangs, Signal::SIGSTOP);
    let mut publisher = cluster.client(leader);
    publisher.check(&[("PUBLISH c first", ":1")]);
    wait_for("a loss", || cluster.metric(leader, "pubsub_lost_total") > 0.0);
    cluster.signal(hangs, Signal::SIGCONT);
    // The message may still arrive before the end.
    std::io::copy(&mut &misses.stream, &mut std::io::sink()).unwrap();
    assert_eq!(message(&mut stays), "first");

    let mut later = subscriber(ports[hangs], "c");
    wait_for("the member to be counted", || publisher.ask("PUBLISH c again") == ":2");
    assert_eq!(message(&mut later), "again");
}

#[test]
fn restarted_member_does_not_replay_old_messages() {
    let (mut cluster, ports) = nodes();
    let killed = (cluster.leader() + 1) % 3;
    let mut publisher = Client::connect(ports[(killed + 1) % 3]);
    let publish = |publisher: &mut Client, message: &str| {
        publisher.check(&[
            ("MULTI", "+OK"),
            ("INCR n", "+QUEUED"),
            (&format!("PUBLISH c {message}"), "+QUEUED"),
        ]);
        publisher.ask("EXEC")
    };
    for _ in 0..50 {
        assert!(publish(&mut publisher, "old").starts_with("[:"));
    }
    cluster.kill(killed);
    for _ in 0..50 {
        assert!(publish(&mut publisher, "old").starts_with("[:"));
        assert_eq!(publisher.ask("PUBLISH c old"), ":0");
    }
    cluster.launch(killed);
    // Subscribe as soon as the node accepts commands.
    drop(cluster.connect(killed));
    let mut client = subscriber(ports[killed], "c");
    // The node's subscribers count again once it has responded to the publisher's node.
    wait_for("it to be counted", || publisher.ask("PUBLISH c new") == ":1");
    publish(&mut publisher, "newer");
    assert_eq!(message(&mut client), "new");
    while message(&mut client) != "newer" {}
}

#[test]
fn a_subscription_takes_effect_while_an_earlier_change_waits_for_the_log() {
    let timeouts = [("raft.election_timeout_min", "2s"), ("raft.election_timeout_max", "3s")];
    let cluster = Cluster::start_with(&[Engine::Embedded; 2], &timeouts);
    let leader = cluster.leader();
    let mut client = subscriber(cluster.ports()[leader], "old");
    cluster.signal(1 - leader, Signal::SIGSTOP);
    let began = Instant::now();
    client.say("UNSUBSCRIBE old");
    assert!(client.hangs());
    client.say("SUBSCRIBE new");
    assert_eq!(format!("{:?}", client.receive()), r#"["unsubscribe", "old", :0]"#);
    // The wait for the log would end after 3 s.
    assert!(began.elapsed() < Duration::from_secs(3));
    cluster.signal(1 - leader, Signal::SIGCONT);
    assert_eq!(format!("{:?}", client.receive()), r#"["subscribe", "new", :1]"#);
    let count = "EVAL return(redis.call('PUBLISH','new','x')) 0";
    assert_eq!(Client::connect(cluster.ports()[leader]).ask(count), ":1");
    assert_eq!(message(&mut client), "x");
}

#[test]
fn plain_messages_reach_subscriptions_that_still_wait_for_the_log() {
    let timeouts = [("raft.election_timeout_min", "4s"), ("raft.election_timeout_max", "5s")];
    let cluster = Cluster::start_with(&[Engine::Embedded; 2], &timeouts);
    let leader = cluster.leader();
    let [mut client, mut publisher] = [(); 2].map(|()| Client::connect(cluster.ports()[1 - leader]));
    cluster.signal(leader, Signal::SIGSTOP);
    let began = Instant::now();
    for (line, shown) in
        [("SUBSCRIBE a", " sub=1"), ("PSUBSCRIBE b*", " psub=1"), ("SSUBSCRIBE c", " ssub=1")]
    {
        client.say(line);
        wait_for(line, || publisher.ask("CLIENT LIST").contains(shown));
    }
    // The wait for the log would end after 3 s at the earliest.
    assert!(began.elapsed() < Duration::from_secs(3));
    publisher.check(&[("PUBLISH a 1", ":1"), ("PUBLISH bb 2", ":1"), ("SPUBLISH c 3", ":1")]);
    cluster.signal(leader, Signal::SIGCONT);
    for expected in [
        r#"["subscribe", "a", :1]"#,
        r#"["psubscribe", "b*", :2]"#,
        r#"["ssubscribe", "c", :1]"#,
        r#"["message", "a", "1"]"#,
        r#"["pmessage", "b*", "bb", "2"]"#,
        r#"["smessage", "c", "3"]"#,
    ] {
        assert_eq!(format!("{:?}", client.receive()), expected);
    }
}
