//! The cluster map for clients: the current leader and the reachable members.
//!
//! A follower believes in a dead leader until its election timer expires. Clients must not be redirected to that leader
//! meanwhile. So a request for the map polls all members briefly, and a leader that does not answer is in doubt until it
//! is heard again. A leader in doubt is not named: this node accepts commands and forwards them to the eventual leader.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::report::ask_members;
use crate::election::leadership::Route;
use crate::handle::Lead;
use crate::replica::Replica;
use crate::report::status::MemberStatus;
use crate::types::NodeId;

/// How long a member has to answer.
const POLL_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a poll is reused, so that concurrent clients share one.
const MAX_AGE: Duration = Duration::from_millis(100);
/// A leader that is silent for this many heartbeat intervals is in doubt.
const HEARTBEATS: u32 = 2;

/// The latest poll of the members.
pub(crate) struct ClusterMap {
    replica: Arc<Replica>,
    /// When the members were last polled, and the result.
    seen: tokio::sync::Mutex<Option<(Instant, Vec<MemberStatus>)>>,
    /// The leader that did not answer, and when it was asked.
    doubted: Mutex<Option<(NodeId, Instant)>>,
}

impl ClusterMap {
    pub(super) fn new(replica: Arc<Replica>) -> Self {
        Self { replica, seen: tokio::sync::Mutex::default(), doubted: Mutex::default() }
    }

    /// Discards the latest poll, after this node has changed the cluster.
    pub(super) async fn invalidate(&self) {
        *self.seen.lock().await = None;
    }

    /// All members, with the status of those that answer promptly.
    pub(crate) async fn members(&self) -> Vec<MemberStatus> {
        let mut seen = self.seen.lock().await;
        if let Some((at, members)) = &*seen
            && at.elapsed() < MAX_AGE
        {
            return members.clone();
        }
        let began = Instant::now();
        let members = ask_members(&self.replica, POLL_TIMEOUT).await;
        if let Route::To(leader) = self.replica.leadership.route()
            && members.iter().any(|member| member.id == leader && member.node.is_none())
        {
            *self.doubted.lock().unwrap_or_else(PoisonError::into_inner) = Some((leader, began));
        }
        *seen = Some((Instant::now(), members.clone()));
        members
    }

    /// The leader, unless it is in doubt.
    pub(crate) fn sure_lead(&self) -> Lead {
        let leader = match self.replica.leadership.route() {
            Route::Here => return Lead::Here,
            Route::Nowhere => return Lead::Unsure,
            Route::To(leader) => leader,
        };
        let heard = self.replica.elections.last_heard();
        let doubted = *self.doubted.lock().unwrap_or_else(PoisonError::into_inner);
        let is_sure = heard.is_some_and(|heard| {
            heard.elapsed() <= self.replica.config.load().raft.heartbeat_interval * HEARTBEATS
                && doubted.is_none_or(|(who, when)| who != leader || when < heard)
        });
        match self.replica.leadership.place(leader) {
            Some(place) if is_sure && !place.resp.is_empty() => Lead::At(place.resp),
            _ => Lead::Unsure,
        }
    }
}
