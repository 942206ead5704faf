//! Fault injection. Each fault is injected, verified while active, and healed, and returns evidence that it happened.
//!
//! | module | faults |
//! |---|---|
//! | [`process`] | killed and paused processes |
//! | [`network`] | packet loss and slow links |
//! | [`clock`] | wall clock jumps |
//! | [`disk`] | full disks |
//! | [`partial`] | slow and stalled disks, snapshots without space |
//! | [`rejoin`] | lost volumes and flipped bits, which need no operator |
//! | [`rebuild`] | a storage that is rebuilt from a peer |
//! | [`large_log`] | a crash with a long log |
//! | [`operator`] | leadership transfers, membership changes and snapshots |
//! | [`storage`] | a killed or hung Kiwi |
//! | [`data`] | lost, truncated or rolled-back directories and logs |

mod clock;
mod data;
mod disk;
mod large_log;
mod network;
mod operator;
mod partial;
mod process;
mod rebuild;
mod rejoin;
mod storage;

use super::deployment::Deployment;
use super::failure::{Failure, Result};
use super::plan::{Kind, Planned, Target};

/// A fault with resolved targets.
pub trait Fault {
    /// Injects the fault.
    fn begin(&mut self, deployment: &mut Deployment) -> Result<()>;

    /// Verifies that the fault is active. Called before any fault of the round is healed.
    fn look(&mut self, _deployment: &mut Deployment) -> Result<()> {
        Ok(())
    }

    /// Heals the fault and returns evidence that it happened. Missing evidence is an error.
    fn end(&mut self, deployment: &mut Deployment) -> Result<String>;

    /// Whether the other faults must be healed before this one.
    fn ends_last(&self) -> bool {
        false
    }
}

/// Resolves a planned fault against the current leader. Slots already in `struck` are not chosen as its target.
pub fn of(planned: &Planned, deployment: &mut Deployment, struck: &mut Vec<usize>) -> Result<Box<dyn Fault>> {
    let leader = deployment.wait_for_leader()?;
    let slot = choose(planned.target, leader, &deployment.members(), struck)?;
    struck.push(slot);
    let others: Vec<usize> = deployment.members().into_iter().filter(|other| *other != slot).collect();
    let lot = planned.lot;
    Ok(match planned.kind {
        Kind::Kill => Box::new(process::Kill::of(vec![slot])),
        Kind::KillAll => Box::new(process::Kill::of(deployment.members())),
        Kind::Pause => Box::new(process::Pause::of(slot)),
        Kind::Isolate => Box::new(network::Cut::isolating(slot, &others)),
        Kind::OneWay => Box::new(network::Cut::one_way(slot, &others, lot)),
        Kind::CutLink => Box::new(network::Cut::between(slot, others[lot as usize % others.len()])),
        Kind::Slow => Box::new(network::Slow::of(slot, others, lot)),
        Kind::Clock => Box::new(clock::Jump::of(slot, lot)),
        Kind::FullDisk => Box::new(disk::Full::of(slot)),
        Kind::Transfer => Box::new(operator::Transfer::to(slot)),
        Kind::Membership => Box::new(operator::Replace::of(slot)),
        Kind::Snapshot => Box::new(operator::Snapshot::of(slot)),
        Kind::Rebuild => Box::new(rebuild::Rebuild::of(slot)),
        Kind::KillStorage => Box::new(storage::Kill::of(slot)),
        Kind::Wipe => Box::new(data::Wiped::of(slot)),
        Kind::WipeAmidRestart => Box::new(data::Damaged::of(slot, data::Damage::Removed)),
        Kind::RollBack => Box::new(data::Damaged::of(slot, data::Damage::Older)),
        Kind::LoseLog => Box::new(data::Damaged::of(slot, data::Damage::LogRemoved)),
        Kind::CutLog => Box::new(data::Damaged::of(slot, data::Damage::LogCut)),
        Kind::SlowDisk => Box::new(partial::Impaired::slow(slot)),
        Kind::StalledDisk => Box::new(partial::Impaired::stalled(slot)),
        Kind::NoSnapshotSpace => Box::new(partial::Impaired::without_snapshot_space(deployment.members())),
        Kind::OneFollower => Box::new(network::Cut::leaving_one(slot, &others)),
        Kind::LostVolume => Box::new(rejoin::Rejoins::wiped(slot)),
        Kind::BitFlip => Box::new(rejoin::Rejoins::flipped(slot)),
        Kind::LinkMatrix => {
            let (minority, cut) = network::Cut::matrix(slot, others, lot);
            struck.extend(minority);
            Box::new(cut)
        }
        Kind::LargeLog => Box::new(large_log::Crash::of(slot)),
        Kind::StalledApply => Box::new(partial::StalledApply::of(slot, deployment.engine)),
        Kind::HungStorage => Box::new(storage::Hang::of(slot)),
    })
}

fn choose(target: Target, leader: usize, members: &[usize], struck: &[usize]) -> Result<usize> {
    let followers: Vec<usize> = members.iter().copied().filter(|slot| *slot != leader).collect();
    let first = match target {
        Target::Leader => Some(leader),
        Target::Follower(which) => followers.get(which % followers.len().max(1)).copied(),
    };
    let is_free = |slot: &usize| !struck.contains(slot);
    let found = first.filter(is_free).or_else(|| members.iter().copied().find(is_free));
    found.ok_or_else(|| Failure::Machine("nobody is left to be struck".to_owned()))
}
