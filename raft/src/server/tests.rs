#![allow(clippy::unimplemented, reason = "a test asks nothing of a node but what it is about")]

use std::net::SocketAddr;
use std::time::Instant;

use openraft::{CommittedLeaderId, Snapshot, SnapshotMeta};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::*;
use crate::membership::change::{Join, Joined, View};
use crate::network::frames::MAX_BODY_BYTES;
use crate::network::frames::caller::SILENCE;
use crate::network::handshake::{self, HELLO_BYTES};
use crate::network::message::{
    Announced, Forwarded, PreVote, PreVoteAnswer, Proposed, ReadIndexAnswer, Replicated, StatusReport,
};
use crate::network::pool::{CallError, Pool};
use crate::network::traffic::Traffic;
use crate::replica::Replica;
use crate::snapshot::store::SnapshotStore;
use crate::snapshot::transfer;
use crate::snapshot::transfer::fetch::Wanted;
use crate::snapshot::transfer::protocol::Head;
use crate::snapshot::transfer::receive::Recipient;
use crate::task::boxed::Boxed;
use crate::types::Peer;
use crate::types::{LogId, NodeId, Raft, SnapshotFile, Vote};

mod limits;

const SECRET: &str = "a secret of the tests";
const BODY_LIMIT: usize = 1 << 20;
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A stub node that implements only what these tests call.
struct StubNode {
    vote: Vote,
}

impl Recipient for StubNode {
    fn raft(&self) -> &Raft {
        unimplemented!()
    }
    fn vote(&self) -> Vote {
        self.vote
    }
    fn check_history(
        &self,
        _: Vote,
        _: &mut dyn Iterator<Item = LogId>,
    ) -> Result<(), crate::error::OtherHistory> {
        Ok(())
    }
    fn alarms(&self) -> &crate::report::alarms::Alarms {
        unimplemented!()
    }
    fn snapshots(&self) -> &SnapshotStore {
        unimplemented!()
    }
    fn incoming_files(&self) -> Option<crate::snapshot::incoming_files::IncomingFiles> {
        None
    }
}

impl Inbound for StubNode {
    fn replica(&self) -> &Replica {
        unimplemented!()
    }
    fn check_log(&self, _: Vote, _: u64) -> Result<(), crate::error::ShorterLog> {
        Ok(())
    }
    fn rejoin(&self, _: Join, _: String) -> Boxed<'_, Result<Joined, ChangeError>> {
        unimplemented!()
    }
    fn pre_vote(&self, _: NodeId, _: &PreVote) -> PreVoteAnswer {
        unimplemented!()
    }
    fn propose(&self, _: NodeId, _: Vec<Forwarded>) -> Boxed<'_, Proposed> {
        unimplemented!()
    }
    fn read_index(&self, _: NodeId, _: bool) -> Boxed<'_, ReadIndexAnswer> {
        Box::pin(std::future::pending())
    }
    fn replicated(&self, _: Replicated) -> Boxed<'_, Option<u32>> {
        unimplemented!()
    }
    fn integrity(&self, _: crate::integrity::Request) -> Boxed<'_, Result<Outgoing, String>> {
        Box::pin(async { Err("no storage".to_owned()) })
    }
    fn fetch(&self, _: Wanted, _: Option<Head>) -> Boxed<'_, Result<Outgoing, String>> {
        unimplemented!()
    }
    fn report(&self, _: NodeId) -> StatusReport {
        unimplemented!()
    }
    fn introduction(&self, _: NodeId) -> Introduction {
        unimplemented!()
    }
    fn traffic(&self, _: NodeId) -> Arc<Traffic> {
        Arc::new(Traffic::uncounted())
    }
    fn site(&self, _: crate::site::peer::Request) -> Boxed<'_, crate::site::peer::Answer> {
        unreachable!()
    }

    fn announced(&self, _: NodeId, _: Peer) -> Boxed<'_, Announced> {
        unimplemented!()
    }
    fn join(&self, _: Join) -> Boxed<'_, Result<Joined, ChangeError>> {
        Box::pin(std::future::ready(Err(ChangeError::NoLeader)))
    }
    fn change(&self, _: Change) -> Boxed<'_, Result<NodeId, ChangeError>> {
        unimplemented!()
    }
    fn transfer(&self, _: Option<NodeId>) -> Boxed<'_, Result<NodeId, ChangeError>> {
        unimplemented!()
    }
    fn view(&self) -> Option<View> {
        None
    }
    fn may_apply(&self, _: Option<LogId>) -> Option<LogId> {
        unimplemented!()
    }
    fn holds_committed(&self, _: crate::types::LogId) {
        unimplemented!()
    }
}

