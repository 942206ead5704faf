//! Pipelines that mix reads and writes: their proposals, read barriers and exact replies.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::atomic::Ordering;

use raft::{Consistency, ProposeError};

use crate::support::TestServer;

use Consistency::{Eventual, Linearizable, Session};

/// Proposals, and the level and position of each barrier, since the last call.
fn costs(server: &TestServer) -> (usize, Vec<(Consistency, u64)>) {
    let proposals = server.service.proposals.swap(0, Ordering::Relaxed);
    (proposals, server.service.barriers.lock().unwrap().drain(..).collect())
}

/// Encodes a bulk string.
fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

#[tokio::test]
async fn alternating_set_and_get_are_one_proposal_and_the_last_read_waits_for_it() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    let pairs: String = (0..16).map(|n| format!("SET k {n}\r\nGET k\r\n")).collect();
    let replies: String = (0..16).map(|n| format!("+OK\r\n{}", bulk(&n.to_string()))).collect();
    client.ask(pairs.clone(), &replies).await;
    assert_eq!(costs(&server), (1, vec![(Session, 1)]));
    client.ask(format!("RAFT.CONSISTENCY lease\r\n{pairs}"), format!("+OK\r\n{replies}")).await;
    assert_eq!(costs(&server), (1, vec![(Session, 2)]));
    let named = pairs.replace("GET", "RAFT.READ linearizable GET");
    client.ask(named, &replies).await;
    assert_eq!(costs(&server), (1, vec![(Session, 3)]));
}

#[tokio::test]
async fn only_reads_that_no_write_follows_need_a_barrier() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    let asked = "GET a\r\nGET b\r\nSET a 1\r\nKEYS *\r\nPING\r\nGET a\r\nRAFT.READ lease GET a\r\nSET a 2\r\nGET a\r\n";
    let replies = "$-1\r\n$-1\r\n+OK\r\n*1\r\n$1\r\na\r\n+PONG\r\n$1\r\n1\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n";
    client.ask(asked, replies).await;
    assert_eq!(costs(&server), (1, vec![(Session, 1)]));
    // A commit from an earlier pipeline cannot replace the read barrier.
    client.ask("GET a\r\n", bulk("2")).await;
    assert_eq!(costs(&server), (0, vec![(Linearizable, 1)]));
    client
        .ask(
            "MULTI\r\nSET a 3\r\nEXEC\r\nGET a\r\nMULTI\r\nGET a\r\nEXEC\r\n",
            "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n$1\r\n3\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n3\r\n",
        )
        .await;
    assert_eq!(costs(&server), (1, vec![(Session, 2), (Session, 2)]));
}

#[tokio::test]
async fn reads_of_other_levels_stay_out_of_the_log_before_the_first_write() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    for (level, barrier) in [("session", Session), ("eventual", Eventual)] {
        client.ask(format!("RAFT.CONSISTENCY {level}\r\n"), "+OK\r\n").await;
        let pairs = "SET k 1\r\nGET k\r\nSET k 2\r\nGET k\r\n".repeat(2);
        let replies = "+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n".repeat(2);
        client.ask(format!("GET none\r\n{pairs}"), format!("$-1\r\n{replies}")).await;
        let (proposals, barriers) = costs(&server);
        assert_eq!((proposals, Vec::from_iter(barriers.iter().map(|it| it.0))), (1, vec![barrier; 2]));
    }
}

#[tokio::test]
async fn only_a_command_that_needs_earlier_answers_ends_a_proposal() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    let large = "x".repeat(100_000);
    client.ask(format!("*3\r\n{}{}{}", bulk("SET"), bulk("large"), bulk(&large)), "+OK\r\n").await;
    costs(&server);
    for (middle, replies, proposals) in [
        ("GET large", &*bulk(&large), 1),
        ("KEYS l*", "*1\r\n$5\r\nlarge\r\n", 1),
        ("CLIENT SETNAME n\r\nCLIENT GETNAME", "+OK\r\n$1\r\nn\r\n", 1),
        ("RPUSH q e\r\nBLMOVE q r LEFT LEFT 0", ":1\r\n$1\r\ne\r\n", 1),
        ("BLPOP q 0.001\r\nSELECT 1\r\nINCR n\r\nSELECT 0", "*-1\r\n+OK\r\n:1\r\n+OK\r\n", 2),
        ("WATCH a\r\nMULTI\r\nDEL b\r\nEXEC", "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:0\r\n", 2),
        ("MULTI\r\nSELECT 0\r\nDEL b\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n", 1),
        ("MULTI\r\nSELECT 1\r\nEXEC\r\nDEL a\r\nSELECT 0", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n:0\r\n+OK\r\n", 2),
        ("RAFT.REVISION none", "*1\r\n:0\r\n", 2),
    ] {
        let asked = format!("SET a 1\r\n{middle}\r\nGET a\r\nSET a 2\r\n");
        client.ask(asked, format!("+OK\r\n{replies}$1\r\n1\r\n+OK\r\n")).await;
        assert_eq!(costs(&server).0, proposals, "{middle}");
    }
}

