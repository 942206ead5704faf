//! Members whose data is lost or corrupt, and that rejoin under a new id with no operator.

use std::fs;
use std::os::unix::fs::FileExt;

use super::Fault;
use super::data::{kill, newest_segment};
use crate::harness::deployment::{Deployment, remove_contents};
use crate::harness::failure::{Failure, Result};

/// Within the first record of a segment, after the header's block.
const FLIPPED_BYTE: u64 = 4096 + 30;

/// A member is killed, loses its directory or a bit of its log, and is started with the same configuration.
pub(super) struct Rejoins {
    slot: usize,
    is_wiped: bool,
}

impl Rejoins {
    pub(super) fn wiped(slot: usize) -> Self {
        Self { slot, is_wiped: true }
    }

    pub(super) fn flipped(slot: usize) -> Self {
        Self { slot, is_wiped: false }
    }
}

impl Fault for Rejoins {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        kill(deployment, self.slot)?;
        let disk = &deployment.slots[self.slot].disk;
        if self.is_wiped {
            remove_contents(disk)?;
        } else {
            let file =
                fs::File::options().read(true).write(true).open(newest_segment(&disk.join("data/log"))?)?;
            let mut byte = [0];
            file.read_exact_at(&mut byte, FLIPPED_BYTE)?;
            file.write_all_at(&[byte[0] ^ 1], FLIPPED_BYTE)?;
        }
        deployment.node(self.slot)?.rejoins = true;
        deployment.launch(self.slot)
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        let (slot, old, count) = (self.slot, deployment.id(self.slot), deployment.members().len());
        let (address, mut new, mut restarts) = (deployment.slots[slot].raft_address(), None, 0);
        deployment.until("a node to rejoin under a new id", |deployment| {
            // Restart the node, as a process supervisor would.
            if !deployment.runs(slot) && deployment.launch(slot).is_ok() {
                restarts += 1;
            }
            let table = deployment.table(slot).unwrap_or_default();
            let is_done = table.len() == count && table.iter().all(|member| member.voter && member.id != old);
            new = table
                .iter()
                .find(|member| is_done && member.id > old && member.raft == address)
                .map(|member| member.id);
            new.is_some()
        })?;
        if restarts != usize::from(!self.is_wiped) {
            return Err(Failure::Broken(format!("node {old} exited {restarts} times before it rejoined")));
        }
        // Delete the corrupt data that the node set aside, as an operator would.
        for entry in fs::read_dir(deployment.slots[slot].disk.join("data"))?.flatten() {
            if entry.file_name().to_string_lossy().starts_with("corrupt-") {
                fs::remove_dir_all(entry.path())?;
            }
        }
        let new = new.unwrap_or_default();
        deployment.rejoined(slot, new)?;
        Ok(format!("node {old} rejoined as node {new}"))
    }

    fn ends_last(&self) -> bool {
        true
    }
}
