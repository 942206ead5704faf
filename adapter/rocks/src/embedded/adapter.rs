//! The adapter: applies runs to the store, runs read commands on views, takes and installs snapshots.

mod install;

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter_api::batch::{Batch, CommandBuffer, LongArgument, WholeUpload};
use adapter_api::error::{Stop, StorageError};
use adapter_api::events::Listeners;
use adapter_api::keyspace::{DatabaseKey, KeyspaceMut};
use adapter_api::shard::Ownership;
use adapter_api::slow_reads::{self, Attempt};
use adapter_api::snapshot::Digest;
use adapter_api::{
    Adapter, Applied, EngineStats, Health, Position, ReadCall, ReadOutcome, Reply, Run, Snapshot,
    Speculating, blocking, failpoint,
};
use adapter_commands::command::{self, scripting};
use arc_swap::ArcSwap;
use async_trait::async_trait;
use bytes::Bytes;
use conf::Storage;
use parking_lot::{Mutex, MutexGuard};

use crate::embedded::checkpoint;
use crate::embedded::cold::hints::Hints;
use crate::embedded::cold::lookahead::{Lookahead, Waiting};
use crate::embedded::cold::readers::FOR_READS;
use crate::embedded::cold::retry::Misses;
use crate::embedded::data_dir::{DataDir, Generation};
use crate::embedded::db::locks;
use crate::embedded::db::store::{Log, Setup, Store};
use crate::embedded::error::{OpenError, unless_disk_full};
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::dirty_log::DirtySet;
use crate::embedded::offload::evict::{EVICTIONS_PER_BATCH, FlushedValue};
use crate::embedded::offload::flush_batch::FlushBatch;
use crate::embedded::offload::remote::RemoteValues;
use crate::embedded::offload::worker_state::WorkerState;
use crate::embedded::reads::{borrow_args, borrow_calls, complete, run_read, run_reads};
use crate::embedded::reclaim::Reclaimer;
use crate::embedded::snapshot::{Remote, StoreSnapshot};
use crate::embedded::speculation::{self, Speculator};
use crate::embedded::sweep::Sweeper;
use crate::embedded::upkeep::{Host, Upkeep};
use crate::embedded::writer::Writer;
use crate::legacy::recount::Recounter;
use crate::planner::Part;

/// Larger runs, by commands or by bytes, move off the async worker thread.
const SMALL_RUN_COMMANDS: u64 = 2048;
const SMALL_RUN_BYTES: usize = 512 * 1024;
/// The storage is flushed after applying for this long, which bounds the replay after a crash. Unit tests count what
/// is flushed, which must not depend on the machine's speed.
const MAX_REPLAY_TIME: Duration = if cfg!(test) { Duration::MAX } else { Duration::from_secs(2) };

/// Keys and values in RocksDB.
pub struct EmbeddedAdapter {
    /// The four background threads are declared first, so that they are joined before the database is closed.
    sweeper: Sweeper,
    reclaimer: Arc<Reclaimer>,
    recounter: Recounter,
    upkeep: Upkeep,
    store: Arc<ArcSwap<Store>>,
    writer: Arc<Mutex<Writer>>,
    waiting: Waiting,
    listeners: Listeners,
}

impl EmbeddedAdapter {
    /// Opens the storage in its own directory, creating it if needed.
    ///
    /// With `wal`, every applied run is durable when `apply` returns: for use without a Raft log. Without it, a
    /// crash loses what was applied since the last flush, and the log replays it.
    pub fn open(dir: &Path, config: &Storage, wal: bool) -> Result<Self, OpenError> {
        let log = if wal { Log::EveryRun } else { Log::Off };
        Self::open_with(dir, Setup { storage: config.clone(), log, dirty_log: false })
    }

    /// Opens a store that tracks changes, so that its values can be offloaded to another storage.
    pub(crate) fn open_tracked(dir: &Path, config: &Storage, wal: bool) -> Result<Self, OpenError> {
        let log = if wal { Log::EveryRun } else { Log::OnDemand };
        Self::open_with(dir, Setup { storage: config.clone(), log, dirty_log: true })
    }

    fn open_with(dir: &Path, setup: Setup) -> Result<Self, OpenError> {
        let (data_dir, generation) = DataDir::open(dir, setup)?;
        let Generation { number, store } = generation;
        install::load_shared_state(&store)?;
        let writer = Mutex::new(Writer::new(data_dir, number));
        let (store, writer) = (Arc::new(ArcSwap::new(store.share())), Arc::new(writer));
        let (sweeper, reclaimer) = (Sweeper::default(), Arc::<Reclaimer>::default());
        let host = Host { store: Arc::clone(&store), writer: Arc::clone(&writer) };
        let upkeep = Upkeep::start(host, Arc::clone(&reclaimer)).map_err(OpenError::io(dir))?;
        upkeep.serve(&store.load());
        reclaimer.note_live(store.load().state().live_bytes);
        let adapter = Self {
            sweeper,
            reclaimer,
            recounter: Recounter::default(),
            upkeep,
            store,
            writer,
            waiting: Waiting::default(),
            listeners: Listeners::default(),
        };
        adapter.resume_sweeping();
        Ok(adapter)
    }

