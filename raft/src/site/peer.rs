//! What the members tell and ask each other about sites.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Sites;
use super::lost::Saved;
use crate::applied_metadata::AppliedMetadata;
use crate::election::leadership::Route;
use crate::generation::of_entry;
use crate::membership::change::ChangeError;
use crate::network::{path, wire};
use crate::types::{LogId, Membership, NodeId, Peer};

/// The newest generation that a member knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Generation {
    pub(super) number: u64,
    /// The site of the member that has first told of it.
    pub(super) site: String,
    /// `None` while that member has voted in it, but has none of its entries.
    pub(super) history: Option<History>,
}

/// What the log of a generation says about it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct History {
    pub(super) forks: Vec<LogId>,
    pub(super) membership: Membership,
}

/// A member's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Standing {
    pub(super) generation: Generation,
    pub(super) is_fenced: bool,
    pub(super) last: Option<LogId>,
    /// How far each member is behind, if this one leads.
    pub(super) lags: Option<BTreeMap<NodeId, Duration>>,
    pub(super) saved: Option<Saved>,
    /// The Unix time of its last write, in milliseconds. Only [`Request::Preview`] and [`Request::Promise`] set it.
    pub(super) written_ms: u64,
}

impl Standing {
    /// Whether the member takes part in the Raft of this generation.
    pub(super) fn is_in(&self, generation: u64) -> bool {
        !self.is_fenced && self.generation.number == generation && of_entry(self.last) == generation
    }
}

/// Each is answered with the member's standing afterwards.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Tells the sender's generation.
    Exchange(Generation),
    /// Asks for the time of the last write.
    Preview,
    /// The member leaves its generation for this one. It refuses if it has heard of this or a later one.
    Promise(u64),
    /// The member begins this generation, with the members of this site as the voters.
    Begin(u64, String),
    /// The member, which is fenced, restarts as a new one.
    Rejoin,
}

pub(crate) type Answer = Result<Standing, ChangeError>;

impl Sites {
    pub(crate) async fn answer(&self, request: Request) -> Answer {
        let wants_time = matches!(request, Request::Preview | Request::Promise(_));
        match request {
            Request::Exchange(generation) => self.learn(generation).await,
            Request::Preview => {}
            Request::Promise(generation) => self.promise(generation).await?,
            Request::Begin(generation, site) => self.begin(generation, &site).await?,
            Request::Rejoin => self.restart().await?,
        }
        let written_ms = if wants_time { self.written_ms().await? } else { 0 };
        Ok(Standing { written_ms, ..self.standing().await })
    }

    /// Sends a request to a member, which may be this one, and learns from its answer.
    pub(super) async fn ask(&self, id: NodeId, peer: &Peer, request: &Request, timeout: Duration) -> Answer {
        if id == self.replica.id {
            return self.answer(request.clone()).await;
        }
        let failed = |error: String| ChangeError::Unreachable(format!("node {id}: {error}"));
        let pool = self.replica.peers.at(id, &peer.raft);
        let answer = pool.call(path::SITE, wire::encode(request), Instant::now() + timeout).await;
        let answer = wire::decode::<Answer>(&answer.map_err(|error| failed(error.to_string()))?);
        let standing = answer.map_err(|error| failed(error.to_string()))??;
        self.learn(standing.generation.clone()).await;
        Ok(standing)
    }

    /// The standings of the members that carry out a request.
    pub(super) async fn ask_all<'a>(
        &self,
        members: impl Iterator<Item = (&'a NodeId, &'a Peer)>,
        request: &Request,
        timeout: Duration,
    ) -> BTreeMap<NodeId, Standing> {
        let mut asking = Vec::new();
        for (&id, peer) in members {
            asking.push(async move { Some((id, self.ask(id, peer, request, timeout).await.ok()?)) });
        }
        join_all(asking).await.into_iter().flatten().collect()
    }

    /// The members of the newest generation that this node knows.
    pub(super) fn known_members(&self) -> Membership {
        let history = self.state().successor.clone().and_then(|successor| successor.history);
        history.map_or_else(|| self.replica.membership(), |history| history.membership)
    }

    pub(super) async fn standing(&self) -> Standing {
        let (replica, last) = (&self.replica, self.replica.last_entry());
        let (number, site) = (replica.generation(), replica.config.load().node.site.clone());
        let history = if of_entry(last) == number { self.history(number).await } else { None };
        let state = self.state();
        Standing {
            generation: state.successor.clone().unwrap_or(Generation { number, site, history }),
            is_fenced: replica.elections.is_fenced(),
            last,
            lags: (replica.leadership.route() == Route::Here).then(|| state.lags.all()),
            saved: state.saved.clone(),
            written_ms: 0,
        }
    }

    /// The forks of the applied entries are in the storage's position, and the later ones in the log.
    async fn history(&self, generation: u64) -> Option<History> {
        let (replica, stored) = (&self.replica, self.replica.leadership.metrics().membership_config.clone());
        let AppliedMetadata { mut forks, applied, .. } =
            AppliedMetadata::of(&replica.adapter.applied().position).ok()?;
        let (log, mut known) = (replica.log.reader(), applied);
        while of_entry(known) < generation {
            let (mut low, mut high) =
                (known.map_or(0, |known| known.index), replica.log.last_log_id()?.index);
            while low + 1 < high {
                let middle = low.midpoint(high);
                let is_later = of_entry(log.log_id(middle).await.ok()??) > of_entry(known);
                *if is_later { &mut high } else { &mut low } = middle;
            }
            forks.push(log.log_id(low).await.ok()?.or(known)?);
            known = Some(log.log_id(high).await.ok()?.filter(|first| of_entry(*first) > of_entry(known))?);
        }
        let is_current = of_entry(*stored.log_id()) == generation;
        is_current.then(|| History { forks, membership: stored.membership().clone() })
    }
}
