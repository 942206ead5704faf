//! Faults whose window is too narrow for random plans, constructed step by step.
//!
//! A script that misses its window fails with [`Failure::NoFault`].

use std::sync::Arc;
use std::time::Duration;

use checker::failure::{Failure, Result};
use checker::history::Outcome;
use raft::status::NodeStatus;

use super::{operator, others, poison};
use crate::machine::disk::Condition;
use crate::trace::TICK;
use crate::workload::Load;
use crate::workload::client::Command;
use crate::world::{Layout, VOTERS, WAIT_TIMEOUT, World};

/// Long enough for an idle cluster to complete its replication and its syncs.
const SETTLE: Duration = Duration::from_secs(1);

/// A scripted fault, which replaces the random faults of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Script {
    /// The snapshot fault crashes a follower that has acknowledged an entry which its status does not show.
    LaggingStatus,
    /// A follower crashes while its vote waits behind a snapshot installation.
    UnsavedVote,
    /// A command kills all members, and is voided while some crash.
    PoisonVoided,
    /// A command is voided in the absence of the one member that has applied it.
    PoisonOverruled,
    /// A command kills all members but one, from which they are rebuilt.
    PoisonSurvived,
    /// The members park before a harmless command, and resume without an operator.
    PoisonMistaken,
    /// Slots move back and forth between two shards of three nodes, with a fault at a random stage of each move.
    Moves,
    /// Two sites of three nodes take over from each other and then switch, with a fault at a random step of each.
    Sites,
}

impl Script {
    pub(crate) fn layout(self) -> Layout {
        match self {
            Self::Moves => Layout::Shards,
            Self::Sites => Layout::Sites,
            _ => Layout::Single,
        }
    }

    /// Overrides the drawn options that scripts depend on. Must be called before the nodes start.
    pub(crate) fn configure(world: &mut World) {
        for slot in &mut world.slots {
            let raft = &mut slot.config.raft;
            raft.pipeline_threshold = Duration::ZERO;
            // Only the script takes snapshots, and a purge keeps the last entry of each.
            (raft.snapshot_log_bytes, raft.keep_entries) = (512 << 20, 1);
            // A comparison would add entries to the log.
            raft.compare_interval = Duration::from_secs(3600);
        }
    }

    /// Injects the fault into an idle cluster and heals it. Returns the clients that it has started.
    pub(crate) fn run(self, world: &mut World) -> Result<Load> {
        let leader = world.wait_for_leader()?;
        let follower = others(world, leader)[0];
        match self {
            Self::LaggingStatus => lagging_status(world, leader, follower),
            Self::UnsavedVote => unsaved_vote(world, follower),
            Self::PoisonVoided => poison::void(world, leader, follower),
            Self::PoisonOverruled => poison::overrule(world, leader),
            Self::PoisonSurvived => poison::rebuild(world, leader),
            Self::PoisonMistaken => poison::coincidence(world, leader),
            Self::Moves => super::moves::run(world),
            Self::Sites => super::sites::run(world),
        }
    }
}

/// openraft publishes its metrics only when its queue is empty. So an append that waits for the disk hides the
/// acknowledged one before it. A purge that merely passes the status lets the follower catch up without a snapshot.
fn lagging_status(world: &mut World, leader: usize, follower: usize) -> Result<Load> {
    // The stall must end before a heartbeat times out, which would stop the pipeline.
    others(world, leader).into_iter().for_each(|other| world.network.delay(leader, other, TICK));
    // The pipeline starts at the first append after a few health probes have measured the link.
    world.sleep(5 * world.config.raft.health_interval)?;
    write(world, leader)?;
    world.sleep(SETTLE)?;
    world.impair(follower, Condition { is_stalled: true, ..Condition::default() });
    let first = write(world, leader)?;
    let second = write(world, leader)?;
    // The sync in progress completes, and the next one does not.
    world.impair(follower, Condition { delay: WAIT_TIMEOUT, ..Condition::default() });
    reach(world, "the follower writes the second entry", |world| world.last_written(follower) >= second)?;
    let is_hidden = is_on_all_followers(world, leader, first)?
        && reports(world, follower, |status| status.last_log < first);
    require(world, "the status lacks an acknowledged entry", is_hidden)?;

    let ending = operator::outrun(world, follower);
    world.heal();
    let peers = others(world, follower);
    reach(world, "the peers apply both entries", |world| {
        peers.iter().all(|peer| reports(world, *peer, |status| status.applied >= second))
    })?;
    peers.iter().for_each(|peer| operator::snapshot(world, *peer));
    reach(world, "the peers purge exactly up to the acknowledged entry", |world| {
        peers.iter().all(|peer| reports(world, *peer, |status| status.purged == first))
    })?;
    let load = Load::start(world);
    ending.run(world)?;
    Ok(load)
}

