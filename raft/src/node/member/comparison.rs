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
//! keeps serving.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use adapter::Adapter;
use adapter::effect_hash::SCHEME;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::log_check::Refusal;
use crate::history::History;
use crate::host;
use crate::integrity::content::Participant;
use crate::integrity::effects::{self, EffectLog, Query};
use crate::integrity::verdict::{Answers, Verdict, judge};
use crate::integrity::witnesses::{Standing, Witnesses};
use crate::integrity::{Request, ask};
use crate::network::proxies::Proxies;
use crate::network::{NO_DIGESTS, path, wire};
use crate::repair::task::Repair;
use crate::replica::Replica;
use crate::report::alarms::{Alarms, Kind};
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
    pub(super) history: Arc<History>,
    pub(super) alarms: Arc<Alarms>,
    pub(super) refusal: Arc<Refusal>,
    /// The storage itself, whose reads are never forwarded.
    pub(super) storage: Arc<dyn Adapter>,
    pub(super) effects: Arc<EffectLog>,
    pub(super) participant: Arc<Participant>,
    pub(super) repair: Arc<Repair>,
    pub(super) proxies: Arc<Proxies>,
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
            self.storage.listeners().hash_effects(self.replica.config.load().raft.compare_effects);
            // Read before the result, which says nothing about a later copy.
            let copy = self.repair.snapshots.unconfirmed_copy();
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
                self.alarms.clear(Kind::Diverged);
                continue;
            }
            // A majority for the effects of one entry does not settle a dispute about the log or all content.
            let finding = entries.or_else(|| content.clone()).or(effects);
            differing.set(finding.as_ref().map_or(0, |finding| finding.others.len()) as f64);
            match (copy, pass) {
                (Some(copy), Some(Pass { index, confirms })) if index >= copy.index => {
                    compared_copy = Some(copy);
                    if confirms && finding.is_none() {
                        self.repair.snapshots.confirm_copy(copy, index).await;
                    }
                }
                (Some(_), _) if copy != compared_copy => self.participant.hurry(),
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
            return self.alarms.clear(Kind::Diverged);
        };
        if is_outvoted && self.repair.outvoted(detail.clone(), others).await {
            tracing::error!(detail, "this node has diverged from the other members, and is rebuilt");
            return;
        }
        if !self.alarms.is_raised(Kind::Diverged) {
            tracing::warn!(detail, "replicas differ, and no majority agrees on either result");
        }
        self.alarms.raise(Kind::Diverged, detail);
        self.participant.hurry();
    }

    /// Asks which of `members` are witnesses. This must follow their evidence, which a copy may have preceded.
    async fn witnesses(&self, mut members: Vec<NodeId>) -> Witnesses {
        let Replica { id, leadership, .. } = &*self.replica;
        members.retain(|member| member != id);
        let mut answers = ask::<Standing>(leadership, members, &Request::Standing, REPLY_TIMEOUT).await;
        answers.retain(|_, standing| standing.is_witness);
        let own = self.repair.snapshots.unconfirmed_copy().is_none().then_some(*id);
        Witnesses { voters: leadership.voters(), known: answers.into_keys().chain(own).collect() }
    }

    /// Replaces the finding about all content, if a pass has ended.
    async fn take_pass(&self, content: &mut Option<Finding>) -> Option<Pass> {
        let tally = self.participant.take_result()?;
        metrics::gauge!(LAST_PASS).set(host::unix_time().as_secs_f64());
        let witnesses = self.witnesses(tally.members()).await;
        *content = Finding::of(tally.judge(self.replica.id, &witnesses), |_, others| {
            format!("nodes {others:?} have different content; {}", tally.describe())
        });
        if tally.is_equal() {
            self.proxies.set_compared_equal(host::unix_ms());
        }
        let are_new = self.proxies.set_differing_keys(&tally.named);
        if let Some(finding) = content {
            if are_new || finding.is_outvoted {
                let detail = format!("{}: {}", finding.detail, tally.named.join(", "));
                tracing::warn!(detail, "the comparison of all content has found differences");
            }
        } else {
            self.effects.forget_upto(tally.index);
        }
        Some(Pass { index: tally.index, confirms: tally.confirms(self.replica.id, &witnesses) })
    }

    async fn compare_effects(&self) -> Option<Finding> {
        let (id, voters) = (self.replica.id, self.replica.leadership.voters());
        let range = Some(self.effects.to_compare()).filter(|range| !range.is_empty())?;
        let others: BTreeSet<NodeId> =
            voters.iter().flatten().copied().filter(|other| *other != id).collect();
        let sums: BTreeMap<NodeId, (Range<u64>, u64)> =
            self.query(others.clone(), Query::Sum(range.clone())).await;
        if sums.into_values().all(|(shared, sum)| self.effects.sum(shared).1 == sum) {
            return None;
        }
        let mut all = self.query(others, Query::Hashes(range.clone())).await;
        all.insert(id, self.effects.hashes(range));
        let verdict = effects::judge(id, &all, &self.witnesses(all.keys().copied().collect()).await);
        let (Verdict::Disputed { index, with: others } | Verdict::Outvoted { index, by: others }) = &verdict
        else {
            return None;
        };
        let commands: BTreeMap<NodeId, Vec<u16>> = self.query(others.clone(), Query::Commands(*index)).await;
        let name = commands.values().find_map(|theirs| self.effects.differing_command(*index, theirs));
        let name = name.map_or_else(|| "command unknown".to_owned(), str::to_uppercase);
        Finding::of(verdict, |index, others| {
            format!("log entry {index} ({name}) had different effects on nodes {others:?}")
        })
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
        let entries = self.history.to_compare();
        let voters: BTreeSet<NodeId> = self.replica.leadership.voters().iter().flatten().copied().collect();
        let (body, deadline) = (wire::encode(&(NO_DIGESTS, &entries)), Instant::now() + REPLY_TIMEOUT);
        let mut asking = JoinSet::new();
        for id in voters.iter().copied().filter(|id| *id != self.replica.id) {
            let (pool, body) = (self.replica.leadership.peer(id), body.clone());
            asking.spawn(async move {
                let answer = pool?.call(path::DIGESTS, body, deadline).await.ok()?;
                let (_, hashes): (Vec<Option<u64>>, _) = wire::decode(&answer).ok()?;
                Some((id, hashes))
            });
        }
        let hashes: Answers = asking.join_all().await.into_iter().flatten().collect();
        // Looked up only now: a snapshot may have replaced the content meanwhile.
        let applied: Vec<_> = entries.into_iter().map(|index| (index, self.history.after(index))).collect();
        // Equal replicas need no further request.
        match judge(&applied, &hashes, &self.witnesses(Vec::new()).await) {
            Verdict::Equal => Verdict::Equal,
            _ => judge(&applied, &hashes, &self.witnesses(hashes.keys().copied().collect()).await),
        }
    }
}
