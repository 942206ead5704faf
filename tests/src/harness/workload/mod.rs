//! The clients. What each of them asks, one call after the other, is drawn from the seed, the round and its number
//! alone.
//!
//! | module | what its clients do | judged by |
//! |---|---|---|
//! | [`register`] | read, set, increment and remove a few registers at the same time | [`checker::register`] |
//! | [`collections`] | add to lists, sets and counters | [`checker::collections`] |
//! | [`levels`] | read a counter at every level | [`checker::levels`] |
//! | [`expiry`] | set keys that expire, and look for them | [`checker::expiry`] |
//! | [`transactions`] | append to lists and read them by `EXEC`, some under `WATCH` | [`checker::transactions`] |
//! | [`transfers`] | carry amounts between accounts by `EXEC` | [`checker::transfers`] |
//! | [`revisions`] | raise counters by `RAFT.IF` | [`checker::revisions`] |
//! | [`queues`] | push elements, and wait for them | [`checker::queues`] |
//! | [`once`] | repeat commands by `RAFT.ONCE` until they are answered | [`checker::once`] |

pub mod collections;
pub mod expiry;
pub mod levels;
pub mod once;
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
use super::checker::queues::QueueOperation;
use super::checker::register::RegisterOperation;
use super::checker::revisions::RevisionOperation;
use super::checker::transactions::TransactionOperation;
use super::checker::transfers::TransferOperation;
use super::client::{Client, Shared};
use super::deployment::PATIENCE;
use super::failure::{Failure, Result};
use super::history::{History, Operation};

/// Between two calls of one client: the machine is shared by all nodes, and a checker's work grows with the history.
const PAUSE: Duration = Duration::from_millis(4);

/// How many clients of each kind.
#[derive(Clone, Copy, Debug)]
pub struct Clients {
    /// On registers.
    pub register: u32,
    /// On collections.
    pub collections: u32,
    /// Readers at each level.
    pub levels: u32,
    /// On keys that expire.
    pub expiry: u32,
    /// With transactions on lists.
    pub transactions: u32,
    /// With transactions on accounts.
    pub transfers: u32,
    /// On counters that are raised by revision.
    pub revisions: u32,
    /// That push into queues, and wait for what is in them.
    pub queues: u32,
    /// That repeat what was not answered.
    pub once: u32,
    /// What those on registers, and those with transactions on lists, say first on each connection.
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
            once: 4,
            greeting: None,
        }
    }
}

/// What a round's clients remember.
#[derive(Default)]
pub struct Histories {
    /// Of registers.
    pub register: Vec<RegisterOperation>,
    /// Of collections.
    pub collections: Vec<CollectionOperation>,
    /// Of the levels' counter.
    pub levels: Vec<LevelOperation>,
    /// Of keys that expire.
    pub expiry: Vec<ExpiryOperation>,
    /// Of lists that transactions work on.
    pub transactions: Vec<TransactionOperation>,
    /// Of accounts.
    pub transfers: Vec<TransferOperation>,
    /// Of counters that are raised by revision.
    pub revisions: Vec<RevisionOperation>,
    /// Of queues.
    pub queues: Vec<QueueOperation>,
    /// Of commands that are repeated.
    pub once: Vec<OnceOperation>,
}

impl Histories {
    /// All of them, with their names.
    pub fn all(&self) -> [(&'static str, &dyn History); 9] {
        [
            ("register", &self.register),
            ("collections", &self.collections),
            ("levels", &self.levels),
            ("expiry", &self.expiry),
            ("transactions", &self.transactions),
            ("transfers", &self.transfers),
            ("revisions", &self.revisions),
            ("queues", &self.queues),
            ("once", &self.once),
        ]
    }

    /// Adds what a last client reads of everything that transactions, repeated commands and those that wait have worked on.
    pub fn look_again(&mut self, client: &mut Client) -> Result<()> {
        look_at_each(&mut self.transactions, client, transactions::look)?;
        look_at_each(&mut self.transfers, client, transfers::look)?;
        look_at_each(&mut self.revisions, client, revisions::look)?;
        look_at_each(&mut self.queues, client, queues::look)?;
        look_at_each(&mut self.once, client, once::look)
    }
}

/// What one client remembers; or the answer that nothing allows.
type Remembered<T> = std::result::Result<Vec<T>, String>;

/// What came of one call; none if it was not made.
type Asked<C, R> = std::result::Result<Option<Operation<C, R>>, String>;

/// Clients at work.
pub struct Load {
    shared: Arc<Shared>,
    register: Vec<JoinHandle<Remembered<RegisterOperation>>>,
    collections: Vec<JoinHandle<Remembered<CollectionOperation>>>,
    levels: Vec<JoinHandle<Remembered<LevelOperation>>>,
    expiry: Vec<JoinHandle<Remembered<ExpiryOperation>>>,
    transactions: Vec<JoinHandle<Remembered<TransactionOperation>>>,
    transfers: Vec<JoinHandle<Remembered<TransferOperation>>>,
    revisions: Vec<JoinHandle<Remembered<RevisionOperation>>>,
    queues: Vec<JoinHandle<Remembered<QueueOperation>>>,
    once: Vec<JoinHandle<Remembered<OnceOperation>>>,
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
            once: spawn(shared, 700, clients.once, once::run),
        }
    }

    /// Ends the clients; what they remember.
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
            once: join(self.once)?,
        })
    }
}

/// Starts clients with numbers from the first on.
fn spawn<T: Send + 'static>(
    shared: &Arc<Shared>,
    first: u32,
    count: u32,
    run: fn(&Arc<Shared>, u32) -> Remembered<T>,
) -> Vec<JoinHandle<Remembered<T>>> {
    let start = |number| {
        let shared = Arc::clone(shared);
        std::thread::spawn(move || run(&shared, number))
    };
    (first..first + count).map(start).collect()
}

fn join<T>(clients: Vec<JoinHandle<Remembered<T>>>) -> Result<Vec<T>> {
    let mut history = Vec::new();
    for client in clients {
        let remembered = client.join().map_err(|_| Failure::Machine("a client panicked".to_owned()))?;
        history.extend(remembered.map_err(Failure::Broken)?);
    }
    Ok(history)
}

/// Makes calls one after the other until the clients are to end. Each is made once there is somebody to ask: the row of
/// calls does not depend on who is there.
fn ask_in_turn<C, R>(
    client: &mut Client,
    calls: impl Iterator<Item = (String, C)>,
    ask: fn(&mut Client, &str, &C) -> Asked<C, R>,
) -> Remembered<Operation<C, R>> {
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

/// Looks at each key of a history once more, until that is answered.
fn look_at_each<C, R>(
    history: &mut Vec<Operation<C, R>>,
    client: &mut Client,
    look: fn(&mut Client, &str) -> Asked<C, R>,
) -> Result<()> {
    let keys: BTreeSet<String> = history.iter().map(|operation| operation.key.clone()).collect();
    for key in keys {
        let began = Instant::now();
        let seen = loop {
            match look(client, &key).map_err(Failure::Broken)? {
                Some(operation) if operation.reply().is_some() => break operation,
                _ if began.elapsed() > PATIENCE => {
                    return Err(Failure::Broken(format!("{key} cannot be read")));
                }
                _ => {}
            }
        };
        history.push(seen);
    }
    Ok(())
}

/// What one client draws from.
pub fn lots(seed: u64, client: u32) -> StdRng {
    StdRng::seed_from_u64(seed ^ (u64::from(client) + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15))
}
