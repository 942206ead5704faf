//! Two shards, between which slots move back and forth. Each move gets faults at a stage that the seed draws.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use adapter::shard::{Ownership, SLOTS, Slots, Stage, State};
use checker::failure::{Failure, Result};
use checker::history::Outcome;
use raft::shard::ShardChange;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{SLOW_SYNC, operator, pause};
use crate::machine::disk::Condition;
use crate::network::address;
use crate::workload::Load;
use crate::workload::client::Command;
use crate::world::{HALVES, World};

const MOVES: usize = 5;
/// How long an operator waits for one node, and the faults for their stage.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// A fault that lasts this long makes the source give up.
const LONG_FAULT: Duration = Duration::from_secs(12);

/// When the faults of a move begin.
#[derive(Clone, Copy, Debug)]
enum Moment {
    Copying,
    Frozen,
    Sealed,
    Released,
    Active,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Nothing,
    Crash,
    CrashAll,
    Pause,
    Isolate,
    /// The shards do not reach each other, or only in one direction.
    Separate,
    SlowDisk,
    /// A follower misses the log, and so gets the move from a snapshot.
    Outrun,
    Cancel,
}

pub(super) fn run(world: &mut World) -> Result<Load> {
    // A new shard must be empty.
    world.until("the probe's key to be deleted", |world| {
        let (cluster, delete) = (Arc::clone(&world.cluster), Command::Write("DEL probe".to_owned()));
        let task = world.spawn(async move { cluster.call(HALVES[1].start, STEP_TIMEOUT, delete).await });
        Ok(matches!(world.join("an operator", task)?, Outcome::Ok(_)).then_some(()))
    })?;
    for change in [ShardChange::Enable, ShardChange::Add(address(HALVES[1].start).to_string())] {
        world.until("two shards", |world| Ok(ask(world, 0, change.clone())?.then_some(())))?;
    }
    let (load, mut moved) = (Load::start(world), 0);
    for _ in 0..MOVES {
        let records = world.until("the shards to be idle", |world| Ok(idle_records(world)))?;
        let source = (0..2).max_by_key(|at| records[*at].slots().iter().count()).unwrap_or(0);
        // Most moves take most keys, so that each workload meets several.
        let first = world.random.random_range(0..SLOTS / 2) * u16::from(world.random.random_ratio(1, 3));
        let slots = Slots::from_iter(records[source].slots().iter().skip(first.into()));
        let think = world.random.random_range(Duration::ZERO..Duration::from_millis(800));
        world.sleep(think)?;
        world.trace.say(format_args!("shard {} moves the slots {slots}", source + 1));
        ask(world, source, ShardChange::Move(slots, records[1 - source].id))?;
        strike(world, source)?;
        let after = world.until("a move to end", |world| Ok(idle_records(world)))?;
        match &after[source].last_sent {
            Some((_, Stage::Cancelled(reason))) if !is_excusable(reason) => {
                return Err(Failure::Broken(format!("a move is cancelled: {reason}")));
            }
            _ => moved += usize::from(after[source].slots() != records[source].slots()),
        }
    }
    world.trace.say(format_args!("{moved} of {MOVES} moves have succeeded"));
    Ok(load)
}

/// A shard's clock lags while it has no leader. One that has restarted looks idle until it has replayed its last move.
fn is_excusable(reason: &str) -> bool {
    [ShardChange::CANCELLED, "no progress", "clock", "still busy"].iter().any(|text| reason.contains(text))
}

/// Returns whether a node of the shard has confirmed the change.
fn ask(world: &mut World, shard: usize, change: ShardChange) -> Result<bool> {
    let (cluster, slot) = (Arc::clone(&world.cluster), world.random.random_range(HALVES[shard].clone()));
    let change = |node: raft::Handle| async move {
        node.read_barrier(conf::Consistency::Linearizable, 0).await.is_ok()
            && node.change_shard(change).await.is_ok()
    };
    let task = world.spawn(async move { cluster.ask(slot, STEP_TIMEOUT, change).await });
    Ok(world.join("an operator", task)? == Outcome::Ok(true))
}

fn records(world: &World, machines: Range<usize>) -> impl Iterator<Item = Option<Arc<Ownership>>> {
    machines.map(|slot| world.inspect(slot, |node| node.adapter().ownership()).flatten())
}

