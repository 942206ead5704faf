//! Operator actions. They may be rejected during another fault, and are then retried.

use std::sync::Arc;
use std::time::Duration;

use checker::failure::Result;
use checker::history::Outcome;
use raft::Handle;
use raft::handle::Change;
use raft::status::Role;
use tokio::time::sleep;

use super::{Ending, others};
use crate::network::address;
use crate::node;
use crate::world::{MACHINES, Task, World};

const ATTEMPT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);

/// Runs `attempt` on each node in turn until it succeeds.
pub(super) fn insist<F: Future<Output = bool> + Send + 'static>(
    world: &World,
    slots: Vec<usize>,
    attempt: impl Fn(Handle) -> F + Copy + Send + 'static,
) -> Task<()> {
    let cluster = Arc::clone(&world.cluster);
    world.spawn(async move {
        for slot in slots.into_iter().cycle() {
            if cluster.ask(slot, ATTEMPT, attempt).await == Outcome::Ok(true) {
                return;
            }
            sleep(RETRY).await;
        }
    })
}

/// Transfers leadership to the node in `slot`, or away from it if it leads.
pub(super) fn transfer(world: &World, slot: usize) -> Ending {
    let target = world.status(slot).map(|status| status.id).filter(|_| world.leader() != Some(slot));
    let task = insist(world, world.members(), move |node| async move {
        let is_member = target.is_some_and(|id| node.roster().iter().any(|member| member.id == id));
        node.transfer_leadership(target.filter(|_| is_member)).await.is_ok()
    });
    Ending::last(|world| world.join("a transfer of leadership", task))
}

/// A node on the spare machine joins, and once it votes, the node in `slot` is removed.
pub(super) fn replace(world: &mut World, slot: usize) -> Result<Ending> {
    let new = world.spare;
    world.slots[new].config = node::joiner(&world.config, &world.slots[new].machine);
    world.start(new)?;
    let task = insist(world, others(world, slot), move |node| async move {
        let roster = node.roster();
        let at = |slot| roster.iter().find(|member| member.raft == address(slot).to_string());
        match (at(new), at(slot)) {
            (Some(new), Some(old)) if new.voter => {
                node.change_membership(Change::Remove { id: old.id, force: false }).await.is_ok()
            }
            (Some(_), None) => true,
            _ => false,
        }
    });
    Ok(Ending::last(move |world| {
        world.join("a node to join and another to be removed", task)?;
        world.spare = slot;
        // Another fault may still keep a member down.
        world.until("the running members to learn of a removal", |world| {
            let rosters =
                world.members().into_iter().filter_map(|other| world.inspect(other, |node| node.roster()));
            Ok(rosters.flatten().all(|member| member.raft != address(slot).to_string()).then_some(()))
        })?;
        world.crash(slot);
        Ok(world.disk(slot).wipe()?)
    }))
}

/// Triggers a snapshot on a node.
pub(super) fn snapshot(world: &World, slot: usize) {
    let cluster = Arc::clone(&world.cluster);
    world.spawn(
        async move { cluster.ask(slot, ATTEMPT, |node| async move { node.make_snapshot().await }).await },
    );
}

/// A node is down until the others have purged the log that it lacks, so that only a snapshot brings it back.
pub(super) fn outrun(world: &mut World, slot: usize) -> Ending {
    world.crash(slot);
    // The node's status can lag behind the entries that it has acknowledged.
    let had = world.last_written(slot);
    Ending::last(move |world| {
        purge_past(world, slot, had)?;
        world.start(slot)?;
        let installed = |world: &mut World| Ok(world.status(slot).filter(|status| status.snapshot > had));
        world.until("a node to install a snapshot", installed).map(drop)
    })
}

/// Takes snapshots until all nodes but the one in `slot` have purged the entry after `index`.
pub(super) fn purge_past(world: &mut World, slot: usize, index: u64) -> Result<()> {
    world.until("the log to be purged", |world| {
        // A node that is joining meanwhile may become the leader.
        let mut keeping: Vec<usize> = (0..MACHINES).filter(|other| *other != slot).collect();
        keeping.retain(|other| {
            world.status(*other).is_some_and(|status| status.purged <= index && status.role != Role::Removed)
        });
        keeping.iter().for_each(|other| snapshot(world, *other));
        world.sleep(5 * RETRY)?;
        Ok(keeping.is_empty().then_some(()))
    })
}