/// Starts a server for node 1 of cluster `c` with this vote.
async fn serve(vote: Vote) -> (SocketAddr, Arc<Elections>) {
    let elections = Elections::new((Duration::from_millis(20), Duration::from_millis(40)));
    let server = Server::new(of(1, "c"), BODY_LIMIT, Arc::clone(&elections));
    server.open(Arc::new(StubNode { vote }));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(server.run(listener.into()));
    (address, elections)
}

fn of(node: NodeId, cluster: &str) -> Credentials {
    Credentials::new(node, cluster, SECRET).unwrap()
}

fn pool(caller: Credentials, target: NodeId, address: SocketAddr) -> Pool {
    Pool::uncounted(target, &address.to_string(), caller)
}

fn soon() -> tokio::time::Instant {
    tokio::time::Instant::now() + TEST_TIMEOUT
}

#[tokio::test]
async fn a_refused_snapshot_does_not_count_as_a_heartbeat() {
    let (address, elections) = serve(Vote::new_committed(5, 3)).await;
    // Wait out the lease promise that a node assumes at startup.
    while elections.has_leader() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("snapshot");
    std::fs::write(&path, b"of a leader that was deposed").unwrap();
    let last_log_id = Some(LogId::new(CommittedLeaderId::new(4, 2), 9));
    let meta = SnapshotMeta { last_log_id, ..SnapshotMeta::default() };
    let snapshot = Snapshot { meta, snapshot: Box::new(SnapshotFile { path, temporary: false }) };
    let answer = transfer::send(&pool(of(2, "c"), 1, address), Vote::new_committed(4, 2), snapshot).await;
    assert_eq!(answer.unwrap().vote, Vote::new_committed(5, 3));
    assert!(!elections.has_leader());
}

#[tokio::test]
async fn an_append_newer_than_its_vote_is_refused_and_is_not_a_heartbeat() {
    let (address, elections) = serve(Vote::new_committed(4, 2)).await;
    while elections.has_leader() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let rpc = openraft::raft::AppendEntriesRequest::<crate::TypeConfig> {
        vote: Vote::new_committed(4, 2),
        prev_log_id: Some(LogId::new(CommittedLeaderId::new(5, 3), 9)),
        entries: Vec::new(),
        leader_commit: None,
    };
    let answer =
        pool(of(2, "c"), 1, address).call(path::APPEND, wire::append_header(&rpc, 0, 0), soon()).await;
    assert!(matches!(answer, Err(CallError::Refused { status: StatusCode::BAD_REQUEST, .. })), "{answer:?}");
    assert!(!elections.has_leader());
}

#[tokio::test]
async fn a_node_without_a_cluster_may_only_request_to_join() {
    let (address, _) = serve(Vote::default()).await;
    let (stranger, member) = (pool(of(0, ""), 0, address), pool(of(2, "c"), 1, address));
    let join = wire::encode(&Join { id: 0, raft: "127.0.0.1:1".to_owned(), newest_version: 1 });
    let answer = stranger.call(path::JOIN, join.clone(), soon()).await.unwrap();
    let answer: Result<Joined, ChangeError> = wire::decode(&answer).unwrap();
    assert_eq!(answer.unwrap_err(), ChangeError::NoLeader);
    let is_forbidden = |answer: Result<Bytes, CallError>| {
        matches!(answer, Err(CallError::Refused { status: StatusCode::FORBIDDEN, .. }))
    };
    for path in [path::MEMBERSHIP, path::STATUS, path::APPEND, path::VOTE, "/nowhere"] {
        assert!(is_forbidden(stranger.call(path, Vec::new(), soon()).await), "{path}");
    }
    assert!(is_forbidden(member.call(path::JOIN, join, soon()).await));
    assert!(member.call(path::MEMBERSHIP, Vec::new(), soon()).await.is_ok());
}

