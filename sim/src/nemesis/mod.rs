//! The faults of `make prove`, as its plan draws them, and a storm of many at once.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`links`] | partitions |
//! | [`operator`] | transfers, membership changes and snapshots |
//! | [`data`] | members that come back with lost, old or corrupt data |
//! | [`storm`] | short, overlapping faults that need not spare a majority |
//! | [`script`] | faults that are constructed step by step |
//! | [`poison`] | scripts with a command that kills the nodes that apply it |
//! | [`moves`] | two shards, and faults while slots move between them |
//! | [`sites`] | two sites, and faults while they switch |
//! | [`takeover`] | a disaster, a takeover and the return of the old site |

mod data;
mod links;
mod moves;
mod operator;
mod poison;
pub(crate) mod script;
mod sites;
pub(crate) mod storm;
mod takeover;

use std::sync::atomic::Ordering;
use std::time::Duration;

use checker::failure::{Failure, Result};
use checker::plan::{Kind, Planned, Round, Target};
use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::machine::disk::Condition;
use crate::node::Pause;
use crate::workload::probe;
use crate::world::World;

/// The kinds of faults that can be simulated.
pub const KINDS: [Kind; 24] = {
    use Kind::*;
    [
        Kill,
        KillAll,
        Pause,
        Isolate,
        OneWay,
        CutLink,
        Slow,
        OneFollower,
        LinkMatrix,
        Clock,
        FullDisk,
        SlowDisk,
        StalledDisk,
        StalledApply,
        Transfer,
        Membership,
        Snapshot,
        WipeAmidRestart,
        RollBack,
        LoseLog,
        CutLog,
        LostVolume,
        BitFlip,
        Rebuild,
    ]
};

/// Steps of a wall clock, in milliseconds.
const CLOCK_STEPS: [i64; 6] = [3_600_000, -3_600_000, 30_000, -30_000, 2_500, -2_500];
const SLOW_SYNC: Duration = Duration::from_millis(450);

/// Ends a fault.
type Undo = Box<dyn FnOnce(&mut World) -> Result<()>>;

/// The cleanup that a fault still needs after [`World::heal`].
enum Ending {
    Nothing,
    Restart(Vec<usize>),
    /// Needs the other fault of the round to have ended.
    Last(Undo),
}

impl Ending {
    fn last(end: impl FnOnce(&mut World) -> Result<()> + 'static) -> Self {
        Self::Last(Box::new(end))
    }

    fn run(self, world: &mut World) -> Result<()> {
        match self {
            Self::Nothing => Ok(()),
            Self::Restart(slots) => slots.into_iter().try_for_each(|slot| world.start(slot)),
            Self::Last(end) => end(world),
        }
    }
}

/// Injects the faults of a round, checks progress while they last, and heals them.
pub(crate) fn round(world: &mut World, round: &Round) -> Result<()> {
    let (mut struck, mut endings) = (Vec::new(), Vec::new());
    for fault in &round.faults {
        struck.push(victim(world, fault, &struck)?);
    }
    for (place, (fault, slot)) in round.faults.iter().zip(&struck).enumerate() {
        if place > 0 {
            world.sleep(round.gap)?;
        }
        world.trace.say(format_args!("{fault}, on machine {}", slot + 1));
        endings.push(begin(world, fault.kind, *slot)?);
    }
    match round.faults[..] {
        [fault] if fault.kind.spares_a_majority() => probe::progress(world, fault.kind, &struck, round.hold)?,
        _ => world.sleep(round.hold)?,
    }
    world.heal();
    endings.sort_by_key(|ending| matches!(ending, Ending::Last(_)));
    endings.into_iter().try_for_each(|ending| ending.run(world))
}

