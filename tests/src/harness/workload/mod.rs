//! The client workloads. Each client's sequence of calls is generated from the seed, the round and the client's number
//! alone.
//!
//! | module | what its clients do | checked by |
//! |---|---|---|
//! | [`register`] | read, set, increment and remove a few registers at the same time | [`checker::register`] |
//! | [`collections`] | add to lists, sets and counters | [`checker::collections`] |
//! | [`levels`] | read a counter at every level | [`checker::levels`] |
//! | [`expiry`] | set keys that expire, and poll them | [`checker::expiry`] |
//! | [`transactions`] | append to lists and read them by `EXEC`, some under `WATCH` | [`checker::transactions`] |
//! | [`transfers`] | transfer amounts between accounts by `EXEC` | [`checker::transfers`] |
//! | [`revisions`] | increment counters with `RAFT.IF` | [`checker::revisions`] |
//! | [`queues`] | push elements, and wait for them | [`checker::queues`] |
//! | [`pipelines`] | send pipelines that mix all kinds of commands | [`checker::pipelines`] |
//! | [`once`] | retry commands with `RAFT.ONCE` until they are answered | [`checker::once`] |

pub mod collections;
pub mod expiry;
pub mod levels;
pub mod once;
pub mod pipelines;
pub mod queues;
pub mod register;
mod requests;
pub mod revisions;
pub mod transactions;
pub mod transfers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::checker::collections::CollectionOperation;
use super::checker::expiry::ExpiryOperation;
use super::checker::levels::LevelOperation;
use super::checker::once::OnceOperation;
use super::checker::pipelines::PipelineOperation;
use super::checker::queues::QueueOperation;
use super::checker::register::RegisterOperation;
use super::checker::revisions::RevisionOperation;
use super::checker::transactions::TransactionOperation;
use super::checker::transfers::TransferOperation;
use super::client::{Client, Shared};
use super::deployment::WAIT_TIMEOUT;
use super::failure::{Failure, Result};
use super::history::{History, Operation};

/// The pause between a client's calls. All nodes share the machine, and checking time grows with the history.
const PAUSE: Duration = Duration::from_millis(4);

/// How many clients of each kind.
#[derive(Clone, Copy, Debug)]
pub struct Clients {
    /// Register clients.
    pub register: u32,
    /// Collection clients.
    pub collections: u32,
    /// Readers at each level.
    pub levels: u32,
    /// Clients of expiring keys.
    pub expiry: u32,
    /// Clients that run transactions on lists.
    pub transactions: u32,
    /// Clients that transfer amounts between accounts.
    pub transfers: u32,
    /// Clients that increment counters conditionally on their revision.
    pub revisions: u32,
    /// Queue producers and blocking consumers.
    pub queues: u32,
    /// Clients of mixed pipelines.
    pub pipelines: u32,
    /// Clients that retry with `RAFT.ONCE`.
    pub once: u32,
    /// The command that register and list transaction clients send first on each connection.
    pub greeting: Option<&'static str>,
}

impl Default for Clients {
    fn default() -> Self {
        Self {
            register: 6,
            collections: 4,
            levels: 2,
            expiry: 2,
            transactions: 4,
            transfers: 3,
            revisions: 3,
            queues: 6,
            pipelines: 2,
            once: 4,
            greeting: None,
        }
    }
}

/// The operations recorded in one round.
#[derive(Default)]
pub struct Histories {
    /// Register operations.
    pub register: Vec<RegisterOperation>,
    /// Collection operations.
    pub collections: Vec<CollectionOperation>,
    /// Counter increments, and reads at each consistency level.
    pub levels: Vec<LevelOperation>,
    /// Operations on expiring keys.
    pub expiry: Vec<ExpiryOperation>,
    /// List transactions.
    pub transactions: Vec<TransactionOperation>,
    /// Account transfers.
    pub transfers: Vec<TransferOperation>,
    /// Revision-conditional counter operations.
    pub revisions: Vec<RevisionOperation>,
    /// Queue operations.
    pub queues: Vec<QueueOperation>,
    /// The steps of mixed pipelines.
    pub pipelines: Vec<PipelineOperation>,
    /// `RAFT.ONCE` operations.
    pub once: Vec<OnceOperation>,
}

