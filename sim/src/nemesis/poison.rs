//! A command that kills the nodes that apply it, among running clients.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use adapter::Reply;
use checker::failure::{Failure, Result};
use checker::history::Outcome;
use raft::Consistency;
use raft::health::Alarm;
use rand::RngExt;

use super::{operator, others};
use crate::machine::storage::POISON;
use crate::workload::client::Command;
use crate::workload::{Load, probe};
use crate::world::{Task, VOTERS, WAIT_TIMEOUT, World};

const SECOND: Duration = Duration::from_secs(1);
/// How long a node stays parked before it tries the entry again.
const FIRST_PAUSE: Duration = Duration::from_secs(60);

/// All members die. One may be absent, and others crash while the command is being voided.
pub(super) fn void(world: &mut World, leader: usize, follower: usize) -> Result<Load> {
    let (load, absent) = (Load::start(world), world.random.random::<bool>().then_some(follower));
    absent.into_iter().for_each(|slot| world.crash(slot));
    let present: Vec<usize> = world.members().into_iter().filter(|slot| Some(*slot) != absent).collect();
    plant(world, leader, &world.members())?;
    let index = until_parked(world, &present)?;
    if absent.is_some() {
        expect_refusal(world, &present, index, "use FORCE")?;
    }
    void_amid_crashes(world, &present, index)?;
    if absent.is_some() && world.random.random() {
        operator::purge_past(world, follower, index)?;
    }
    world.start(follower)?;
    expect_counts(world, false)?;
    // The next replay must skip the command too.
    world.members().into_iter().for_each(|slot| world.crash(slot));
    world.members().into_iter().try_for_each(|slot| world.start(slot))?;
    expect_counts(world, false).map(|()| load)
}

/// The leader survives, and is cut off or down while the others void the command.
pub(super) fn overrule(world: &mut World, leader: usize) -> Result<Load> {
    let (load, present) = (Load::start(world), others(world, leader));
    let write = plant(world, leader, &present)?;
    acknowledged(world, write)?;
    for other in &present {
        world.network.cut(leader, *other);
        world.network.cut(*other, leader);
    }
    operator::snapshot(world, leader);
    let index = until_parked(world, &present)?;
    if world.random.random() {
        world.crash(leader);
    }
    void_amid_crashes(world, &present, index)?;
    world.slots[leader].may_diverge = true;
    // A start behind the partition learns nothing.
    world.start(leader)?;
    let delay = world.random.random_range(0..3) * SECOND;
    world.sleep(delay)?;
    world.heal();
    let is_diverged = |world: &World| alarms(world, leader).iter().any(|alarm| alarm.name == "diverged");
    world.until("the survivor to be overruled", |world| Ok(is_diverged(world).then_some(())))?;
    world.until("the survivor to be rebuilt", |world| Ok((!is_diverged(world)).then_some(())))?;
    world.slots[leader].may_diverge = false;
    expect_counts(world, false).map(|()| load)
}

/// The leader survives and stays, so the command stands.
pub(super) fn rebuild(world: &mut World, leader: usize) -> Result<Load> {
    let (load, members) = (Load::start(world), world.members());
    let write = plant(world, leader, &others(world, leader))?;
    let index = acknowledged(world, write)?;
    expect_refusal(world, &[leader], index, "has applied entry")?;
    until_applied(world, &members, index)?;
    expect_counts(world, true).map(|()| load)
}

/// The deaths were a coincidence, and no operator comes.
pub(super) fn coincidence(world: &mut World, leader: usize) -> Result<Load> {
    let members = world.members();
    plant(world, leader, &members)?;
    let index = until_parked(world, &members)?;
    world.slots.iter().for_each(|slot| slot.machine.is_vulnerable.store(false, Ordering::Relaxed));
    world.sleep(FIRST_PAUSE)?;
    until_applied(world, &members, index)?;
    expect_counts(world, true).map(|()| Load::start(world))
}

/// Proposes the command between two harmless ones.
fn plant(world: &mut World, leader: usize, victims: &[usize]) -> Result<Task<Outcome<(Reply, u64)>>> {
    world.sleep(SECOND)?;
    for slot in victims {
        world.slots[*slot].machine.is_vulnerable.store(true, Ordering::Relaxed);
        world.slots[*slot].may_exit = true;
    }
    let (cluster, write) =
        (Arc::clone(&world.cluster), Command::Write(format!("INCR before; INCR {POISON}; INCR after")));
    Ok(world.spawn(async move { cluster.call(leader, WAIT_TIMEOUT, write).await }))
}

fn acknowledged(world: &mut World, write: Task<Outcome<(Reply, u64)>>) -> Result<u64> {
    match world.join("the write", write)? {
        Outcome::Ok((_, index)) => Ok(index),
        _ => Err(Failure::NoFault("the survivor has not applied the command".to_owned())),
    }
}

