//! Feeds the other members' clocks into this member's [log clock](crate::time::log_clock).

use std::sync::Arc;
use std::time::Duration;

use adapter::command::wall_clock;

use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::time::aligned_tick::beat;
use crate::time::log_clock::Millis;
use crate::types::NodeId;

const INTERVAL: Duration = Duration::from_millis(100);
/// A wall clock that is this far from the median raises an alarm.
const ALARMING_SKEW: Millis = 10_000;

/// Asks for the log time after a start, and then follows the health reports. Asks again when the wall clock steps.
pub(super) async fn run(replica: Arc<Replica>) {
    let mut leadership = replica.leadership.clone();
    while replica.clock.is_learning() {
        tokio::select! {
            () = ask(&replica) => {}
            true = leadership.changed() => {}
        }
    }
    replica.clock.compare(async {}).await;
    loop {
        beat(INTERVAL).await;
        let needed = count_voters(&replica);
        if replica.clock.has_stepped() {
            let exchange = async {
                // The median includes learners. The requests also carry this member's reading.
                let wanted = needed.max(replica.health.clocks().len() / 2);
                replica.health.fetch_clocks(wanted, None).await;
                follow(&replica, leadership.leader());
            };
            replica.clock.compare(exchange).await;
        } else {
            follow(&replica, leadership.leader());
        }
    }
}

/// Asks the other members once. If that does not settle the time, waits until another attempt is due.
async fn ask(replica: &Replica) {
    let Replica { id, raft, adapter, leadership, progress, .. } = replica;
    let (leader, last) = (leadership.leader(), raft.metrics().borrow().last_log_index);
    // A leader chooses the time only after it has applied its log, which may hold a later time or another offset.
    let has_backlog = leader == Some(*id) && replica.applied().map(|entry| entry.index) < last;
    if let Some(offset) = wall_clock::read_offset(&**adapter).await {
        replica.clock.set_offset(offset);
    }
    let has_answered = replica.health.fetch_clocks(count_voters(replica), leader).await;
    // A leader that does not reply may be dead, and relayed reports of its clock may be stale.
    follow(replica, leader.filter(|leader| has_answered || (leader == id && !has_backlog)));
    replica.proposer.route_changed();
    if replica.clock.is_learning() {
        let mut progress = progress.clone();
        let applied = progress.wait_for(|progress| progress.applied.map(|entry| entry.index) >= last);
        tokio::select! {
            () = beat(INTERVAL) => {}
            Ok(_) = applied, if has_backlog => {}
        }
    }
}

/// Tells the clock how many other clocks make a majority with this node's, and returns that number.
fn count_voters(replica: &Replica) -> usize {
    // A node that has no membership yet may be one of many.
    let needed = replica.leadership.voters().iter().map(|voters| voters.len() / 2).max().unwrap_or(1);
    replica.clock.require(needed);
    needed
}

fn follow(replica: &Replica, leader: Option<NodeId>) {
    let Replica { id, adapter, .. } = replica;
    replica.clock.applied(adapter.applied().now_ms);
    let transit = leader.map(|leader| replica.health.transit(leader)).unwrap_or_default();
    replica.clock.heard(*id, leader, transit, &replica.health.clocks());
    let skews = replica.clock.skews(*id).members;
    let skew = skews.get(id).filter(|skew| skew.abs() >= ALARMING_SKEW);
    let skew = skew.map(|skew| format!("the wall clock differs from the others' by {} s", skew / 1000));
    replica.alarms.set(Kind::ClockSkew, skew);
}
