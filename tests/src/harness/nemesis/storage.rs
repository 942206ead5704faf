//! Kills or pauses a node's Kiwi.

use nix::sys::signal::Signal;

use super::Fault;
use crate::harness::deployment::Deployment;
use crate::harness::failure::{Failure, Result};
use crate::process::Process;

/// `kill -9` of a Kiwi.
pub(super) struct Kill {
    slot: usize,
    seen: String,
}

impl Kill {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot, seen: String::new() }
    }
}

impl Fault for Kill {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        let storage = deployment.node(self.slot)?.storage.take();
        let mut storage = storage.ok_or_else(|| Failure::Machine("there is no Kiwi".to_owned()))?;
        self.seen = storage.kill()?;
        Ok(())
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        deployment.launch_storage(self.slot)?;
        Ok(format!("the Kiwi of slot {}: {}", self.slot + 1, self.seen))
    }
}

/// SIGSTOP of a Kiwi, and SIGCONT later.
pub(super) struct Hang {
    slot: usize,
}

impl Hang {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot }
    }

    fn kiwi<'a>(&self, deployment: &'a mut Deployment) -> Result<&'a Process> {
        let kiwi = deployment.node(self.slot)?.storage.as_ref();
        kiwi.ok_or_else(|| Failure::Machine("there is no Kiwi".to_owned()))
    }
}

impl Fault for Hang {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.kiwi(deployment)?.signal(Signal::SIGSTOP)?;
        deployment.until("a Kiwi to stop", |deployment| self.kiwi(deployment).is_ok_and(Process::is_stopped))
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        self.kiwi(deployment)?.signal(Signal::SIGCONT)?;
        Ok(format!("the Kiwi of slot {} was stopped", self.slot + 1))
    }
}
