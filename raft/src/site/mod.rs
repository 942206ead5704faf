//! A standby site is a set of learners with the same `node.site`. A planned switch to it is a
//! [membership change](crate::membership::sites). This module is for the time before and after a disaster.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`peer`] | what the members tell and ask each other |
//! | [`lag`] | how far each member is behind |
//! | [`status`] | the sites, for operators |
//! | [`takeover`] | begins a new [generation](crate::generation) in a standby site |
//! | [`fence`] | what a member does when it learns of one |
//! | [`lost`] | the file with the writes that the new generation lacks |
//!
//! In a cluster with several sites, all members exchange their [`Standing`] once per health interval.

pub(crate) mod fence;
mod lag;
pub mod lost;
pub(crate) mod peer;
mod status;
pub(crate) mod takeover;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::{Instant, timeout};

use self::lag::Lags;
use self::lost::Saved;
use self::peer::{Generation, Request, Standing};
pub use self::status::{SiteNode, SiteRole, SiteStatus};
pub use self::takeover::Takeover;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::membership::change::ChangeError;
use crate::replica::Replica;
use crate::types::{LogId, NodeId};
use crate::version::WITH_SITES;

/// A member's knowledge of the sites.
pub(crate) struct Sites {
    replica: Arc<Replica>,
    state: Mutex<State>,
    /// Held while this node changes its generation, or saves its lost writes.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The members that have answered in the last exchange, and this one.
    heard: BTreeMap<NodeId, Standing>,
    lags: Lags,
    /// The generation that has fenced this node, if it has been heard of since the start.
    successor: Option<Generation>,
    saved: Option<Saved>,
    /// The fork and the end of the log for which `saved` holds.
    saved_range: Option<(LogId, LogId)>,
}

impl Sites {
    pub(crate) fn new(replica: Arc<Replica>) -> Self {
        Self { replica, state: Mutex::default(), turn: tokio::sync::Mutex::default() }
    }

    /// Finds out whether another site has taken over while this node was down.
    pub(crate) async fn start(&self) {
        if self.replica.elections.is_fenced() {
            self.raise_alarm();
        }
        if self.has_several() {
            self.exchange().await;
        }
    }

    /// Returns when Raft has stopped.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut leadership, interval) =
            (self.replica.leadership.clone(), self.replica.config.load().raft.health_interval);
        loop {
            let goes_on = if self.has_several() {
                self.exchange().await;
                if let Err(error) = self.save_lost().await {
                    tracing::error!(%error, "this fenced node keeps its log");
                }
                timeout(interval, leadership.changed()).await != Ok(false)
            } else {
                leadership.changed().await
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Whether there is, or has been, another site.
    fn has_several(&self) -> bool {
        let Replica { config, leadership, elections, .. } = &*self.replica;
        let (own, has_forked) =
            (&config.load().node.site, self.replica.generation() > 0 || elections.is_fenced());
        let is_elsewhere = |site: &String| !site.is_empty() && site != own;
        has_forked || leadership.metrics().membership_config.nodes().any(|(_, peer)| is_elsewhere(&peer.site))
    }

    /// Exchanges standings with all members. Returns those that have answered, and this node's.
    pub(crate) async fn exchange(&self) -> BTreeMap<NodeId, Standing> {
        let (began, committed) = (Instant::now(), self.replica.log.committed());
        let (members, request) = (self.known_members(), Request::Exchange(self.standing().await.generation));
        let others = members.nodes().filter(|(id, _)| **id != self.replica.id);
        let mut heard = self.ask_all(others, &request, STATUS_TIMEOUT).await;
        heard.insert(self.replica.id, self.standing().await);
        let mut state = self.state();
        state.lags.update(self.replica.id, (began, committed), &members, &heard);
        state.heard.clone_from(&heard);
        heard
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Fails before finalization.
pub(crate) fn check_version(replica: &Replica) -> Result<(), ChangeError> {
    if replica.cluster_version() < WITH_SITES {
        return Err(ChangeError::Refused(format!(
            "sites need cluster version {WITH_SITES}: upgrade all nodes, then call RAFT.CLUSTER VERSION FINALIZE"
        )));
    }
    Ok(())
}
