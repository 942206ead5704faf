//! Members that restart after losing their data directory, their log, part of the log, or their recent writes.
//!
//! Under its old id, such a node could help elect a leader that lacks an acknowledged write, so it must be rejected or
//! recover safely. [`Damaged`] restarts it at the worst moment: all nodes are killed, and it is started together with
//! only the nodes that lack the latest writes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Fault;
use super::operator::replace;
use crate::harness::deployment::{Deployment, remove_contents};
use crate::harness::failure::{Failure, Result};
use crate::process::run;

/// The timeout for probing a node.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Kills a node and its Kiwi.
pub(super) fn kill(deployment: &mut Deployment, slot: usize) -> Result<()> {
    deployment.sidecar(slot)?.kill()?;
    if let Some(mut storage) = deployment.node(slot)?.storage.take() {
        storage.kill()?;
    }
    Ok(())
}

/// Returns the reason if a node was rejected: it exited with an error, or it has no cluster and may not join.
fn refusal(deployment: &mut Deployment, slot: usize) -> Result<Option<String>> {
    if let Some(status) = deployment.sidecar(slot)?.ended() {
        let said = deployment.tail(slot);
        let said = said.lines().last().unwrap_or_default();
        if status.success() {
            return Err(Failure::Broken(format!(
                "a node that was to be refused ended with {status}: {said}"
            )));
        }
        return Ok(Some(format!("{status}: {said}")));
    }
    // A wiped node that originally used JOIN has no configured peers to reject it, so make it try to join.
    if !deployment
        .ask_within(slot, "GET any", STATUS_TIMEOUT)
        .is_err_and(|said| said.contains("No Raft Cluster"))
    {
        return Ok(None);
    }
    let seeds = deployment.members().into_iter().filter(|other| *other != slot);
    let seeds: Vec<String> = seeds.map(|other| deployment.slots[other].raft_address()).collect();
    match deployment.ask(slot, &format!("RAFT.CLUSTER JOIN {}", seeds.join(" "))) {
        Ok(answer) => Err(Failure::Broken(format!("wiped, it was let in under its old id: {answer:?}"))),
        // Retry when there is a leader.
        Err(_) if deployment.leader().is_none() => Ok(None),
        Err(said) => {
            kill(deployment, slot)?;
            Ok(Some(said))
        }
    }
}

/// Wipes a member's directory and restarts it under its old id while the others run.
pub(super) struct Wiped {
    slot: usize,
}

impl Wiped {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot }
    }
}

impl Fault for Wiped {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        kill(deployment, self.slot)?;
        remove_contents(&deployment.slots[self.slot].disk)?;
        deployment.launch(self.slot)
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        let (slot, id) = (self.slot, deployment.id(self.slot));
        let mut refused = Ok(None);
        deployment.until("a wiped node to be refused", |deployment| {
            refused = refusal(deployment, slot);
            !matches!(refused, Ok(None))
        })?;
        let refused = refused?.unwrap_or_default();
        let new = replace(deployment, slot)?;
        Ok(format!("wiped node {id} was refused ({refused}), and node {new} took its place"))
    }

    fn ends_last(&self) -> bool {
        true
    }
}

/// The kind of data loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    /// The directory is deleted.
    Removed,
    /// The directory is rolled back to an earlier copy.
    Older,
    /// The Raft log is deleted.
    LogRemoved,
    /// The newest file of the Raft log has lost its last third.
    LogCut,
}

/// Restarts a member after data loss, while only the nodes that lack the latest writes are running.
pub(super) struct Damaged {
    slot: usize,
    damage: Damage,
    /// The up-to-date nodes, which restart last.
    whole: Vec<usize>,
    what: String,
}

impl Damaged {
    pub(super) fn of(slot: usize, damage: Damage) -> Self {
        Self { slot, damage, whole: Vec::new(), what: String::new() }
    }

    fn copy(&self, deployment: &Deployment) -> PathBuf {
        let disk = &deployment.slots[self.slot].disk;
        disk.with_file_name(format!("copy{}", self.slot + 1))
    }

