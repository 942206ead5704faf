//! When a client hears that a key has changed: behind the older value, and exactly where the log has the change.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::atomic::Ordering;
use std::time::Duration;

use adapter::clock::unix_ms;
use adapter::{Batch, CommandBuffer, Position, Run};

use crate::support::{Client, TestServer};

const TOLD: &str = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";

async fn tracking(server: &TestServer) -> Client {
    let mut client = server.client().await;
    assert!(client.say("HELLO 3\r\n").await.starts_with('%'));
    client.ask("CLIENT TRACKING ON\r\n", "+OK\r\n").await;
    client
}

/// Another node's client has written: this node applies it, whatever its own clients wait for.
async fn written_elsewhere(server: &TestServer, value: &str) {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(0), &[b"SET", b"k", value.as_bytes()]);
    let position = Position { index: 1000, ..Position::default() };
    let run = Run { batches: vec![Batch::new(unix_ms(), 1, [&commands])], position };
    server.service.adapter.apply(run).await.unwrap();
}

/// Sends commands of which one is proposed, has somebody else write before it is in the log, and lets it go on.
async fn overtaken(server: &TestServer, client: &mut Client, request: &str) {
    let proposals = server.service.proposals.load(Ordering::Relaxed);
    server.service.gate.forget_permits(usize::MAX >> 3);
    client.send(request).await;
    while server.service.proposals.load(Ordering::Relaxed) == proposals {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    written_elsewhere(server, "new").await;
    server.service.gate.add_permits(1000);
}

#[tokio::test]
async fn a_change_is_told_behind_the_older_value() {
    let server = TestServer::start().await;
    let mut client = tracking(&server).await;
    written_elsewhere(&server, "old").await;
    overtaken(&server, &mut client, "GET k\r\nSET x 1\r\nPING\r\n").await;
    client.expect(format!("$3\r\nold\r\n+OK\r\n{TOLD}+PONG\r\n")).await;
    // It has not read it since.
    written_elsewhere(&server, "newer").await;
    client.ask("PING\r\n", "+PONG\r\n").await;
}

#[tokio::test]
async fn a_change_before_a_read_in_the_log_is_not_told_and_one_behind_it_is() {
    for (request, reply) in [
        ("SET x 1\r\nGET k\r\nSET y 1\r\n", "+OK\r\n$3\r\nnew\r\n+OK\r\n"),
        ("MULTI\r\nGET k\r\nSET y 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$3\r\nnew\r\n+OK\r\n"),
        ("EVAL \"return redis.call('GET', KEYS[1])\" 1 k\r\n", "$3\r\nnew\r\n"),
    ] {
        let server = TestServer::start().await;
        let mut client = tracking(&server).await;
        written_elsewhere(&server, "old").await;
        overtaken(&server, &mut client, request).await;
        client.expect(reply).await;
        client.ask("PING\r\n", "+PONG\r\n").await;
        written_elsewhere(&server, "newer").await;
        client.expect(TOLD).await;
    }
}

#[tokio::test]
async fn at_the_bound_of_the_table_a_key_makes_room_and_is_told() {
    let server = TestServer::with(|config| config.limits.tracking_table_max_keys = 1).await;
    let mut client = tracking(&server).await;
    client.ask("GET k\r\n", "_\r\n").await;
    client.ask("GET l\r\n", format!("_\r\n{TOLD}")).await;
}

#[tokio::test]
async fn who_goes_back_to_the_older_protocol_is_sent_replies_only() {
    let server = TestServer::start().await;
    let mut client = tracking(&server).await;
    client.ask("GET k\r\n", "_\r\n").await;
    assert!(client.say("HELLO 2\r\n").await.starts_with('*'));
    written_elsewhere(&server, "new").await;
    client.ask("GET k\r\n", "$3\r\nnew\r\n").await;
}