/// openraft accepts a new leader in memory at once, but saves the vote only after the installation.
fn unsaved_vote(world: &mut World, follower: usize) -> Result<Load> {
    let load = Load::start(world);
    world.crash(follower);
    let had = world.last_written(follower);
    operator::purge_past(world, follower, had)?;
    world.start(follower)?;
    // An earlier stall would block the replay of the log at startup.
    reach(world, "the follower runs", |world| reports(world, follower, |status| status.term > 0))?;
    world.impair(follower, Condition { is_storage_stalled: true, ..Condition::default() });
    reach(world, "a snapshot replaces the log and waits for the storage", |world| {
        reports(world, follower, |status| status.purged > had && status.applied <= had)
    })?;

    // The follower completes no append now, so its status names a leader only until its election timeout. A transfer
    // is faster than that.
    let leader = world.wait_for_leader()?;
    let transfer = operator::transfer(world, leader);
    let saved_term = |world: &World| world.disk(follower).with_log(|log| log.term());
    reach(world, "the follower accepts a leader whose term it has not saved", |world| {
        world.leader().and_then(|leader| world.status(leader)).is_some_and(|leader| {
            leader.term > saved_term(world)
                && reports(world, follower, |status| status.leader == Some(leader.id))
        })
    })?;
    let reported = world.status(follower).map_or(0, |status| status.term);
    world.crash(follower);
    let kept = saved_term(world);
    if kept < reported {
        let why = format!("machine {} reported term {reported}, and restarts in {kept}", follower + 1);
        return Err(Failure::Broken(why));
    }
    world.heal();
    world.start(follower)?;
    transfer.run(world)?;
    Ok(load)
}

/// Commits one entry, and returns its index.
fn write(world: &mut World, leader: usize) -> Result<u64> {
    let (cluster, command) = (Arc::clone(&world.cluster), Command::Write("SET script done".to_owned()));
    let task = world.spawn(async move { cluster.call(leader, SETTLE, command).await });
    match world.join("a write", task)? {
        Outcome::Ok((_, index)) => Ok(index),
        _ => Err(Failure::NoFault("a write of the script failed".to_owned())),
    }
}

/// Whether the leader receives every follower's acknowledgement of an entry.
fn is_on_all_followers(world: &mut World, leader: usize, index: u64) -> Result<bool> {
    let (cluster, followers) = (Arc::clone(&world.cluster), VOTERS - 1);
    let count = move |node: raft::Handle| async move { node.wait_replicated(index, followers, SETTLE).await };
    let task = world.spawn(async move { cluster.ask(leader, WAIT_TIMEOUT, count).await });
    Ok(world.join("the acknowledgements", task)? == Outcome::Ok(followers))
}

/// Whether a node runs and its status meets a condition.
fn reports(world: &World, slot: usize, condition: impl FnOnce(NodeStatus) -> bool) -> bool {
    world.status(slot).is_some_and(condition)
}

/// Advances the simulation to the first tick at which a step is reached.
fn reach(world: &mut World, step: &str, is_reached: impl Fn(&World) -> bool) -> Result<()> {
    let deadline = world.trace.now() + WAIT_TIMEOUT;
    while !is_reached(world) && world.trace.now() < deadline {
        world.tick()?;
    }
    require(world, step, is_reached(world))
}

/// Adds a step to the journal, or fails if it was not reached.
fn require(world: &World, step: &str, is_reached: bool) -> Result<()> {
    if !is_reached {
        return Err(Failure::NoFault(format!("the script missed a step: {step}")));
    }
    world.trace.say(format_args!("reached: {step}"));
    Ok(())
}
