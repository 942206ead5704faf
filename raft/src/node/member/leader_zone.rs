//! Returns leadership to `cluster.leader_zone`.
//!
//! The leader hands over to a voter of that zone which has been fit for a waiting time. That time doubles whenever the
//! zone loses leadership soon after it got it, so a node that keeps failing causes ever fewer transfers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::failpoint::long_timer;
use bytes::Bytes;
use tokio::time::Instant;

use crate::election::leadership::{Route, STATUS_TIMEOUT};
use crate::membership::transfer::TransferMode;
use crate::network::{path, wire};
use crate::replica::Replica;
use crate::time::aligned_tick::beat;
use crate::types::{NodeId, TargetRole};

const INTERVAL: Duration = Duration::from_secs(1);
const MIN_WAIT: Duration = Duration::from_secs(10);
/// A zone that has kept leadership for this long starts again at [`MIN_WAIT`].
const MAX_WAIT: Duration = Duration::from_mins(10);

/// The waiting time after the zone has led for `led`.
fn next_wait(wait: Duration, led: Duration) -> Duration {
    if led < MAX_WAIT { (wait * 2).clamp(MIN_WAIT, MAX_WAIT) } else { MIN_WAIT }
}

/// Every member follows the changes of leadership, because any may be the next to decide.
pub(super) async fn run(replica: Arc<Replica>) {
    let (mut wait, mut led_since, mut fit_since) = (Duration::ZERO, None, BTreeMap::new());
    loop {
        beat(INTERVAL).await;
        let (zone, leadership) = (replica.config.load().cluster.leader_zone.clone(), &replica.leadership);
        let leader = leadership.leader().filter(|_| !zone.is_empty()).and_then(|id| leadership.place(id));
        let is_there = leader.map(|leader| leader.zone == zone);
        if is_there == Some(true) {
            led_since.get_or_insert_with(Instant::now);
        } else if let Some(since) = led_since.take() {
            wait = next_wait(wait, since.elapsed());
        }
        let must_move = is_there == Some(false) && leadership.route() == Route::Here;
        let fit = if must_move { fit_voters(&replica, &zone).await } else { Vec::new() };
        fit_since =
            fit.into_iter().map(|id| (id, fit_since.remove(&id).unwrap_or_else(Instant::now))).collect();
        let due = fit_since.iter().find(|(_, since)| since.elapsed() >= long_timer(wait.max(MIN_WAIT)));
        let Some((&heir, _)) = due else { continue };
        tracing::info!(zone, heir, "leadership returns to cluster.leader_zone");
        if let Err(error) = replica.transfer.run(Some(heir), INTERVAL, TransferMode::Orderly).await {
            tracing::warn!(zone, heir, %error, "leadership has not returned to cluster.leader_zone");
            wait = next_wait(wait, Duration::ZERO);
        }
        fit_since.clear();
    }
}

/// The voters of a zone that are healthy and have applied what this node had a moment ago.
async fn fit_voters(replica: &Replica, zone: &str) -> Vec<NodeId> {
    let (membership, applied) = (replica.membership(), replica.applied_index());
    let stays = |id: &NodeId| {
        membership.get_node(id).is_some_and(|peer| peer.zone == zone && peer.target == TargetRole::Voter)
    };
    let voters = Vec::from_iter(membership.voter_ids().filter(stays));
    tokio::time::sleep(INTERVAL / 2).await;
    let mut answers = replica.leadership.ask_all(voters, path::STATUS, Bytes::new(), STATUS_TIMEOUT).await;
    answers.retain(|(_, answer)| {
        wire::decode_status(answer).is_ok_and(|report| {
            report.status.storage.ok && report.status.alarms.is_empty() && report.status.applied >= applied
        })
    });
    answers.into_iter().map(|(id, _)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_until_the_zone_has_led_for_long() {
        let brief = MAX_WAIT - INTERVAL;
        let waits = std::iter::successors(Some(Duration::ZERO), |wait| Some(next_wait(*wait, brief)));
        let seconds = Vec::from_iter(waits.skip(1).take(8).map(|wait| wait.as_secs()));
        assert_eq!(seconds, [10, 20, 40, 80, 160, 320, 600, 600]);
        assert_eq!(next_wait(MAX_WAIT, MAX_WAIT), MIN_WAIT);
    }
}