    /// Applies a run. None if it is missing remote values: these have been recorded in `remote`, and nothing has
    /// changed.
    pub(crate) fn apply_with(
        &self,
        run: &Run,
        remote: Option<&dyn RemoteValues>,
    ) -> Result<Option<Vec<Vec<Reply>>>, StorageError> {
        let mut writer = self.lock_writer();
        let store = self.store.load_full();
        writer.prepare_run(&store)?;
        let began = Instant::now();
        let lookahead = Lookahead::new(&store, run, &self.waiting);
        let mut txn = Txn::begin(&store, remote);
        txn.reserve(run.batches.iter().map(|batch| batch.count() as usize).sum());
        txn.source.on_miss = Some(&lookahead);
        txn.source.gathered = self.listeners.begin();
        let mut replies = Vec::with_capacity(run.batches.len());
        let mut position = &run.position;
        for (number, batch) in run.batches.iter().enumerate() {
            lookahead.reach(number);
            txn.advance(batch.now_ms());
            txn.set_revision(batch.revision());
            if writer.staging.is_of(batch.upload()) {
                txn.source.offered = writer.staging.offer(batch);
                let results = writer.speculator.take().into_iter().flat_map(Speculator::finish);
                let start = batch.raw().as_ptr().addr();
                txn.source.speculated = results.map(|(place, result)| (start + place, result)).collect();
            }
            let keep_looking = || remote.is_none_or(RemoteValues::keep_looking);
            let answered = command::apply_batch(&mut txn, batch, keep_looking);
            let answered = answered.inspect_err(|_| writer.abandon(&store, txn.source.state.next_version))?;
            if remote.is_some_and(|remote| remote.has_missing() && !remote.keep_looking()) {
                break;
            }
            replies.push(answered);
            if let Some(end) = batch.end_position().filter(|_| txn.source.should_end()) {
                position = end;
                break;
            }
        }
        let (next_version, live_bytes) = (txn.source.state.next_version, txn.source.state.live_bytes);
        if remote.is_some_and(RemoteValues::has_missing) {
            txn.abandon().inspect_err(|_| writer.abandon(&store, next_version))?;
            return Ok(None);
        }
        failpoint::reached("apply-begun");
        let is_over = run.batches[..replies.len()].iter().any(|batch| writer.staging.is_of(batch.upload()));
        let has_dropped = !txn.source.state.databases.dropped().is_empty();
        let (is_cleared, left) = (txn.source.is_cleared(), txn.source.offered.left().to_vec());
        let mut gathered = std::mem::take(&mut txn.source.gathered);
        txn.commit(position.clone()).inspect_err(|_| writer.abandon(&store, next_version))?;
        self.listeners.deliver_effects(&mut gathered, position.index);
        self.listeners.deliver(&gathered);
        failpoint::reached("apply-committed");
        self.reclaimer.note_live(live_bytes);
        if has_dropped {
            self.sweeper.start(self.host());
        }
        if is_over {
            writer.staging.keep(&store, &left)?;
        } else if is_cleared {
            writer.drop_staging(&store)?;
        }
        writer.applying += began.elapsed();
        if writer.applying >= MAX_REPLAY_TIME {
            writer.applying = Duration::ZERO;
            store.request_flush();
        }
        if store.should_seal() {
            unless_disk_full(writer.start_background_write(&store))?;
        }
        Ok(Some(replies))
    }

    fn resume_sweeping(&self) {
        if !self.store.load().state().databases.dropped().is_empty() {
            self.sweeper.start(self.host());
        }
    }

    fn host(&self) -> Host {
        Host { store: Arc::clone(&self.store), writer: Arc::clone(&self.writer) }
    }

    /// Takes a snapshot of the current content, between runs.
    pub(crate) fn take_snapshot(&self, remote: Remote) -> Result<StoreSnapshot, StorageError> {
        self.between_runs(|| StoreSnapshot::new(self.store(), remote))
    }