#[tokio::test]
async fn a_failed_proposal_answers_each_of_its_commands_once() {
    let server = TestServer::start().await;
    *server.service.fails.lock().unwrap() = Some(ProposeError::Unknown);
    let unknown = "-TIMEOUT not committed yet\r\n";
    let asked = "SET a 1\r\nMULTI\r\nDEL a\r\nDEL b\r\nEXEC\r\nPING\r\nBLPOP q 0\r\nECHO e\r\n";
    let replies = format!("{unknown}+OK\r\n+QUEUED\r\n+QUEUED\r\n{unknown}+PONG\r\n{unknown}{}", bulk("e"));
    server.client().await.ask(asked, replies).await;
    assert_eq!(costs(&server).0, 1);
}

#[tokio::test]
async fn errors_of_logged_reads_keep_their_position() {
    let server = TestServer::start().await;
    let wrong_type = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
    let asked = "RPUSH l 1\r\nGET l\r\nHGET l f\r\nMGET l\r\nSET a 1\r\nGET l\r\nINCR l\r\nGET a\r\nSET a 2\r\nGET\r\nGET a\r\nSET b 1\r\n";
    let replies = format!(
        ":1\r\n{wrong_type}{wrong_type}*1\r\n$-1\r\n+OK\r\n{wrong_type}{wrong_type}$1\r\n1\r\n+OK\r\n\
         -ERR wrong number of arguments for 'get' command\r\n$1\r\n2\r\n+OK\r\n"
    );
    server.client().await.ask(asked, replies).await;
    assert_eq!(costs(&server).0, 1);
}

#[tokio::test]
async fn a_logged_read_fails_with_the_writes_around_it() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    *server.service.fails.lock().unwrap() = Some(ProposeError::Unknown);
    let unknown = "-TIMEOUT not committed yet\r\n".repeat(3);
    client.ask("SET a 1\r\nGET a\r\nSET a 2\r\nGET a\r\n", unknown + "$-1\r\n").await;
    // Nothing was committed, so the last read needs its own linearizable barrier.
    assert_eq!(costs(&server), (1, vec![(Linearizable, 0)]));
}

#[tokio::test]
async fn client_reply_skip_drops_exactly_one_reply() {
    let server = TestServer::start().await;
    let asked = "SET a 1\r\nGET a\r\nSET a 2\r\nCLIENT REPLY SKIP\r\nGET a\r\nSET a 3\r\nGET a\r\n\
                 CLIENT REPLY SKIP\r\nSET a 4\r\nGET a\r\nSET a 5\r\nGET a\r\n";
    let replies = "+OK\r\n$1\r\n1\r\n+OK\r\n+OK\r\n$1\r\n3\r\n$1\r\n4\r\n+OK\r\n$1\r\n5\r\n";
    server.client().await.ask(asked, replies).await;
}

#[tokio::test]
async fn an_expired_key_is_missing_for_reads_in_and_after_the_entry() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    client.ask("SET k v PX 10\r\nSET l v PX 10\r\n", "+OK\r\n".repeat(2)).await;
    tokio::time::sleep(std::time::Duration::from_millis(30)).await;
    costs(&server);
    client.ask("SET a 1\r\nGET k\r\nSET a 2\r\n", "+OK\r\n$-1\r\n+OK\r\n").await;
    assert_eq!(costs(&server).0, 1);
    // This read proposes the key's removal, as any linearizable read does.
    client.ask("SET a 1\r\nGET l\r\n", "+OK\r\n$-1\r\n").await;
    assert_eq!(costs(&server).0, 2);
}

#[tokio::test]
async fn every_command_is_answered_when_a_round_ends_at_its_argument_limit() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    let exists = |args: usize| format!("*{args}\r\n{}{}", bulk("EXISTS"), bulk("k").repeat(args - 1));
    for args in [65_535, 65_536, 65_537] {
        client.ask(exists(args) + "PING\r\n", ":0\r\n+PONG\r\n").await;
        client.ask(exists(args).repeat(2) + "PING\r\nPI", ":0\r\n:0\r\n+PONG\r\n").await;
        client.ask("NG\r\n", "+PONG\r\n").await;
    }
}
