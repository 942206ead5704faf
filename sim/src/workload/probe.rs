//! Whether the cluster accepts writes during a fault, serves on every node after it, and ends with equal replicas.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use checker::failure::{Failure, Result};
use checker::history::Outcome;
use checker::plan::{Kind, PROGRESS, RECOVERY};
use futures_util::FutureExt;
use tokio::time::{sleep, timeout};

use super::client::{Cluster, Command, RETRY};
use crate::lock;
use crate::world::World;

/// The timeout of one call.
const ATTEMPT: Duration = Duration::from_millis(500);
/// The timeout of one call over slow links, which a forwarded write crosses four times.
const SLOW_ATTEMPT: Duration = Duration::from_secs(2);
/// The pause between two probes through one node.
const PAUSE: Duration = Duration::from_millis(300);
/// Writes have resumed when this many are acknowledged in a row through one node.
const IN_A_ROW: usize = 3;

async fn is_served(cluster: &Cluster, slot: usize, attempt: Duration, command: Command) -> bool {
    matches!(cluster.call(slot, attempt, command).await, Outcome::Ok(_))
}

async fn accepts_writes(cluster: &Cluster, slot: usize, attempt: Duration) -> bool {
    for _ in 0..IN_A_ROW {
        if !is_served(cluster, slot, attempt, Command::Write("SET probe done".to_owned())).await {
            return false;
        }
    }
    true
}

/// Writes through the nodes without a fault, for `hold` and then until writes succeed. Fails if none do for
/// [`PROGRESS`].
pub(crate) fn progress(world: &mut World, kind: Kind, struck: &[usize], hold: Duration) -> Result<()> {
    let (began, attempt) = (world.trace.now(), if kind == Kind::Slow { SLOW_ATTEMPT } else { ATTEMPT });
    let last = Arc::new(Mutex::new(began));
    for slot in world.members().into_iter().filter(|slot| !struck.contains(slot)) {
        let (cluster, last) = (Arc::clone(&world.cluster), Arc::downgrade(&last));
        world.spawn(async move {
            while last.strong_count() > 0 {
                if accepts_writes(&cluster, slot, attempt).await {
                    last.upgrade().inspect(|last| *lock(last) = cluster.trace.now());
                }
                sleep(PAUSE).await;
            }
        });
    }
    world.until("writes to resume", |world| {
        let last = *lock(&last);
        if world.trace.now() - last >= PROGRESS {
            return Err(Failure::Broken(format!("a healthy majority accepted no writes for {PROGRESS:?}")));
        }
        Ok((last > began + hold).then_some(()))
    })
}

/// Fails unless every member serves writes and a linearizable read within [`RECOVERY`].
pub(crate) fn recovery(world: &mut World) -> Result<()> {
    let probe = |slot| {
        let cluster = Arc::clone(&world.cluster);
        let serves = async move {
            let read = || Command::read("GET probe".to_owned());
            while !(accepts_writes(&cluster, slot, ATTEMPT).await
                && is_served(&cluster, slot, ATTEMPT, read()).await)
            {
                sleep(RETRY).await;
            }
        };
        (slot, world.spawn(async { timeout(RECOVERY, serves).await }))
    };
    let probes: Vec<_> = world.members().into_iter().map(probe).collect();
    for (slot, probe) in probes {
        let late =
            |_| Failure::Broken(format!("machine {} does not serve {RECOVERY:?} after the faults", slot + 1));
        world.join("a probe", probe)?.map_err(late)?;
    }
    world.trace.say("every member serves");
    Ok(())
}

/// Waits until the members of each group are at one position, and compares their content.
pub(crate) fn replicas(world: &mut World) -> Result<()> {
    world.groups().iter().try_for_each(|members| compare(world, members))
}

fn compare(world: &mut World, members: &[usize]) -> Result<()> {
    let digests = world.until("all members to be at one position", |world| {
        let digest = |slot| world.inspect(slot, |node| node.adapter().digest().now_or_never()?.ok())?;
        let digests: Option<Vec<_>> = members.iter().copied().map(digest).collect();
        Ok(digests.filter(|digests| digests.iter().all(|(position, _)| position.index == digests[0].0.index)))
    })?;
    if digests.iter().all(|digest| *digest == digests[0]) {
        return Ok(());
    }
    let digests: Vec<_> = digests.iter().map(|(_, digest)| digest).collect();
    Err(Failure::Broken(format!("replicas differ: {digests:?}")))
}