    /// Confirms a flush batch of the current generation, except for `remaining`, and evicts the flushed values that
    /// are still the newest.
    pub(crate) fn confirm(
        &self,
        store: &Store,
        flush_batch: &mut FlushBatch<'_>,
        flushed: &[FlushedValue],
        remaining: DirtySet,
        worker_state: &WorkerState,
    ) -> Result<(), StorageError> {
        // The order matters. After a crash in between, the batch is flushed again, possibly starting by emptying
        // the remote storage; the values must still be here for that.
        store.confirm(flush_batch, remaining, worker_state)?;
        failpoint::reached("flush-confirmed");
        self.evict(store, flushed)?;
        failpoint::reached("flush-evicted");
        Ok(())
    }

    /// Evicts the flushed values that are still the newest, between runs.
    pub(crate) fn evict(&self, store: &Store, flushed: &[FlushedValue]) -> Result<(), StorageError> {
        flushed
            .chunks(EVICTIONS_PER_BATCH)
            .try_for_each(|flushed| self.between_runs(|| store.evict(flushed)))?;
        self.reclaimer.count_evicted(flushed.iter().map(|value| value.pointer.len).sum());
        Ok(())
    }

    /// Removes some unused values from the archive, if a pass is due or running. Returns whether the pass goes on.
    pub(crate) fn prune_archive(&self, store: &Store) -> Result<bool, StorageError> {
        let Some(removed) = store.prune_archive()? else { return Ok(true) };
        self.reclaimer.count_evicted(removed);
        Ok(false)
    }

    /// Frees the disk space of evicted values in the background, if that is worth a compaction.
    pub(crate) fn reclaim_evicted(&self) {
        if self.reclaimer.has_much_evicted(|| self.store.load().content_bytes()) {
            self.reclaim();
        }
    }

    /// Calls `work` while no run is being applied.
    pub(crate) fn between_runs<T>(&self, work: impl FnOnce() -> T) -> T {
        let _writer = self.lock_writer();
        work()
    }

    /// The current generation.
    pub(crate) fn store(&self) -> Arc<Store> {
        self.store.load_full()
    }

    fn lock_writer(&self) -> MutexGuard<'_, Writer> {
        locks::lock(&self.writer)
    }
}

impl Drop for EmbeddedAdapter {
    fn drop(&mut self) {
        self.store.load().cancel_compaction();
    }
}

/// The error for a pointer in a store that has no remote values.
fn missing_value() -> StorageError {
    StorageError::Corrupt("a value is not in the store".to_owned())
}

/// Runs `work` inline for a short run, which is cheaper than moving off the async worker thread.
pub(crate) fn applying<T>(run: &Run, work: impl FnOnce() -> T) -> T {
    let commands = run.batches.iter().map(|batch| u64::from(batch.count())).sum::<u64>();
    let bytes = run.batches.iter().map(|batch| batch.raw().len()).sum::<usize>();
    // A script or an upload can be slow even if the run is small.
    let may_be_long =
        || run.names(scripting::SCRIPT) || run.batches.iter().any(|batch| batch.upload().is_some());
    let is_short = commands <= SMALL_RUN_COMMANDS && bytes <= SMALL_RUN_BYTES && !may_be_long();
    if is_short { work() } else { blocking(work) }
}

#[async_trait]
impl Adapter for EmbeddedAdapter {
    fn applied(&self) -> Applied {
        self.store.load().state().applied
    }

    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError> {
        applying(&run, || self.apply_with(&run, None))?.ok_or_else(missing_value)
    }

    fn listeners(&self) -> &Listeners {
        &self.listeners
    }

    async fn stage(&self, arrived: LongArgument<'_>) -> Result<(), StorageError> {
        let stage = || self.lock_writer().staging_of(arrived.upload).add(&self.store(), &arrived);
        unless_disk_full(blocking(stage))
    }

    fn is_long(&self, commands: &CommandBuffer) -> bool {
        speculation::has_long(&self.store.load(), commands)
    }

    async fn speculate(&self, upload: WholeUpload<'_>) -> Result<Option<Speculating>, StorageError> {
        blocking(|| {
            let mut writer = self.lock_writer();
            let (staging, effects_limit) = (writer.staging_of(upload.upload), self.listeners.effects_limit());
            let started =
                unless_disk_full(Speculator::start(self.store.load_full(), staging, &upload, effects_limit))?;
            let ended;
            (writer.speculator, ended) = started.unzip();
            Ok(ended)
        })
    }

    async fn unstage(&self) -> Result<(), StorageError> {
        blocking(|| self.lock_writer().drop_staging(&self.store()))
    }

    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome {
        let read = |misses: &Misses, attempt: &mut Attempt| {
            run_read(&self.store.load(), database, &borrow_args(&args), now_ms, None, misses, attempt)
        };
        let outcome = complete(&self.store, &[(database, &args)], read).await;
        outcome.unwrap_or_else(|| Reply::from(Stop::Storage(missing_value())).into())
    }

