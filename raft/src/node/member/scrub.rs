//! The scrub: a member reads all its files periodically, and repairs what is corrupt.
//!
//! A corrupt snapshot is made again from the storage. A corrupt storage is [rebuilt](crate::repair::task) in place.
//! With a corrupt log, the node exits to [rejoin](crate::repair::corruption), but only while the other voters are a
//! healthy majority.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::resignation::Resignation;
use crate::apply::quarantine::Fault;
use crate::election::leadership::STATUS_TIMEOUT;
use crate::election::majority::is_quorum;
use crate::failure;
use crate::host::spawn_blocking;
use crate::log_store::LogReader;
use crate::membership::transfer::is_fit;
use crate::network::message::StatusReport;
use crate::repair::corruption;
use crate::replica::Replica;
use crate::report::alarms::Kind;
use crate::snapshot::store::SnapshotStore;
use crate::types::NodeId;

/// The scrub reads at most this much per second.
const BYTES_PER_SECOND: f64 = (32 << 20) as f64;
/// The scrub pauses after reading this many bytes.
const STEP_BYTES: usize = 1 << 20;
/// The maximum delay before the first scrub, so that frequent restarts do not prevent scrubbing.
const FIRST_AFTER: Duration = Duration::from_secs(3600);
/// How often a pending repair, and the configuration, are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum time between two checks of a snapshot that could not be sent.
const SUSPICION_INTERVAL: Duration = Duration::from_secs(60);

/// Corruption found by a scrub.
enum Damage {
    Snapshot(String),
    Storage(String),
    Log(String),
}

/// Returns a function that counts the bytes read, and calls `pause` after each step.
fn throttle(mut pause: impl FnMut(Duration)) -> impl FnMut(usize) {
    let mut read = 0;
    move |bytes| {
        read += bytes;
        if read >= STEP_BYTES {
            pause(Duration::from_secs_f64(std::mem::take(&mut read) as f64 / BYTES_PER_SECOND));
        }
    }
}

/// Reads the snapshot, and the rest too if `all` or if the snapshot is corrupt. Blocking.
fn scrub(snapshots: &SnapshotStore, log: &LogReader, all: bool) -> Option<Damage> {
    let mut pace = throttle(std::thread::sleep);
    let (snapshot, storage) = if all && snapshots.shares_files() {
        (None, snapshots.verify_shared_files(&mut pace))
    } else {
        let snapshot = snapshots.verify_snapshot(&mut pace);
        if !all && snapshot.is_none() {
            return None;
        }
        (
            snapshot.map(|error| Damage::Snapshot(format!("the snapshot: {error}"))),
            snapshots.verify_storage(&mut pace),
        )
    };
    if let Some(error) = storage {
        return Some(Damage::Storage(error));
    }
    let log = log.first_corrupt(&mut pace).filter(|(_, error)| error.is_corruption());
    log.map(|(_, error)| Damage::Log(format!("the log: {error}"))).or(snapshot)
}

/// Runs scrubs and repairs what they find.
pub(super) struct Scrubber {
    pub(super) replica: Arc<Replica>,
    pub(super) resignation: Arc<Resignation>,
}

impl Scrubber {
    /// `unsent` is notified when a snapshot could not be sent.
    pub(super) async fn run(self, unsent: Arc<Notify>) {
        let (mut last, mut longest, mut suspected) = (Instant::now(), FIRST_AFTER, None::<Instant>);
        let mut corrupt_log = None;
        loop {
            let is_unsent = timeout(CHECK_INTERVAL, unsent.notified()).await.is_ok();
            let interval = self.replica.config.load().raft.scrub_interval;
            let is_due = !interval.is_zero() && last.elapsed() >= interval.min(longest);
            let is_suspect = is_unsent && suspected.is_none_or(|at| at.elapsed() >= SUSPICION_INTERVAL);
            if is_due || is_suspect {
                let (quarantine, epoch) = (&self.replica.quarantine, self.replica.quarantine.epoch());
                let (snapshots, log) = (self.replica.snapshots.clone(), self.replica.log.reader());
                // Act only on corruption that a second read confirms.
                let confirmed =
                    move || scrub(&snapshots, &log, is_due).and_then(|_| scrub(&snapshots, &log, is_due));
                let Ok(found) = spawn_blocking(confirmed).await else { return };
                if is_due {
                    (last, longest, corrupt_log) = (Instant::now(), Duration::MAX, None);
                    metrics::counter!("raft_proxy_scrubs_total").increment(1);
                } else {
                    suspected = Some(Instant::now());
                }
                match found {
                    Some(Damage::Log(detail)) => corrupt_log = Some(detail),
                    // A repair replaces both the storage and the snapshot.
                    _ if quarantine.is_active() || quarantine.epoch() != epoch => {}
                    Some(Damage::Storage(reason)) => quarantine.enter(Fault::corrupt(reason)),
                    Some(Damage::Snapshot(detail)) => self.renew_snapshot(&detail).await,
                    None => {}
                }
                self.replica.alarms.set(Kind::Corrupt, corrupt_log.as_ref());
            }
            if let Some(detail) = &corrupt_log
                && self.can_be_rebuilt().await
            {
                return self.exit_for_repair(detail).await;
            }
        }
    }

    /// Returns when a corrupt snapshot has been replaced.
    async fn renew_snapshot(&self, detail: &str) {
        self.replica.alarms.raise(Kind::Corrupt, detail);
        let mut made = self.replica.snapshots.made();
        while self.replica.raft.trigger().snapshot().await.is_ok() && !made.has_changed().unwrap_or(true) {
            if timeout(CHECK_INTERVAL, made.changed()).await.is_ok() {
                break;
            }
        }
    }

    /// Whether the other voters are a healthy majority. Two corrupt nodes see each other's alarm, and both stay.
    async fn can_be_rebuilt(&self) -> bool {
        if !corruption::is_repairable(&self.replica.config.load()) {
            return false;
        }
        let is_sound =
            |report: &StatusReport| is_fit(&report.status) && !Kind::Corrupt.is_among(&report.status.alarms);
        let reports = self.replica.leadership.reports(STATUS_TIMEOUT).await;
        let sound: Vec<NodeId> =
            reports.iter().filter(|(_, report)| is_sound(report)).map(|(id, _)| *id).collect();
        is_quorum(&self.replica.leadership.voters(), &sound)
    }

    async fn exit_for_repair(&self, detail: &str) {
        let others = self.replica.leadership.others().into_iter();
        let members: Vec<String> =
            others.filter_map(|id| Some(self.replica.leadership.place(id)?.raft)).collect();
        corruption::note(&self.replica.config.load(), &members);
        self.resignation.resign().await;
        failure::fail(format!(
            "this node's files are corrupt; start it again to rebuild it from its peers: {detail}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_holds_for_reads_around_the_step_size() {
        for (bytes, count) in [(STEP_BYTES - 1, 16), (STEP_BYTES, 32), (STEP_BYTES + 1, 32)] {
            let mut pauses = Vec::new();
            [bytes; 32].into_iter().for_each(throttle(|pause| pauses.push(pause.as_secs_f64())));
            assert_eq!(pauses.len(), count);
            assert!((pauses.iter().sum::<f64>() - 1.0).abs() < 0.001);
        }
    }
}
