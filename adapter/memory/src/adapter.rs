//! The adapter in memory.

use std::io::Read;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use adapter_api::batch::Batch;
use adapter_api::error::StorageError;
use adapter_api::events::Listeners;
use adapter_api::keyspace::{DatabaseKey, Keyspace, KeyspaceMut};
use adapter_api::shard::Ownership;
use adapter_api::snapshot::{Digest, KeyspaceSnapshot, SnapshotReader, digest_keyspace, load_into};
use adapter_api::{
    Adapter, Applied, Backend, Health, Location, NoSettings, OpenContext, OpenError, Position, ReadCall,
    ReadOutcome, Reply, Run, Snapshot,
};
use adapter_commands::command::random::fresh_seed;
use adapter_commands::command::{self, ReadBudget};
use async_trait::async_trait;
use bytes::Bytes;

use super::MemoryKeyspace;

/// An [`Adapter`] on a [`MemoryKeyspace`]. What it holds is lost with the process.
#[derive(Default)]
pub struct MemoryAdapter {
    state: RwLock<State>,
    listeners: Listeners,
}

#[derive(Debug, Default)]
struct State {
    keyspace: MemoryKeyspace,
    position: Position,
}

impl State {
    fn applied(&self) -> Applied {
        Applied { position: self.position.clone(), now_ms: self.keyspace.now_ms() }
    }

    fn apply(&mut self, batch: &Batch) -> Result<Vec<Reply>, StorageError> {
        self.keyspace.set_now(self.keyspace.now_ms().max(batch.now_ms()));
        self.keyspace.set_revision(batch.revision());
        command::apply_batch(&mut self.keyspace, batch, || true)
    }
}

impl MemoryAdapter {
    /// An empty storage at position 0.
    pub fn new() -> Self {
        Self::default()
    }

    /// An independent storage with the same content and position.
    pub fn fork(&self) -> Self {
        let state = self.state();
        let keyspace = state.keyspace.at(state.keyspace.now_ms());
        Self { state: RwLock::new(State { keyspace, position: state.position.clone() }), ..Self::default() }
    }

    /// As [`Adapter::install`], on the calling thread.
    pub fn install_blocking(&self, stream: impl Read) -> Result<Applied, StorageError> {
        Ok(self.replace(load(stream)?))
    }

    fn replace(&self, (keyspace, applied): (MemoryKeyspace, Applied)) -> Applied {
        let mut state = self.state_mut();
        *state = State { keyspace, position: applied.position.clone() };
        drop(state);
        self.listeners.replaced(applied.position.index);
        applied
    }

    // No code that holds the lock panics half way through a change, so a poisoned lock guards consistent data.
    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn state_mut(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_snapshot(&self) -> KeyspaceSnapshot<MemoryKeyspace> {
        let state = self.state();
        KeyspaceSnapshot { keyspace: state.keyspace.at(0), applied: state.applied() }
    }
}

#[async_trait]
impl Adapter for MemoryAdapter {
    fn applied(&self) -> Applied {
        self.state().applied()
    }

    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError> {
        let mut state = self.state_mut();
        state.keyspace.gathered = self.listeners.begin();
        let replies = run.batches.iter().map(|batch| state.apply(batch)).collect::<Result<_, _>>()?;
        state.position = run.position;
        // Only reads report expired keys. Discard those that the writes encountered.
        state.keyspace.take_hidden();
        let mut gathered = std::mem::take(&mut state.keyspace.gathered);
        self.listeners.deliver_effects(&mut gathered, state.position.index);
        drop(state);
        self.listeners.deliver(&gathered);
        Ok(replies)
    }

    fn listeners(&self) -> &Listeners {
        &self.listeners
    }

    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome {
        let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        // Hold the lock while the view lives. Otherwise a concurrent write would copy the whole content.
        let state = self.state();
        let view = state.keyspace.at(now_ms.max(state.keyspace.now_ms()));
        view.select(database);
        let reply = command::read(&view, &args, fresh_seed()).unwrap_or_else(Reply::from);
        ReadOutcome { expired: view.take_hidden(), ..reply.into() }
    }

    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        let state = self.state();
        let view = state.keyspace.at(now_ms.max(state.keyspace.now_ms()));
        let mut room = ReadBudget::default();
        let read = |call: &ReadCall| {
            view.select(call.database);
            let args: Vec<&[u8]> = call.args.iter().map(|arg| &arg[..]).collect();
            let result = room.read(&view, &args, fresh_seed());
            let reply = result.unwrap_or_else(Reply::from);
            ReadOutcome { expired: view.take_hidden(), ..reply.into() }
        };
        calls.iter().map(read).collect()
    }

    fn ownership(&self) -> Option<Arc<Ownership>> {
        self.state().keyspace.at(0).ownership().ok().flatten()
    }

    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError> {
        Ok(command::shard::due_keys(&self.state().keyspace.at(0), now_ms, limit)?)
    }

    async fn flush(&self) -> Result<Position, StorageError> {
        Ok(self.applied().position)
    }

    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        Ok(Box::new(self.take_snapshot()))
    }

    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError> {
        let loaded = tokio::task::spawn_blocking(move || load(stream)).await;
        Ok(self.replace(loaded.map_err(StorageError::engine("install a snapshot"))??))
    }

    async fn digest(&self) -> Result<(Position, Digest), StorageError> {
        let snapshot = self.take_snapshot();
        Ok((snapshot.applied.position, digest_keyspace(&snapshot.keyspace)?))
    }

    fn health(&self) -> Health {
        Health { ok: true, detail: "in memory; nothing survives a restart".to_owned(), bytes: 0 }
    }
}

fn load(stream: impl Read) -> Result<(MemoryKeyspace, Applied), StorageError> {
    let mut reader = SnapshotReader::new(stream)?;
    let applied = reader.header().applied.clone();
    let mut keyspace = MemoryKeyspace::new(0);
    load_into(&mut keyspace, &mut reader)?;
    keyspace.set_now(applied.now_ms);
    Ok((keyspace, applied))
}

impl Backend for MemoryAdapter {
    const NAME: &str = "memory";
    const LOCATION: Location = Location::Volatile;
    type Settings = NoSettings;

    fn open(_: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
        Ok(Arc::new(Self::new()))
    }
}
