//! The clients, their histories, and the checkers' verdict on them.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`client`] | how a call reaches a node, and how it is recorded |
//! | [`calls`] | what each kind of client calls |
//! | [`drawn`] | the further workloads, of which each seed runs one |
//! | [`probe`] | whether the cluster makes progress, and has recovered |

mod calls;
pub(crate) mod client;
mod drawn;
pub(crate) mod probe;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use adapter::Reply;
use checker::collections::{CollectionOperation, Held};
use checker::expiry::ExpiryOperation;
use checker::failure::Result;
use checker::history::History;
use checker::levels::LevelOperation;
use checker::register::RegisterOperation;
use checker::{Verdict, collections, expiry, levels, register};
use conf::Consistency;
use rand::RngExt;

use self::client::{Client, Command, number, text};
use crate::world::{Task, World};

/// The steps of the search for a linearization of one register.
const BUDGET: usize = 1_000_000;
/// The TTL error allowed for clocks and elections. A node that first learns the log time over a slow link also lags by
/// that link's delay.
const SLACK: Duration = Duration::from_millis(250);
/// A client keeps running after the faults until it has this many replies, so that its history is meaningful.
const MIN_REPLIES: usize = 10;
/// The number of the client that reads at the end.
const LAST_READER: u32 = 900;

/// Running clients.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    registers: Vec<Task<Vec<RegisterOperation>>>,
    collections: Vec<Task<Vec<CollectionOperation>>>,
    levels: Vec<Task<Vec<LevelOperation>>>,
    expiry: Vec<Task<Vec<ExpiryOperation>>>,
    drawn: drawn::Running,
}

impl Load {
    pub(crate) fn start(world: &mut World) -> Self {
        let (stop, seed) = (Arc::<AtomicBool>::default(), world.random.random());
        // A generic function cannot say that the future of an async closure is `Send`.
        macro_rules! spawn {
            ($number:expr, |$client:ident, $step:pat_param| $call:expr) => {{
                let (mut client, stop) = (Client::new(&world.cluster, seed, $number), Arc::clone(&stop));
                world.spawn(async move {
                    let mut history = Vec::new();
                    while goes_on(&stop, &history) {
                        let ($client, $step) = (&mut client, history.len() as u32);
                        history.push($call.await);
                        client.pause().await;
                    }
                    history
                })
            }};
        }
        let registers = (1..4).map(|n| spawn!(n, |client, step| calls::register(client, step))).collect();
        let collections =
            (100..102).map(|n| spawn!(n, |client, step| calls::collection(client, step))).collect();
        let has_shards = world.cluster.has_shards;
        let readers = (201..)
            .zip(calls::LEVELS)
            .filter(|(_, (_, level))| !has_shards || *level != Consistency::Session);
        let readers = readers.map(|(n, level)| spawn!(n, |client, _| calls::read_count(client, level)));
        let levels = readers.chain([spawn!(200, |client, _| calls::count(client))]).collect();
        let expiry = vec![spawn!(300, |client, step| calls::expiring(client, step))];
        let drawn = drawn::start(world, seed, &stop);
        Self { stop, registers, collections, levels, expiry, drawn }
    }

    /// Stops the clients, reads the final values, and checks all histories. Returns the number of replies.
    pub(crate) fn check(self, world: &mut World) -> Result<usize> {
        self.stop.store(true, Ordering::Relaxed);
        let (registers, collections) = (join(world, self.registers)?, join(world, self.collections)?);
        let (levels, expiry) = (join(world, self.levels)?, join(world, self.expiry)?);
        let reader = Client::new(&world.cluster, 0, LAST_READER);
        let (registers, held) = world.join("the final reads", world.spawn(read_all(reader, registers)))?;
        let (drawn, drawn_count) = (self.drawn)(world)?;

        let mut verdicts = [
            drawn,
            register::check(&registers, BUDGET),
            collections::check(&collections, &held),
            levels::check(&levels),
            expiry::check(&expiry, SLACK + world.network.longest_delay),
        ];
        verdicts.sort_by_key(|verdict| !matches!(verdict, Verdict::Broken(_)));
        verdicts.into_iter().try_for_each(Verdict::into_result)?;
        let counts = [registers.count(), collections.count(), levels.count(), expiry.count(), drawn_count];
        Ok(counts.iter().map(|count| count[0]).sum())
    }
}

/// Whether a client makes another call. One that is never answered never stops, which fails the seed.
fn goes_on(stop: &AtomicBool, history: &impl History) -> bool {
    !stop.load(Ordering::Relaxed) || history.count()[0] < MIN_REPLIES
}

fn join<T>(world: &mut World, clients: Vec<Task<Vec<T>>>) -> Result<Vec<T>> {
    let mut history = Vec::new();
    for client in clients {
        history.extend(world.join("a client to stop", client)?);
    }
    Ok(history)
}

/// Adds a last read of each register to the history, and returns it with the content of the collections.
async fn read_all(
    mut client: Client,
    mut registers: Vec<RegisterOperation>,
) -> (Vec<RegisterOperation>, BTreeMap<String, Held>) {
    let keys: BTreeSet<String> = registers.iter().map(|operation| operation.key.clone()).collect();
    for key in keys {
        let (call, words) = (register::Call::Get, format!("GET {key}"));
        let parse = |reply: &Reply| calls::register_reply(&register::Call::Get, reply);
        registers.push(client.insist((key, call), Command::read(words), parse).await);
    }
    let list = |reply: &Reply| match reply {
        Reply::Array(elements) => elements.iter().map(text).collect::<Option<_>>().map(Held::List),
        _ => None,
    };
    let counter = |reply: &Reply| number(reply).map(Held::Counter);
    let reads = [
        client.insist(("list".to_owned(), ()), Command::read("LRANGE list 0 -1".to_owned()), list).await,
        client.insist(("counter".to_owned(), ()), Command::read("GET counter".to_owned()), counter).await,
    ];
    (registers, reads.iter().filter_map(|read| Some((read.key.clone(), read.reply()?.clone()))).collect())
}
