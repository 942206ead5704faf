//! The memory adapter, made to behave like an engine on disk: after a crash it holds what it had flushed.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use adapter::events::Listeners;
use adapter::memory::MemoryAdapter;
use adapter::shard::Ownership;
use adapter::shard::Slots;
use adapter::snapshot::Digest;
use adapter::{
    Adapter, Applied, DatabaseKey, Health, Position, ReadCall, ReadOutcome, Reply, Run, Snapshot,
    StorageError,
};
use async_trait::async_trait;
use bytes::Bytes;
use checker::failure::Failure;
use rand::RngExt;

use super::Machine;
use super::disk::{Disk, create_directory};
use crate::lock;

/// The share of applied runs after which the storage flushes without being asked.
const BACKGROUND_FLUSHES: f64 = 0.01;

/// The key of a command that kills a vulnerable node.
pub(crate) const POISON: &str = "poison";

/// The slots of each shard at the highest index that any of its nodes has applied, by the shard's first machine.
type Owners = Mutex<BTreeMap<usize, (u64, Slots)>>;

type Positions = BTreeMap<(u64, u64), (usize, Bytes)>;

/// The state of a Raft group for checking durability and state machine safety.
pub(crate) struct Ledger {
    /// The machines that form the group.
    pub(crate) founders: Range<usize>,
    owners: Arc<Owners>,
    /// The first position that any node had at each generation and index, and that node's slot. A position holds the log id, the
    /// members, the deduplication table and a running hash of the log, so equal positions mean equal histories.
    positions: Mutex<Positions>,
    disks: Mutex<Vec<Arc<Disk>>>,
}

impl Ledger {
    pub(crate) fn new(founders: Range<usize>, owners: Arc<Owners>) -> Self {
        Self { founders, owners, positions: Mutex::default(), disks: Mutex::default() }
    }

    /// Notes the record at an index, and returns a slot that the other shard owns too.
    fn shared_slot(&self, index: u64, record: &Ownership) -> Option<u16> {
        let mut owners = lock(&self.owners);
        let (newest, slots) = owners.entry(self.founders.start).or_default();
        // Until it has joined, a new shard owns all slots of a cluster of its own.
        if index <= *newest || record.others().next().is_none() {
            return None;
        }
        *newest = index;
        if std::mem::replace(slots, record.slots()) == *slots {
            return None;
        }
        let [(_, one), (_, other)] = Vec::from_iter(owners.values())[..] else { return None };
        one.iter().find(|slot| other.contains(*slot))
    }

    pub(crate) fn add(&self, disk: &Arc<Disk>) {
        lock(&self.disks).push(Arc::clone(disk));
    }

    /// How many disks have ever synced the log up to this index.
    fn copies(&self, index: u64) -> usize {
        lock(&self.disks).iter().filter(|disk| disk.synced_upto.load(Ordering::Relaxed) >= index).count()
    }
}

pub(crate) struct Storage {
    memory: MemoryAdapter,
    machine: Arc<Machine>,
}

impl Storage {
    pub(crate) fn open(machine: &Arc<Machine>) -> io::Result<Self> {
        let mut flushed = lock(&machine.disk.storage);
        if create_directory(&machine.disk.directory.join("data"))? {
            *flushed = MemoryAdapter::new();
            machine.disk.is_corrupt.store(false, Ordering::Relaxed);
        }
        Ok(Self { memory: flushed.fork(), machine: Arc::clone(machine) })
    }

    fn persist(&self) {
        *lock(&self.machine.disk.storage) = self.memory.fork();
    }

    /// Checks that a majority has synced this index, and that every other node had the same position there.
    fn check(&self) {
        let (Machine { slot, trace, ledger, .. }, position) = (&*self.machine, self.applied().position);
        trace.record(("applied", slot, &position.mark));
        // A rebuild without a snapshot starts from an empty storage, which has not applied entry 0.
        if position.mark.is_empty() {
            return;
        }
        let (index, copies) = (position.index, ledger.copies(position.index));
        if copies <= ledger.founders.len() / 2 {
            trace.fail(Failure::Broken(format!(
                "index {index} is applied, and synced on only {copies} disks"
            )));
        }
        if let Some(slot) = self.ownership().and_then(|record| ledger.shared_slot(index, &record)) {
            trace.fail(Failure::Broken(format!("both shards own slot {slot}")));
        }
        let mut positions = lock(&ledger.positions);
        let (first, mark) = positions
            .entry((raft::generation::of_position(&position), index))
            .or_insert_with(|| (*slot, position.mark.clone()));
        if *mark != position.mark {
            let (first, second) = (*first + 1, slot + 1);
            let why = format!("machines {first} and {second} have different positions at index {index}");
            trace.fail(Failure::Broken(why));
        }
    }

    /// Ends the process in the middle of a poisoned command.
    fn die_if_poisoned(&self, run: &Run) {
        for batch in run.batches.iter().filter(|_| self.machine.is_vulnerable.load(Ordering::Relaxed)) {
            let (mut commands, mut args, mut position) = (batch.commands(), Vec::new(), 0);
            while let Ok(true) = commands.next_into(&mut args) {
                if args.contains(&POISON.as_bytes()) {
                    if let Some(trace) = adapter::command_trace::current() {
                        trace(Some(position));
                    }
                    raft::failure::fail("a poisoned command");
                    // This bypasses the panic hook, which would fail the run.
                    std::panic::resume_unwind(Box::new(()));
                }
                position += 1;
            }
        }
    }

    async fn ready(&self) {
        let mut condition = self.machine.disk.condition.subscribe();
        let _ = condition.wait_for(|condition| !condition.is_stalled && !condition.is_storage_stalled).await;
    }
}

#[async_trait]
impl Adapter for Storage {
    fn applied(&self) -> Applied {
        self.memory.applied()
    }

    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError> {
        self.ready().await;
        if self.machine.disk.is_corrupt.load(Ordering::Relaxed) {
            return Err(StorageError::Corrupt("a flipped bit".to_owned()));
        }
        self.die_if_poisoned(&run);
        let replies = self.memory.apply(run).await?;
        self.check();
        if lock(&self.machine.disk.random).random_bool(BACKGROUND_FLUSHES) {
            self.persist();
        }
        Ok(replies)
    }

    fn listeners(&self) -> &Listeners {
        self.memory.listeners()
    }

    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome {
        self.memory.read(database, args, now_ms).await
    }

    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        self.memory.read_together(calls, now_ms).await
    }

    fn ownership(&self) -> Option<Arc<Ownership>> {
        self.memory.ownership()
    }

    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError> {
        self.memory.due_keys(now_ms, limit).await
    }

    async fn flush(&self) -> Result<Position, StorageError> {
        self.ready().await;
        self.machine.disk.access().await;
        self.persist();
        self.memory.flush().await
    }

    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        self.memory.snapshot()
    }

    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError> {
        self.ready().await;
        self.machine.disk.access().await;
        let applied = self.memory.install_blocking(stream)?;
        self.machine.disk.is_corrupt.store(false, Ordering::Relaxed);
        self.check();
        self.persist();
        Ok(applied)
    }

    async fn digest(&self) -> Result<(Position, Digest), StorageError> {
        self.memory.digest().await
    }

    fn health(&self) -> Health {
        self.memory.health()
    }
}
