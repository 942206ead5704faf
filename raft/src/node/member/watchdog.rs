//! A member checks its own disk, storage and links. It raises alarms, and hands leadership over if it holds up writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::resignation::Resignation;
use crate::election::leadership::Route;
use crate::election::majority::{self, is_quorum};
use crate::membership::transfer::is_fit;
use crate::network::message::StatusReport;
use crate::node::fitness::{
    SLOW_WRITE, STALLED_AFTER, Wait, better_connected, quorum_round_trip, writes_faster,
};
use crate::read::lease::Lease;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::snapshot::transfer::protocol;
use crate::types::NodeId;

const INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for the other members' status reports.
const REPORT_TIMEOUT: Duration = Duration::from_millis(400);
/// A log write that takes this long raises an alarm. A leader has stopped its heartbeats long before.
const HUNG_WRITE: Duration = Duration::from_secs(5);
/// A leader hands over when its storage has been unusable at this many checks in a row.
const UNUSABLE_CHECKS: u32 = 2;
/// Any node raises an alarm after this many consecutive checks with an unusable storage. A server that starts together
/// with its node is ready sooner.
const DOWN_CHECKS: u32 = 6;
/// A leader's links are slow if a majority takes longer than a heartbeat interval to answer this many probes in a row.
const LINK_PROBES: u32 = 4;
/// A leader probes its links unless a majority has promptly acknowledged an append within this many heartbeat
/// intervals.
const RECENT_HEARTBEATS: u32 = 2;

type Reports = BTreeMap<NodeId, StatusReport>;

/// The number of consecutive checks that found the storage unusable, or stalled.
#[derive(Default)]
struct Outage(u32);

impl Outage {
    const fn record(&mut self, is_usable: bool) {
        self.0 = if is_usable { 0 } else { self.0 + 1 };
    }

    const fn needs_handover(&self) -> bool {
        self.0 >= UNUSABLE_CHECKS
    }

    const fn needs_alarm(&self) -> bool {
        self.0 >= DOWN_CHECKS
    }
}

/// Checks this member's disk, storage and links periodically.
pub(super) struct Watchdog {
    pub(super) replica: Arc<Replica>,
    pub(super) resignation: Arc<Resignation>,
}

impl Watchdog {
    pub(super) async fn run(self) {
        let (mut wait, mut outage, mut are_links_suspect) = (None, Outage::default(), false);
        let mut stall = Outage::default();
        loop {
            sleep(INTERVAL).await;
            let applied = self.replica.applied_index();
            let committed = self.replica.log.committed().map_or(0, |committed| committed.index);
            wait = Wait::next(wait, applied, committed, INTERVAL);
            let storage = self.replica.adapter.health();
            outage.record(storage.ok);
            self.check_compactions(&mut stall);
            self.check_direct_clients();
            self.replica.alarms.expire_progress(protocol::STALLED_AFTER);
            // A quarantine has its own alarm, and is not transient.
            let is_quarantined = self.replica.quarantine.is_active();
            self.replica
                .alarms
                .set(Kind::StorageDown, (outage.needs_alarm() && !is_quarantined).then_some(storage.detail));
            let leads = self.replica.leadership.route() == Route::Here;
            self.check_fitness(wait, applied, leads && (is_quarantined || outage.needs_handover())).await;
            if let Some(reason) = self.replica.log.space().alarm().filter(|_| leads) {
                self.yield_to_fit(reason).await;
            }
            are_links_suspect = leads && self.check_links(are_links_suspect).await;
        }
    }

    fn check_compactions(&self, stall: &mut Outage) {
        let engine = self.replica.adapter.engine_stats();
        stall.record(!engine.is_write_stalled || self.replica.adapter.is_out_of_space());
        let detail =
            || format!("the storage slows writes, with {} MiB to compact", engine.compaction_debt >> 20);
        self.replica.alarms.set(Kind::CompactionStall, stall.needs_alarm().then(detail));
    }

    fn check_direct_clients(&self) {
        let source = self.replica.adapter.import_source();
        let clients = source.and_then(|source| Some(source.live()?.direct_clients())).unwrap_or_default();
        let detail =
            || format!("the cluster does not see what these clients write to its storage: {clients:?}");
        self.replica.alarms.set(Kind::DirectClient, (!clients.is_empty()).then(detail));
    }

    async fn yield_to_fit(&self, reason: &str) {
        let reports = self.replica.leadership.reports(REPORT_TIMEOUT).await;
        let (mut successors, fit) =
            (self.replica.transfer.rank(&reports), select(&reports, |report| is_fit(&report.status)));
        successors.retain(|heir| fit.contains(heir));
        self.resignation.yield_to(successors, reason).await;
    }

