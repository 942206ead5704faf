//! Applies runs to a map, serves reads from its views, and takes and installs snapshots.

use std::io::Read;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use adapter_api::byte_map::{ByteMap, Changes};
use adapter_api::events::Listeners;
use adapter_api::name_index::NameIndex;
use adapter_api::shard::Ownership;
use adapter_api::snapshot::{Digest, KeyspaceSnapshot, SnapshotReader, digest_keyspace, load_into};
use adapter_api::{
    Adapter, Applied, DatabaseKey, Health, Keyspace, KeyspaceMut, OpenContext, OpenError, Position, ReadCall,
    ReadOutcome, Reply, Run, Snapshot, Stop, StorageError, blocking, slow_reads,
};
use adapter_commands::command::random::fresh_seed;
use adapter_commands::command::{self, Flags, ReadBudget};
use async_trait::async_trait;
use bytes::Bytes;

use crate::Result;
use crate::keyspace::MapKeyspace;
use crate::overlay::Overlay;
use crate::schema::{FORMAT, SYSTEM, Table, encode};
use crate::writer::Writer;

/// The sweeper's pause between two batches, in which runs get the writer.
const SWEEP_PAUSE: Duration = Duration::from_millis(5);
/// How often an idle sweeper checks for garbage.
const SWEEP_POLL: Duration = Duration::from_secs(1);

/// An [`Adapter`] that keeps all Redis data, and the applied log position, in a [`ByteMap`]. Each run is one batch.
pub struct MapAdapter {
    map: Arc<dyn ByteMap>,
    name: &'static str,
    sync_every_run: bool,
    writer: Arc<Mutex<Writer>>,
    name_index: Arc<NameIndex>,
    /// The thread ends when the sender is dropped.
    sweeper: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
    committed: Mutex<Summary>,
    corruption: Mutex<Option<String>>,
    listeners: Listeners,
}

/// The facts that must be available without a read of the map.
struct Summary {
    applied: Applied,
    live_bytes: u64,
    ownership: Option<Arc<Ownership>>,
}

