#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::pin::pin;

use adapter::memory::MemoryAdapter;
use conf::ClusterConfig;
use openraft::raft::AppendEntriesRequest;

use super::super::*;
use crate::election::state::Elections;
use crate::log_store::Options;
use crate::network::credentials::Credentials;
use crate::network::peers::Peers;
use crate::replication::client::RaftNetworkClients;
use crate::state_machine::KiwiStateMachine;
use crate::types::Peer;
use crate::version;

/// Starts node 1 of `voters` voters. The others do not run, so it never becomes leader.
async fn one_of(voters: u64, directory: &Path) -> RaftConsensus {
    let config = ClusterConfig::default();
    let elections = Elections::new((config.raft.election_timeout_min, config.raft.election_timeout_max));
    let lease = Arc::new(Lease::new(1, &config.raft));
    let peers = Peers::new(Credentials::new(1, "cluster", "secret").unwrap(), HashMap::new());
    let log = LogStore::open(directory, Options::new(1, &config.raft)).unwrap();
    let adapter: Arc<dyn Adapter> = Arc::new(MemoryAdapter::new());
    let machine =
        KiwiStateMachine::open(Arc::clone(&adapter), directory, "cluster", log.reader()).await.unwrap();
    let awaited = machine.awaited();
    let interval = config.raft.heartbeat_interval;
    let network = RaftNetworkClients::new(
        peers.clone(),
        interval,
        Arc::clone(&elections),
        Arc::clone(&lease),
        Default::default(),
    );
    let settings = openraft::Config { enable_elect: false, ..openraft::Config::default() };
    let raft =
        Raft::new(1, Arc::new(settings.validate().unwrap()), network, log.clone(), machine).await.unwrap();
    let nobody = Peer { raft: "127.0.0.1:1".to_owned(), ..Peer::default() };
    let members: BTreeMap<NodeId, Peer> = (1..=voters).map(|id| (id, nobody.clone())).collect();
    raft.initialize(members).await.unwrap();
    let leadership = Leadership::new(1, &raft, peers, &elections);
    let (busy, snapshots, clock) = (Arc::default(), Arc::default(), LogClock::new(0));
    let config = Live::new(config);
    let means = ConsensusDeps {
        raft,
        adapter,
        busy,
        awaited,
        progress: watch::channel(Progress { version: version::CURRENT, ..Progress::default() }).1,
        log,
        lease,
        clock,
        snapshots,
        quarantine: Arc::default(),
        config,
    };
    RaftConsensus::new(leadership, means)
}

#[tokio::test]
async fn a_batch_that_was_never_appended_is_rejected_for_any_cluster_size() {
    for voters in [3, 5] {
        let directory = tempfile::tempdir().unwrap();
        let consensus = one_of(voters, directory.path()).await;
        let mut group = CommandBuffer::default();
        group.push(&[b"SET", b"k", b"v"]);
        assert_eq!(consensus.submit(&[group], &[None]).await, Outcome::NotDone, "{voters} voters");
        // An unreachable voter may still hold an entry that was truncated here.
        let before = consensus.means.log.truncations() + 1;
        assert_eq!(consensus.refused(before), Outcome::Unknown, "{voters} voters");
        consensus.means.raft.shutdown().await.unwrap();
    }
}

/// Makes this node follow `leader` by delivering a heartbeat from it.
async fn follow(consensus: &RaftConsensus, leader: NodeId) {
    let vote = Vote::new_committed(leader + 1, leader);
    let heartbeat =
        AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    consensus.means.raft.append_entries(heartbeat).await.unwrap();
    let mut leadership = consensus.leadership.clone();
    while leadership.route() != Route::To(leader) {
        assert!(leadership.changed().await);
    }
}

#[tokio::test]
async fn the_wait_for_a_leader_ends_when_another_is_elected() {
    let directory = tempfile::tempdir().unwrap();
    let consensus = one_of(3, directory.path()).await;
    follow(&consensus, 2).await;
    let patience =
        StaleLeaderTimeouts { elsewhere: Duration::from_millis(40), nowhere: Duration::from_secs(60) };
    for patience in [StaleLeaderTimeouts::NONE, patience] {
        let mut lost = pin!(consensus.leadership.lost(2, patience));
        assert!(timeout(Duration::from_millis(60), &mut lost).await.is_err(), "it leads");
    }
    let mut waits = pin!(consensus.leadership.lost(2, patience));
    assert!(timeout(Duration::from_millis(10), &mut waits).await.is_err());
    follow(&consensus, 3).await;
    let changed = Instant::now();
    timeout(Duration::from_secs(10), consensus.leadership.lost(2, StaleLeaderTimeouts::NONE)).await.unwrap();
    timeout(Duration::from_secs(10), waits).await.unwrap();
    assert!(changed.elapsed() >= patience.elsewhere, "the answer may be on its way");
    consensus.means.raft.shutdown().await.unwrap();
}
