//! Tells the proposer how far away a quorum and the leader are.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::node::fitness::quorum_round_trip;
use crate::replica::Replica;

pub(super) async fn run(replica: Arc<Replica>) {
    let conf::Raft { pipeline_threshold, health_interval, .. } = replica.config.load().raft;
    let is_distant = |round_trip: &Duration| *round_trip >= pipeline_threshold;
    let round_trip =
        |id| replica.leadership.peer(id)?.min_round_trip().filter(|_| !replica.health.is_down(id));
    let mut leadership = replica.leadership.clone();
    while timeout(health_interval, leadership.changed()).await != Ok(false) {
        let peers = leadership.others().into_iter().filter_map(|id| Some((id, round_trip(id)?))).collect();
        let quorum = quorum_round_trip(&leadership.voters(), replica.id, peers);
        let leader = leadership.leader().filter(|id| *id != replica.id).and_then(round_trip);
        replica.proposer.set_round_trips(quorum.filter(is_distant), leader.filter(is_distant));
    }
}
