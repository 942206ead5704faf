//! A disaster, a takeover and the return of the old site, with crashes at random steps.
//!
//! A writer of the old site keeps its own record. Each acknowledged write up to the announced index must be kept, and
//! each later one must be kept or be in a file of lost writes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use adapter::Reply;
use checker::failure::{Failure, Result};
use checker::history::Outcome;
use raft::replay::EntryCommands;
use raft::site::Takeover;
use raft::site::lost::LostWrites;
use rand::RngExt;

use super::sites::separate;
use crate::workload::client::{Command, RETRY};
use crate::world::{HALVES, MACHINES, SITES, Task, World};

/// How long an operator waits for one node.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(8);
/// How long the writer does.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);

/// The log index of each acknowledged element.
type Acknowledged = BTreeMap<String, u64>;

/// Lets the standby `site` take over, and the other one rejoin.
pub(super) fn run(world: &mut World, site: usize) -> Result<()> {
    let (old, new) = (HALVES[1 - site].clone(), HALVES[site].clone());
    let (key, stop) = (format!("takeover-{}", SITES[site]), Arc::<AtomicBool>::default());
    let writer = write(world, old.clone(), key.clone(), Arc::clone(&stop));
    let (slot, cluster) = (new.start, Arc::clone(&world.cluster));
    let early = world.spawn(async move {
        cluster.ask(slot, OPERATOR_TIMEOUT, move |node| attempt(node, site, Some(0))).await
    });
    let early = world.join("an early takeover", early)?;
    require(early == Outcome::Ok(Some(Takeover::NotNeeded)), || {
        format!("a healthy site is taken over: {early:?}")
    })?;

    wait(world, 1500)?;
    strike(world, site)?;
    let announced = take_over(world, site)?;
    world.heal();
    for slot in old.clone() {
        wait(world, 300)?;
        world.start(slot)?;
    }
    let is_fenced = |world: &World, slot| {
        world.status(slot).is_some_and(|it| it.alarms.iter().any(|it| it.name == "fenced"))
    };
    world.until("the old site to be fenced", |world| {
        Ok(old.clone().all(|slot| is_fenced(world, slot)).then_some(()))
    })?;
    for (slot, command) in
        old.zip([Command::Write(format!("DEL {key}")), Command::read(format!("LLEN {key}"))])
    {
        require(call(world, slot, command)? == Outcome::Fail, || {
            format!("fenced machine {} serves", slot + 1)
        })?;
    }
    stop.store(true, Ordering::Relaxed);
    let acknowledged = world.join("the writer to stop", writer)?;
    world.voters = new;
    rejoin(world)?;
    check(world, &key, &acknowledged, announced)
}

fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Failure::Broken(otherwise())) }
}

/// Lets a random time pass.
fn wait(world: &mut World, most_ms: u64) -> Result<()> {
    let duration = Duration::from_millis(world.random.random_range(0..most_ms));
    world.sleep(duration)
}

fn call(world: &mut World, slot: usize, command: Command) -> Result<Outcome<(Reply, u64)>> {
    let cluster = Arc::clone(&world.cluster);
    let task = world.spawn(async move { cluster.call(slot, WRITE_TIMEOUT, command).await });
    world.join("a call", task)
}

fn write(world: &World, slots: Range<usize>, key: String, stop: Arc<AtomicBool>) -> Task<Acknowledged> {
    let cluster = Arc::clone(&world.cluster);
    world.spawn(async move {
        let mut acknowledged = Acknowledged::new();
        for (number, slot) in slots.cycle().enumerate().take_while(|_| !stop.load(Ordering::Relaxed)) {
            let element = format!("{key}-{number}");
            match cluster.call(slot, WRITE_TIMEOUT, Command::Write(format!("RPUSH {key} {element}"))).await {
                Outcome::Ok((_, index)) => drop(acknowledged.insert(element, index)),
                _ => tokio::time::sleep(RETRY).await,
            }
        }
        acknowledged
    })
}

/// Some nodes of the standby `site` fall behind. Then the other site is cut off, is down, or both.
fn strike(world: &mut World, site: usize) -> Result<()> {
    for behind in HALVES[site].clone().skip(world.random.random_range(1..=3)) {
        HALVES[1 - site].clone().for_each(|from| world.network.cut(from, behind));
        wait(world, 300)?;
    }
    let kind = world.random.random_range(0..3);
    if kind > 0 {
        world.trace.say("the sites are separated");
        separate(world);
        wait(world, 1000)?;
    }
    if kind < 2 {
        HALVES[1 - site].clone().for_each(|slot| world.crash(slot));
    }
    Ok(())
}

async fn attempt(node: raft::Handle, site: usize, confirmed: Option<u64>) -> Option<Takeover> {
    node.take_over(SITES[site].to_owned(), confirmed).await.ok()
}

