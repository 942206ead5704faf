//! Compares `CLIENT PAUSE` with a real Redis.

use std::time::{Duration, Instant};

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::differential::server::RedisServer;
use tests::engine::Engine::Embedded;
use tests::raw::Client;
use tests::solo::Solo;

/// The server's `blocked_clients`.
fn waiting(client: &mut Client) -> u64 {
    client.call(&[b"INFO", b"clients"]).field("blocked_clients").unwrap().parse().unwrap()
}

fn on_both(check: impl Fn(u16)) {
    let (redis, ours) = (RedisServer::start_with_port(), Solo::start(&[]));
    for port in [redis.port(), ours.port] {
        check(port);
    }
}

#[test]
fn paused_writes_run_in_order_after_unpause() {
    on_both(|port| {
        let [mut control, mut one, mut other, mut gone] = [(); 4].map(|()| Client::connect(port));
        control.check(&[
            ("CLIENT PAUSE x", "-ERR timeout is not an integer or out of range"),
            ("CLIENT PAUSE -1", "-ERR timeout is negative"),
            ("CLIENT PAUSE 1 some", "-ERR CLIENT PAUSE mode must be WRITE or ALL"),
            ("DEL k list", ":0"),
            ("CLIENT PAUSE 100000 WRITE", "+OK"),
        ]);
        one.check(&[
            ("GET k", "null"),
            ("PING", "+PONG"),
            ("NONSENSE", UNKNOWN),
            ("SET k", ARITY),
            ("MULTI", "+OK"),
        ]);
        one.send(&[b"RPUSH", b"list", b"1"]);
        one.send(&[b"EXEC"]);
        other.send(&[b"EVAL", b"return redis.call('SET', KEYS[1], 1)", b"1", b"k"]);
        gone.send(&[b"SET", b"gone", b"1"]);
        wait_for("three clients to wait", || waiting(&mut control) == 3);
        drop(gone);
        wait_for("two clients to wait", || waiting(&mut control) == 2);
        control.check(&[("GET k", "null"), ("CLIENT UNPAUSE", "+OK")]);
        assert_eq!(format!("{:?}{:?}", one.receive(), one.receive()), "+QUEUED[:1]");
        assert_eq!(format!("{:?}", other.receive()), "+OK");
        control.check(&[("GET k", "\"1\""), ("GET gone", "null"), ("CLIENT UNPAUSE", "+OK")]);
        assert_eq!(waiting(&mut control), 0);
    });
}

const UNKNOWN: &str = "-ERR unknown command 'NONSENSE', with args beginning with: ";
const ARITY: &str = "-ERR wrong number of arguments for 'set' command";

#[test]
fn no_writes_script_runs_during_a_write_pause() {
    const LIBRARY: &[u8] = b"#!lua name=l\n\
        redis.register_function{function_name='reads', callback=function() return 1 end, flags={'no-writes'}} \
        redis.register_function('writes', function() return 1 end)";
    const READS: &[u8] = b"#!lua flags=no-writes\nreturn 1";
    on_both(|port| {
        let [mut control, mut one, mut other] = [(); 3].map(|()| Client::connect(port));
        control.call(&[b"FUNCTION", b"LOAD", b"REPLACE", LIBRARY]);
        let sha = control.call(&[b"SCRIPT", b"LOAD", READS]);
        let sha = format!("{sha:?}").trim_matches('"').to_owned();
        // Queue these before the pause, because a paused write blocks even when it is only queued.
        other.check(&[("MULTI", "+OK"), ("FCALL reads 0", "+QUEUED"), ("FCALL writes 0", "+QUEUED")]);
        control.check(&[("CLIENT PAUSE 100000 WRITE", "+OK"), ("MULTI", "+OK")]);
        control.call(&[b"EVAL", READS, b"0"]);
        control.check(&[("FCALL reads 0", "+QUEUED"), ("EXEC", "[:1, :1]"), ("FCALL reads 0", ":1")]);
        control.check(&[(&format!("EVALSHA {sha} 0"), ":1")]);
        assert_eq!(format!("{:?}", control.call(&[b"EVAL", READS, b"0"])), ":1");
        one.send(&[b"FCALL", b"writes", b"0"]);
        other.send(&[b"EXEC"]);
        wait_for("those to wait that may write", || waiting(&mut control) == 2);
        control.check(&[("CLIENT UNPAUSE", "+OK")]);
        assert_eq!(format!("{:?}{:?}", one.receive(), other.receive()), ":1[:1, :1]");
    });
}

#[test]
fn pause_all_delays_every_command() {
    on_both(|port| {
        let [mut control, mut one] = [(); 2].map(|()| Client::connect(port));
        let begun = Instant::now();
        control.check(&[("CLIENT PAUSE 300", "+OK")]);
        one.send(&[b"PING"]);
        one.send(&[b"CLIENT", b"UNPAUSE"]);
        assert_eq!(format!("{:?}{:?}", one.receive(), one.receive()), "+PONG+OK");
        assert!(begun.elapsed() >= Duration::from_millis(300), "{:?}", begun.elapsed());
        control.check(&[("PING", "+PONG")]);
    });
}

#[test]
fn a_pause_on_the_leader_holds_the_writes_of_followers() {
    let mut cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.leader();
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut control = cluster.client(leader);
    control.check(&[("CLIENT PAUSE 100000 WRITE", "+OK")]);
    let mut writer = cluster.client(one);
    writer.say("INCR n");
    wait_for("the write to wait", || waiting(&mut cluster.client(one)) == 1);
    cluster.client(one).check(&[("EXISTS n", ":0")]);
    control.check(&[("CLIENT UNPAUSE", "+OK")]);
    assert_eq!(format!("{:?}", writer.receive()), ":1");

    // The pause ends with its node.
    control.check(&[("CLIENT PAUSE 100000 WRITE", "+OK")]);
    cluster.kill(leader);
    cluster.client(other).check(&[("INCR n", ":2")]);
}
