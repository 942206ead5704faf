use std::pin::pin;

use openraft::raft::AppendEntriesRequest;

use super::super::*;
use crate::consensus::silent_peers::SilentPeersLeader;

#[tokio::test]
async fn a_batch_that_was_never_appended_is_rejected_for_any_cluster_size() {
    for voters in [3, 5] {
        let node = SilentPeersLeader::unelected(voters).await;
        let consensus = node.consensus();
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
    let node = SilentPeersLeader::unelected(3).await;
    let consensus = node.consensus();
    follow(&consensus, 2).await;
    let timeouts =
        StaleLeaderTimeouts { elsewhere: Duration::from_millis(40), nowhere: Duration::from_secs(60) };
    for timeouts in [StaleLeaderTimeouts::NONE, timeouts] {
        let mut lost = pin!(consensus.leadership.lost(2, timeouts));
        assert!(timeout(Duration::from_millis(60), &mut lost).await.is_err(), "it leads");
    }
    let mut waits = pin!(consensus.leadership.lost(2, timeouts));
    assert!(timeout(Duration::from_millis(10), &mut waits).await.is_err());
    follow(&consensus, 3).await;
    let changed = Instant::now();
    timeout(Duration::from_secs(10), consensus.leadership.lost(2, StaleLeaderTimeouts::NONE)).await.unwrap();
    timeout(Duration::from_secs(10), waits).await.unwrap();
    assert!(changed.elapsed() >= timeouts.elsewhere, "the answer may be on its way");
    consensus.means.raft.shutdown().await.unwrap();
}