/// The records of the two shards, once all nodes agree that no move runs.
fn idle_records(world: &World) -> Option<[Arc<Ownership>; 2]> {
    let [one, other] = HALVES.map(|machines| {
        let all: Vec<_> = records(world, machines).collect::<Option<_>>()?;
        all.iter().all(|record| record.state == State::Idle && *record == all[0]).then(|| Arc::clone(&all[0]))
    });
    let both = [one?, other?];
    (both.iter().map(|record| record.slots().iter().count()).sum::<usize>() == usize::from(SLOTS))
        .then_some(both)
}

fn has_come(world: &World, source: usize, moment: Moment) -> bool {
    let any = |shard: usize, is: fn(&State) -> bool| {
        records(world, HALVES[shard].clone()).flatten().any(|record| is(&record.state))
    };
    let is_released = || any(source, |state| matches!(state, State::Sending(_, Stage::Released(_))));
    match moment {
        Moment::Copying => any(source, |state| matches!(state, State::Sending(..))),
        Moment::Frozen => any(source, |state| matches!(state, State::Sending(_, Stage::Frozen(_)))),
        Moment::Sealed => {
            any(1 - source, |state| matches!(state, State::Receiving(_, receipt) if receipt.is_sealed))
        }
        Moment::Released => is_released(),
        Moment::Active => is_released() && any(1 - source, |state| *state == State::Idle),
    }
}

/// Waits for a stage of the move, injects one or two faults, and heals them.
fn strike(world: &mut World, source: usize) -> Result<()> {
    let moments = [Moment::Copying, Moment::Frozen, Moment::Sealed, Moment::Released, Moment::Active];
    let moment = moments.choose(&mut world.random).copied().unwrap_or(Moment::Copying);
    let deadline = world.trace.now() + STEP_TIMEOUT;
    while !has_come(world, source, moment) && world.trace.now() < deadline {
        world.tick()?;
    }
    let mut lagging = None;
    for _ in 0..world.random.random_range(1..=2) {
        let ticks = if matches!(moment, Moment::Copying) { 100 } else { 4 };
        (0..world.random.random_range(0..ticks)).try_for_each(|_| world.tick())?;
        lagging = lagging.or(inject(world, source, moment)?);
    }
    let short = world.random.random_range(Duration::from_millis(100)..Duration::from_millis(1500));
    let duration = if world.random.random_ratio(1, 25) { LONG_FAULT } else { short };
    world.sleep(duration)?;
    world.heal();
    let others = Vec::from_iter(world.members().into_iter().filter(|slot| Some(*slot) != lagging));
    others.iter().try_for_each(|slot| world.start(*slot))?;
    if let Some(slot) = lagging {
        for _ in 0..3 {
            others.iter().for_each(|other| operator::snapshot(world, *other));
            world.sleep(Duration::from_millis(300))?;
        }
        world.start(slot)?;
    }
    Ok(())
}

/// Returns the machine that stays down until the others have taken snapshots, if there is one.
fn inject(world: &mut World, source: usize, moment: Moment) -> Result<Option<usize>> {
    use Fault::*;
    let faults = [Nothing, Crash, Crash, CrashAll, Pause, Isolate, Separate, SlowDisk, Outrun, Cancel];
    let fault = faults.choose(&mut world.random).copied().unwrap_or(Nothing);
    let shard = world.random.random_range(0..2);
    let (machines, others) = (HALVES[shard].clone(), HALVES[1 - shard].clone());
    let any = world.random.random_range(machines.clone());
    let leader = world.leader_among(machines.clone()).unwrap_or(any);
    let slot = if world.random.random_ratio(3, 4) { leader } else { any };
    world.trace.say(format_args!("{fault:?} when {moment:?}, on machine {}", slot + 1));
    match fault {
        Nothing => {}
        Crash => world.crash(slot),
        CrashAll => machines.for_each(|slot| world.crash(slot)),
        Pause => pause(world, slot),
        Isolate => {
            for other in world.members().into_iter().filter(|other| *other != slot) {
                world.network.cut(slot, other);
                world.network.cut(other, slot);
            }
        }
        Separate => {
            let is_one_way: bool = world.random.random();
            for (from, to) in machines.flat_map(|from| others.clone().map(move |to| (from, to))) {
                world.network.cut(from, to);
                if !is_one_way {
                    world.network.cut(to, from);
                }
            }
        }
        SlowDisk => world.impair(slot, Condition { delay: SLOW_SYNC, ..Condition::default() }),
        Outrun => {
            let follower = machines.into_iter().find(|slot| *slot != leader).unwrap_or(any);
            world.crash(follower);
            return Ok(Some(follower));
        }
        Cancel => drop(ask(world, source, ShardChange::Cancel)?),
    }
    Ok(None)
}
