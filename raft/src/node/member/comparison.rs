//! Detects that this member's data has diverged from that of the other voters.
//!
//! At least once a second, a member weighs three kinds of evidence:
//!
//! | Evidence | If a majority contradicts it |
//! |---|---|
//! | the running hash of the log | it is [refused](crate::node::member::log_check) |
//! | the [effects] of recent entries | its storage is [rebuilt](crate::repair::task) |
//! | the result of a [pass](crate::integrity::content) over all content | the same |
//!
//! Only [witnesses](crate::integrity::witnesses) count for that majority. Without one, the member raises an alarm and
//! enters a [dispute](crate::apply::dispute).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use adapter::effect_hash::SCHEME;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::log_check::Refusal;
use crate::host;
use crate::integrity::effects::{self, Query};
use crate::integrity::verdict::{Answers, Verdict, judge};
use crate::integrity::witnesses::{Standing, Witnesses};
use crate::integrity::{Request, ask};
use crate::network::{NO_DIGESTS, path, wire};
use crate::repair::task::outvoted;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::start_error::StartError;
use crate::types::NodeId;

/// The longest that an answer is waited for.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest pause between two comparisons, whatever the health interval is.
const MAX_INTERVAL: Duration = Duration::from_secs(1);
const LAST_PASS: &str = "raft_proxy_last_comparison_time_seconds";

/// Compares this member's digests with those of the other voters.
pub(super) struct Comparison {
    pub(super) replica: Arc<Replica>,
    pub(super) refusal: Arc<Refusal>,
}

/// A difference between this member and others.
#[derive(Clone)]
struct Finding {
    detail: String,
    others: Vec<NodeId>,
    /// The others are a majority, and agree.
    is_outvoted: bool,
}

impl Finding {
    /// `describe` is given the log index and the other members.
    fn of(verdict: Verdict, describe: impl FnOnce(u64, &[NodeId]) -> String) -> Option<Self> {
        let is_outvoted = matches!(verdict, Verdict::Outvoted { .. });
        let (Verdict::Disputed { index, with: others } | Verdict::Outvoted { index, by: others }) = verdict
        else {
            return None;
        };
        Some(Self { detail: describe(index, &others), others, is_outvoted })
    }
}

/// What a completed pass means for a copy.
struct Pass {
    /// No content was read before this log index.
    index: u64,
    confirms: bool,
}

impl Comparison {
    /// Compares periodically. Returns when the member is refused.
    pub(super) async fn run(self) {
        let (differing, quarantine) =
            (metrics::gauge!("raft_proxy_diverged_voters"), &self.replica.quarantine);
        differing.set(0);
        metrics::gauge!(LAST_PASS).set(0);
        let (mut content, mut known_epoch) = (None, quarantine.epoch());
        let mut compared_copy = None;
        loop {
            let interval = self.replica.config.load().raft.health_interval;
            sleep(interval.min(MAX_INTERVAL)).await;
            self.replica.adapter.listeners().hash_effects(self.replica.config.load().raft.compare_effects);
            // Read before the result, which says nothing about a later copy.
            let copy = self.replica.snapshots.unconfirmed_copy();
            let pass = self.take_pass(&mut content).await;
            let entries = Finding::of(self.compare_entries().await, |index, others| {
                format!("up to index {index}, nodes {others:?} have applied different entries")
            });
            if let Some(Finding { detail: how, is_outvoted: true, .. }) = entries {
                return self.refusal.refuse(StartError::Conflict { node: self.replica.id, how });
            }
            let effects = if quarantine.is_active() { None } else { self.compare_effects().await };
            if quarantine.is_active() || quarantine.epoch() != known_epoch {
                (content, known_epoch) = (None, quarantine.epoch());
                self.replica.alarms.clear(Kind::Diverged);
                continue;
            }
            // A majority for the effects of one entry does not settle a dispute about the log or all content.
            let finding = entries.or_else(|| content.clone()).or(effects);
            differing.set(finding.as_ref().map_or(0, |finding| finding.others.len()) as f64);
            // Only a pass shows that a dispute is over, unless there are no passes.
            let has_passes = !self.replica.config.load().raft.compare_interval.is_zero();
            if finding.is_none() && pass.as_ref().map_or(!has_passes, |pass| pass.confirms) {
                quarantine.dispute.set_open(false).await;
            }
            match (copy, pass) {
                (Some(copy), Some(Pass { index, confirms })) if index >= copy.index => {
                    compared_copy = Some(copy);
                    if confirms && finding.is_none() {
                        self.replica.snapshots.confirm_copy(copy, index).await;
                    }
                }
                (Some(_), _) if copy != compared_copy => self.replica.participant.hurry(),
                _ => {}
            }
            self.act_on(finding).await;
            // If no rebuild has begun, that majority is gone, and its members may be copies when they return.
            if let Some(content) = &mut content {
                content.is_outvoted = false;
            }
        }
    }

