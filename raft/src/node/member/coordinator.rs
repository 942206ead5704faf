//! Runs a [pass](crate::integrity::content) over all content when this member needs one. It need not be the leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::CommandBuffer;
use adapter::command::derived_keys;
use adapter::snapshot::{KeyDigest, SliceStart};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::election::majority::is_quorum;
use crate::host;
use crate::integrity::bookmark::Bookmark;
use crate::integrity::content::{POLL, Step, Summary};
use crate::integrity::tally::Tally;
use crate::integrity::{Request, ask};
use crate::network::wire;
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

pub(super) async fn run(replica: Arc<Replica>) {
    loop {
        beat(CHECK_INTERVAL).await;
        let mut members = replica.leadership.others();
        let rank = members.iter().filter(|other| **other < replica.id).count() as u32;
        let interval = replica.config.load().raft.compare_interval;
        if members.is_empty() || !replica.participant.is_due(interval, CHECK_INTERVAL * rank) {
            continue;
        }
        members.push(replica.id);
        let pass = host::random();
        let mut tally = compare(&replica, pass, &members, 0).await;
        if let Some(index) = reset_derived_keys(&replica, tally.as_ref()).await {
            tally = compare(&replica, pass, &members, index).await;
        }
        let compared = tally.as_ref().map(Tally::members).unwrap_or_default();
        members.retain(|member| !compared.contains(member));
        step::<()>(&replica, pass, &compared, Step::End(tally)).await;
        step::<()>(&replica, pass, &members, Step::End(None)).await;
    }
}

/// Makes the [derived keys](derived_keys) equal if nothing else differs. Returns the index of that entry.
async fn reset_derived_keys(replica: &Replica, tally: Option<&Tally>) -> Option<u64> {
    let keys = tally?.only_derived_keys()?;
    tracing::info!("the replicas differ only in derived internal keys, which are reset");
    let reset = derived_keys::reset(keys, replica.adapter.applied().now_ms);
    Some(replica.proposer.propose(reset).await.ok()?.index)
}

/// Compares all slices, at `min_index` or later. Returns `None` if another pass is running or there is no majority.
async fn compare(replica: &Replica, pass: u64, members: &[NodeId], min_index: u64) -> Option<Tally> {
    let joined: BTreeMap<NodeId, bool> = step(replica, pass, members, Step::Begin).await;
    let mut tally = Tally::new(joined.keys().copied().collect(), replica.applied()?.index.max(min_index));
    if joined.values().any(|has_joined| !has_joined) || !has_majority(replica, &tally) {
        return None;
    }
    let (mut from, pass_began) = (SliceStart::default(), Instant::now());
    if min_index == 0
        && let Some(Bookmark { next, index }) = bookmark(replica, pass, &tally.members()).await
    {
        tracing::info!(
            database = next.database,
            point = next.point,
            "resuming the comparison of all content"
        );
        (from, tally.index) = (next, index.min(tally.index));
    }
    loop {
        let members = schedule(replica, pass, &tally, from).await?;
        let began = Instant::now();
        let summaries = await_summaries(replica, pass, members).await;
        let rest = rest_factor(pass_began.elapsed(), replica.config.load().raft.compare_interval);
        let resumes = Instant::now() + began.elapsed() * rest;
        tally.split(|member| summaries.get(&member).map(|summary| summary.digest));
        let own = summaries.get(&replica.id).filter(|_| has_majority(replica, &tally))?;
        let next = summaries.values().filter_map(|summary| summary.next).min();
        if summaries.values().any(|summary| summary != own) {
            let keys: BTreeMap<NodeId, Vec<KeyDigest>> =
                step(replica, pass, &tally.members(), Step::Keys).await;
            tally.name_keys(&keys.into_values().collect::<Vec<_>>(), next);
        }
        let Some(next) = next else { return Some(tally) };
        from = next;
        if tally.is_equal() {
            step::<()>(replica, pass, &tally.members(), Step::Reached(Bookmark { next, index: tally.index }))
                .await;
        }
        adapter::failpoint::reached("slice-compared");
        // The polls keep the pass alive.
        while resumes > Instant::now() + POLL {
            sleep(POLL).await;
            await_summaries(replica, pass, tally.members()).await;
        }
        tokio::time::sleep_until(resumes).await;
    }
}

async fn bookmark(replica: &Replica, pass: u64, members: &[NodeId]) -> Option<Bookmark> {
    let answers: BTreeMap<NodeId, Option<Bookmark>> = step(replica, pass, members, Step::Resume).await;
    let of = |member| *answers.get(member)?;
    Bookmark::common(of(&replica.id), members.iter().map(of))
}

fn has_majority(replica: &Replica, tally: &Tally) -> bool {
    let members = tally.members();
    members.len() > 1 && is_quorum(&replica.leadership.voters(), &members)
}

/// Schedules a slice at an index that no member has applied past. Returns the members that will read it.
async fn schedule(replica: &Replica, pass: u64, tally: &Tally, from: SliceStart) -> Option<Vec<NodeId>> {
    let (mut members, mut passed) = (tally.members(), tally.index);
    for margin in MARGINS {
        let index = replica.log.last_log_id()?.index.max(passed) + margin;
        let answers: BTreeMap<NodeId, Option<u64>> =
            step(replica, pass, &members, Step::Read { from, index }).await;
        members = answers.keys().copied().collect();
        let Some(applied) = answers.into_values().flatten().max() else {
            return pad_log(replica, index).await.map(|()| members);
        };
        passed = applied;
    }
    None
}

/// Pads the log up to `index` with no-op entries.
async fn pad_log(replica: &Replica, index: u64) -> Option<()> {
    sleep(PADDING_AFTER).await;
    let mut reached = replica.log.last_log_id()?.index;
    while reached < index {
        let mut nothing = CommandBuffer::default();
        nothing.push(&[b"DBSIZE"]);
        reached = replica.proposer.propose(nothing).await.ok()?.index;
    }
    Some(())
}

/// Waits until each member has read the slice or has dropped out.
async fn await_summaries(
    replica: &Replica,
    pass: u64,
    mut members: Vec<NodeId>,
) -> BTreeMap<NodeId, Summary> {
    loop {
        let answers: BTreeMap<NodeId, Option<Summary>> = step(replica, pass, &members, Step::Poll).await;
        members = answers.keys().copied().collect();
        if let Some(all) = answers.into_iter().map(|(member, summary)| Some((member, summary?))).collect() {
            return all;
        }
    }
}

/// Sends a step to members, which may include this one.
async fn step<T: DeserializeOwned>(
    replica: &Replica,
    pass: u64,
    members: &[NodeId],
    step: Step,
) -> BTreeMap<NodeId, T> {
    let (id, request) = (replica.id, Request::Content(pass, step.clone()));
    let others: Vec<NodeId> = members.iter().copied().filter(|member| *member != id).collect();
    let own =
        async { if members.contains(&id) { replica.participant.answer(pass, step).await } else { None } };
    let (mut answers, own) = tokio::join!(ask(&replica.leadership, others, &request, ANSWER_TIMEOUT), own);
    answers.extend(own.and_then(|answer| Some((id, wire::decode(&answer).ok()?))));
    answers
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
