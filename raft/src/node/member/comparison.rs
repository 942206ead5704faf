//! How a member finds that its storage holds other data than the others', and ends.
//!
//! Scripts run on every node, so one that computes something else has other data from then on. In each interval of the
//! health monitor a member asks the voters for their running digests behind some entries that it has applied itself. A
//! program that knows of no digests answers that there is nothing at this path, and says nothing by that.
//!
//! The running hashes of the log are compared in the same request.
//!
//! A member that a majority contradicts notes that in its data directory before it ends, so that it does not serve
//! again: what is wrong is in its storage, not in the process.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Member;
use crate::failure;
use crate::health::alarms::Kind;
use crate::network::{path, wire};
use crate::node::divergence::{self, Answers, Verdict, judge};
use crate::node::error::StartError;
use crate::node::refusal;
use crate::types::NodeId;

/// The longest that an answer is waited for.
const PATIENCE: Duration = Duration::from_secs(1);

impl Member {
    /// Compares this member's storage with the others', and ends the process if it is the one that is wrong. For ever.
    pub(super) async fn keep_compared(member: Weak<Self>) {
        let differing = metrics::gauge!("raft_proxy_diverged_voters");
        differing.set(0);
        let mut told = Vec::new();
        loop {
            let interval = member.upgrade().map(|this| this.config.load().raft.health_interval);
            let Some(interval) = interval else { return };
            sleep(interval).await;
            let Some(this) = member.upgrade() else { return };
            let (what, verdict) = match this.compare().await {
                (_, Verdict::Outvoted { index, by }) => {
                    let how = format!("up to index {index}, the nodes {by:?} have applied other entries");
                    return this.refuse(StartError::Conflict { node: this.id, how });
                }
                (_, histories @ Verdict::Disputed { .. }) => ("other entries were applied", histories),
                (scripts, Verdict::Equal) => ("scripts have written something else", scripts),
            };
            match verdict {
                Verdict::Equal => {
                    differing.set(0);
                    this.alarms.clear(Kind::Diverged);
                }
                Verdict::Disputed { index, with } => {
                    differing.set(with.len() as f64);
                    this.alarms
                        .raise(Kind::Diverged, format!("up to index {index}, {what} on the nodes {with:?}"));
                    if with != told {
                        tracing::warn!(
                            index,
                            ?with,
                            "{what} on other voters than here, and there is no majority to say who is right"
                        );
                        told = with;
                    }
                }
                Verdict::Outvoted { index, by } => {
                    differing.set(by.len() as f64);
                    this.end_diverged(index, &by);
                    return;
                }
            }
        }
    }

    /// The verdicts on what scripts have written, and on the applied entries.
    async fn compare(&self) -> (Verdict, Verdict) {
        if !self.digests.is_known() {
            let _turn = self.checkpointer.turn().await;
            self.digests.learn(&*self.adapter).await;
        }
        let (indices, entries) = (self.digests.to_compare(), self.history.to_compare());
        let voters: BTreeSet<NodeId> = self.leadership.voters().iter().flatten().copied().collect();
        let (body, deadline) = (wire::encode(&(&indices, &entries)), Instant::now() + PATIENCE);
        let mut asking = JoinSet::new();
        for id in voters.iter().copied().filter(|id| *id != self.id) {
            let (pool, body) = (self.leadership.peer(id), body.clone());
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

    /// Ends the process for good: this node's data contradicts its cluster.
    pub(super) fn refuse(&self, error: StartError) {
        if !self.alarms.is_raised(Kind::Refused) {
            refusal::note(&self.config.load().node.data_dir, &error);
            self.end_with(error);
        }
    }

    fn end_with(&self, error: StartError) {
        self.alarms.raise(Kind::Refused, &error);
        self.yielding.store(true, Ordering::Release);
        let others = self.leadership.others().into_iter().filter_map(|id| self.leadership.peer(id)).collect();
        tokio::spawn(async move {
            refusal::announce(others, &error).await;
            failure::fail(error.to_string());
        });
    }

    fn end_diverged(&self, index: u64, by: &[NodeId]) {
        // The next start finds it again.
        if self.stopping.load(Ordering::Acquire) {
            return;
        }
        let by: Vec<String> = by.iter().map(NodeId::to_string).collect();
        let how = format!(
            "behind log entry {index}, scripts have written something else here than on a majority of the voters \
             (nodes {})",
            by.join(", ")
        );
        let config = self.config.load();
        if let Err(error) = divergence::note(&config.node.data_dir, &how) {
            tracing::error!(%error, "it cannot be noted that this node holds other data; the next start finds it again");
        }
        self.end_with(StartError::OtherData { node: self.id, how });
    }
}
