//! `MIGRATE`: compared with Redis as the source, and against failing targets.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_proxy::resp::reply::Protocol;
use tests::cluster::Cluster;
use tests::differential::content;
use tests::differential::resp::{Frame, decode};
use tests::differential::server::RedisServer;
use tests::engine::Engine;
use tests::raw::Client;
use tests::solo::Solo;

/// Runs a command line. `""` stands for an empty argument, and `target` for the target's host and port.
fn call(client: &mut Client, line: &str, port: u16) -> Frame {
    let line = line.replace("target", &format!("127.0.0.1 {port}"));
    client.call(
        &line.split(' ').map(|word| if word == "\"\"" { b"" } else { word.as_bytes() }).collect::<Vec<_>>(),
    )
}

const CALLS: &[&str] = &[
    "SET s v",
    "SET t v PX 100000",
    "RPUSH l a b 3",
    "ZADD z 1.5 a 2 b",
    "HSET h f v g w",
    "SADD x 1 2 3",
    "MIGRATE target s 0 1000",
    "EXISTS s",
    "MIGRATE target s 0 1000",
    "MIGRATE target \"\" 0 1000 COPY KEYS l z none",
    "EXISTS l z",
    "MIGRATE target l 0 1000",
    "MIGRATE target l 0 1000 REPLACE",
    "MIGRATE target \"\" 0 1000 KEYS h z x",
    "EXISTS h",
    "EXISTS z",
    "EXISTS x",
    "MIGRATE target z 99 1000",
    "MIGRATE target t 3 0",
    "MIGRATE target z 0 1000 REPLACE AUTH pw",
    "MIGRATE target z 0 1000 REPLACE AUTH2 nobody pw",
    "MIGRATE 127.0.0.1 1 z 0 1000",
    "MIGRATE 127.0.0.1 port z 0 1000",
    "MIGRATE no..such..host 1 z 0 1000",
    "MIGRATE target z 0 x",
    "MIGRATE target z x 1000",
    "MIGRATE target z 0 1000 KEYS z",
    "MIGRATE target z 0 1000 AUTH",
    "MIGRATE target z 0 1000 AUTH2 a",
    "MIGRATE target z 0 1000 NONSENSE",
    "MIGRATE target \"\" 0 1000 KEYS none nobody",
    "MIGRATE target",
    "EXISTS z",
    "DBSIZE",
    // If `AUTH` or `SELECT` fails, Redis still sends the key, to the previously selected database.
    "MIGRATE target z 0 1000 REPLACE",
];

#[test]
fn replies_and_migrated_data_match_redis() {
    let (ours, redis) = (Solo::start(&[]), RedisServer::start_with_port());
    let (mut here, mut there) = (ours.client(), Client::connect(redis.port()));
    here.ask("FLUSHALL");
    let targets = [RedisServer::start_with_port(), RedisServer::start_with_port()];
    for line in CALLS {
        let replies = (call(&mut here, line, targets[0].port()), call(&mut there, line, targets[1].port()));
        assert_eq!(replies.0, replies.1, "{line}");
    }
    for database in ["0", "3"] {
        let [ours, theirs] = [&targets[0], &targets[1]].map(|target| {
            let mut target = target.connect(Protocol::Resp2);
            target.call(&vec![b"SELECT".to_vec(), database.into()]);
            content::all(&mut |call| target.call(call))
        });
        assert!(!ours.is_empty());
        assert_eq!(content::differences(&ours, &theirs), "");
    }
}

/// A mock target that sends one of `answers` per command and then closes. An empty answer makes it hang. `before` runs
/// ahead of each answer.
fn target(
    answers: &'static [&'static str],
    mut before: impl FnMut(usize) + Send + 'static,
) -> (u16, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut serve = move |mut stream: TcpStream| {
        let (mut received, mut buffer) = (Vec::new(), [0; 4096]);
        for (index, answer) in answers.iter().enumerate() {
            let used = loop {
                match decode(&received) {
                    Some((_, used)) => break used,
                    None => match stream.read(&mut buffer) {
                        Ok(count @ 1..) => received.extend_from_slice(&buffer[..count]),
                        _ => return,
                    },
                }
            };
            received.drain(..used);
            before(index);
            // The node may have disconnected after an earlier reply.
            if stream.write_all(answer.as_bytes()).is_err() {
                return;
            }
            if answer.is_empty() {
                // Hang until the node times out.
                while matches!(stream.read(&mut buffer), Ok(1..)) {}
            }
        }
        // Closing with unread commands would reset the connection, and discard replies that are not yet sent.
        let _ = stream.shutdown(Shutdown::Write);
        while matches!(stream.read(&mut buffer), Ok(1..)) {}
    };
    (port, thread::spawn(move || serve(listener.accept().unwrap().0)))
}