    /// Keeps a copy of the directory as it is now.
    fn keep_copy(&self, deployment: &mut Deployment) -> Result<()> {
        kill(deployment, self.slot)?;
        let copy = self.copy(deployment);
        let _ = fs::remove_dir_all(&copy);
        copy_dir(&deployment.slots[self.slot].disk, &copy)?;
        deployment.launch(self.slot)?;
        let (slot, leader) = (self.slot, deployment.wait_for_leader()?);
        let applied = deployment.status(leader).map_or(0, |status| status.applied);
        deployment.until("a node to catch up", |deployment| {
            deployment.status(slot).is_some_and(|status| status.applied >= applied)
        })
    }

    fn inflict(&mut self, deployment: &Deployment) -> Result<()> {
        let disk = &deployment.slots[self.slot].disk;
        let log = disk.join("data/log");
        self.what = match self.damage {
            Damage::Removed => {
                remove_contents(disk)?;
                "the directory was removed".to_owned()
            }
            Damage::Older => {
                remove_contents(disk)?;
                copy_dir(&self.copy(deployment), disk)?;
                "an older copy of the directory was put back".to_owned()
            }
            Damage::LogRemoved => {
                fs::remove_dir_all(&log)?;
                "the log was removed".to_owned()
            }
            Damage::LogCut => {
                let newest = newest_segment(&log)?;
                // Ignore the preallocated zeros after the last record.
                let length = fs::read(&newest)?.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64;
                fs::File::options().write(true).open(&newest)?.set_len(length * 2 / 3)?;
                format!("{} was cut from {length} to {} bytes", newest.display(), length * 2 / 3)
            }
        };
        Ok(())
    }
}

impl Fault for Damaged {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        if self.damage == Damage::Older {
            self.keep_copy(deployment)?;
        }
        let leader = deployment.wait_for_leader()?;
        let mut others = deployment.members();
        others.retain(|slot| *slot != self.slot);
        // Keep the leader among the up-to-date nodes, so that no election interferes with the next steps.
        others.sort_by_key(|slot| *slot == leader);
        let lack = others.len().div_ceil(2);
        self.whole = others.split_off(lack);
        for slot in &others {
            kill(deployment, *slot)?;
        }
        deployment.until_answered(150)?;
        for slot in self.whole.iter().chain([&self.slot]) {
            kill(deployment, *slot)?;
        }
        self.inflict(deployment)?;
        for slot in others.iter().chain([&self.slot]) {
            deployment.launch(*slot)?;
        }
        Ok(())
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        self.whole.iter().try_for_each(|slot| deployment.launch(*slot))?;
        let (slot, what) = (self.slot, &self.what);
        let mut refused = Ok(None);
        deployment.until("a damaged node to be refused, or to catch up", |deployment| {
            refused = refusal(deployment, slot);
            let newest = deployment.leader().and_then(|leader| deployment.status(leader));
            let own = deployment.status(slot);
            let has_caught_up =
                newest.zip(own).is_some_and(|(newest, own)| own.applied + 50 >= newest.applied);
            !matches!(refused, Ok(None)) || has_caught_up
        })?;
        let Some(refused) = refused? else { return Ok(format!("{what}; it came back and caught up")) };
        let new = replace(deployment, slot)?;
        Ok(format!("{what}; it was refused ({refused}), and node {new} took its place"))
    }

    fn ends_last(&self) -> bool {
        true
    }
}

fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    let from = format!("{}/.", from.display());
    run("cp", &["-a", &from, &to.to_string_lossy()]).map(|_| ()).map_err(Failure::Machine)
}

/// The most recently modified file of a Raft log.
pub(super) fn newest_segment(log: &Path) -> Result<PathBuf> {
    let files = fs::read_dir(log)?.flatten().map(|entry| entry.path());
    let segments = files.filter(|path| path.to_string_lossy().contains("/segment-"));
    let newest = segments.max_by_key(|path| fs::metadata(path).and_then(|found| found.modified()).ok());
    newest.ok_or_else(|| Failure::Machine(format!("{} has no file to cut", log.display())))
}
