//! Idle timeouts, authentication deadlines and connection eviction, on real sockets.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::{Duration, Instant};

use crate::support::{Client, TestServer};
use tokio::io::AsyncReadExt;
use tokio::time::sleep;

const IDLE: Duration = Duration::from_millis(300);
const VALUE: usize = 32 << 20;

/// A server with a value that is larger than the kernel's socket buffers.
async fn with_long_value(idle: Duration) -> TestServer {
    let server = TestServer::with(|config| config.limits.reply_buffer_bytes = 2 * VALUE).await;
    let mut client = server.client().await;
    client.send(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${VALUE}\r\n")).await;
    client.send(vec![b'v'; VALUE]).await;
    client.ask("\r\n", "+OK\r\n").await;
    let idle = format!("CONFIG SET limits.idle_timeout {}ms\r\n", idle.as_millis());
    client.ask(idle, "+OK\r\n").await;
    server
}

/// Reads the first half slowly. The server cannot see how fast a client empties the kernel's buffers at the end.
async fn read_value(client: &mut Client, pause: Duration) {
    client.expect(format!("${VALUE}\r\n")).await;
    let mut piece = vec![0; VALUE / 64];
    for number in 0..64 {
        if number < 32 {
            sleep(pause).await;
        }
        client.0.read_exact(&mut piece).await.unwrap();
        assert!(piece.iter().all(|byte| *byte == b'v'));
    }
    client.expect("\r\n").await;
}

#[tokio::test]
async fn a_client_that_reads_a_long_reply_steadily_is_not_idle() {
    let idle = Duration::from_secs(2);
    let server = with_long_value(idle).await;
    let mut client = server.client().await;
    client.send("GET k\r\n").await;
    read_value(&mut client, idle / 12).await;
    let asked = Instant::now();
    client.ask("PING\r\n", "+PONG\r\n").await;
    client.expect_closed().await;
    assert!(asked.elapsed() >= idle * 9 / 10, "{:?}", asked.elapsed());
}

#[tokio::test]
async fn a_client_that_does_not_read_times_out_in_mid_pipeline() {
    let server = with_long_value(IDLE).await;
    let mut client = server.client().await;
    // The replies exceed the reply buffer, so the third GET waits for space.
    client.send("GET k\r\n".repeat(4)).await;
    let deadline = Instant::now() + Duration::from_secs(5);
    while server.client().await.say("CLIENT LIST\r\n").await.contains(" cmd=get ") {
        assert!(Instant::now() < deadline, "it is not closed");
    }
}

#[tokio::test]
async fn a_silent_connection_is_evicted_for_a_new_client() {
    let server = TestServer::with(|config| {
        config.limits.max_clients = 2;
        config.limits.handshake_timeout = Duration::from_millis(100);
    })
    .await;
    let mut silent = server.client().await;
    let mut first = server.client().await;
    first.ask("GET a\r\n", "$-1\r\n").await;
    let deadline = Instant::now() + Duration::from_secs(5);
    let mut second = loop {
        let mut client = server.client().await;
        // Until the silent connection is old enough to evict, this client gets a slot reserved for administration.
        if client.say("GET a\r\n").await == "$-1\r\n" {
            break client;
        }
        assert!(Instant::now() < deadline, "nobody makes room");
    };
    silent.expect_closed().await;
    for client in [&mut first, &mut second] {
        client.ask("GET a\r\n", "$-1\r\n").await;
    }
    // Clients that have sent a command are not evicted, however long they are idle.
    sleep(Duration::from_millis(150)).await;
    server.client().await.ask("GET a\r\n", "-ERR max number of clients reached\r\n").await;
    first.ask("GET a\r\n", "$-1\r\n").await;
}

#[tokio::test]
async fn a_client_that_does_not_authenticate_in_time_is_closed() {
    let server = TestServer::with(|config| {
        config.listen.password = "secret".to_owned();
        config.limits.handshake_timeout = Duration::from_millis(200);
    })
    .await;
    let (mut silent, mut stranger, mut known) =
        (server.client().await, server.client().await, server.client().await);
    known.ask("AUTH secret\r\n", "+OK\r\n").await;
    let began = Instant::now();
    let mut got = [0; 64];
    loop {
        // An unauthenticated client is closed even if it keeps sending commands.
        if tokio::io::AsyncWriteExt::write_all(&mut stranger.0, b"PING\r\n").await.is_err() {
            break;
        }
        match stranger.0.read(&mut got).await {
            Ok(1..) => assert!(got.starts_with(b"-NOAUTH")),
            Ok(0) | Err(_) => break,
        }
        assert!(began.elapsed() < Duration::from_secs(5), "a stranger talks on");
    }
    silent.expect_closed().await;
    known.ask("PING\r\n", "+PONG\r\n").await;
}

#[tokio::test]
async fn client_list_shows_the_command_that_runs_and_not_the_one_before() {
    let server = TestServer::start().await;
    let mut busy = server.client().await;
    busy.ask("CLIENT ID\r\n", ":1\r\n").await;
    let value = "v".repeat(5000);
    server.hold_proposal(&mut busy, format!("SET a {value}\r\n")).await;
    let list = server.client().await.say("CLIENT LIST ID 1\r\n").await;
    assert!(list.contains(" cmd=set "), "{list}");
    let argv_mem = format!(" argv-mem={} ", "SETa".len() + value.len());
    assert!(list.contains(&argv_mem), "{list}");
    server.service.gate.add_permits(1);
    busy.expect("+OK\r\n").await;
}

#[tokio::test]
async fn local_clients_are_exempt_from_the_per_address_limit() {
    let server = TestServer::with(|config| config.limits.max_clients_per_address = 1).await;
    let mut clients = [server.client().await, server.client().await];
    for client in &mut clients {
        client.ask("PING\r\n", "+PONG\r\n").await;
    }
}
