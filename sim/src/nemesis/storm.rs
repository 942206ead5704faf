//! Short faults in quick succession, which overlap and need not spare a majority. Only safety is expected meanwhile.

use std::time::Duration;

use checker::failure::Result;
use checker::plan::Kind;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{Ending, Undo, links, operator, pause, step_clock};
use crate::machine::disk::Condition;
use crate::world::{MACHINES, World};

const DURATION: Duration = Duration::from_secs(6);
const LINK_FAULTS: [Kind; 5] = [Kind::Isolate, Kind::OneWay, Kind::Slow, Kind::OneFollower, Kind::LinkMatrix];

#[derive(Default)]
struct Storm {
    /// The end time and undo action of each active fault.
    undos: Vec<(Duration, Undo)>,
    /// Nodes that crash shortly after they write a vote of a later term than this.
    traps: [Option<u64>; MACHINES],
    /// Nodes that crash at a set time.
    fuses: [Option<Duration>; MACHINES],
    /// A membership change.
    change: Option<Ending>,
    transfers: Vec<Ending>,
    rebuild: Option<Ending>,
    has_wrong_clock: bool,
}

pub(crate) fn run(world: &mut World) -> Result<()> {
    world.trace.say("a storm begins");
    let (mut storm, mut next, end) = (Storm::default(), world.trace.now(), world.trace.now() + DURATION);
    while world.trace.now() < end {
        let now = world.trace.now();
        if now >= next {
            storm.strike(world)?;
            let longest = if world.random.random_ratio(1, 3) { 60 } else { 1200 };
            next = now + millis(world, 0..longest);
        }
        storm.spring_traps(world);
        let due: Vec<_> = storm.undos.extract_if(.., |(at, _)| *at <= now).collect();
        due.into_iter().try_for_each(|(_, undo)| undo(world))?;
        world.tick()?;
    }
    world.heal();
    storm.undos.into_iter().try_for_each(|(_, undo)| undo(world))?;
    storm
        .transfers
        .into_iter()
        .chain(storm.change)
        .chain(storm.rebuild)
        .try_for_each(|ending| ending.run(world))
}

impl Storm {
    fn strike(&mut self, world: &mut World) -> Result<()> {
        let any = world.members().choose(&mut world.random).copied().unwrap_or_default();
        let slot = world.leader().filter(|_| world.random.random()).unwrap_or(any);
        match world.random.random_range(0..21) {
            0..3 => self.crash(world, slot),
            3 => world.members().into_iter().for_each(|slot| self.crash(world, slot)),
            4 | 5 => self.traps[any] = Some(world.disk(any).with_log(|log| log.term())),
            6..8 => {
                pause(world, slot);
                self.undo_later(world, move |world| world.resume(slot));
            }
            8..12 => {
                let kind = LINK_FAULTS.choose(&mut world.random).copied().unwrap_or(Kind::Isolate);
                let links = links::impair(world, kind, slot);
                self.undo_later(world, move |world| {
                    world.trace.say(format_args!("{kind} of machine {} ends", slot + 1));
                    links.into_iter().for_each(|(from, to)| world.network.mend(from, to));
                });
            }
            12..15 => self.slow_disk(world, slot),
            15 | 16 => {
                world.trace.say(format_args!("transfer to or from machine {}", slot + 1));
                self.transfers.push(operator::transfer(world, slot));
            }
            17 => world.members().into_iter().for_each(|slot| operator::snapshot(world, slot)),
            18 if self.change.is_none() => {
                world.trace.say(format_args!("machine {} is to be replaced", slot + 1));
                self.change = Some(operator::replace(world, slot)?);
            }
            // The log's time follows the median of a majority's clocks, so only one may be wrong.
            19 if !std::mem::replace(&mut self.has_wrong_clock, true) => step_clock(world, slot),
            20 if self.rebuild.is_none() => {
                world.trace.say(format_args!("the storage of machine {} is corrupt", slot + 1));
                self.rebuild = Some(super::corrupt_storage(world, slot));
            }
            _ => {}
        }
        Ok(())
    }

    fn crash(&mut self, world: &mut World, slot: usize) {
        world.crash(slot);
        let at = world.trace.now() + millis(world, 10..1200);
        self.undos.push((at, Box::new(move |world| world.start(slot))));
    }

    /// A slow disk holds much that is unsynced, so it is often followed by a crash.
    fn slow_disk(&mut self, world: &mut World, slot: usize) {
        let condition = match world.random.random_range(0..4) {
            0 => Condition { is_storage_stalled: true, ..Condition::default() },
            _ => Condition { delay: millis(world, 20..500), ..Condition::default() },
        };
        world.trace.say(format_args!("the disk of machine {}: {condition:?}", slot + 1));
        world.impair(slot, condition);
        self.undo_later(world, move |world| world.impair(slot, Condition::default()));
        if world.random.random() {
            self.fuses[slot] = Some(world.trace.now() + millis(world, 0..600));
        }
    }

    fn spring_traps(&mut self, world: &mut World) {
        let now = world.trace.now();
        for slot in 0..MACHINES {
            if self.traps[slot].take_if(|term| world.disk(slot).with_log(|log| log.term()) > *term).is_some()
            {
                self.fuses[slot] = Some(now + millis(world, 0..16));
            }
            if self.fuses[slot].take_if(|at| *at <= now).is_some() {
                self.crash(world, slot);
            }
        }
    }

    fn undo_later(&mut self, world: &mut World, undo: impl FnOnce(&mut World) + 'static) {
        let undo = |world: &mut World| {
            undo(world);
            Ok(())
        };
        self.undos.push((world.trace.now() + millis(world, 100..2500), Box::new(undo)));
    }
}

fn millis(world: &mut World, range: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(world.random.random_range(range))
}
