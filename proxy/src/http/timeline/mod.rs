//! `/cluster/events`: the elections, alarms, conditions and membership changes that this node has observed.
//!
//! | module | subject |
//! |---|---|
//! | [`event`] | the events, and how they are detected |
//! | [`mod@file`] | how they survive a restart |

mod event;
mod file;

use std::path::Path;
use std::time::Duration;

use adapter::clock::unix_ms;
use raft::proxies::LeaderPlace;
use raft::status::Role;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::answer::{Failure, HttpResponse};
use crate::conditions;
use crate::metrics::history;
use crate::shared::Shared;
use event::{Conditions, Event, Observer};

/// The maximum number of entries kept.
const MAX_ENTRIES: usize = 1000;
/// How often the health view is observed. A change of the leader is observed at once.
const INTERVAL: Duration = Duration::from_millis(500);
/// How often the conditions are observed.
const CONDITIONS_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    /// Unix milliseconds.
    time_ms: u64,
    #[serde(flatten)]
    event: Event,
}

/// The entries, oldest first.
#[derive(Default)]
pub(super) struct Timeline(watch::Sender<Vec<Entry>>);

impl Timeline {
    /// The answer to `GET /cluster/events`.
    pub(super) fn answer(&self) -> Result<HttpResponse, Failure> {
        HttpResponse::json(&serde_json::json!({ "events": *self.0.borrow() }))
    }

    /// Changes when an entry is added, so that the console need not fetch them all to find out.
    pub(super) fn revision(&self) -> String {
        let entries = self.0.borrow();
        format!("{}-{}", entries.len(), entries.last().map_or(0, |entry| entry.time_ms))
    }

    /// Records the events of a node. Never returns.
    pub(super) async fn record(&self, shared: &Shared) {
        let config = shared.config.load_full();
        let (directory, retention) = (history::directory(&config), config.metrics.history_retention);
        let mut observer = Observer::default();
        if !retention.is_zero() {
            let path = directory.clone();
            // A blocking task fails only while the runtime shuts down.
            let earlier = spawn_blocking(move || file::read(&path)).await.unwrap_or_default();
            earlier.iter().for_each(|entry| observer.apply(&entry.event));
            self.0.send_replace(earlier);
        }
        // A stalled disk or storage must not delay the observation of the alarm that it causes.
        let keep = async {
            if !retention.is_zero() {
                self.keep(&directory).await;
            }
        };
        let conditions = watch::Sender::new(None);
        tokio::join!(
            self.observe(shared, observer, &conditions, retention),
            watch_conditions(shared, &conditions),
            keep
        );
    }

    async fn observe(
        &self,
        shared: &Shared,
        mut observer: Observer,
        conditions: &watch::Sender<Option<Conditions>>,
        retention: Duration,
    ) {
        let mut leaders = shared.handle.proxies().leader();
        let is_clustered = shared.is_clustered();
        self.add(vec![Event::Started], retention);
        loop {
            let (view, leader) = (shared.handle.health_view(), *leaders.borrow_and_update());
            let member = match leader.place {
                LeaderPlace::Here if is_clustered => Some(view.node),
                LeaderPlace::Member(member) => Some(member),
                LeaderPlace::Here | LeaderPlace::Nowhere => None,
            };
            let leader = member.map(|member| (member, leader.term));
            // A removed node hears nothing from the members, which says nothing about them.
            if shared.handle.status().role != Role::Removed {
                self.add(observer.observe(leader, &view), retention);
            }
            if let Some(conditions) = &*conditions.borrow() {
                self.add(observer.observe_conditions(conditions), retention);
            }
            tokio::select! {
                Ok(()) = leaders.changed() => {}
                () = sleep(INTERVAL) => {}
            }
        }
    }

    /// Appends events, and drops what exceeds the bounds. Without a retention, only their number is bounded.
    fn add(&self, events: Vec<Event>, retention: Duration) {
        let time_ms = unix_ms();
        let oldest =
            if retention.is_zero() { 0 } else { time_ms.saturating_sub(retention.as_millis() as u64) };
        self.0.send_if_modified(|entries| {
            let (before, is_news) = (entries.len(), !events.is_empty());
            entries.extend(events.into_iter().map(|event| Entry { time_ms, event }));
            entries.retain(|entry| entry.time_ms >= oldest);
            entries.drain(..entries.len().saturating_sub(MAX_ENTRIES));
            is_news || entries.len() != before
        });
    }

