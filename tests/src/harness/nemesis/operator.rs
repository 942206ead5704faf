//! Operator actions. An action that is rejected during another fault is retried after that fault has healed.

use std::time::Duration;

use nix::sys::signal::Signal;
use raft::status::Role;

use super::Fault;
use crate::differential::resp::Frame;
use crate::harness::deployment::{Deployment, WAIT_TIMEOUT, ask};
use crate::harness::failure::{Failure, Result};

/// How long a node may take to exit after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Transfers leadership to a node, or away from it if it is the leader.
pub(super) struct Transfer {
    slot: usize,
    done: Option<String>,
}

impl Transfer {
    pub(super) fn to(slot: usize) -> Self {
        Self { slot, done: None }
    }

    fn run(&mut self, deployment: &mut Deployment) -> Result<()> {
        let before = deployment.wait_for_leader()?;
        let words = if before == self.slot {
            "RAFT.TRANSFER_LEADER".to_owned()
        } else {
            format!("RAFT.TRANSFER_LEADER {}", deployment.id(self.slot))
        };
        deployment.ask(before, &words).map_err(Failure::NoFault)?;
        let after = deployment.wait_for_leader()?;
        if after == before {
            return Err(Failure::NoFault(format!("slot {} leads on", before + 1)));
        }
        self.done = Some(format!("leadership went from slot {} to {}", before + 1, after + 1));
        Ok(())
    }
}

impl Fault for Transfer {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        match self.run(deployment) {
            Err(Failure::NoFault(_)) => Ok(()),
            other => other,
        }
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        for _ in 0..5 {
            if self.done.is_some() {
                break;
            }
            if let Err(error @ (Failure::Broken(_) | Failure::Machine(_))) = self.run(deployment) {
                return Err(error);
            }
        }
        self.done.take().ok_or_else(|| Failure::NoFault("leadership was never transferred".to_owned()))
    }

    fn ends_last(&self) -> bool {
        true
    }
}

/// Adds a new node, then removes the target node.
pub(super) struct Replace {
    slot: usize,
    new: Option<usize>,
}

impl Replace {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot, new: None }
    }
}

impl Fault for Replace {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        let (new, id) = (deployment.spare()?, deployment.new_id());
        deployment.settle(new, id);
        deployment.launch(new)?;
        self.new = Some(new);
        // The node may not be listening yet; `look` and `end` retry.
        join(deployment, new);
        Ok(())
    }

    fn look(&mut self, deployment: &mut Deployment) -> Result<()> {
        self.new.iter().for_each(|new| join(deployment, *new));
        Ok(())
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        let new = self.new.ok_or_else(|| Failure::Machine("it has not begun".to_owned()))?;
        let (came, goes) = (deployment.id(new), deployment.id(self.slot));
        deployment.until("a new node to vote", |deployment| {
            join(deployment, new);
            votes(deployment, new, came)
        })?;
        let leaves = format!("RAFT.NODE REMOVE {goes}");
        let mut said = String::new();
        let removed = deployment.until("a removed node to be gone", |deployment| {
            if deployment.table(new).is_some_and(|table| table.iter().all(|member| member.id != goes)) {
                return true;
            }
            // The membership check above detects success.
            if let Err(error) = deployment.ask(new, &leaves) {
                said = error;
            }
            false
        });
        removed.map_err(|error| Failure::Broken(format!("{error}; {leaves}: {said}")))?;
        let process = deployment.sidecar(self.slot)?;
        if process.ended().is_none() {
            process.signal(Signal::SIGTERM)?;
        }
        let ended = process.wait(EXIT_TIMEOUT);
        if ended.is_none_or(|status| !status.success()) {
            return Err(Failure::Broken(format!(
                "removed node {goes} was stopped, and ended with {ended:?}"
            )));
        }
        deployment.clear(self.slot)?;
        Ok(format!("node {came} votes, node {goes} is no member"))
    }

    fn ends_last(&self) -> bool {
        true
    }
}

