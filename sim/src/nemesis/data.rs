//! Members that come back with lost, old or corrupt data. Under their old id they could undo acknowledged writes.

use std::time::Duration;

use checker::failure::{Failure, Result};
use checker::plan::Kind;

use super::{Ending, others};
use crate::world::World;

/// Long enough for writes that a stopped node lacks.
const WRITES: Duration = Duration::from_millis(600);
/// A supervisor's pause before it restarts a process.
const RESTART: Duration = Duration::from_millis(200);

/// How a node with lost or corrupt data becomes a member again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Remedy {
    /// It must rejoin under a new id, with no help but restarts.
    Rejoins,
    /// If it is refused, an operator empties its data directory.
    Wipe,
}

/// The data directory is removed while the others run.
pub(super) fn lose_volume(world: &mut World, slot: usize) -> Result<Ending> {
    let id = id(world, slot);
    world.crash(slot);
    world.disk(slot).wipe()?;
    come_back(world, slot, id, Remedy::Rejoins, Vec::new())
}

/// A bit of the log flips while the node is down.
pub(super) fn flip_bit(world: &mut World, slot: usize) -> Result<Ending> {
    let id = id(world, slot);
    stop_with_entries(world, slot)?;
    world.disk(slot).with_log(|log| log.flip_bit());
    come_back(world, slot, id, Remedy::Rejoins, Vec::new())
}

/// An older copy of the data directory is put back: on some machines while the others run, and on the rest
/// [amid a restart](damage_amid_restart).
pub(super) fn roll_back(world: &mut World, slot: usize) -> Result<Ending> {
    let id = id(world, slot);
    world.crash(slot);
    let backup = world.disk(slot).back_up()?;
    world.start(slot)?;
    world.sleep(3 * WRITES)?;
    if slot.is_multiple_of(2) {
        let complete = crash_all(world, slot, |world| Ok(world.disk(slot).restore(backup)?))?;
        return come_back(world, slot, id, Remedy::Wipe, complete);
    }
    world.crash(slot);
    world.disk(slot).restore(backup)?;
    come_back(world, slot, id, Remedy::Wipe, Vec::new())
}

/// All nodes crash. The damaged one restarts with the two that lack the last writes, which makes a majority.
pub(super) fn damage_amid_restart(world: &mut World, kind: Kind, slot: usize) -> Result<Ending> {
    let id = id(world, slot);
    let complete = crash_all(world, slot, |world| {
        match kind {
            Kind::LoseLog => world.disk(slot).remove_log()?,
            Kind::CutLog => world.disk(slot).with_log(|log| log.cut()),
            _ => world.disk(slot).wipe()?,
        }
        Ok(())
    })?;
    let remedy = if kind == Kind::WipeAmidRestart { Remedy::Rejoins } else { Remedy::Wipe };
    come_back(world, slot, id, remedy, complete)
}

/// Crashes all nodes, inflicts the damage, and starts those that lack the last writes. Returns the others but `slot`.
fn crash_all(
    world: &mut World,
    slot: usize,
    damage: impl FnOnce(&mut World) -> Result<()>,
) -> Result<Vec<usize>> {
    let leader = world.wait_for_leader()?;
    let mut lagging = others(world, slot);
    lagging.sort_by_key(|other| *other == leader);
    let complete = lagging.split_off(lagging.len() / 2);
    lagging.iter().for_each(|other| world.crash(*other));
    world.sleep(WRITES)?;
    stop_with_entries(world, slot)?;
    complete.iter().for_each(|other| world.crash(*other));
    damage(world)?;
    lagging.iter().try_for_each(|other| world.start(*other))?;
    Ok(complete)
}

fn id(world: &World, slot: usize) -> Option<u64> {
    world.status(slot).map(|status| status.id)
}

/// Crashes a node at a moment when its log has entries to damage.
fn stop_with_entries(world: &mut World, slot: usize) -> Result<()> {
    let has_entries =
        |world: &mut World| Ok(world.disk(slot).with_log(|log| log.has_entries()).then_some(()));
    world.until("a log to have entries", has_entries)?;
    world.crash(slot);
    Ok(())
}

/// Starts the damaged node. The ending starts the nodes that are `down`, and waits until the cluster is whole.
fn come_back(
    world: &mut World,
    slot: usize,
    old: Option<u64>,
    remedy: Remedy,
    down: Vec<usize>,
) -> Result<Ending> {
    world.slots[slot].may_exit = true;
    world.start(slot)?;
    Ok(Ending::last(move |world| {
        Ending::Restart(down).run(world)?;
        let end = others(world, slot).into_iter().filter_map(|other| world.status(other));
        let end = end.map(|status| status.last_log).max().unwrap_or(0);
        world.until("a damaged node to be a member again", |world| {
            if world.slots[slot].exit.is_some() {
                if remedy == Remedy::Wipe {
                    world.disk(slot).wipe()?;
                }
                world.sleep(RESTART)?;
                world.start(slot)?;
            }
            Ok(world.status(slot).filter(|status| status.applied > end && world.is_settled()))
        })?;
        world.slots[slot].may_exit = false;
        if remedy == Remedy::Rejoins && id(world, slot) == old {
            return Err(Failure::Broken(format!("machine {} lost its data and kept its id", slot + 1)));
        }
        Ok(())
    }))
}
