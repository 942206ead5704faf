//! Detects that this member's data has diverged from that of the other voters.
//!
//! Scripts run on every node, so a node on which a script computes a different result holds different data from then on.
//! Once per health interval, a member asks the voters for their running digests after some entries that it has applied.
//! The same request compares the running hashes of the log. A version without digests answers that the path is unknown,
//! which counts as no answer.
//!
//! A member that a majority contradicts is [refused](super::refusal).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::refusal::Refusal;
use super::replica::Replica;
use crate::apply::checkpoint::Checkpointer;
use crate::health::alarms::{Alarms, Kind};
use crate::network::{path, wire};
use crate::node::divergence::{Answers, Verdict, judge};
use crate::node::error::StartError;
use crate::state_machine::Digests;
use crate::state_machine::history::History;
use crate::types::NodeId;

/// The longest that an answer is waited for.
const PATIENCE: Duration = Duration::from_secs(1);

/// Compares this member's digests with those of the other voters.
pub(super) struct Comparison {
    pub(super) replica: Arc<Replica>,
    pub(super) digests: Arc<Digests>,
    pub(super) history: Arc<History>,
    pub(super) checkpointer: Arc<Checkpointer>,
    pub(super) alarms: Arc<Alarms>,
    pub(super) refusal: Arc<Refusal>,
}

impl Comparison {
    /// Compares periodically, and exits the process if this member is outvoted.
    pub(super) async fn run(self) {
        let differing = metrics::gauge!("raft_proxy_diverged_voters");
        differing.set(0);
        let mut told = Vec::new();
        loop {
            let interval = self.replica.config.load().raft.health_interval;
            sleep(interval).await;
            let (what, verdict) = match self.compare().await {
                (_, Verdict::Outvoted { index, by }) => {
                    let how = format!("up to index {index}, nodes {by:?} have applied different entries");
                    return self.refusal.refuse(StartError::Conflict { node: self.replica.id, how });
                }
                (_, histories @ Verdict::Disputed { .. }) => ("different entries were applied", histories),
                (scripts, Verdict::Equal) => ("scripts wrote different data", scripts),
            };
            match verdict {
                Verdict::Equal => {
                    differing.set(0);
                    self.alarms.clear(Kind::Diverged);
                }
                Verdict::Disputed { index, with } => {
                    differing.set(with.len() as f64);
                    self.alarms
                        .raise(Kind::Diverged, format!("up to index {index}, {what} on nodes {with:?}"));
                    if with != told {
                        tracing::warn!(
                            index,
                            ?with,
                            "{what} on other voters, and no majority agrees on either result"
                        );
                        told = with;
                    }
                }
                Verdict::Outvoted { index, by } => {
                    differing.set(by.len() as f64);
                    self.refusal.refuse_diverged(index, &by);
                    return;
                }
            }
        }
    }

    /// The verdicts on what scripts have written, and on the applied entries.
    async fn compare(&self) -> (Verdict, Verdict) {
        if !self.digests.is_known() {
            let _turn = self.checkpointer.turn().await;
            self.digests.learn(&*self.replica.adapter).await;
        }
        let (indices, entries) = (self.digests.to_compare(), self.history.to_compare());
        let voters: BTreeSet<NodeId> = self.replica.leadership.voters().iter().flatten().copied().collect();
        let (body, deadline) = (wire::encode(&(&indices, &entries)), Instant::now() + PATIENCE);
        let mut asking = JoinSet::new();
        for id in voters.iter().copied().filter(|id| *id != self.replica.id) {
            let (pool, body) = (self.replica.leadership.peer(id), body.clone());
            asking.spawn(async move {
                let answer = pool?.call(path::DIGESTS, body, deadline).await.ok()?;
                let (digests, rest) = wire::decode_first(&answer).ok()?;
                Some(((id, digests), (id, wire::decode(rest).unwrap_or_default())))
            });
        }
        let (answers, hashes): (Answers, Answers) = asking.join_all().await.into_iter().flatten().unzip();
        // Looked up only now: a snapshot may have replaced the content meanwhile.
        let own: Vec<_> = indices.into_iter().map(|index| (index, self.digests.behind(index))).collect();
        let applied: Vec<_> = entries.into_iter().map(|index| (index, self.history.after(index))).collect();
        (judge(&own, &answers, voters.len()), judge(&applied, &hashes, voters.len()))
    }
}