#[tokio::test]
async fn each_handshake_rejection_has_its_own_status() {
    let (address, _) = serve(Vote::default()).await;
    let ask = async |caller, target| {
        let pool = pool(caller, target, address);
        let answer = pool.call(path::MEMBERSHIP, Vec::new(), soon()).await.unwrap_err();
        let status = match &answer {
            CallError::Refused { status, .. } => status.as_u16(),
            CallError::NotSent { .. } | CallError::Lost { .. } => 0,
        };
        (status, answer.to_string())
    };
    let other_secret = Credentials::new(2, "c", "another secret of the tests").unwrap();
    let (status, said) = ask(other_secret, 1).await;
    assert_eq!((status, said.contains("its cluster.secret differs")), (401, true), "{said}");
    let (status, said) = ask(of(2, "d"), 1).await;
    assert_eq!((status, said.contains("belongs to the cluster c")), (409, true), "{said}");
    let (status, said) = ask(of(2, "c"), 3).await;
    assert_eq!((status, said.contains("this is node 1")), (421, true), "{said}");
    let newer =
        Credentials { versions: crate::network::version::Versions { oldest: 7, newest: 9 }, ..of(2, "c") };
    let (status, said) = ask(newer, 1).await;
    assert_eq!((status, said.contains("this node supports versions 7 to 9")), (426, true), "{said}");
}

#[tokio::test]
async fn five_hundred_silent_connections_do_not_lock_out_a_member() {
    let (address, _) = serve(Vote::default()).await;
    let mut silent = Vec::new();
    for _ in 0..512 {
        silent.push(tokio::net::TcpStream::connect(address).await.unwrap());
    }
    let began = Instant::now();
    pool(of(2, "c"), 1, address).call(path::MEMBERSHIP, Vec::new(), soon()).await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
    // The server closes them all after the handshake timeout, without sending anything.
    for mut stream in silent {
        let mut said = Vec::new();
        let _ = timeout(TEST_TIMEOUT, stream.read_to_end(&mut said)).await.unwrap();
        assert_eq!(said, b"");
    }
}

#[tokio::test]
async fn an_unauthenticated_listener_receives_only_the_hello() {
    // A listener that follows the protocol but sends an invalid proof.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let recorded = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut hello = vec![0; HELLO_BYTES];
        stream.read_exact(&mut hello).await.unwrap();
        let mut answer = hello.clone();
        answer.splice(20..20, 3u16.to_le_bytes());
        answer.extend_from_slice(&[7; 32]);
        stream.write_all(&answer).await.unwrap();
        stream.read_to_end(&mut hello).await.unwrap();
        hello
    });
    let answer = pool(of(2, "c"), 4, address).call(path::PROPOSE, b"a value".to_vec(), soon()).await;
    assert!(matches!(answer, Err(CallError::Refused { status: StatusCode::UNAUTHORIZED, .. })), "{answer:?}");
    assert_eq!(timeout(TEST_TIMEOUT, recorded).await.unwrap().unwrap().len(), HELLO_BYTES);
    // A silent listener: a timeout during the handshake means that the request was not sent.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let deadline = tokio::time::Instant::now() + Duration::from_millis(100);
    let answer =
        pool(of(2, "c"), 4, silent.local_addr().unwrap()).call(path::PROPOSE, b"x".to_vec(), deadline).await;
    assert!(matches!(answer, Err(CallError::NotSent { kind: None, .. })), "{answer:?}");
}

async fn confirm(pool: &Pool, vote: Vote) -> Result<Bytes, CallError> {
    pool.call(path::CONFIRM, wire::encode_vote(&vote), soon()).await
}

