//! Disks that are full for a while. The node must stay up, and resume by itself.

use super::Fault;
use crate::filler::Filler;
use crate::harness::deployment::Deployment;
use crate::harness::failure::Result;

/// Fills a node's disk and keeps it full.
pub(super) struct Full {
    slot: usize,
    filler: Option<Filler>,
}

impl Full {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot, filler: None }
    }

    fn has_alarm(&self, deployment: &Deployment) -> Option<bool> {
        Some(deployment.status(self.slot)?.alarms.iter().any(|alarm| alarm.name == "disk-full"))
    }
}

impl Fault for Full {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.filler = Some(Filler::start(&deployment.slots[self.slot].disk));
        Ok(())
    }

    fn look(&mut self, deployment: &mut Deployment) -> Result<()> {
        deployment
            .until("a node to report its full disk", |deployment| self.has_alarm(deployment) == Some(true))
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        self.filler = None;
        // A Kiwi on the same disk may have exited.
        let storage = &mut deployment.node(self.slot)?.storage;
        if storage.as_mut().is_some_and(|process| process.ended().is_some()) {
            *storage = None;
            deployment.launch_storage(self.slot)?;
        }
        deployment.until("a node to resume", |deployment| self.has_alarm(deployment) == Some(false))?;
        Ok(format!("slot {} reported its full disk, and resumed", self.slot + 1))
    }
}
