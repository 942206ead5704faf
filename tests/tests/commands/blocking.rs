//! Blocking commands across nodes: replies, fairness, and the loss of clients, their nodes or the leader.

use std::collections::BTreeSet;
use std::net::Shutdown;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use raft_proxy::resp::reply::Protocol;
use redis::RedisResult;
use tests::ask::{self, ask, wait_for};
use tests::cluster::Cluster;
use tests::differential::call;
use tests::differential::server::{Connection, RedisServer};
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::raw::Client;
use tests::solo::Solo;
use tests::stop_guard::StopGuard;

/// Scenarios whose steps are separated by `|`. A step is a client's letter and a command. A leading `!` spreads the
/// clients over the nodes; the other scenarios are deterministic only on one node.
const SCRIPTS: &[&str] = &[
    // One element, and one of several keys.
    "!a BLPOP k 0|b RPUSH k x y|b LRANGE k 0 -1|a PING",
    "!a BRPOP j k l 0|b RPUSH l x y|b LRANGE l 0 -1",
    "!a BLPOP k 0|b MULTI|b RPUSH j 1|b RPUSH k 2|b EXEC|b LLEN j",
    "!a BLPOP j k 0|b MULTI|b RPUSH k 1|b RPUSH j 2|b EXEC",
    // Clients are served in arrival order.
    "!a BLPOP k 0|b BRPOP k 0|c BLPOP k 0|d RPUSH k 1|d RPUSH k 2|d RPUSH k 3",
    "a BLPOP k 0|b BRPOP k 0|c BLPOP k 0|d RPUSH k 1 2 3 4|d LRANGE k 0 -1",
    "a BLMPOP 0 1 k LEFT COUNT 2|b BLPOP k 0|c BLPOP k 0|d RPUSH k 1 2 3|d RPUSH k 4",
    "a BZPOPMIN z 0|b BZPOPMAX z 0|c BZMPOP 0 2 y z MIN COUNT 5|d ZADD z 1 a 2 b 3 c 4 d 5 e|d ZCARD z",
    // Chains.
    "!a BLMOVE k l LEFT RIGHT 0|b BLMOVE l m RIGHT LEFT 0|c BLPOP m 0|d RPUSH k x|d EXISTS k l m",
    "!a BRPOPLPUSH k k 0|b LPUSH k x|b LRANGE k 0 -1",
    "!a BLMOVE k k LEFT RIGHT 0|b BLPOP k 0|c RPUSH k x|c EXISTS k",
    // A key of another type keeps the client blocked until it gets the right type.
    "!a BLPOP k 0|b SET k x|b DEL k|b SADD k x|b DEL k|b RPUSH k y",
    "!a BLPOP k 0|b MULTI|b RPUSH k x|b DEL k|b EXEC|b RPUSH k y",
    "!a BLPOP k 0|b MULTI|b RPUSH k x|b DEL k|b SET k x|b EXEC|b DEL k|b RPUSH k y",
    "!a BZPOPMIN k 0|b BLPOP k 0|c RPUSH k x|c ZADD k 1 y",
    "!a BLMOVE k s LEFT LEFT 0|b SET s x|b RPUSH k x|b LRANGE k 0 -1",
    // Every command that can create the key wakes the client.
    "!a BLPOP k 0|b RPUSH j x y|b RENAME j k|b LRANGE k 0 -1",
    "!a BLPOP k 0|b RPUSH j x y|b COPY j k|b LRANGE k 0 -1",
    "!a BLPOP k 0|b RPUSH j 3 1 2|b SORT j STORE k|b LRANGE k 0 -1",
    "!a BLPOP k 0|b EVAL return(redis.call('rpush','k',1,2)) 0|b LRANGE k 0 -1",
    "!a BLPOP k 0|b RPUSH j x y|b EVAL return(redis.call('restore','k',0,redis.call('dump','j'))) 0|b LRANGE k 0 -1",
    "!a BZPOPMAX k 0|b ZADD j 1 a 2 b|b ZUNIONSTORE k 1 j|b ZRANGE k 0 -1",
    "!a BLPOP k 0|b SELECT 1|b RPUSH k x|b SWAPDB 0 1|b LLEN k",
    "!a BLPOP k 0|b SELECT 1|b RPUSH k x|b MOVE k 0|b LLEN k",
    "!a SELECT 1|a BLPOP k 0|b RPUSH k x|b SELECT 1|b RPUSH k y",
    // A subscriber may block in RESP3, but not in RESP2.
    "!a SUBSCRIBE news|a BLPOP k 0|b PUBLISH news hello|b RPUSH k x|a BLPOP k 0.01|a RESET",
    // Immediate replies, timeouts and errors.
    "!a RPUSH k x y|a BLPOP k 0|a BRPOP j k 0|a BLMPOP 0.01 1 k LEFT|a BLMOVE k l LEFT LEFT 0.01|a BZPOPMIN z 0.01",
    "!a MULTI|a BLPOP k 0|a BLMOVE k l LEFT LEFT 0|a BZMPOP 0 1 z MIN|a EXEC",
    "!a MULTI|a RPUSH k x y|a BLPOP k 0|a BRPOPLPUSH k l 0|a EXEC",
    "!a SET s x|a BLPOP s 0|a BLPOP none s 0|a BLMPOP 0 1 s LEFT|a BZPOPMIN s 0|a BLMOVE s k LEFT LEFT 0",
    "!a BLPOP k x|a BLPOP k -1|a BLMOVE k l X LEFT 0|a BLMPOP x 0 k LEFT|a BLMPOP 0 1 k UP|a BLMPOP x 1 k LEFT|a BLPOP k",
    "!a CLIENT UNBLOCK 999999|a CLIENT UNBLOCK x|a CLIENT UNBLOCK 1 WHY",
    // `XREAD` consumes nothing, so every reader gets the entry.
    "!a XREAD BLOCK 0 STREAMS s $|b XREAD BLOCK 0 STREAMS s 0|c XREAD BLOCK 0 STREAMS s 1|d XADD s 1-1 f v|d XADD s 2-1 f v",
    "!a XREAD BLOCK 0 COUNT 1 STREAMS r s $ 5|b XADD s 1-1 f v|b XADD s 6-1 f v|b XADD s 7-1 f v",
    "!a XADD s 1-1 f v|a XREAD BLOCK 0 STREAMS s 0|a XREAD BLOCK 0 STREAMS s $|b XADD s 1-2 f v|b XDEL s 1-2",
    "!a XREAD BLOCK 0 STREAMS s $|b SET s x|b DEL s|b XADD r 1-1 f v|b RENAME r s",
    "!a XREAD BLOCK 10 STREAMS s $|a XREAD BLOCK x STREAMS s $|a XREAD BLOCK -1 STREAMS s $|a XREAD BLOCK 0 STREAMS s >",
    "!a MULTI|a XREAD BLOCK 0 STREAMS s $|a XADD s 1-1 f v|a XREAD BLOCK 0 STREAMS s 0|a EXEC",
    // Each entry goes to one consumer per group.
    "!a XGROUP CREATE s g $ MKSTREAM|a XREADGROUP GROUP g c BLOCK 0 STREAMS s >|b XREADGROUP GROUP g d BLOCK 0 STREAMS s >|\
     c XADD s 1-1 f v|c XADD s 2-1 f v",
    "!a XGROUP CREATE s g 0 MKSTREAM|a XREADGROUP GROUP g c BLOCK 0 COUNT 1 STREAMS s >|b MULTI|b XADD s 1-1 f v|\
     b XADD s 2-1 f v|b EXEC|b XREADGROUP GROUP g d BLOCK 0 STREAMS s >|b XACK s g 1-1 2-1",
    "!a XGROUP CREATE s g 0 MKSTREAM|a XGROUP CREATE s h 0|a XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS s >|\
     b XREADGROUP GROUP h c BLOCK 0 STREAMS s >|c XREAD BLOCK 0 STREAMS s 0|d XADD s 1-1 f v|d XLEN s",
    "!a XGROUP CREATE s g 0 MKSTREAM|a XREADGROUP GROUP g c BLOCK 0 STREAMS s 0|a XREADGROUP GROUP g c BLOCK 10 STREAMS s >",
    "!a XREADGROUP GROUP g c BLOCK 0 STREAMS s >|a SET s x|a XREADGROUP GROUP g c BLOCK 0 STREAMS s >",
];

