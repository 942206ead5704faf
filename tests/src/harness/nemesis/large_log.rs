//! A crash when the log is longer than the entry cache, so that a failover or a restart must read it from disk.

use super::Fault;
use super::process::Kill;
use crate::harness::deployment::{Deployment, SNAPSHOT_LOG_BYTES};
use crate::harness::failure::{Failure, Result};

const VALUE_BYTES: usize = 1 << 20;
/// Leaves room on a node's disk.
const VALUES: usize = 100;

/// `kill -9` of a node after many large writes without a snapshot.
pub(super) struct Crash {
    slot: usize,
    kill: Kill,
}

impl Crash {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot, kill: Kill::of(vec![slot]) }
    }
}

impl Fault for Crash {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        deployment.set_option("raft.snapshot_log_bytes", "1GiB", None)?;
        let words = format!("SET large {}", "x".repeat(VALUE_BYTES));
        for _ in 0..VALUES {
            deployment.ask(self.slot, &words).map_err(Failure::Broken)?;
        }
        self.kill.begin(deployment)
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        let seen = self.kill.end(deployment)?;
        deployment.set_option("raft.snapshot_log_bytes", SNAPSHOT_LOG_BYTES, Some(self.slot))?;
        Ok(format!("after {VALUES} writes of {VALUE_BYTES} bytes: {seen}"))
    }
}