    fn read_now(&self, database: u8, args: &[&[u8]], now_ms: u64) -> Option<ReadOutcome> {
        let (store, misses) = (self.store.load(), Misses::default());
        slow_reads::try_read(|attempt| run_read(&store, database, args, now_ms, None, &misses, attempt))?
    }

    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        let read = |misses: &Misses, attempt: &mut Attempt| {
            run_reads(&self.store.load(), &calls, now_ms, None, misses, attempt)
        };
        complete(&self.store, &borrow_calls(&calls), read).await.unwrap_or_default()
    }

    fn has_slow_disk(&self) -> bool {
        self.store.load().disk.is_slow()
    }

    fn announce(&self, index: u64, batch: &Batch) {
        self.waiting.push(&self.store.load(), index, batch);
    }

    async fn preload(&self, calls: &[ReadCall]) {
        Misses::default().load(&self.store(), &borrow_calls(calls)).await;
    }

    fn prefetch_keys(&self, keys: &mut dyn Iterator<Item = (u8, &[u8])>) {
        self.store.load().prefetch_keys(keys);
    }

    fn ownership(&self) -> Option<Arc<Ownership>> {
        self.store.load().ownership.get()
    }

    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError> {
        let store = self.store.load_full();
        let due =
            blocking(|| View::pinned(&store, now_ms, |view| command::shard::due_keys(&view, now_ms, limit)))?;
        if store.disk.is_slow() {
            // Loaded now, their removal does not hold up other writes on this node.
            let mut hints = Hints::default();
            due.iter().try_for_each(|due| hints.add(&store, due.database, &due.key, Part::Removal));
            hints.load(&store, &FOR_READS, Vec::new()).await;
        }
        Ok(due)
    }

    async fn flush_ahead(&self) -> Result<(), StorageError> {
        blocking(|| self.store.load_full().flush_ahead())
    }

    async fn flush(&self) -> Result<Position, StorageError> {
        blocking(|| {
            let _writer = self.lock_writer();
            let store = self.store.load_full();
            let position = store.state().applied.position;
            store.flush()?;
            Ok(position)
        })
    }

    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        Ok(Box::new(self.take_snapshot(None)?))
    }

    fn can_checkpoint(&self, directory: &Path) -> bool {
        checkpoint::is_possible(&self.store.load(), directory)
    }

    fn checkpoint(&self, path: &Path) -> Result<Applied, StorageError> {
        checkpoint::create(&self.store.load_full(), path)
    }

    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError> {
        blocking(|| self.install_stream(stream))
    }

    fn checkpoint_format(&self) -> Option<&'static str> {
        Some(checkpoint::FORMAT)
    }

    async fn install_checkpoint(&self, path: &Path) -> Result<Applied, StorageError> {
        blocking(|| self.install_files(path))
    }

    async fn digest(&self) -> Result<(Position, Digest), StorageError> {
        blocking(|| StoreSnapshot::new(self.store(), None)?.digest())
    }

    fn data_bytes(&self) -> u64 {
        self.store.load().live_bytes()
    }

    fn live_bytes(&self) -> Option<u64> {
        self.recounter.live_bytes(self.host())
    }

    fn reclaim(&self) {
        self.reclaimer.start(self.store.load_full());
    }

    async fn compact(&self) -> Result<(), String> {
        self.reclaimer.compact(self.store()).await
    }

    fn engine_stats(&self) -> EngineStats {
        let mut stats = self.store.load().engine_stats();
        stats.full_compactions = self.reclaimer.completed();
        stats
    }

    fn health(&self) -> Health {
        let store = self.store.load();
        let bytes = store.content_bytes();
        // A full disk is no fault of the storage, which still serves reads.
        let (ok, detail) = match unless_disk_full(store.check_background()) {
            Ok(()) => (true, "embedded storage (RocksDB)".to_owned()),
            Err(error) => {
                (false, format!("embedded storage (RocksDB): a flush or a compaction failed: {error}"))
            }
        };
        Health { ok, detail, bytes }
    }

    fn is_out_of_space(&self) -> bool {
        matches!(self.store.load().check_space(), Err(StorageError::DiskFull(_)))
    }

    fn compaction_bytes(&self) -> u64 {
        self.store.load().compaction_bytes()
    }

    fn unflushed_bytes(&self) -> u64 {
        self.store.load().unflushed_bytes()
    }

    fn scrub(&self, pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        checkpoint::scrub(&self.store.load_full(), pace)
    }

    fn corruption(&self) -> Option<String> {
        self.store.load().corruption()
    }
}