/// The slot that a fault targets. No slot is targeted twice.
fn victim(world: &mut World, fault: &Planned, struck: &[usize]) -> Result<usize> {
    let leader = world.wait_for_leader()?;
    let which = match fault.target {
        Target::Leader if !struck.contains(&leader) => return Ok(leader),
        Target::Leader => 0,
        Target::Follower(which) => which,
    };
    let mut followers = others(world, leader);
    followers.retain(|slot| !struck.contains(slot));
    Ok(followers[which % followers.len()])
}

fn begin(world: &mut World, kind: Kind, slot: usize) -> Result<Ending> {
    let healthy = Condition::default();
    match kind {
        Kind::Kill => return Ok(crash(world, vec![slot])),
        Kind::KillAll => return Ok(crash(world, world.members())),
        Kind::Pause => pause(world, slot),
        Kind::Isolate | Kind::OneWay | Kind::CutLink | Kind::Slow | Kind::OneFollower | Kind::LinkMatrix => {
            links::impair(world, kind, slot);
        }
        Kind::Clock => step_clock(world, slot),
        Kind::FullDisk => return Ok(fill_disk(world, slot)),
        Kind::SlowDisk => world.impair(slot, Condition { delay: SLOW_SYNC, ..healthy }),
        Kind::StalledDisk => world.impair(slot, Condition { is_stalled: true, ..healthy }),
        Kind::StalledApply => world.impair(slot, Condition { is_storage_stalled: true, ..healthy }),
        Kind::Transfer => return Ok(operator::transfer(world, slot)),
        Kind::Membership => return operator::replace(world, slot),
        Kind::Snapshot => return Ok(operator::outrun(world, slot)),
        Kind::WipeAmidRestart | Kind::LoseLog | Kind::CutLog => {
            return data::damage_amid_restart(world, kind, slot);
        }
        Kind::Rebuild => return Ok(corrupt_storage(world, slot)),
        Kind::RollBack => return data::roll_back(world, slot),
        Kind::LostVolume => return data::lose_volume(world, slot),
        Kind::BitFlip => return data::flip_bit(world, slot),
        _ => return Err(Failure::Machine(format!("{kind} cannot be simulated"))),
    }
    Ok(Ending::Nothing)
}

fn crash(world: &mut World, slots: Vec<usize>) -> Ending {
    slots.iter().for_each(|slot| world.crash(*slot));
    Ending::Restart(slots)
}

fn pause(world: &mut World, slot: usize) {
    let how = if world.random.random() { Pause::Stop } else { Pause::Suspend };
    world.pause(slot, how);
}

fn step_clock(world: &mut World, slot: usize) {
    let ahead_ms = CLOCK_STEPS.choose(&mut world.random).copied().unwrap_or_default();
    world.trace.say(format_args!("the clock of machine {} is ahead by {ahead_ms} ms", slot + 1));
    world.set_clock(slot, ahead_ms);
}

/// The storage fails at its next run, and must be rebuilt while its node keeps running.
fn corrupt_storage(world: &mut World, slot: usize) -> Ending {
    world.disk(slot).is_corrupt.store(true, Ordering::Relaxed);
    Ending::last(move |world| {
        world.until("a storage to be rebuilt", |world| {
            let is_sound = !world.disk(slot).is_corrupt.load(Ordering::Relaxed)
                && world.status(slot).is_some_and(|status| status.storage.ok);
            Ok((is_sound || slot == world.spare).then_some(()))
        })
    })
}

/// The simulated log reports the failure as final, as after a failed sync, so the node must exit.
fn fill_disk(world: &mut World, slot: usize) -> Ending {
    world.slots[slot].may_exit = true;
    world.impair(slot, Condition { is_full: true, ..Condition::default() });
    Ending::last(move |world| {
        let has_exited =
            |world: &mut World| Ok((!world.disk(slot).with_log(|log| log.has_failed())).then_some(()));
        world.until("a node with a full disk to exit", has_exited)?;
        world.slots[slot].may_exit = false;
        world.start(slot)
    })
}

/// The slots of the other members.
fn others(world: &World, slot: usize) -> Vec<usize> {
    world.members().into_iter().filter(|other| *other != slot).collect()
}
