use openraft::{CommittedLeaderId, EntryPayload};
use tokio::net::TcpListener;

use super::*;
use crate::codec::OVERHEAD;
use crate::network::credentials::Credentials;
use crate::network::mock;
use crate::replication::follower::{APPEND_TIMEOUT, LARGE_PAYLOAD_BYTES, PROBED_PAYLOAD_BYTES};
use crate::types::Entry;

#[tokio::test]
async fn a_deposed_leader_does_not_send_its_successors_entries_under_its_own_vote() {
    let peers = Peers::new(Credentials::new(2, "c", "a secret of the tests").unwrap(), Default::default());
    let elections = Elections::new((Duration::from_millis(500), Duration::from_secs(1)));
    let lease = Arc::new(Lease::new(2, &conf::ClusterConfig::default().raft));
    let mut clients =
        RaftNetworkClients::new(peers, Duration::from_millis(100), elections, lease, Default::default());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = Peer { raft: listener.local_addr().unwrap().to_string(), ..Peer::default() };
    let mut client = clients.new_client(1, &peer).await;
    let id = |term, node, index| LogId::new(CommittedLeaderId::new(term, node), index);
    let entry = |log_id| Entry { log_id, payload: EntryPayload::Blank };
    let rpc = |entries| AppendEntriesRequest {
        vote: Vote::new_committed(4, 2),
        prev_log_id: Some(id(4, 2, 6)),
        entries,
        leader_commit: None,
    };
    let option = || RPCOption::new(Duration::from_millis(200));
    let answer = client.append_entries(rpc(vec![entry(id(4, 2, 7)), entry(id(5, 3, 8))]), option()).await;
    let said = answer.unwrap_err().to_string();
    assert!(said.contains("newer than the vote"), "{said}");
    let nobody = tokio::time::timeout(Duration::from_millis(50), listener.accept()).await;
    assert!(nobody.is_err(), "it was sent");
    // Entries of its own term are sent.
    let sending = client.append_entries(rpc(vec![entry(id(4, 2, 7))]), option());
    tokio::select! {
        accepted = listener.accept() => drop(accepted.unwrap()),
        _ = sending => panic!("it was not sent"),
    }
}

/// An entry from node 2 in term 1 whose batch has exactly `bytes` bytes.
fn sized(index: u64, bytes: usize) -> Entry {
    let with = |bytes| adapter::Batch::piece(1, 1 << 30, 0, &vec![7; bytes]);
    let payload = EntryPayload::Normal(with(bytes - with(0).raw().len()));
    Entry { log_id: LogId::new(CommittedLeaderId::new(1, 2), index), payload }
}

/// Starts sending one entry to a mock follower.
async fn replicate(term: u64, entry: Entry) -> (tokio::task::JoinHandle<AppendResult>, mock::Requests) {
    let (peers, raft, requests) = mock::start().await;
    let heartbeat = Duration::from_millis(50);
    let elections = Elections::new((10 * heartbeat, 20 * heartbeat));
    let lease = Arc::new(Lease::new(2, &conf::Raft::default()));
    let mut clients = RaftNetworkClients::new(peers, heartbeat, elections, lease, Default::default());
    let client = clients.new_client(1, &Peer { raft, ..Peer::default() }).await;
    let vote = Vote::new_committed(term, 2);
    let rpc = AppendEntriesRequest { vote, prev_log_id: None, entries: vec![entry], leader_commit: None };
    (tokio::spawn(send_entries(client.follower, heartbeat, rpc)), requests)
}

#[tokio::test]
async fn inherited_entries_are_probed_from_the_limit_on() {
    for size in PROBED_PAYLOAD_BYTES - 1..=PROBED_PAYLOAD_BYTES + 1 {
        let (sent, mut requests) = replicate(2, sized(0, size)).await;
        let exchanges = [(false, AppendEntriesResponse::Conflict), (true, AppendEntriesResponse::Success)];
        for (has_entry, response) in &exchanges[usize::from(size < PROBED_PAYLOAD_BYTES)..] {
            let (body, respond) = requests.recv().await.unwrap();
            assert_eq!(body.len() > size, *has_entry, "{size} bytes");
            respond.send(wire::encode_appended(response, Duration::ZERO)).unwrap();
        }
        assert!(sent.await.unwrap().unwrap().is_success());
    }
}

#[tokio::test]
async fn heartbeats_accompany_only_a_payload_above_the_limit() {
    for size in LARGE_PAYLOAD_BYTES - 1..=LARGE_PAYLOAD_BYTES + 1 {
        let (sent, mut requests) = replicate(1, sized(0, size - OVERHEAD)).await;
        let respond = loop {
            let (body, respond) = requests.recv().await.unwrap();
            if body.len() > size {
                break respond;
            }
        };
        let is_large = size > LARGE_PAYLOAD_BYTES;
        let wait = if is_large { APPEND_TIMEOUT } else { Duration::from_millis(150) };
        assert_eq!(tokio::time::timeout(wait, requests.recv()).await.is_ok(), is_large, "{size} bytes");
        respond.send(wire::encode_appended(&AppendEntriesResponse::Success, Duration::ZERO)).unwrap();
        assert!(sent.await.unwrap().unwrap().is_success());
    }
}