impl Summary {
    fn of(keyspace: &MapKeyspace<'_>) -> Result<Self> {
        let live_bytes = keyspace.catalog.databases.values().map(|database| database.bytes).sum();
        Ok(Self { applied: keyspace.applied()?, live_bytes, ownership: keyspace.ownership()? })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn borrowed(call: &ReadCall) -> Vec<&[u8]> {
    call.args.iter().map(|arg| &arg[..]).collect()
}

/// Writes the format number into an empty map, and refuses a map with other content.
fn check_format(map: &dyn ByteMap, context: &OpenContext<'_>) -> Result<(), OpenError> {
    let (rows, row) = (Overlay::new(map.view()?), Table::Format.row(SYSTEM, b""));
    match rows.decoded(&row)? {
        Some(FORMAT) => Ok(()),
        Some(found) => Err(OpenError::Format { dir: context.directory.to_owned(), found, known: FORMAT }),
        None if rows.is_unused()? => Ok(map.write(&Changes::from([(row, Some(encode(&FORMAT)?))]), true)?),
        None => Err(StorageError::engine("open")("the map holds data of another program").into()),
    }
}

impl MapAdapter {
    /// Opens a map that is empty or was written by this adapter. Nothing else may write to it.
    pub fn open(map: Arc<dyn ByteMap>, context: &OpenContext<'_>) -> Result<Self, OpenError> {
        let read = || Ok(Summary::of(&MapKeyspace::of(&*map)?)?);
        let committed = check_format(&*map, context).and_then(|()| read()).map_err(|error| match error {
            OpenError::Storage(error) => OpenError::storage(context.directory, error),
            other => other,
        })?;
        let name_index = Arc::new(NameIndex::new(context.options));
        let writer = Arc::new(Mutex::new(Writer::new(Arc::clone(&map), Arc::clone(&name_index))));
        let ((stop, stopped), shared) = (mpsc::channel(), Arc::clone(&writer));
        let sweeper = thread::Builder::new().name("sweep".to_owned()).spawn(move || {
            let mut pause = SWEEP_POLL;
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let mut writer = lock(&shared);
                writer.sweep(0);
                pause = if writer.has_garbage { SWEEP_PAUSE } else { SWEEP_POLL };
            }
        });
        Ok(Self {
            map,
            name: context.options.kind.name(),
            sync_every_run: context.sync_every_run,
            writer,
            name_index,
            sweeper: Some((stop, sweeper.map_err(OpenError::io(context.directory))?)),
            committed: Mutex::new(committed),
            corruption: Mutex::default(),
            listeners: Listeners::default(),
        })
    }

    /// Records corruption, so that the node starts a repair.
    fn note(&self, error: &StorageError) {
        if let StorageError::Corrupt(reason) = error {
            lock(&self.corruption).get_or_insert_with(|| reason.clone());
        }
    }

    fn commit(
        &self,
        writer: &mut Writer,
        mut txn: MapKeyspace<'_>,
        position: &Position,
        sync: bool,
    ) -> Result<()> {
        txn.seal(position)?;
        let summary = Summary::of(&txn)?;
        writer.commit(txn, sync)?;
        *lock(&self.committed) = summary;
        Ok(())
    }

    fn apply_run(&self, run: &Run) -> Result<Vec<Vec<Reply>>> {
        let mut writer = lock(&self.writer);
        let mut txn = writer.begin()?;
        txn.events = self.listeners.begin();
        txn.spill_to = Some((&*self.map, txn.catalog.last_id + 1));
        // Spilled rows are orphans unless the run is committed.
        writer.has_orphans = true;
        let mut replies = Vec::with_capacity(run.batches.len());
        let mut position = &run.position;
        for batch in &run.batches {
            txn.advance(batch.now_ms());
            txn.set_revision(batch.revision());
            replies.push(command::apply_batch(&mut txn, batch, || true)?);
            if let Some(end) = batch.end_position().filter(|_| txn.events.is_large()) {
                position = end;
                break;
            }
        }
        let (mut events, written) = (std::mem::take(&mut txn.events), txn.rows.changes.len());
        self.commit(&mut writer, txn, position, self.sync_every_run)?;
        writer.has_orphans = false;
        self.listeners.deliver_effects(&mut events, position.index);
        self.listeners.deliver(&events);
        writer.sweep(written);
        Ok(replies)
    }

    /// Loads the stream under unused ids, and then switches the catalog to them in one batch.
    fn install_stream(&self, stream: impl Read) -> Result<Applied> {
        let mut reader = SnapshotReader::new(stream)?;
        let (applied, mut writer) = (reader.header().applied.clone(), lock(&self.writer));
        let mut txn = writer.begin()?;
        let replaced = 1..txn.catalog.last_id + 1;
        txn.catalog.databases.clear();
        txn.catalog.now_ms = applied.now_ms;
        txn.spill_to = Some((&*self.map, SYSTEM));
        writer.has_orphans = true;
        load_into(&mut txn, &mut reader)?;
        txn.discard(replaced)?;
        self.commit(&mut writer, txn, &applied.position, true)?;
        *lock(&self.corruption) = None;
        self.listeners.replaced(applied.position.index);
        Ok(applied)
    }

    fn error_reply(&self, stop: Stop) -> Reply {
        if let Stop::Storage(error) = &stop {
            tracing::error!(%error, "a read failed");
            self.note(error);
        }
        stop.into()
    }

    /// Runs reads on one view. They share one budget.
    async fn read_all(&self, calls: &[ReadCall], now_ms: u64) -> Vec<ReadOutcome> {
        let read = || {
            let (mut budget, commits) = (ReadBudget::default(), self.name_index.commits());
            let mut view = match MapKeyspace::of(&*self.map) {
                Ok(view) => view,
                Err(error) => return vec![self.error_reply(error.into()).into(); calls.len()],
            };
            view.advance(now_ms);
            view.name_index = Some((&self.name_index, commits));
            let outcome = |call: &ReadCall| {
                view.select(call.database);
                let reply = budget.read(&view, &borrowed(call), fresh_seed());
                view.outcome(reply.unwrap_or_else(|stop| self.error_reply(stop)))
            };
            calls.iter().map(outcome).collect()
        };
        match calls {
            [call] if command::resolve(&borrowed(call)).is_ok_and(|spec| !spec.flags.has(Flags::SLOW)) => {
                blocking(read)
            }
            _ => slow_reads::read(|attempt| attempt.run_slowly(|| Some(read()))).await.unwrap_or_default(),
        }
    }

    /// Runs blocking work on a view whose clock is at 0.
    fn with_view<T>(&self, work: impl FnOnce(MapKeyspace<'static>) -> Result<T>) -> Result<T> {
        blocking(|| MapKeyspace::of(&*self.map).and_then(work)).inspect_err(|error| self.note(error))
    }
}

impl Drop for MapAdapter {
    fn drop(&mut self) {
        // The sweeper must release the map, so that it can be opened again.
        if let Some((stop, sweeper)) = self.sweeper.take() {
            drop(stop);
            let _ = sweeper.join();
        }
    }
}

#[async_trait]
impl Adapter for MapAdapter {
    fn applied(&self) -> Applied {
        lock(&self.committed).applied.clone()
    }

    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>> {
        blocking(|| self.apply_run(&run)).inspect_err(|error| self.note(error))
    }

    fn listeners(&self) -> &Listeners {
        &self.listeners
    }

    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome {
        self.read_all(&[ReadCall { database, args }], now_ms).await.swap_remove(0)
    }

    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        self.read_all(&calls, now_ms).await
    }

    fn ownership(&self) -> Option<Arc<Ownership>> {
        lock(&self.committed).ownership.clone()
    }

    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>> {
        self.with_view(|view| Ok(command::shard::due_keys(&view, now_ms, limit)?))
    }

    async fn flush(&self) -> Result<Position> {
        blocking(|| {
            let mut writer = lock(&self.writer);
            let (txn, position) = (writer.begin()?, self.applied().position);
            self.commit(&mut writer, txn, &position, true).map(|()| position)
        })
    }

    fn snapshot(&self) -> Result<Box<dyn Snapshot>> {
        let _between_runs = lock(&self.writer);
        let keyspace = MapKeyspace::of(&*self.map)?;
        Ok(Box::new(KeyspaceSnapshot { applied: keyspace.applied()?, keyspace }))
    }

    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied> {
        blocking(|| self.install_stream(stream))
    }

    async fn digest(&self) -> Result<(Position, Digest)> {
        self.with_view(|view| Ok((view.applied()?.position, digest_keyspace(&view)?)))
    }

    fn corruption(&self) -> Option<String> {
        lock(&self.corruption).clone()
    }

    fn scrub(&self, pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        self.map.scrub(pace)
    }

    fn health(&self) -> Health {
        let bytes = self.map.disk_bytes().unwrap_or_else(|| self.data_bytes());
        Health { ok: true, detail: format!("plug-in storage ({})", self.name), bytes }
    }

    fn data_bytes(&self) -> u64 {
        lock(&self.committed).live_bytes
    }

    fn live_bytes(&self) -> Option<u64> {
        Some(self.data_bytes())
    }
}