    async fn act_on(&self, finding: Option<Finding>) {
        let Some(Finding { detail, others, is_outvoted }) = finding else {
            return self.replica.alarms.clear(Kind::Diverged);
        };
        if is_outvoted && outvoted(&self.replica, detail.clone(), others).await {
            tracing::error!(detail, "this node has diverged from the other members, and is rebuilt");
            return;
        }
        self.replica.quarantine.dispute.set_open(true).await;
        if !self.replica.alarms.is_raised(Kind::Diverged) {
            tracing::warn!(detail, "replicas differ, and no majority agrees on either result");
        }
        self.replica.alarms.raise(Kind::Diverged, detail);
        self.replica.participant.hurry();
    }

    /// Asks which of `members` are witnesses. This must follow their evidence, which a copy may have preceded.
    async fn witnesses(&self, mut members: Vec<NodeId>) -> Witnesses {
        let Replica { id, leadership, .. } = &*self.replica;
        members.retain(|member| member != id);
        let mut answers = ask::<Standing>(leadership, members, &Request::Standing, REPLY_TIMEOUT).await;
        answers.retain(|_, standing| standing.is_witness);
        let own = self.replica.snapshots.unconfirmed_copy().is_none().then_some(*id);
        Witnesses { voters: leadership.voters(), known: answers.into_keys().chain(own).collect() }
    }

    /// Replaces the finding about all content, if a pass has ended.
    async fn take_pass(&self, content: &mut Option<Finding>) -> Option<Pass> {
        let tally = self.replica.participant.take_result()?;
        metrics::gauge!(LAST_PASS).set(host::unix_time().as_secs_f64());
        let witnesses = self.witnesses(tally.members()).await;
        *content = Finding::of(tally.judge(self.replica.id, &witnesses), |_, others| {
            format!("nodes {others:?} have different content; {}", tally.describe())
        });
        self.replica.proxies.set_compared_equal(tally.is_equal().then(|| (host::unix_ms(), tally.members())));
        let are_new = self.replica.proxies.set_differing_keys(&tally.named);
        if let Some(finding) = content {
            if are_new || finding.is_outvoted {
                let detail = format!("{}: {}", finding.detail, tally.named.join(", "));
                tracing::warn!(detail, "the comparison of all content has found differences");
            }
        } else {
            self.replica.machine.effects.forget_upto(tally.index);
        }
        Some(Pass { index: tally.index, confirms: tally.confirms(self.replica.id, &witnesses) })
    }

    async fn compare_effects(&self) -> Option<Finding> {
        let (id, own, others) = (self.replica.id, &self.replica.machine.effects, self.other_voters());
        let range = Some(own.to_compare()).filter(|range| !range.is_empty())?;
        let sums: BTreeMap<NodeId, (Range<u64>, u64)> =
            self.query(others.clone(), Query::Sum(range.clone())).await;
        if sums.into_values().all(|(shared, sum)| own.sum(shared).1 == sum) {
            return None;
        }
        let mut all = self.query(others, Query::Hashes(range.clone())).await;
        all.insert(id, own.hashes(range));
        let verdict = effects::judge(id, &all, &self.witnesses(all.keys().copied().collect()).await);
        let (Verdict::Disputed { index, with: others } | Verdict::Outvoted { index, by: others }) = &verdict
        else {
            return None;
        };
        let commands: BTreeMap<NodeId, Vec<u16>> = self.query(others.clone(), Query::Commands(*index)).await;
        let name = commands.values().find_map(|theirs| own.differing_command(*index, theirs));
        let name = name.map_or_else(|| "command unknown".to_owned(), str::to_uppercase);
        Finding::of(verdict, |index, others| {
            format!("log entry {index} ({name}) had different effects on nodes {others:?}")
        })
    }

    fn other_voters(&self) -> BTreeSet<NodeId> {
        let voters = self.replica.leadership.voters();
        voters.iter().flatten().copied().filter(|id| *id != self.replica.id).collect()
    }

    async fn query<T: DeserializeOwned>(
        &self,
        members: impl IntoIterator<Item = NodeId>,
        query: Query,
    ) -> BTreeMap<NodeId, T> {
        ask(&self.replica.leadership, members, &Request::Effects(SCHEME.to_owned(), query), REPLY_TIMEOUT)
            .await
    }

    /// The verdict on the applied entries.
    async fn compare_entries(&self) -> Verdict {
        let entries = self.replica.machine.history.to_compare();
        let body = wire::encode(&(NO_DIGESTS, &entries)).into();
        let answers =
            self.replica.leadership.ask_all(self.other_voters(), path::DIGESTS, body, REPLY_TIMEOUT).await;
        let decode = |answer: &[u8]| wire::decode::<(Vec<Option<u64>>, _)>(answer).ok();
        let hashes: Answers =
            answers.iter().filter_map(|(id, answer)| Some((*id, decode(answer)?.1))).collect();
        // Looked up only now: a snapshot may have replaced the content meanwhile.
        let applied: Vec<_> =
            entries.into_iter().map(|index| (index, self.replica.machine.history.after(index))).collect();
        // Equal replicas need no further request.
        match judge(&applied, &hashes, &self.witnesses(Vec::new()).await) {
            Verdict::Equal => Verdict::Equal,
            _ => judge(&applied, &hashes, &self.witnesses(hashes.keys().copied().collect()).await),
        }
    }
}
