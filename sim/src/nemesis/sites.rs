//! Two sites. They take over from each other, and then switch back and forth under the usual clients.

use std::time::Duration;

use checker::failure::Result;
use raft::handle::Change;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{SLOW_SYNC, operator, pause, takeover};
use crate::machine::disk::Condition;
use crate::workload::{Load, probe};
use crate::world::{HALVES, MACHINES, SITES, World};

const SWITCHES: usize = 3;
/// How long a fault waits for its step.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// The steps of a switch.
#[derive(Clone, Copy, Debug)]
enum Step {
    Asked,
    BothVote,
    NoLeader,
    HandedOver,
    Demoted,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Nothing,
    Crash,
    CrashSite,
    CrashAll,
    Pause,
    Separate,
    SlowDisk,
}

pub(super) fn run(world: &mut World) -> Result<Load> {
    settle(world)?;
    for _ in 0..world.random.random_range(1..=2) {
        takeover::run(world, standby(world))?;
        settle(world)?;
        probe::replicas(world)?;
    }
    let load = Load::start(world);
    for _ in 0..SWITCHES {
        let (site, think) = (standby(world), world.random.random_range(0..800));
        world.sleep(Duration::from_millis(think))?;
        world.trace.say(format_args!("the cluster switches to site {}", SITES[site]));
        let task = operator::insist(world, world.members(), move |node| async move {
            node.change_membership(Change::Switch { site: SITES[site].to_owned() }).await.is_ok()
        });
        strike(world, site)?;
        world.join("a switch", task)?;
        world.voters = HALVES[site].clone();
        settle(world)?;
    }
    Ok(load)
}

fn standby(world: &World) -> usize {
    usize::from(world.voters == HALVES[0])
}

/// Waits until all members serve, and know each other's roles and sites.
fn settle(world: &mut World) -> Result<()> {
    world.until("the sites to settle", |world| {
        let mut rosters =
            (0..MACHINES).filter_map(|slot| world.inspect(slot, |node| node.roster())).flatten();
        Ok((world.is_settled() && rosters.all(|it| !it.site.is_empty() && !it.resp.is_empty())).then_some(()))
    })?;
    probe::recovery(world)
}

/// Cuts all links between the sites.
pub(super) fn separate(world: &mut World) {
    for (one, other) in HALVES[0].clone().flat_map(|one| HALVES[1].clone().map(move |other| (one, other))) {
        world.network.cut(one, other);
        world.network.cut(other, one);
    }
}

fn has_come(world: &World, site: usize, step: Step) -> bool {
    let leader = world.leader();
    let roster = leader.and_then(|slot| world.inspect(slot, |node| node.roster())).unwrap_or_default();
    let (voters, leads) = (
        roster.iter().filter(|it| it.voter).count(),
        leader.is_some_and(|slot| HALVES[site].contains(&slot)),
    );
    match step {
        Step::Asked => true,
        Step::BothVote => voters == MACHINES,
        Step::NoLeader => leader.is_none() || leads,
        Step::HandedOver => leads,
        Step::Demoted => leads && voters < MACHINES,
    }
}

/// Waits for a step of the switch to `site`, injects a fault, and heals it.
fn strike(world: &mut World, site: usize) -> Result<()> {
    use Fault::*;
    let steps = [Step::Asked, Step::BothVote, Step::NoLeader, Step::HandedOver, Step::Demoted];
    let faults = [Nothing, Crash, Crash, Crash, CrashSite, CrashAll, Pause, Separate, SlowDisk];
    let step = steps.choose(&mut world.random).copied().unwrap_or(Step::Asked);
    let fault = faults.choose(&mut world.random).copied().unwrap_or(Nothing);
    let deadline = world.trace.now() + STEP_TIMEOUT;
    while !has_come(world, site, step) && world.trace.now() < deadline {
        world.tick()?;
    }
    (0..world.random.random_range(0..40)).try_for_each(|_| world.tick())?;
    let any = world.random.random_range(0..MACHINES);
    let slot = if world.random.random() { world.leader().unwrap_or(any) } else { any };
    world.trace.say(format_args!("{fault:?} when {step:?}, on machine {}", slot + 1));
    match fault {
        Nothing => {}
        Crash => world.crash(slot),
        CrashSite => HALVES[slot * 2 / MACHINES].clone().for_each(|slot| world.crash(slot)),
        CrashAll => (0..MACHINES).for_each(|slot| world.crash(slot)),
        Pause => pause(world, slot),
        Separate => separate(world),
        SlowDisk => world.impair(slot, Condition { delay: SLOW_SYNC, ..Condition::default() }),
    }
    let duration = world.random.random_range(Duration::from_millis(100)..Duration::from_millis(1500));
    world.sleep(duration)?;
    world.heal();
    (0..MACHINES).try_for_each(|slot| world.start(slot))
}