#[test]
fn nothing_is_removed_that_the_target_has_not_confirmed() {
    const LOST: &str = "-IOERR error or timeout";
    let node = Solo::start(&[]);
    let mut client = node.client();
    for (answers, reply, left) in [
        // The target hangs immediately, or after the first key.
        (&[""][..], LOST, ":3"),
        (&["+OK\r\n", "+OK\r\n", ""], LOST, ":2"),
        // The target closes the connection.
        (&["+OK\r\n"], LOST, ":3"),
        (&["+OK\r\n", "+OK\r\n", "+OK\r\n"], LOST, ":1"),
        // The target sends an invalid reply to `RESTORE`.
        (&["+OK\r\n", "$3\r\nabc\r\n", "+OK\r\n", "+OK\r\n"], LOST, ":3"),
        // The target rejects one of the keys.
        (
            &["+OK\r\n", "+OK\r\n", "-OOM no\r\n", "+OK\r\n"],
            "-ERR Target instance replied with error: OOM no",
            ":1",
        ),
        (&["+OK\r\n", "+OK\r\n", "+OK\r\n", "+OK\r\n"], "+OK", ":0"),
    ] {
        client.ask("MSET a 1 b 2 c 3");
        let (port, ended) = target(answers, |_| {});
        let said = format!("{:?}", call(&mut client, "MIGRATE target \"\" 0 300 KEYS a b c", port));
        assert!(said.starts_with(reply), "{answers:?}: {said}");
        assert_eq!(client.ask("EXISTS a b c"), left, "{answers:?}");
        ended.join().unwrap();
    }
}

#[test]
fn a_key_that_is_changed_while_it_is_sent_stays() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    client.ask("MSET a 1 b 2");
    let mut other = node.client();
    // The first command is SELECT.
    let (port, ended) = target(&["+OK\r\n", "+OK\r\n", "+OK\r\n"], move |index| {
        if index == 1 {
            assert_eq!(other.ask("APPEND a 0"), ":2");
        }
    });
    let said = format!("{:?}", call(&mut client, "MIGRATE target \"\" 0 5000 KEYS a b", port));
    assert!(said.starts_with("-TRYAGAIN a key was changed"), "{said}");
    client.check(&[("GET a", "\"10\""), ("EXISTS b", ":0")]);
    ended.join().unwrap();
}

#[test]
fn a_key_that_expires_while_it_is_sent_has_not_changed() {
    let node = Solo::start(&[]);
    let mut client = node.client();
    client.ask("SET a 1 PX 500");
    let mut other = node.client();
    let (port, ended) = target(&["+OK\r\n", "+OK\r\n"], move |index| {
        while index == 1 && other.ask("EXISTS a") == ":1" {
            thread::sleep(Duration::from_millis(10));
        }
    });
    assert_eq!(format!("{:?}", call(&mut client, "MIGRATE target a 0 5000", port)), "+OK");
    ended.join().unwrap();
}

#[test]
fn migrate_is_rejected_in_transactions_and_scripts() {
    let node = Solo::start(&[]);
    node.client().check(&[
        ("MULTI", "+OK"),
        ("MIGRATE 127.0.0.1 1 k 0 1", "-ERR Command not allowed inside a transaction"),
        ("EXEC", "-EXECABORT Transaction discarded because of previous errors."),
    ]);
    let script = b"return redis.call('MIGRATE', '127.0.0.1', '1', 'k', '0', '1')";
    let said = format!("{:?}", node.client().call(&[b"EVAL", script, b"0"]));
    assert!(said.contains("not allowed from script"), "{said}");
}

#[test]
fn migrate_on_a_follower_deletes_the_keys_on_all_nodes() {
    let cluster = Cluster::start(&[Engine::Embedded; 3]);
    let follower = (cluster.leader() + 1) % 3;
    let redis = RedisServer::start_with_port();
    let mut client = Client::connect(cluster.ports()[follower]);
    let keys: Vec<String> = (0..1000).map(|number| format!("k{number}")).collect();
    for key in &keys {
        client.send(&[b"SET", key.as_bytes(), &key.as_bytes().repeat(500)]);
    }
    keys.iter().for_each(|_| assert_eq!(client.receive(), Frame::Status("OK".to_owned())));
    let line = format!("MIGRATE target \"\" 0 5000 KEYS {}", keys.join(" "));
    assert_eq!(call(&mut client, &line, redis.port()), Frame::Status("OK".to_owned()));
    assert_eq!(Client::connect(redis.port()).ask("DBSIZE"), ":1000");
    for port in cluster.ports() {
        assert_eq!(Client::connect(port).ask("DBSIZE"), ":0");
    }
    cluster.assert_equal_digests();
}
