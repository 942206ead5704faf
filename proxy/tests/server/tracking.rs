//! The order of tracking invalidations: each follows the reply with the old value, and matches the log order.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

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

/// Applies a write as if it came through another node, bypassing this node's pending proposals.
async fn written_elsewhere(server: &TestServer, value: &str) {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(0), &[b"SET", b"k", value.as_bytes()]);
    let position = Position { index: 1000, ..Position::default() };
    let run = Run { batches: vec![Batch::new(unix_ms(), 1, [&commands])], position };
    server.service.adapter.apply(run).await.unwrap();
}

/// Sends `request`, and applies another client's write while the request's proposal is held back.
async fn overtaken(server: &TestServer, client: &mut Client, request: &str) {
    server.hold_proposal(client, request).await;
    written_elsewhere(server, "new").await;
    server.service.gate.add_permits(1000);
}

#[tokio::test]
async fn an_invalidation_follows_the_reply_with_the_old_value() {
    let server = TestServer::start().await;
    let mut client = tracking(&server).await;
    written_elsewhere(&server, "old").await;
    overtaken(&server, &mut client, "GET k\r\nCONFIG RESETSTAT\r\nSET x 1\r\nCONFIG RESETSTAT\r\n").await;
    client.expect(format!("$3\r\nold\r\n+OK\r\n+OK\r\n{TOLD}+OK\r\n")).await;
    // A command between the logged replies delivers no invalidation.
    let replies = format!("+OK\r\n+PONG\r\n$3\r\nnew\r\n+OK\r\n{TOLD}");
    client.ask("SET x 1\r\nPING\r\nGET k\r\nSET k own\r\n", replies).await;
    // The client has not read the key again, so it gets no second invalidation.
    written_elsewhere(&server, "newer").await;
    client.ask("PING\r\n", "+PONG\r\n").await;
}

#[tokio::test]
async fn only_a_change_after_a_logged_read_invalidates_it() {
    for (request, reply) in [
        ("SET x 1\r\nGET k\r\nSET y 1\r\n", "+OK\r\n$3\r\nnew\r\n+OK\r\n"),
        ("GET k\r\nSET y 1\r\n", "$3\r\nnew\r\n+OK\r\n"),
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
async fn a_full_tracking_table_evicts_and_invalidates_a_key() {
    let server = TestServer::with(|config| config.limits.tracking_table_max_keys = 1).await;
    let mut client = tracking(&server).await;
    client.ask("GET k\r\n", "_\r\n").await;
    client.ask("GET l\r\n", format!("_\r\n{TOLD}")).await;
}

#[tokio::test]
async fn a_client_that_returns_to_resp2_gets_no_invalidations() {
    let server = TestServer::start().await;
    let mut client = tracking(&server).await;
    client.ask("GET k\r\n", "_\r\n").await;
    assert!(client.say("HELLO 2\r\n").await.starts_with('*'));
    written_elsewhere(&server, "new").await;
    client.ask("GET k\r\n", "$3\r\nnew\r\n").await;
}