fn alarms(world: &World, slot: usize) -> Vec<Alarm> {
    world.status(slot).map_or_else(Vec::new, |status| status.alarms)
}

/// Restarts the nodes that die, until `look` returns a value.
fn supervise<T>(
    world: &mut World,
    slots: &[usize],
    what: &str,
    look: impl Fn(&World) -> Option<T>,
) -> Result<T> {
    world.until(what, |world| {
        slots.iter().try_for_each(|slot| world.start(*slot))?;
        Ok(look(world))
    })
}

/// Waits until too few nodes are left for a majority. Returns the index of the entry.
fn until_parked(world: &mut World, slots: &[usize]) -> Result<u64> {
    let mut index = 0;
    for more in 0..slots.len() - VOTERS / 2 {
        index = supervise(world, slots, "a node to park", |world| {
            let mut parked = slots.iter().filter(|slot| alarms(world, **slot).iter().any(Alarm::is_parked));
            Some(world.status(*parked.nth(more)?)?.applied + 1)
        })?;
    }
    world.trace.say(format_args!("reached: nodes are parked before entry {index}"));
    Ok(index)
}

fn until_applied(world: &mut World, slots: &[usize], index: u64) -> Result<()> {
    for slot in slots {
        let has_passed = |world: &World| world.status(*slot).filter(|status| status.applied >= index);
        supervise(world, slots, "a node to pass the entry", has_passed)?;
    }
    Ok(())
}

/// Asks a node to void the command that its alarm names. The result is the refusal, if there is one.
fn request(world: &World, slot: usize, index: u64, force: bool) -> Task<Outcome<Option<String>>> {
    let void = move |node: raft::Handle| async move {
        match index.to_string().parse() {
            Ok(target) => node.void(target, force).await.err().map(|error| error.to_string()),
            Err(error) => Some(format!("{error}")),
        }
    };
    let cluster = Arc::clone(&world.cluster);
    world.spawn(async move { cluster.ask(slot, WAIT_TIMEOUT / 2, void).await })
}

/// Other refusals may come first, while nodes are still dying.
fn expect_refusal(world: &mut World, slots: &[usize], index: u64, reason: &str) -> Result<()> {
    world.until(reason, |world| {
        slots.iter().try_for_each(|slot| world.start(*slot))?;
        match world.join("a refusal", request(world, slots[0], index, false))? {
            Outcome::Ok(None) => Err(Failure::Broken("the command was voided".to_owned())),
            outcome => Ok(matches!(outcome, Outcome::Ok(Some(text)) if text.contains(reason)).then_some(())),
        }
    })
}

fn void_amid_crashes(world: &mut World, slots: &[usize], index: u64) -> Result<()> {
    let pick = |world: &mut World| slots[world.random.random_range(0..slots.len())];
    let mut crashes = world.random.random_range(0..4);
    world.until("the command to be voided", |world| {
        let asked = pick(world);
        let task = request(world, asked, index, slots.len() < VOTERS);
        if crashes > 0 {
            crashes -= 1;
            let (delay, other) = (world.random.random_range(Duration::ZERO..SECOND / 2), pick(world));
            world.sleep(delay)?;
            [asked, other].into_iter().for_each(|slot| world.crash(slot));
        }
        slots.iter().try_for_each(|slot| world.start(*slot))?;
        let outcome = world.join("the request", task)?;
        world.trace.say(format_args!("machine {} answers the request to void: {outcome:?}", asked + 1));
        let Outcome::Ok(refusal) = outcome else { return Ok(None) };
        Ok(refusal.is_none_or(|text| text.contains("voided already")).then_some(()))
    })?;
    until_applied(world, slots, index)
}

/// Checks that no node dies any more, and that each has applied the harmless commands once.
fn expect_counts(world: &mut World, is_applied: bool) -> Result<()> {
    world.slots.iter_mut().for_each(|slot| slot.may_exit = false);
    probe::recovery(world)?;
    let once = || Reply::bulk(b"1");
    let expected = Reply::Array(vec![once(), if is_applied { once() } else { Reply::Null }, once()]);
    for slot in world.members() {
        let (cluster, read) = (
            Arc::clone(&world.cluster),
            Command::Read(format!("MGET before {POISON} after"), Consistency::Eventual, 0),
        );
        let outcome =
            world.join("a read", world.spawn(async move { cluster.call(slot, SECOND, read).await }))?;
        if !matches!(&outcome, Outcome::Ok((reply, _)) if *reply == expected) {
            return Err(Failure::Broken(format!(
                "machine {} has {outcome:?} instead of {expected:?}",
                slot + 1
            )));
        }
    }
    Ok(())
}