impl Histories {
    /// Every history with its name.
    pub fn all(&self) -> [(&'static str, &dyn History); 10] {
        [
            ("register", &self.register),
            ("collections", &self.collections),
            ("levels", &self.levels),
            ("expiry", &self.expiry),
            ("transactions", &self.transactions),
            ("transfers", &self.transfers),
            ("revisions", &self.revisions),
            ("queues", &self.queues),
            ("pipelines", &self.pipelines),
            ("once", &self.once),
        ]
    }

    /// Appends a final read of every key in the transaction, transfer, revision, queue, pipeline and `RAFT.ONCE` histories.
    pub fn look_again(&mut self, client: &mut Client) -> Result<()> {
        look_at_each(&mut self.transactions, client, transactions::look)?;
        look_at_each(&mut self.transfers, client, transfers::look)?;
        look_at_each(&mut self.revisions, client, revisions::look)?;
        look_at_each(&mut self.queues, client, queues::look)?;
        look_at_each(&mut self.pipelines, client, pipelines::look)?;
        look_at_each(&mut self.once, client, once::look)
    }
}

/// One client's history, or a description of an invalid reply.
type ClientHistory<T> = std::result::Result<Vec<T>, String>;

/// The result of one call, or `None` if it was not sent.
type Attempt<C, R> = std::result::Result<Option<Operation<C, R>>, String>;

/// The running client threads.
pub struct Load {
    shared: Arc<Shared>,
    register: Vec<JoinHandle<ClientHistory<RegisterOperation>>>,
    collections: Vec<JoinHandle<ClientHistory<CollectionOperation>>>,
    levels: Vec<JoinHandle<ClientHistory<LevelOperation>>>,
    expiry: Vec<JoinHandle<ClientHistory<ExpiryOperation>>>,
    transactions: Vec<JoinHandle<ClientHistory<TransactionOperation>>>,
    transfers: Vec<JoinHandle<ClientHistory<TransferOperation>>>,
    revisions: Vec<JoinHandle<ClientHistory<RevisionOperation>>>,
    queues: Vec<JoinHandle<ClientHistory<QueueOperation>>>,
    pipelines: Vec<JoinHandle<ClientHistory<PipelineOperation>>>,
    once: Vec<JoinHandle<ClientHistory<OnceOperation>>>,
}

impl Load {
    /// Starts the clients.
    pub fn start(shared: &Arc<Shared>, clients: Clients) -> Self {
        let readers = clients.levels * levels::LEVELS.len() as u32;
        let mut levels = spawn(shared, 200, 1, levels::write);
        levels.extend(spawn(shared, 201, readers, levels::read));
        Self {
            shared: Arc::clone(shared),
            register: spawn(shared, 0, clients.register, register::run),
            collections: spawn(shared, 100, clients.collections, collections::run),
            levels,
            expiry: spawn(shared, 300, clients.expiry, expiry::run),
            transactions: spawn(shared, 400, clients.transactions, transactions::run),
            transfers: spawn(shared, 500, clients.transfers, transfers::run),
            revisions: spawn(shared, 600, clients.revisions, revisions::run),
            queues: spawn(shared, 800, clients.queues, queues::run),
            pipelines: spawn(shared, 900, clients.pipelines, pipelines::run),
            once: spawn(shared, 700, clients.once, once::run),
        }
    }

    /// Stops the clients and returns their histories.
    pub fn finish(self) -> Result<Histories> {
        self.shared.stop.store(true, std::sync::atomic::Ordering::SeqCst);
        Ok(Histories {
            register: join(self.register)?,
            collections: join(self.collections)?,
            levels: join(self.levels)?,
            expiry: join(self.expiry)?,
            transactions: join(self.transactions)?,
            transfers: join(self.transfers)?,
            revisions: join(self.revisions)?,
            queues: join(self.queues)?,
            pipelines: join(self.pipelines)?,
            once: join(self.once)?,
        })
    }
}

/// Starts `count` clients, numbered from `first`.
fn spawn<T: Send + 'static>(
    shared: &Arc<Shared>,
    first: u32,
    count: u32,
    run: fn(&Arc<Shared>, u32) -> ClientHistory<T>,
) -> Vec<JoinHandle<ClientHistory<T>>> {
    let start = |number| {
        let shared = Arc::clone(shared);
        std::thread::spawn(move || run(&shared, number))
    };
    (first..first + count).map(start).collect()
}

fn join<T>(clients: Vec<JoinHandle<ClientHistory<T>>>) -> Result<Vec<T>> {
    let mut history = Vec::new();
    for client in clients {
        let remembered = client.join().map_err(|_| Failure::Machine("a client panicked".to_owned()))?;
        history.extend(remembered.map_err(Failure::Broken)?);
    }
    Ok(history)
}

/// Makes the calls in order until the clients are stopped. Each call waits for a reachable node, so the sequence does
/// not depend on availability.
fn ask_in_turn<C, R>(
    client: &mut Client,
    calls: impl Iterator<Item = (String, C)>,
    ask: fn(&mut Client, &str, &C) -> Attempt<C, R>,
) -> ClientHistory<Operation<C, R>> {
    let mut history = Vec::new();
    for (key, call) in calls {
        while client.shared.goes_on() {
            if let Some(operation) = ask(client, &key, &call)? {
                history.push(operation);
                break;
            }
        }
        if !client.shared.goes_on() {
            break;
        }
        sleep(PAUSE);
    }
    Ok(history)
}

/// Appends a final read of each key in a history, retrying until it succeeds.
fn look_at_each<C, R>(
    history: &mut Vec<Operation<C, R>>,
    client: &mut Client,
    look: fn(&mut Client, &str) -> Attempt<C, R>,
) -> Result<()> {
    let keys: BTreeSet<String> = history.iter().map(|operation| operation.key.clone()).collect();
    for key in keys {
        let began = Instant::now();
        let seen = loop {
            match look(client, &key).map_err(Failure::Broken)? {
                Some(operation) if operation.reply().is_some() => break operation,
                _ if began.elapsed() > WAIT_TIMEOUT => {
                    return Err(Failure::Broken(format!("{key} cannot be read")));
                }
                _ => {}
            }
        };
        history.push(seen);
    }
    Ok(())
}

/// One client's random number generator.
pub fn lots(seed: u64, client: u32) -> StdRng {
    StdRng::seed_from_u64(seed ^ (u64::from(client) + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15))
}
