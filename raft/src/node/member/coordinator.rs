//! Runs a [pass](crate::integrity::content) over all content when this member needs one. It need not be the leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::CommandBuffer;
use adapter::command::derived_keys;
use adapter::snapshot::{KeyDigest, SliceStart};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::consensus::RaftConsensus;
use crate::election::majority::is_quorum;
use crate::host;
use crate::integrity::bookmark::Bookmark;
use crate::integrity::content::{POLL, Participant, Step, Summary};
use crate::integrity::tally::Tally;
use crate::integrity::{Request, ask};
use crate::network::wire;
use crate::proposer::Proposer;
use crate::replica::Replica;
use crate::time::aligned_tick::beat;
use crate::types::NodeId;

/// How often a member checks whether a pass is due. Each waits this much longer than the member before it.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// After each slice, the pass rests this many times as long as the members took to read it.
const REST: u32 = 9;
/// The same for a pass that has outlasted `raft.compare_interval`, and [`OVERDUE_AFTER`].
const OVERDUE_REST: u32 = 1;
const OVERDUE_AFTER: Duration = Duration::from_secs(10);

fn rest_factor(elapsed: Duration, interval: Duration) -> u32 {
    if !interval.is_zero() && elapsed > interval.max(OVERDUE_AFTER) { OVERDUE_REST } else { REST }
}
/// The number of entries by which each attempt schedules a slice ahead of the log.
const MARGINS: [u64; 7] = [0, 8, 32, 128, 512, 2048, 8192];
/// How long to wait for client writes to reach a slice's index before padding the log with no-op entries.
const PADDING_AFTER: Duration = Duration::from_millis(20);

pub(super) struct Coordinator {
    pub(super) replica: Arc<Replica>,
    pub(super) participant: Arc<Participant>,
    pub(super) proposer: Arc<Proposer<RaftConsensus>>,
}

impl Coordinator {
    pub(super) async fn run(self) {
        loop {
            beat(CHECK_INTERVAL).await;
            let mut members = self.replica.leadership.others();
            let rank = members.iter().filter(|other| **other < self.replica.id).count() as u32;
            let interval = self.replica.config.load().raft.compare_interval;
            if members.is_empty() || !self.participant.is_due(interval, CHECK_INTERVAL * rank) {
                continue;
            }
            members.push(self.replica.id);
            let pass = host::random();
            let mut tally = self.compare(pass, &members, 0).await;
            if let Some(index) = self.reset_derived_keys(tally.as_ref()).await {
                tally = self.compare(pass, &members, index).await;
            }
            let compared = tally.as_ref().map(Tally::members).unwrap_or_default();
            members.retain(|member| !compared.contains(member));
            self.step::<()>(pass, &compared, Step::End(tally)).await;
            self.step::<()>(pass, &members, Step::End(None)).await;
        }
    }

    /// Makes the [derived keys](derived_keys) equal if nothing else differs. Returns the index of that entry.
    async fn reset_derived_keys(&self, tally: Option<&Tally>) -> Option<u64> {
        let keys = tally?.only_derived_keys()?;
        tracing::info!("the replicas differ only in derived internal keys, which are reset");
        let reset = derived_keys::reset(keys, self.replica.adapter.applied().now_ms);
        Some(self.proposer.propose(reset).await.ok()?.index)
    }

