//! Disks that fail in part while their nodes keep running. The evidence is the alarm that names the fault.

use std::time::Duration;

use nix::sys::signal::Signal;

use super::Fault;
use crate::disk_fault::{Disk, DiskFault};
use crate::engine::Engine;
use crate::harness::deployment::{COMPARE_INTERVAL, Deployment, WAIT_TIMEOUT};
use crate::harness::failure::{Failure, Result};

/// A fault of some files on some nodes.
pub(super) struct Impaired {
    slots: Vec<usize>,
    fault: DiskFault,
    files: &'static str,
    /// What the first node must report.
    alarm: &'static str,
    seen: String,
}

impl Impaired {
    pub(super) fn slow(slot: usize) -> Self {
        let fault = DiskFault::Slow(Duration::from_millis(450));
        Self { slots: vec![slot], fault, files: "/data/log/", alarm: "slow-disk", seen: String::new() }
    }

    pub(super) fn stalled(slot: usize) -> Self {
        Self { fault: DiskFault::Stalled, files: "/data/", alarm: "stalled-disk", ..Self::slow(slot) }
    }

    pub(super) fn without_snapshot_space(slots: Vec<usize>) -> Self {
        let (files, alarm) = ("/data/snapshots/", "snapshot-failed");
        Self { slots, fault: DiskFault::Full, files, alarm, seen: String::new() }
    }

    fn each_disk(&self, deployment: &Deployment, change: impl Fn(&Disk)) -> Result<()> {
        let disks = self.slots.iter().map(|slot| deployment.slots[*slot].disk_faults.as_ref().map(&change));
        disks.collect::<Option<()>>().ok_or_else(|| Failure::Machine("there is no disk shim".to_owned()))
    }
}

impl Fault for Impaired {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.each_disk(deployment, |disk| disk.inject(self.fault, self.files))?;
        if matches!(self.fault, DiskFault::Full) {
            for &slot in &self.slots {
                // BGSAVE is refused during an automatic snapshot, which either meets the fault or ends soon.
                deployment.until("a snapshot to start", |deployment| {
                    let alarms = deployment.status(slot).map(|status| status.alarms).unwrap_or_default();
                    alarms.iter().any(|alarm| alarm.name == self.alarm)
                        || deployment.ask(slot, "BGSAVE").is_ok()
                })?;
            }
        }
        Ok(())
    }

    fn look(&mut self, deployment: &mut Deployment) -> Result<()> {
        deployment.until(&format!("the alarm {}", self.alarm), |deployment| {
            let Some(status) = deployment.status(self.slots[0]) else {
                // See `Symptom::Stall`.
                self.seen = "nothing, because it hangs".to_owned();
                return matches!(self.fault, DiskFault::Stalled);
            };
            status
                .alarms
                .iter()
                .find(|alarm| alarm.name == self.alarm)
                .map(|alarm| self.seen = alarm.to_string())
                .is_some()
        })
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        self.each_disk(deployment, Disk::heal)?;
        Ok(format!("slot {} reported {}", self.slots[0] + 1, self.seen))
    }
}

/// A storage that blocks while its node's log works.
pub(super) struct StalledApply(Impaired);

impl StalledApply {
    pub(super) fn of(slot: usize, engine: Engine) -> Self {
        let files = if engine.is_kiwi() { "/data/index/" } else { "/data/data/" };
        Self(Impaired { files, alarm: "stalled-storage", ..Impaired::stalled(slot) })
    }

    /// Restarts the node in its role, so that it must read the key `cold` from its disk.
    fn make_cold(slot: usize, deployment: &mut Deployment) -> Result<()> {
        let leads = deployment.wait_for_leader()? == slot;
        // The value fills a block of its own, which no other read brings into the cache.
        deployment.ask(slot, &format!("SET cold {}", "x".repeat(16 << 10))).map_err(Failure::Broken)?;
        deployment.ask(slot, "STRLEN cold").map_err(Failure::Broken)?;
        // A comparison of all content would load the key into the cache. The restart resets the option on this node.
        deployment.set_option("raft.compare_interval", "0s", None)?;
        deployment.signal(slot, Signal::SIGTERM)?;
        deployment.sidecar(slot)?.wait(WAIT_TIMEOUT);
        deployment.launch(slot)?;
        deployment
            .until("a restarted node to serve", |deployment| deployment.ask(slot, "GET warm").is_ok())?;
        deployment.set_option("raft.compare_interval", "0s", None)?;
        if leads {
            deployment.operate(&format!("RAFT.TRANSFER_LEADER {}", deployment.id(slot)), None)?;
        }
        Ok(())
    }
}

impl Fault for StalledApply {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        let slot = self.0.slots[0];
        Self::make_cold(slot, deployment)?;
        self.0.begin(deployment)?;
        // This node cannot answer it.
        let _ = deployment.ask_within(slot, "GETSET cold read", Duration::from_millis(200));
        Ok(())
    }

    fn look(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.0.look(deployment)
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        let seen = self.0.end(deployment)?;
        deployment.set_option("raft.compare_interval", COMPARE_INTERVAL, None)?;
        Ok(seen)
    }
}