    /// Withdraws if a majority answers appends, but late, and other members are much better connected.
    ///
    /// Returns whether the links are suspect, in which case one more late probe confirms it at the next check.
    async fn check_links(&self, were_suspect: bool) -> bool {
        let Replica { id, leadership, config, .. } = &*self.replica;
        let (voters, limit) = (leadership.voters(), config.load().raft.heartbeat_interval);
        let round_trip = |within| {
            let appends = self.replica.lease.round_trips(self.replica.vote(), Lease::now()?, within);
            quorum_round_trip(&voters, *id, appends)
        };
        let last_round_trip = || round_trip(majority::patience(leadership) + limit);
        let is_prompt = round_trip(limit * RECENT_HEARTBEATS).is_some_and(|own| own < limit);
        if is_prompt || last_round_trip().is_none() {
            return false;
        }
        // Large entries and the followers' disks also delay appends.
        for _ in 0..if were_suspect { 1 } else { LINK_PROBES } {
            if is_quorum(&voters, &leadership.responsive(limit).await) {
                return false;
            }
        }
        let Some(own) = last_round_trip().filter(|own| *own >= limit) else { return true };
        if better_connected(&voters, own, limit, &self.replica.health.view()).is_empty() {
            return true;
        }
        self.resignation.withdraw(&format!("a majority takes {} ms to answer", own.as_millis())).await;
        false
    }

    async fn check_fitness(&self, wait: Option<Wait>, applied: u64, is_unusable: bool) {
        let log = self.replica.log.durable();
        let hung =
            log.is_stalled(HUNG_WRITE).then(|| format!("a log write has taken more than {HUNG_WRITE:?}"));
        self.replica.alarms.set(Kind::StalledDisk, hung);
        let wait = wait.filter(|wait| wait.lasted >= STALLED_AFTER);
        let write = log.recent_writes().map(|writes| writes.fastest).filter(|write| *write >= SLOW_WRITE);
        let is_suspect = wait.is_some() || write.is_some() || is_unusable;
        let reports =
            if is_suspect { self.replica.leadership.reports(REPORT_TIMEOUT).await } else { Reports::new() };

        let wait = wait.filter(|_| self.replica.applied_index() == applied);
        let ahead = select(&reports, |report| {
            wait.is_some_and(|wait| wait.is_outrun_by(report.status.applied, report.pace))
        });
        let stalled = ahead.first().map(|peer| {
            format!("the storage is stalled after entry {applied}, while node {peer} makes progress")
        });
        self.replica.alarms.set(Kind::StalledStorage, stalled.as_ref());

        let mut faster = select(&reports, |report| write.is_some_and(|own| writes_faster(own, report.pace)));
        // Unless the faster nodes form a quorum, every majority includes this disk, whichever node is the leader.
        if !is_quorum(&self.replica.leadership.voters(), &faster) {
            faster.clear();
        }
        let slow = write.filter(|_| !faster.is_empty());
        let slow = slow.map(|write| {
            format!("log writes take {} ms, far longer than on the majority", write.as_millis())
        });
        self.replica.alarms.set(Kind::SlowDisk, slow.as_ref());

        let (reason, better) = match (stalled, slow) {
            _ if is_unusable => (self.replica.adapter.health().detail, select(&reports, |_| true)),
            (Some(reason), _) => (reason, ahead),
            (None, Some(reason)) => {
                faster.retain(|peer| reports.get(peer).is_some_and(|report| is_fit(&report.status)));
                (reason, faster)
            }
            (None, None) => return,
        };
        let mut successors = self.replica.transfer.rank(&reports);
        successors.retain(|heir| {
            better.contains(heir) && reports.get(heir).is_some_and(|report| report.status.storage.ok)
        });
        self.resignation.yield_to(successors, &reason).await;
    }
}

fn select(reports: &Reports, is_wanted: impl Fn(&StatusReport) -> bool) -> Vec<NodeId> {
    reports.iter().filter(|(_, report)| is_wanted(report)).map(|(id, _)| *id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_causes_a_handover_and_then_an_alarm_unless_it_ends() {
        let mut outage = Outage::default();
        for (checks, handover, alarm) in [
            (7, true, true),
            (6, true, true),
            (5, true, false),
            (3, true, false),
            (2, true, false),
            (1, false, false),
        ] {
            outage.record(true);
            (0..checks).for_each(|_| outage.record(false));
            assert_eq!((outage.needs_handover(), outage.needs_alarm()), (handover, alarm), "{checks}");
        }
    }
}