    /// Compares all slices, at `min_index` or later. Returns `None` if another pass is running or there is no majority.
    async fn compare(&self, pass: u64, members: &[NodeId], min_index: u64) -> Option<Tally> {
        let joined: BTreeMap<NodeId, bool> = self.step(pass, members, Step::Begin).await;
        let mut tally =
            Tally::new(joined.keys().copied().collect(), self.replica.applied()?.index.max(min_index));
        if joined.values().any(|has_joined| !has_joined) || !self.has_majority(&tally) {
            return None;
        }
        let (mut from, pass_began) = (SliceStart::default(), Instant::now());
        if min_index == 0
            && let Some(Bookmark { next, index }) = self.bookmark(pass, &tally.members()).await
        {
            tracing::info!(
                database = next.database,
                point = next.point,
                "resuming the comparison of all content"
            );
            (from, tally.index) = (next, index.min(tally.index));
        }
        loop {
            let members = self.schedule(pass, &tally, from).await?;
            let began = Instant::now();
            let summaries = self.summaries(pass, members).await;
            let rest = rest_factor(pass_began.elapsed(), self.replica.config.load().raft.compare_interval);
            let resumes = Instant::now() + began.elapsed() * rest;
            tally.split(|member| summaries.get(&member).map(|summary| summary.digest));
            let own = summaries.get(&self.replica.id).filter(|_| self.has_majority(&tally))?;
            let next = summaries.values().filter_map(|summary| summary.next).min();
            if summaries.values().any(|summary| summary != own) {
                let keys: BTreeMap<NodeId, Vec<KeyDigest>> =
                    self.step(pass, &tally.members(), Step::Keys).await;
                tally.name_keys(&keys.into_values().collect::<Vec<_>>(), next);
            }
            let Some(next) = next else { return Some(tally) };
            from = next;
            if tally.is_equal() {
                self.step::<()>(pass, &tally.members(), Step::Reached(Bookmark { next, index: tally.index }))
                    .await;
            }
            adapter::failpoint::reached("slice-compared");
            // The polls keep the pass alive.
            while resumes > Instant::now() + POLL {
                sleep(POLL).await;
                self.summaries(pass, tally.members()).await;
            }
            tokio::time::sleep_until(resumes).await;
        }
    }

    async fn bookmark(&self, pass: u64, members: &[NodeId]) -> Option<Bookmark> {
        let answers: BTreeMap<NodeId, Option<Bookmark>> = self.step(pass, members, Step::Resume).await;
        let of = |member| *answers.get(member)?;
        Bookmark::common(of(&self.replica.id), members.iter().map(of))
    }

    fn has_majority(&self, tally: &Tally) -> bool {
        let members = tally.members();
        members.len() > 1 && is_quorum(&self.replica.leadership.voters(), &members)
    }

    /// Schedules a slice at an index that no member has applied past. Returns the members that will read it.
    async fn schedule(&self, pass: u64, tally: &Tally, from: SliceStart) -> Option<Vec<NodeId>> {
        let (mut members, mut passed) = (tally.members(), tally.index);
        for margin in MARGINS {
            let index = self.replica.log.last_log_id()?.index.max(passed) + margin;
            let answers: BTreeMap<NodeId, Option<u64>> =
                self.step(pass, &members, Step::Read { from, index }).await;
            members = answers.keys().copied().collect();
            let Some(applied) = answers.into_values().flatten().max() else {
                return self.pad_log(index).await.map(|()| members);
            };
            passed = applied;
        }
        None
    }

    /// Pads the log up to `index` with no-op entries.
    async fn pad_log(&self, index: u64) -> Option<()> {
        sleep(PADDING_AFTER).await;
        let mut reached = self.replica.log.last_log_id()?.index;
        while reached < index {
            let mut nothing = CommandBuffer::default();
            nothing.push(&[b"DBSIZE"]);
            reached = self.proposer.propose(nothing).await.ok()?.index;
        }
        Some(())
    }

    /// Waits until each member has read the slice or has dropped out.
    async fn summaries(&self, pass: u64, mut members: Vec<NodeId>) -> BTreeMap<NodeId, Summary> {
        loop {
            let answers: BTreeMap<NodeId, Option<Summary>> = self.step(pass, &members, Step::Poll).await;
            members = answers.keys().copied().collect();
            if let Some(all) = answers.into_iter().map(|(member, summary)| Some((member, summary?))).collect()
            {
                return all;
            }
        }
    }

    /// Sends a step to members, which may include this one.
    async fn step<T: DeserializeOwned>(
        &self,
        pass: u64,
        members: &[NodeId],
        step: Step,
    ) -> BTreeMap<NodeId, T> {
        let (id, request) = (self.replica.id, Request::Content(pass, step.clone()));
        let others: Vec<NodeId> = members.iter().copied().filter(|member| *member != id).collect();
        let own =
            async { if members.contains(&id) { self.participant.answer(pass, step).await } else { None } };
        let (mut answers, own) =
            tokio::join!(ask(&self.replica.leadership, others, &request, ANSWER_TIMEOUT), own);
        answers.extend(own.and_then(|answer| Some((id, wire::decode(&answer).ok()?))));
        answers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overdue_pass_rests_less() {
        let factor =
            |times: [u64; 2]| rest_factor(Duration::from_secs(times[0]), Duration::from_secs(times[1]));
        assert_eq!([[60, 60], [61, 60], [10, 1], [11, 1], [61, 0]].map(factor), [9, 1, 9, 1, 9]);
    }
}
