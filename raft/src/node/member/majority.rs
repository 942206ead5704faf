//! How a member notices that it has lost contact with the majority. An ordinary election is not such a loss.

use std::sync::Arc;

use conf::FailureReplies;
use tokio::time::{Instant, timeout};

use super::report::ask_members;
use crate::election::majority::{CHECK_INTERVAL, is_quorum};
use crate::node::reads::Reads;
use crate::replica::Replica;

/// Publishes whether this member is in contact with a majority.
pub(super) async fn run(replica: Arc<Replica>, reads: Arc<Reads>) {
    let mut changes = replica.leadership.clone();
    let mut leaderless_since = None;
    while timeout(CHECK_INTERVAL, changes.changed()).await != Ok(false) {
        let has_majority = if reads.has_confirmed_leader().await {
            leaderless_since = None;
            true
        } else {
            let since = *leaderless_since.get_or_insert_with(Instant::now);
            // A leader may be elected while the members are being asked.
            expects_leader(&replica, since).await || reads.has_confirmed_leader().await
        };
        let is_retryable = replica.config.load().listen.failure_replies == FailureReplies::Retryable;
        replica.leadership.set_fails_fast(is_retryable && !has_majority);
        match (replica.proxies.set_majority(has_majority), has_majority) {
            (true, false) => tracing::warn!("this node has lost contact with the majority"),
            (true, true) => tracing::info!("this node is in contact with a majority again"),
            (false, _) => {}
        }
    }
}

/// Whether an election that began at `since` can be expected to end soon.
async fn expects_leader(replica: &Replica, since: Instant) -> bool {
    let silence = replica.leadership.silence();
    if !replica.proxies.has_majority()
        || replica.elections.is_fenced()
        || since.elapsed() > replica.request_timeout() + silence
    {
        return false;
    }
    // A leader has waited for two election timeouts by now, a follower for one.
    let leads = replica.leadership.leader() == Some(replica.id);
    if !leads && since.elapsed() < silence {
        return true;
    }
    // A leader uses a shorter timeout: its clients move to the successor only after it reports the loss.
    let members = ask_members(replica, if leads { silence / 2 } else { silence }).await;
    let reachable: Vec<_> =
        members.iter().filter(|member| member.node.is_some()).map(|member| member.id).collect();
    is_quorum(&replica.leadership.voters(), &reachable)
}