/// Tells a node to join through the other members, ignoring errors.
pub(super) fn join(deployment: &mut Deployment, new: usize) {
    let others = deployment.members().into_iter().filter(|slot| *slot != new);
    let seeds: Vec<String> = others.map(|slot| deployment.slots[slot].raft_address()).collect();
    // Callers check the membership instead of this reply.
    let _ =
        deployment.ask_within(new, &format!("RAFT.CLUSTER JOIN {}", seeds.join(" ")), Duration::from_secs(3));
}

/// Whether `id` is a voter according to the node in `slot`.
pub(super) fn votes(deployment: &Deployment, slot: usize, id: u64) -> bool {
    let table = deployment.table(slot).unwrap_or_default();
    table.iter().any(|member| member.id == id && member.voter)
}

/// Keeps a node down until the others have purged the log that it needs, so that it must install a snapshot.
pub(super) struct Snapshot {
    slot: usize,
    /// The others' highest log index when the node was killed, taken as an upper bound on its own.
    had: u64,
}

impl Snapshot {
    pub(super) fn of(slot: usize) -> Self {
        Self { slot, had: 0 }
    }

    /// Triggers snapshots on the other nodes. Returns whether all have purged entries that the node needs.
    fn purge(&self, deployment: &mut Deployment) -> bool {
        let others = deployment.members().into_iter().filter(|slot| *slot != self.slot);
        let others: Vec<usize> = others.collect();
        others.iter().all(|other| {
            let is_done = deployment.status(*other).is_some_and(|status| status.purged > self.had);
            if !is_done {
                // The caller polls, so a failure is retried.
                let _ = deployment.ask(*other, "RAFT.SNAPSHOT CREATE");
            }
            is_done
        })
    }
}

impl Fault for Snapshot {
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()> {
        deployment.sidecar(self.slot)?.kill()?;
        let ends = deployment.members().into_iter().filter_map(|slot| deployment.status(slot));
        let end = ends.map(|status| status.last_log).max();
        self.had = end.ok_or_else(|| Failure::NoFault("no node says how it is".to_owned()))?;
        Ok(())
    }

    fn end(&mut self, deployment: &mut Deployment) -> Result<String> {
        deployment.until("the log to be given up", |deployment| self.purge(deployment))?;
        deployment.launch(self.slot)?;
        let (slot, had) = (self.slot, self.had);
        deployment.until("a node to be brought back by a snapshot", |deployment| {
            let status = deployment.status(slot);
            status.is_some_and(|status| status.snapshot > had && status.role != Role::Candidate)
        })?;
        let snapshot = deployment.status(slot).map_or(0, |status| status.snapshot);
        Ok(format!("slot {} was away from {had} on, and was brought back at {snapshot}", slot + 1))
    }

    fn ends_last(&self) -> bool {
        true
    }
}

/// Replaces a dead node with a new one, and returns the new id.
pub(super) fn replace(deployment: &mut Deployment, dead: usize) -> Result<u64> {
    let (new, id, old) = (deployment.spare()?, deployment.new_id(), deployment.id(dead));
    deployment.settle(new, id);
    deployment.launch(new)?;
    let words = format!("RAFT.NODE REPLACE {old} {id} {}", deployment.slots[new].raft_address());
    let mut asking: Option<std::thread::JoinHandle<std::result::Result<Frame, String>>> = None;
    let mut said = String::new();
    let replaced = deployment.until("a new node in the place of a dead one", |deployment| {
        let Some(leader) = deployment.leader() else { return false };
        let table = deployment.table(leader).unwrap_or_default();
        let is = |id: u64, votes: bool| table.iter().any(|member| member.id == id && member.voter >= votes);
        if is(id, true) && !is(old, false) {
            return true;
        }
        if is(id, false) {
            join(deployment, new);
        }
        if asking.as_ref().is_none_or(std::thread::JoinHandle::is_finished) {
            if let Some(Ok(Err(error))) = asking.take().map(std::thread::JoinHandle::join) {
                said = error;
            }
            let (address, words) = (deployment.slots[leader].address(), words.clone());
            // REPLACE returns only when the new node is a voter and the old one is removed, so the join must run
            // concurrently.
            asking = Some(std::thread::spawn(move || ask(address, &words, WAIT_TIMEOUT)));
        }
        false
    });
    replaced.map_err(|error| Failure::Broken(format!("{error}; {words}: {said}")))?;
    deployment.clear(dead)?;
    Ok(id)
}