#[test]
#[ignore = "make test-all: slow"]
fn blocking_commands_match_redis() {
    engine::on_each(|engine| {
        let settings: &[(&str, &str)] = if engine.is_kiwi() { &ALL_ON_KIWI } else { &[] };
        let cluster = Cluster::start_with(&[engine; 3], settings);
        let redis = RedisServer::start_with_databases(16);
        for script in SCRIPTS {
            for protocol in [Protocol::Resp2, Protocol::Resp3] {
                play(&cluster, &redis, script, protocol);
            }
        }
        cluster.assert_equal_digests();
    });
}

/// Runs a scenario on both servers. Redis determines the expected replies of each step; ours may arrive a little later.
fn play(cluster: &Cluster, redis: &RedisServer, script: &str, protocol: Protocol) {
    let spread = script.starts_with('!');
    let ports = cluster.ports();
    let mut control = redis.connect(Protocol::Resp2);
    control.call(&call(&[b"FLUSHALL"]));
    cluster.run(0, "FLUSHALL");
    let mut theirs: Vec<Connection> = (0..4).map(|_| redis.connect(protocol)).collect();
    let mut ours: Vec<Client> =
        (0..4).map(|client| Client::connect(ports[if spread { client % 3 } else { 1 }])).collect();
    for client in &mut ours {
        client.ask(&format!("HELLO {}", protocol.number()));
    }
    for step in script.trim_start_matches('!').split('|') {
        let (client, line) = step.split_once(' ').unwrap();
        let client = usize::from(client.as_bytes()[0] - b'a');
        theirs[client].send(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        // These round trips ensure that Redis has finished the step and served its blocked clients.
        for _ in 0..2 {
            control.call(&call(&[b"PING"]));
        }
        ours[client].say(line);
        let context = format!("{script} ({protocol:?}): {step}");
        for (number, connection) in theirs.iter_mut().enumerate() {
            // Redis checks timeouts only ten times a second.
            let patience = ["0.01", "BLOCK 10 "]
                .iter()
                .any(|short| line.contains(short))
                .then_some(Duration::from_secs(5))
                .filter(|_| number == client);
            for frame in connection.arrived(patience.unwrap_or_default()) {
                let (got, expected) = (format!("{:?}", ours[number].receive()), format!("{frame:?}"));
                assert_eq!(got, expected, "{context}: client {number}");
            }
        }
        let waiting = control.call(&call(&[b"INFO", b"clients"])).field("blocked_clients").unwrap();
        let waiting: u64 = waiting.parse().unwrap();
        wait_for(&context, || (0..3).map(|node| blocked(&mut cluster.connect(node))).sum::<u64>() == waiting);
    }
    drop((theirs, ours));
    wait_for("the clients to be gone", || (0..3).all(|node| blocked(&mut cluster.connect(node)) == 0));
}

fn blocked(connection: &mut redis::Connection) -> u64 {
    ask::<redis::InfoDict>(connection, "INFO clients").unwrap().get("blocked_clients").unwrap()
}

#[test]
fn chain_of_blocked_clients_is_served_before_any_later_command() {
    let solo = Solo::start(&[]);
    let [mut one, mut other, mut last, mut pushes, mut looks] = [(); 5].map(|()| solo.client());
    pushes.check(&[("XGROUP CREATE s g $ MKSTREAM", "+OK"), ("XGROUP CREATE s h $", "+OK")]);
    let wait_for_waiting =
        |looks: &mut Client, count| looks.await_info("clients", &format!("blocked_clients:{count}"));
    for round in 0..20 {
        one.send(&[b"BLMOVE", b"a", b"b", b"RIGHT", b"LEFT", b"0"]);
        other.send(&[b"BLMOVE", b"b", b"c", b"LEFT", b"RIGHT", b"0"]);
        last.send(&[b"BZPOPMIN", b"z", b"0"]);
        wait_for_waiting(&mut looks, 3);
        pushes.check(&[("RPUSH a x", ":1"), ("ZADD z 1 m 2 n", ":2")]);
        looks.check(&[
            ("EXISTS a b", ":0"),
            ("LRANGE c 0 -1", "[\"x\"]"),
            ("ZCARD z", ":1"),
            ("DEL c z", ":2"),
        ]);
        let got = [&mut one, &mut other, &mut last].map(|client| format!("{:?}", client.receive()));
        assert_eq!(got, ["\"x\"", "\"x\"", "[\"z\", \"m\", \"1\"]"], "round {round}");
        // The blocked consumer of each group has read the entry before the next command.
        one.say("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
        other.say("XREADGROUP GROUP h c BLOCK 0 STREAMS s >");
        wait_for_waiting(&mut looks, 2);
        pushes.call(&[b"XADD", b"s", b"*", b"f", b"v"]);
        let groups = looks.ask("XINFO GROUPS s");
        assert_eq!(groups.matches(r#""lag", :0"#).count(), 2, "{groups}");
        assert!(format!("{:?}{:?}", one.receive(), other.receive()).matches(r#"["f", "v"]"#).count() == 2);
        // In a cycle, the element returns to its original key.
        one.send(&[b"BRPOPLPUSH", b"a", b"b", b"0"]);
        other.send(&[b"BRPOPLPUSH", b"b", b"a", b"0"]);
        wait_for_waiting(&mut looks, 2);
        pushes.check(&[("RPUSH a x", ":1")]);
        looks.check(&[("LRANGE a 0 -1", "[\"x\"]"), ("EXISTS b", ":0"), ("DEL a", ":1")]);
        assert_eq!(format!("{:?}{:?}", one.receive(), other.receive()), "\"x\"\"x\"");
    }
}

#[test]
fn unblock_timeout_and_disconnect_consume_no_element() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    let mut other = Client::connect(ports[0]);
    for (node, port) in ports.iter().enumerate() {
        let mut client = Client::connect(*port);
        let id = client.ask("CLIENT ID");
        let mut beside = Client::connect(*port);
        for (reason, reply) in [
            ("", "null-array"),
            (" TIMEOUT", "null-array"),
            (" ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK"),
        ] {
            client.say("BLPOP k 0");
            wait_for("a client that waits", || {
                beside.ask(&format!("CLIENT UNBLOCK {}{reason}", id.trim_start_matches(':'))).ends_with('1')
            });
            assert_eq!(format!("{:?}", client.receive()), reply);
        }
        let began = Instant::now();
        assert_eq!(client.ask("BZPOPMAX k 0.25"), "null-array");
        assert!(began.elapsed() >= Duration::from_millis(250));
        // Commands sent while the client is blocked run afterwards.
        client.say("BLPOP k 0");
        wait_for("a client that waits", || blocked(&mut cluster.connect(node)) == 1);
        client.say("PING");
        other.ask("RPUSH k x");
        assert_eq!(
            [format!("{:?}", client.receive()), format!("{:?}", client.receive())],
            [r#"["k", "x"]"#, "+PONG"]
        );
        // The client is killed, disconnects, or half-closes its connection.
        type End = fn(&Client, &mut Client, &str);
        let ends: [End; 3] = [
            |_, beside, id| assert_eq!(beside.ask(&format!("CLIENT KILL ID {id}")), ":1"),
            |client, _, _| client.stream.shutdown(Shutdown::Both).unwrap(),
            |client, _, _| client.stream.shutdown(Shutdown::Write).unwrap(),
        ];
        for end in ends {
            let mut client = Client::connect(*port);
            let id = client.ask("CLIENT ID");
            client.say("BLPOP k 0");
            wait_for("a client that waits", || blocked(&mut cluster.connect(node)) == 1);
            end(&client, &mut beside, id.trim_start_matches(':'));
            assert!(tests::solo::is_closed(&client, Duration::from_secs(5)));
            wait_for("the client to be gone", || blocked(&mut cluster.connect(node)) == 0);
        }
        assert_eq!([other.ask("RPUSH k x"), other.ask("LLEN k"), other.ask("DEL k")], [":1", ":1", ":1"]);
    }
    // A node that shuts down disconnects its blocked clients.
    let mut client = Client::connect(ports[2]);
    client.say("BLPOP k 0");
    wait_for("a client that waits", || blocked(&mut cluster.connect(2)) == 1);
    cluster.stop(2);
    assert!(tests::solo::is_closed(&client, Duration::from_secs(5)));
}

#[test]
#[ignore = "make test-all: slow"]
fn clients_keep_waiting_in_their_order_when_the_leader_dies_or_hangs() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        for round in 0..2 {
            let leader = cluster.leader();
            let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
            let ports = cluster.ports();
            // The third client blocks on the leader, and is lost with it.
            let places = [others[0], others[1], leader, others[0], others[1]];
            let mut clients = Vec::new();
            for (came, node) in places.into_iter().enumerate() {
                let mut client = Client::connect(ports[node]);
                client.say("BLPOP k 0");
                clients.push(client);
                let all = || (0..3).map(|node| blocked(&mut cluster.connect(node))).sum::<u64>();
                wait_for("all to wait", || all() == came as u64 + 1);
                // The next leader orders clients by reported waiting time, which excludes network delay.
                thread::sleep(Duration::from_millis(300));
            }
            match round {
                0 => cluster.kill(leader),
                _ => cluster.signal(leader, Signal::SIGSTOP),
            }
            let mut producer = cluster.connect(others[0]);
            drop(clients.remove(2));
            for (number, client) in clients.iter_mut().enumerate() {
                wait_for("a push", || ask::<u64>(&mut producer, &format!("RPUSH k {number}")).is_ok());
                assert_eq!(
                    format!("{:?}", client.receive()),
                    format!(r#"["k", "{number}"]"#),
                    "round {round}"
                );
            }
            match round {
                0 => cluster.launch(leader),
                _ => cluster.signal(leader, Signal::SIGCONT),
            }
            cluster.settle();
            assert_eq!(ask::<u64>(&mut cluster.connect(leader), "LLEN k").unwrap(), 0);
        }
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn stream_readers_survive_failover_and_fail_when_their_group_is_deleted() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        let leader = cluster.leader();
        let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
        let ports = cluster.ports();
        let mut producer = cluster.connect(others[0]);
        let () = ask(&mut producer, "XGROUP CREATE s g 0 MKSTREAM").unwrap();
        let mut clients: Vec<Client> =
            others.iter().cycle().take(4).map(|node| Client::connect(ports[*node])).collect();
        for (number, client) in clients.iter_mut().enumerate() {
            match number {
                0 | 1 => client.say("XREAD BLOCK 0 STREAMS s $"),
                _ => client.say(&format!("XREADGROUP GROUP g c{number} COUNT 1 BLOCK 0 STREAMS s >")),
            }
            let all = || others.iter().map(|node| blocked(&mut cluster.connect(*node))).sum::<u64>();
            wait_for("all to wait", || all() == number as u64 + 1);
        }
        cluster.kill(leader);
        // A failed `XADD` may still have been applied, so each attempt uses a new id.
        let mut next = 0;
        let mut add = || {
            wait_for("an entry", || {
                next += 1;
                ask::<String>(&mut producer, &format!("XADD s {next} f v")).is_ok()
            });
        };
        let mut entries_of = |which: std::ops::Range<usize>| {
            add();
            let replies: Vec<String> =
                clients[which].iter_mut().map(|client| format!("{:?}", client.receive())).collect();
            assert!(replies.iter().all(|reply| reply.contains("-0\", [\"f\", \"v\"]")), "{replies:?}");
            replies
        };
        entries_of(0..2);
        // The consumers blocked on different nodes within milliseconds, so the new leader may serve either first.
        let consumed = entries_of(2..4);
        assert_ne!(consumed[0], consumed[1]);

        for (end, expected) in [
            (
                "XGROUP DESTROY s g",
                "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
            ),
            ("DEL s", "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option"),
            ("SET s x", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ] {
            let () = ask(&mut producer, "DEL s").unwrap();
            let () = ask(&mut producer, "XGROUP CREATE s g 0 MKSTREAM").unwrap();
            clients[1].say("XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
            wait_for("it to wait", || blocked(&mut cluster.connect(others[1])) == 1);
            let _: redis::Value = ask(&mut producer, end).unwrap();
            assert_eq!(format!("{:?}", clients[1].receive()), expected, "{end}");
        }
        cluster.launch(leader);
        cluster.assert_equal_digests();
    });
}

/// Producers and consumers run on all nodes, while blocked consumers disconnect and nodes are killed.
#[test]
#[ignore = "make test-all: slow"]
fn every_element_is_delivered_once_though_clients_hang_up_and_nodes_die() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        let ports = cluster.ports();
        let (stop, next) = (AtomicBool::new(false), AtomicU64::new(0));
        let (pushed, got) = (Mutex::new(BTreeSet::new()), Mutex::new(BTreeSet::new()));
        // Pushes and pops with an unknown outcome.
        let (in_doubt, lost_pops) = (Mutex::new(BTreeSet::new()), AtomicU64::new(0));
        thread::scope(|scope| {
            let _stops = StopGuard(&stop);
            for number in 0..3 {
                let (ports, stop, next, pushed, in_doubt) = (&ports, &stop, &next, &pushed, &in_doubt);
                scope.spawn(move || {
                    let mut connection = ask::connect(ports[number]);
                    while !stop.load(Ordering::Relaxed) {
                        let id = next.fetch_add(1, Ordering::Relaxed);
                        match ask::<u64>(&mut connection, &format!("RPUSH jobs {id}")) {
                            Ok(_) => drop(pushed.lock().unwrap().insert(id)),
                            Err(_) => {
                                in_doubt.lock().unwrap().insert(id);
                                connection = ask::connect(ports[number]);
                            }
                        }
                    }
                });
            }
            for number in 0..9 {
                let (ports, stop, got, lost_pops) = (&ports, &stop, &got, &lost_pops);
                scope.spawn(move || {
                    let mut connection = ask::connect(ports[number % 3]);
                    while !stop.load(Ordering::Relaxed) {
                        // Some consumers disconnect quickly, even with a reply in flight.
                        let impatient = number >= 6;
                        let timeout =
                            if impatient { Duration::from_millis(3) } else { Duration::from_secs(5) };
                        connection.set_read_timeout(Some(timeout)).unwrap();
                        let taken: RedisResult<Option<(String, u64)>> = ask(&mut connection, "BLPOP jobs 1");
                        match taken {
                            Ok(Some((_, id))) => {
                                assert!(got.lock().unwrap().insert(id), "{id} was delivered twice")
                            }
                            Ok(None) => {}
                            Err(_) => {
                                // The reply may have been in flight.
                                lost_pops.fetch_add(1, Ordering::Relaxed);
                                connection = ask::connect(ports[number % 3]);
                            }
                        }
                    }
                });
            }
            for round in 0..3 {
                let before = got.lock().unwrap().len();
                wait_for("elements to be delivered", || got.lock().unwrap().len() > before + 200);
                let victim = if round == 1 { (cluster.leader() + 1) % 3 } else { cluster.leader() };
                cluster.kill(victim);
                cluster.leader();
                cluster.launch(victim);
            }
            wait_for("a leader", || cluster.status(0).is_some());
        });
        cluster.settle();
        let left: BTreeSet<u64> = ask(&mut cluster.connect(0), "LRANGE jobs 0 -1").unwrap();
        let (pushed, got) = (pushed.into_inner().unwrap(), got.into_inner().unwrap());
        assert_eq!(got.intersection(&left).count(), 0, "what was delivered is still there");
        let all: BTreeSet<u64> = got.union(&left).copied().collect();
        let (missing, lost_pops) = (pushed.difference(&all).count() as u64, lost_pops.into_inner());
        assert!(
            missing <= lost_pops,
            "{missing} are missing, and {lost_pops} clients do not know what they got"
        );
        let in_doubt = in_doubt.into_inner().unwrap();
        assert!(all.difference(&pushed).all(|id| in_doubt.contains(id)), "nobody has pushed that");
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: load"]
fn ten_thousand_waiting_clients_take_little_memory_and_no_time() {
    const CLIENTS: usize = 10_000;
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, most, most).unwrap();
    assert!(most > CLIENTS as u64 + 1000, "this test needs {CLIENTS} open connections: ulimit -Hn is {most}");
    let solo = Solo::start(&[("limits.max_clients", "11000"), ("limits.max_clients_per_address", "11000")]);
    let before = solo.memory("VmRSS");
    let clients: Vec<Client> = (0..CLIENTS)
        .map(|number| {
            let mut client = Client::connect(solo.port);
            client.say(&format!("BLPOP k {}", if number % 2 == 0 { 0 } else { 1000 }));
            client
        })
        .collect();
    wait_for("all to wait", || solo.info("blocked_clients") == CLIENTS.to_string());
    let each = (solo.memory("VmRSS") - before) / CLIENTS as u64;
    assert!(each < 28 * 1024, "a waiting client takes {each} bytes");
    let used = solo.idle_ticks(Duration::from_secs(2));
    assert!(
        used <= 4,
        "{used} hundredths of a second of processor time in two seconds in which nothing came"
    );
    let mut producer = solo.client();
    let pushed = 100;
    (0..pushed).for_each(|_| drop(producer.ask("RPUSH k x")));
    wait_for("all of it to be taken", || solo.info("blocked_clients") == (CLIENTS - pushed).to_string());
    assert_eq!(producer.ask("LLEN k"), ":0");
    drop(clients);
}

#[test]
#[ignore = "make test-all: slow"]
fn short_timeout_gets_a_reply_even_if_the_pop_finds_nothing() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let ports = cluster.ports();
    std::thread::scope(|scope| {
        for index in 0..12 {
            let mut client = Client::connect(ports[index % ports.len()]);
            // A short-lived element wakes a blocked client, whose pop then finds nothing. A missing reply fails the
            // test.
            scope.spawn(move || match index {
                ..4 => (0..300).for_each(|_| {
                    client.ask("RPUSH k x");
                    client.ask("LPOP k");
                }),
                _ => (0..150).for_each(|_| drop(client.ask("BLPOP k 0.004"))),
            });
        }
    });
}
