//! Additional workloads. Each seed runs one of them alongside those of [`super::calls`], and the checker of the same
//! name verifies it.

mod once;
mod queues;
mod revisions;
mod transactions;
mod transfers;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use checker::Verdict;
use checker::failure::Result;
use checker::history::{History, Operation};
use rand::RngExt;

use super::client::Client;
use super::{LAST_READER, goes_on, join};
use crate::world::World;

/// The numbers of the clients.
const CLIENTS: [u32; 2] = [400, 401];

type OperationOf<W> = Operation<<W as Workload>::Call, <W as Workload>::Reply>;

/// The state of one client.
trait Workload: Default + Send + 'static {
    type Call: Debug + Send;
    type Reply: Debug + Send;
    const NAME: &str;

    /// Makes the next call. `step` counts the client's calls.
    fn call(&mut self, client: &mut Client, step: u32) -> impl Future<Output = OperationOf<Self>> + Send;

    /// Reads everything that belongs to a key, after all calls.
    fn look(client: &mut Client, key: String) -> impl Future<Output = OperationOf<Self>> + Send;

    fn check(history: &[OperationOf<Self>]) -> Verdict;
}

/// Waits for the clients to stop. Returns the verdict on their history, and its [`History::count`].
pub(super) type Running = Box<dyn FnOnce(&mut World) -> Result<(Verdict, [usize; 3])>>;

/// Draws a workload and starts its clients.
pub(super) fn start(world: &mut World, seed: u64, stop: &Arc<AtomicBool>) -> Running {
    let workloads = [
        run::<once::Once>,
        run::<queues::Queues>,
        run::<revisions::Revisions>,
        run::<transactions::Transactions>,
        run::<transfers::Transfers>,
    ];
    // A session of `RAFT.ONCE` stays with its shard.
    let first = usize::from(world.cluster.has_shards);
    workloads[world.random.random_range(first..workloads.len())](world, seed, stop)
}

fn run<W: Workload>(world: &mut World, seed: u64, stop: &Arc<AtomicBool>) -> Running {
    world.trace.say(format_args!("the drawn workload is {}", W::NAME));
    let clients = CLIENTS.map(|number| {
        let (mut client, stop) = (Client::new(&world.cluster, seed, number), Arc::clone(stop));
        world.spawn(async move {
            let (mut workload, mut history) = (W::default(), Vec::new());
            while goes_on(&stop, &history) {
                history.push(workload.call(&mut client, history.len() as u32).await);
                client.pause().await;
            }
            history
        })
    });
    Box::new(|world| {
        let mut history = join(world, clients.into())?;
        let mut reader = Client::new(&world.cluster, 0, LAST_READER);
        let reads = world.spawn(async move {
            for key in history.iter().map(|operation| operation.key.clone()).collect::<BTreeSet<_>>() {
                history.push(W::look(&mut reader, key).await);
            }
            history
        });
        let history = world.join("the final reads", reads)?;
        Ok((W::check(&history), history.count()))
    })
}
