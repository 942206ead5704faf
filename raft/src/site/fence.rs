//! What a member does when it learns of a later generation.
//!
//! It *follows* if the new history contains its whole log, and it was not among the voters that were replaced. Otherwise
//! it is *fenced* for good: it serves no client and takes no part in Raft, but tells the others, and saves its
//! [lost writes](super::lost). It comes back as a [new member](crate::repair::replacement), when an operator says so.

use std::path::Path;
use std::time::Duration;

use adapter::durable_file;

use super::peer::{Generation, History, Request};
use super::{SiteNode, Sites, lost};
use crate::failure;
use crate::generation::{self, fork_from, is_beyond};
use crate::host::blocking_io;
use crate::membership::change::ChangeError;
use crate::membership::sites::members_of;
use crate::repair::corruption;
use crate::repair::replacement::FENCED_MARKER;
use crate::report::alarms::Kind;

/// How long a member may take to save its lost writes.
const SAVE_TIMEOUT: Duration = Duration::from_secs(50);
/// A member restarts this long after it was asked to, so that its answer arrives.
const RESTART_DELAY: Duration = Duration::from_millis(300);

/// Whether the node of this data directory is fenced.
pub(crate) fn is_recorded(data_dir: &Path) -> bool {
    data_dir.join(FENCED_MARKER).exists()
}

impl Sites {
    /// Acts on the generation that another member has told of.
    pub(super) async fn learn(&self, told: Generation) {
        let Self { replica, .. } = self;
        let followed = || replica.elections.admitted().max(generation::of_entry(replica.last_entry()));
        if told.number <= followed() {
            return;
        }
        // The turn may be taken for as long as a file is written. The news comes again with the next exchange.
        let Ok(_turn) = self.turn.try_lock() else { return };
        if replica.elections.is_fenced() {
            return self.fence(told).await;
        }
        // Just after a start, openraft's metrics have no membership yet.
        let voters = replica
            .raft
            .with_raft_state(|state| Vec::from_iter(state.membership_state.effective().voter_ids()));
        let Ok(is_voter) = voters.await.map(|voters| voters.contains(&replica.id)) else { return };
        let Some(History { forks, membership }) = &told.history else {
            if is_voter && told.number > replica.generation() && told.site != replica.config.load().node.site
            {
                self.fence(told).await;
            }
            return;
        };
        if told.number < replica.generation() {
            return;
        }
        let is_replaced = is_voter && !membership.voter_ids().any(|id| id == replica.id);
        let is_contained = || {
            let last = replica.last_entry();
            last.is_none_or(|last| fork_from(forks, last).is_some_and(|fork| !is_beyond(last, fork)))
        };
        // The log may grow until the vote is stored.
        if !is_replaced && is_contained() && self.vote_in(told.number).await.is_ok() && is_contained() {
            tracing::warn!(generation = told.number, "this node follows a takeover");
            return replica.elections.admit(told.number);
        }
        self.fence(told).await;
    }

    async fn fence(&self, by: Generation) {
        let data_dir = self.replica.config.load().node.data_dir.clone();
        let (was_fenced, number) = (self.replica.elections.fence(), by.number);
        {
            let (rank, mut state) = (|it: &Generation| (it.number, it.history.is_some()), self.state());
            if state.successor.as_ref().is_none_or(|known| rank(known) <= rank(&by)) {
                state.successor = Some(by);
            }
        }
        if !was_fenced {
            self.raise_alarm();
            let text = format!("Generation {number} of the cluster has taken over from this node.\n");
            let record = move || durable_file::write(&data_dir.join(FENCED_MARKER), text.as_bytes());
            if let Err(error) = blocking_io(record).await {
                tracing::error!(%error, "cannot record that this node is fenced: do not start it again");
            }
        }
    }

    pub(super) fn raise_alarm(&self) {
        let site = &self.replica.config.load().node.site;
        let detail =
            format!("another site has taken over; `raft-proxy ctl site rejoin {site}` brings this node back");
        self.replica.alarms.raise(Kind::Fenced, detail);
    }

    /// Saves the writes that the successor lacks, unless that is done. Returns its history, if that is known.
    pub(super) async fn save_lost(&self) -> Result<Option<History>, ChangeError> {
        let Some(history) = self.state().successor.clone().and_then(|it| it.history) else { return Ok(None) };
        let (_turn, last) = (self.turn.lock().await, self.replica.log.last_log_id());
        let range = last.and_then(|last| Some((fork_from(&history.forks, last)?, last)));
        if let Some((fork, last)) = range.filter(|_| self.state().saved_range != range) {
            let data_dir = self.replica.config.load().node.data_dir.clone();
            let saved =
                lost::save(self.replica.log.reader(), (fork, last), self.clock_offset().await, &data_dir)
                    .await;
            let saved = saved
                .map_err(|error| ChangeError::Refused(format!("cannot save the lost writes: {error}")))?;
            if let Some(saved) = &saved {
                tracing::warn!(path = saved.path, "the writes that the takeover has lost are saved");
            }
            let mut state = self.state();
            (state.saved, state.saved_range) = (saved, range);
        }
        Ok(Some(history))
    }

    /// Asks the fenced members of a site to restart as new ones, and returns them.
    pub(crate) async fn rejoin(&self, site: &str) -> Result<Vec<SiteNode>, ChangeError> {
        let (heard, members) = (self.exchange().await, self.known_members());
        let mut fenced = Vec::from_iter(members_of(site, &members)?);
        fenced.retain(|id| heard.get(id).is_some_and(|standing| standing.is_fenced));
        fenced.sort_by_key(|id| *id == self.replica.id);
        let mut restarted = Vec::new();
        for id in fenced {
            let peer = members.get_node(&id).ok_or(ChangeError::NoSuchNode)?;
            let standing = self.ask(id, peer, &Request::Rejoin, SAVE_TIMEOUT).await?;
            restarted.push(SiteNode::new(id, peer, false, Some(&standing)));
        }
        Ok(restarted)
    }

    /// Restarts this node, which then asks the successor for a new ID and sets its data aside.
    pub(super) async fn restart(&self) -> Result<(), ChangeError> {
        let (id, config) = (self.replica.id, self.replica.config.load_full());
        let refused = |reason: &str| Err(ChangeError::Refused(format!("node {id} {reason}")));
        if !corruption::is_repairable(&config) {
            return refused("has cluster.rejoin = false; replace it by hand");
        }
        if !self.replica.elections.is_fenced() || !is_recorded(&config.node.data_dir) {
            return refused("is not fenced");
        }
        let Some(History { membership, .. }) = self.save_lost().await? else {
            return refused("has not reached the site that has taken over");
        };
        let voters = membership.voter_ids().filter(|voter| *voter != id);
        let seeds =
            Vec::from_iter(voters.filter_map(|voter| Some(membership.get_node(&voter)?.raft.clone())));
        corruption::note(&config, &seeds);
        crate::spawn(async {
            tokio::time::sleep(RESTART_DELAY).await;
            failure::restart("this node restarts to rejoin its cluster");
        });
        Ok(())
    }
}