/// Sends requests until the connection has been upgraded to frames.
async fn until_framed(pool: &Pool) {
    while !pool.has_frames() {
        confirm(pool, Vote::default()).await.unwrap();
    }
}

#[tokio::test]
async fn small_requests_share_a_connection_without_blocking_each_other() {
    let vote = Vote::new_committed(5, 3);
    let (address, _) = serve(vote).await;
    let pool = Arc::new(pool(of(2, "c"), 1, address));
    until_framed(&pool).await;
    let opened = pool.opened_ms();
    // The stub never responds to this request.
    let waiting = tokio::spawn({
        let pool = Arc::clone(&pool);
        async move { pool.call(path::READ_INDEX, Vec::new(), soon()).await }
    });
    let asking = (0..40).map(|number| {
        let pool = Arc::clone(&pool);
        tokio::spawn(
            async move { (number % 2, confirm(&pool, Vote::new_committed(5, 3 + number % 2)).await) },
        )
    });
    for asked in asking.collect::<Vec<_>>() {
        let (other, answer) = asked.await.unwrap();
        assert_eq!(answer.unwrap()[..], [u8::from(other == 0)]);
    }
    assert!(pool.has_frames() && !waiting.is_finished());
    assert_eq!(pool.opened_ms(), opened, "another connection was opened");
    let refused = pool.call(path::CONFIRM, b"no vote".to_vec(), soon()).await;
    assert!(
        matches!(refused, Err(CallError::Refused { status: StatusCode::BAD_REQUEST, .. })),
        "{refused:?}"
    );
    // A body that is too long for a frame is sent over HTTP.
    let long = pool.call(path::CONFIRM, vec![0; MAX_BODY_BYTES + 1], soon()).await;
    assert!(
        matches!(long, Err(CallError::Refused { status: StatusCode::PAYLOAD_TOO_LARGE, .. })),
        "{long:?}"
    );
}

#[tokio::test]
async fn a_silent_framed_connection_is_replaced_after_a_timeout() {
    let (address, _) = serve(Vote::default()).await;
    let pool = pool(of(2, "c"), 1, address);
    until_framed(&pool).await;
    let deadline = tokio::time::Instant::now() + SILENCE + Duration::from_millis(50);
    let late = pool.call(path::READ_INDEX, Vec::new(), deadline).await;
    assert!(matches!(late, Err(CallError::Lost { .. })), "{late:?}");
    assert!(!pool.has_frames());
    confirm(&pool, Vote::default()).await.unwrap();
    until_framed(&pool).await;
}

#[tokio::test]
async fn a_malformed_frame_gets_an_error_and_closes_the_connection() {
    let (address, _) = serve(Vote::default()).await;
    let stream = tls::Port::plain().accept(tokio::net::TcpStream::connect(address).await.unwrap());
    let (mut stream, _) = handshake::connect(stream, &of(2, "c"), 1).await.unwrap();
    let head = "POST /frames HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: raft-frames\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut said = Vec::new();
    while !said.ends_with(b"\r\n\r\n") {
        said.push(stream.read_u8().await.unwrap());
    }
    assert!(said.starts_with(b"HTTP/1.1 101 "), "{}", String::from_utf8_lossy(&said));
    // An unknown request kind is refused, and the next frame is still read.
    stream.write_all(&[0, 0, 0, 0, 7, 0, 0, 0, 99, 0]).await.unwrap();
    stream.write_all(&[0xff; 10]).await.unwrap();
    said.clear();
    // The server closes without TLS's close_notify.
    timeout(TEST_TIMEOUT, stream.read_to_end(&mut said)).await.unwrap().unwrap_err();
    let status = |status: StatusCode| status.as_u16().to_le_bytes();
    assert_eq!((&said[4..8], &said[8..10]), (&[7, 0, 0, 0][..], &status(StatusCode::NOT_FOUND)[..]));
    let last = &said[10 + usize::from(said[0])..];
    assert_eq!(last[8..10], status(StatusCode::BAD_REQUEST));
    assert!(String::from_utf8_lossy(last).ends_with("a frame of 4294967295 bytes"));
}
