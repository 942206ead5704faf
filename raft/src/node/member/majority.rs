//! How a member notices that it has lost contact with the majority. An ordinary election is not such a loss.

use std::sync::Weak;

use conf::FailureReplies;
use tokio::time::{Instant, timeout};

use super::Member;
use crate::election::majority::{CHECK_INTERVAL, is_quorum};

impl Member {
    /// Publishes whether this member has a majority, for as long as it exists.
    pub(super) async fn watch_majority(member: Weak<Self>) {
        let Some(mut changes) = member.upgrade().map(|member| member.leadership.clone()) else { return };
        let mut leaderless_since = None;
        while timeout(CHECK_INTERVAL, changes.changed()).await != Ok(false) {
            let Some(member) = member.upgrade() else { return };
            let has_majority = if member.reads.has_confirmed_leader().await {
                leaderless_since = None;
                true
            } else {
                let since = *leaderless_since.get_or_insert_with(Instant::now);
                // A leader may be elected while the members are being asked.
                member.expects_leader(since).await || member.reads.has_confirmed_leader().await
            };
            let is_retryable = member.config.load().listen.failure_replies == FailureReplies::Retryable;
            member.leadership.set_fails_fast(is_retryable && !has_majority);
            match (member.proxies.set_majority(has_majority), has_majority) {
                (true, false) => tracing::warn!("this node has lost contact with the majority"),
                (true, true) => tracing::info!("this node is in contact with a majority again"),
                (false, _) => {}
            }
        }
    }

    /// Whether an election that began at `since` can be expected to end soon.
    async fn expects_leader(&self, since: Instant) -> bool {
        let silence = self.leadership.silence();
        if !self.proxies.has_majority() || since.elapsed() > self.config.load().raft.request_timeout + silence
        {
            return false;
        }
        // A leader has waited for two election timeouts by now, a follower for one.
        if self.leadership.leader() != Some(self.id) && since.elapsed() < silence {
            return true;
        }
        let members = self.ask_members(silence).await;
        let reachable: Vec<_> =
            members.iter().filter(|member| member.node.is_some()).map(|member| member.id).collect();
        is_quorum(&self.leadership.voters(), &reachable)
    }
}