/// Repeats the takeover until it has succeeded. Returns the lowest index that the operator has confirmed.
fn take_over(world: &mut World, site: usize) -> Result<u64> {
    let (mut announced, mut crashes) = (u64::MAX, world.random.random_range(0..=2));
    let ask = |world: &World, slot, confirmed| {
        let cluster = Arc::clone(&world.cluster);
        world.spawn(async move {
            cluster.ask(slot, OPERATOR_TIMEOUT, move |node| attempt(node, site, confirmed)).await
        })
    };
    world.until("a takeover", |world| {
        let slot = world.random.random_range(HALVES[site].clone());
        let preview = ask(world, slot, None);
        match world.join("a preview", preview)? {
            Outcome::Ok(Some(Takeover::Keeps { index, .. })) => {
                world.trace.say(format_args!("machine {} takes over up to index {index}", slot + 1));
                announced = announced.min(index);
                let task = ask(world, slot, Some(index));
                if crashes > 0 {
                    crashes -= 1;
                    crash_amid_takeover(world, site)?;
                }
                world.join("an attempt", task)?;
            }
            Outcome::Ok(Some(Takeover::Active)) => {
                HALVES[site].clone().try_for_each(|slot| world.start(slot))?;
                return Ok(world.leader_among(HALVES[site].clone()).map(|_| announced));
            }
            _ => HALVES[site].clone().try_for_each(|slot| world.start(slot))?,
        }
        Ok(None)
    })
}

/// Waits for the first promise, for the first entry of the generation, or for its leader, and crashes some nodes then.
fn crash_amid_takeover(world: &mut World, site: usize) -> Result<()> {
    let (slots, step) = (HALVES[site].clone(), world.random.random_range(0..4));
    let progress = |world: &World| match step {
        0 | 1 => slots.clone().map(|slot| world.disk(slot).with_log(|log| log.term())).max(),
        2 => slots.clone().map(|slot| world.last_written(slot)).max(),
        _ => world.leader_among(slots.clone()).map(|slot| slot as u64),
    };
    let (before, deadline) = (progress(world), world.trace.now() + OPERATOR_TIMEOUT / 2);
    while progress(world) == before && world.trace.now() < deadline {
        world.tick()?;
    }
    wait(world, if step == 0 { 2 } else { 60 })?;
    let victims: u8 = world.random.random_range(1..8);
    slots.enumerate().filter(|(bit, _)| victims >> bit & 1 == 1).for_each(|(_, slot)| world.crash(slot));
    Ok(())
}

/// Brings all fenced nodes back. An interrupted takeover may have fenced one of its own site.
fn rejoin(world: &mut World) -> Result<()> {
    world.slots.iter_mut().for_each(|slot| slot.may_exit = true);
    let mut crashes = world.random.random_range(0..=2);
    world.until("the old site to rejoin", |world| {
        let (cluster, slot) = (Arc::clone(&world.cluster), world.random.random_range(0..MACHINES));
        let both = |node: raft::Handle| async move {
            for site in SITES {
                let _ = node.rejoin_site(site.to_owned()).await;
            }
        };
        let task = world.spawn(async move { cluster.ask(slot, OPERATOR_TIMEOUT, both).await });
        for _ in 0..4 {
            wait(world, 400)?;
            if crashes > 0 && world.random.random_ratio(1, 3) {
                crashes -= 1;
                let victim = world.random.random_range(0..MACHINES);
                world.crash(victim);
            }
            (0..MACHINES).try_for_each(|slot| world.start(slot))?;
        }
        world.join("an operator", task)?;
        let is_back =
            |slot| world.status(slot).is_some_and(|it| it.alarms.iter().all(|it| it.name != "fenced"));
        Ok((world.is_settled() && (0..MACHINES).all(is_back)).then_some(()))
    })?;
    world.slots.iter_mut().for_each(|slot| slot.may_exit = false);
    Ok(())
}

fn check(world: &mut World, key: &str, acknowledged: &Acknowledged, announced: u64) -> Result<()> {
    let list = world.until("a read", |world| {
        Ok(match call(world, world.voters.start, Command::read(format!("LRANGE {key} 0 -1")))? {
            Outcome::Ok((Reply::Array(list), _)) => Some(list),
            _ => None,
        })
    })?;
    let (saved, is_whole) = saved(world)?;
    let mut lost = 0;
    for (element, index) in acknowledged {
        let copies = list.iter().filter(|kept| **kept == Reply::bulk(element.as_bytes())).count();
        let is_excused = *index > announced && (saved.contains(element.as_bytes()) || !is_whole);
        require(copies == 1 || copies == 0 && is_excused, || {
            format!("{element} of index {index} is there {copies} times after a takeover up to {announced}")
        })?;
        lost += 1 - copies;
    }
    world.trace.say(format_args!("the takeover has lost {lost} of {} writes", acknowledged.len()));
    Ok(())
}

/// The arguments in all files of lost writes, and whether none of those says that it lacks entries.
fn saved(world: &World) -> Result<(BTreeSet<Vec<u8>>, bool)> {
    let (mut all, mut is_whole) = (BTreeSet::new(), true);
    for slot in 0..MACHINES {
        for file in std::fs::read_dir(&world.disk(slot).directory)? {
            let path = file?.path();
            if path.extension().is_none_or(|extension| extension != "log") {
                continue;
            }
            let (mut lost, mut entries) = (LostWrites::open(&path)?, EntryCommands::default());
            is_whole &= lost.purged == 0;
            while let Some(entry) = lost.read()? {
                let Ok(Some(batch)) = entries.of(entry) else { continue };
                let (mut commands, mut args) = (batch.commands(), Vec::new());
                while let Ok(true) = commands.next_into(&mut args) {
                    all.extend(args.iter().map(|arg| arg.to_vec()));
                }
            }
        }
    }
    Ok((all, is_whole))
}
