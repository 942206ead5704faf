//! The link reports that nodes exchange, and the store of the newest ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::link::Measured;
use super::view::Fault;
use crate::report::alarms::Alarm;
use crate::time::boot_clock::Moment;
use crate::time::log_clock::ClockReport;
use crate::types::NodeId;

/// A report with more links is ignored; no cluster has that many members.
const MAX_LINKS: usize = 64;

/// A health probe, or its answer.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Message {
    pub(super) reports: Vec<Report>,
    /// The sender's own alarms.
    pub(super) alarms: Vec<Alarm>,
    /// The bytes that the sender can still store.
    pub(super) headroom: Option<u64>,
}

/// A node's own links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    /// The reporting node.
    pub(super) node: NodeId,
    /// Changes with each start of the node, and usually increases.
    pub(super) incarnation: u64,
    /// Counts the reports of this incarnation.
    pub(super) round: u64,
    /// One link for each other member.
    pub(super) links: Vec<LinkReport>,
    /// The node's clock readings when the report was created.
    pub(super) clock: ClockReport,
}

/// One link of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LinkReport {
    /// The probed member.
    pub(super) to: NodeId,
    pub(super) measured: Measured,
    /// Why the link is down.
    pub(super) fault: Option<Fault>,
    /// The smoothed round-trip time; `None` while the link is down.
    pub(super) round_trip_us: Option<u64>,
    /// Whether the member's datagrams arrive, which is possible even when probes fail.
    pub(super) hears: bool,
}

/// The newest report of each member.
#[derive(Default)]
pub(super) struct Reports {
    known: BTreeMap<NodeId, Known>,
}

struct Known {
    report: Report,
    /// When the report arrived. Uses the boot clock, because the sender's clocks advance while this machine is
    /// suspended.
    since: Moment,
}

impl Reports {
    /// Stores a relayed report or one from a datagram, if it is newer than the known one.
    pub(super) fn take(&mut self, report: Report, now: Moment) -> bool {
        let newer = self.known.get(&report.node).is_none_or(|known| {
            (report.incarnation, report.round) > (known.report.incarnation, known.report.round)
        });
        newer && self.put(report, now)
    }

    /// Stores a report received directly from its node. Any incarnation is accepted, but not an earlier round of the
    /// known one.
    pub(super) fn put(&mut self, report: Report, now: Moment) -> bool {
        let is_overtaken = self.known.get(&report.node).is_some_and(|known| {
            known.report.incarnation == report.incarnation && known.report.round > report.round
        });
        if is_overtaken || report.links.len() > MAX_LINKS {
            return false;
        }
        self.known.insert(report.node, Known { report, since: now });
        true
    }

    /// Drops the reports of non-members.
    pub(super) fn keep(&mut self, members: &BTreeSet<NodeId>) {
        self.known.retain(|node, _| members.contains(node));
    }

    /// The incarnation of every node that is known to run, or to have run.
    pub(super) fn incarnations(&self) -> BTreeMap<NodeId, u64> {
        self.known.iter().map(|(node, known)| (*node, known.report.incarnation)).collect()
    }

    /// The reports received at most `age` ago.
    pub(super) fn fresh(&self, age: Duration, now: Moment) -> BTreeMap<NodeId, &Report> {
        let fresh = self.known.iter().filter(|(_, known)| now.saturating_sub(known.since) <= age);
        fresh.map(|(node, known)| (*node, &known.report)).collect()
    }

    /// The reports received at most `age` ago, with their clocks advanced to `now`.
    pub(super) fn told(&self, age: Duration, now: Moment) -> Vec<Report> {
        let mut clocks = self.clocks(age, now);
        let fresh = self.fresh(age, now).into_values().cloned();
        let aged = fresh
            .map(|report| Report { clock: clocks.remove(&report.node).unwrap_or(report.clock), ..report });
        aged.collect()
    }

    /// The clocks of the reports received at most `age` ago, advanced to `now`.
    pub(super) fn clocks(&self, age: Duration, now: Moment) -> BTreeMap<NodeId, ClockReport> {
        let aged = self.known.iter().map(|(node, known)| (*node, known, now.saturating_sub(known.since)));
        let fresh = aged.filter(|(_, _, since)| *since <= age);
        fresh.map(|(node, known, since)| (node, known.report.clock.aged(since))).collect()
    }

    /// The time since a member's newest report arrived.
    pub(super) fn age(&self, node: NodeId, now: Moment) -> Option<Duration> {
        self.known.get(&node).map(|known| now.saturating_sub(known.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(incarnation: u64, round: u64) -> Report {
        Report { node: 2, incarnation, round, links: Vec::new(), clock: ClockReport::default() }
    }

    #[test]
    fn an_old_relayed_report_does_not_replace_a_newer_one() {
        let (mut reports, now) = (Reports::default(), Moment::ZERO);
        assert!(reports.take(report(5, 9), now));
        assert!(!reports.take(report(5, 9), now));
        assert!(!reports.take(report(4, 10), now));
        assert!(reports.take(report(6, 1), now));
    }

    #[test]
    fn a_direct_report_is_accepted_after_the_clock_went_back() {
        let (mut reports, now) = (Reports::default(), Moment::ZERO);
        assert!(reports.take(report(5, 9), now));
        assert!(reports.put(report(3, 1), now));
        assert_eq!(reports.fresh(Duration::ZERO, now)[&2].incarnation, 3);
    }

    #[test]
    fn a_report_that_was_delayed_replaces_no_later_one() {
        let (mut reports, now) = (Reports::default(), Moment::ZERO);
        assert!(reports.put(report(5, 9), now));
        assert!(!reports.put(report(5, 8), now));
    }

    #[test]
    fn a_report_that_was_not_renewed_is_not_fresh() {
        let (mut reports, now) = (Reports::default(), Moment::ZERO);
        assert!(reports.take(report(1, 1), now));
        let age = Duration::from_secs(4);
        assert_eq!(reports.fresh(age, now + age).len(), 1);
        assert!(reports.fresh(age, now + age + Duration::from_millis(1)).is_empty());
        reports.keep(&BTreeSet::from([1]));
        assert_eq!(reports.age(2, now), None);
    }

    #[test]
    fn reports_around_the_link_limit() {
        let link =
            LinkReport { to: 1, measured: Measured::Up, fault: None, round_trip_us: None, hears: true };
        for count in MAX_LINKS - 1..=MAX_LINKS + 1 {
            let report = Report { links: vec![link.clone(); count], ..report(1, 1) };
            assert_eq!(Reports::default().take(report, Moment::ZERO), count <= MAX_LINKS);
        }
    }
}