    /// Writes the file after each change.
    async fn keep(&self, directory: &Path) {
        let (mut changes, mut was_failing) = (self.0.subscribe(), false);
        loop {
            let (path, entries) = (directory.to_owned(), changes.borrow_and_update().clone());
            let Ok(written) = spawn_blocking(move || file::write(&path, &entries)).await else { return };
            if let Err(error) = &written
                && !was_failing
            {
                tracing::warn!(%error, "the event timeline cannot be written");
            }
            was_failing = written.is_err();
            // `self` holds the sender, so the channel stays open.
            let _ = changes.changed().await;
        }
    }
}

/// Publishes the cluster's conditions once they have held for an interval. A node does not know them while it replays its
/// log, or lacks a leader or its storage. Never returns.
async fn watch_conditions(shared: &Shared, settled: &watch::Sender<Option<Conditions>>) {
    let mut before: Option<Conditions> = None;
    let stored = shared.handle.status().last_log;
    loop {
        sleep(CONDITIONS_INTERVAL).await;
        let status = shared.handle.status();
        let has_replayed = status.applied >= stored.min(status.last_log);
        let is_current = (status.leader.is_some() && has_replayed)
            || matches!(status.role, Role::Standalone | Role::Removed);
        if !is_current || !status.storage.ok {
            before = None;
            continue;
        }
        let found = conditions::of_cluster(shared, &[]).await;
        let now: Conditions =
            found.into_iter().map(|condition| (condition.name, condition.message)).collect();
        if before.replace(now.clone()).is_some_and(|before| before.keys().eq(now.keys())) {
            settled.send_replace(Some(now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events(entries: &[Entry]) -> Vec<Event> {
        entries.iter().map(|entry| entry.event.clone()).collect()
    }

    #[test]
    fn the_timeline_is_bounded_by_count_and_by_age() {
        let (timeline, day) = (Timeline::default(), Duration::from_secs(86_400));
        let elections =
            |terms: std::ops::Range<u64>| terms.map(|term| Event::Leader { member: 1, term }).collect();
        timeline.add(elections(0..1200), day);
        assert_eq!(events(&timeline.0.borrow()), elections(200..1200));
        timeline.0.send_modify(|entries| entries[..990].iter_mut().for_each(|entry| entry.time_ms = 1));
        timeline.add(Vec::new(), Duration::ZERO);
        assert_eq!(timeline.0.borrow().len(), MAX_ENTRIES);
        timeline.add(Vec::new(), day);
        assert_eq!(events(&timeline.0.borrow()), elections(1190..1200));
    }

    #[test]
    fn corrupt_and_unknown_lines_are_skipped() {
        let directory = tempfile::tempdir().unwrap();
        let written = [Event::Started, Event::Leader { member: 2, term: 7 }];
        file::write(directory.path(), &written.clone().map(|event| Entry { time_ms: 5, event })).unwrap();
        let path = directory.path().join("events.jsonl");
        let whole = std::fs::read(&path).unwrap();
        let damaged =
            [&b"\xff\0\n{\"time_ms\":1,\"event\":\"later\"}\n"[..], &whole, b"{\"time_ms\":"].concat();
        std::fs::write(&path, damaged).unwrap();
        assert_eq!(events(&file::read(directory.path())), written);
    }

    #[test]
    fn an_entry_is_dropped_only_above_the_limit() {
        for count in MAX_ENTRIES - 1..=MAX_ENTRIES + 1 {
            let timeline = Timeline::default();
            let added: Vec<_> = (0..count as u64).map(|term| Event::Leader { member: 1, term }).collect();
            timeline.add(added.clone(), Duration::ZERO);
            assert_eq!(events(&timeline.0.borrow()), added[usize::from(count > MAX_ENTRIES)..]);
        }
    }
}
