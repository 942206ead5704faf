//! The adapter: commands run over the index, and run again once the values they were missing have been fetched.

mod misses;
mod status;
#[cfg(test)]
mod tests;

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use adapter_api::batch::{Batch, CommandBuffer, LongArgument, WholeUpload};
use adapter_api::error::{Stop, StorageError};
use adapter_api::events::Listeners;
use adapter_api::keyspace::DatabaseKey;
use adapter_api::shard::Ownership;
use adapter_api::slow_reads::{self, Attempt};
use adapter_api::snapshot::Digest;
use adapter_api::{
    Adapter, Applied, ClusterAccess, DetachOptions, Detached, EngineStats, Fact, Health, ImportSource,
    OpenError, Position, ReadCall, ReadOutcome, Reply, Run, Snapshot, Speculating, blocking,
};
use adapter_commands::command::adoption::LOADING;
use adapter_commands::command::scripting;
use async_trait::async_trait;
use bytes::Bytes;
use conf::Storage;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::AbortHandle;

use self::misses::{Miss, MissCounter};
use super::client::Client;
use super::connection_state::{ConnectionState, missing_value_message};
use super::fetcher::{FetchError, Fetcher};
use super::import::KiwiImport;
use super::list_locks::ListLocks;
use super::progress::CountingReader;
use super::read_ahead::{DryRuns, named, warm_up};
use super::read_context::ReadContext;
use super::snapshot_values::SnapshotValues;
use super::write_behind::{Control, DetachRequest, InlineLimits, Worker};
use crate::embedded::EmbeddedAdapter;
use crate::embedded::adapter::applying;
use crate::embedded::cold::retry::Misses;
use crate::embedded::db::store::Store;
use crate::embedded::offload::prune;
use crate::embedded::offload::remote::{RemoteValue, RemoteValues};
use crate::embedded::offload::worker_state::WorkerState;
use crate::embedded::reads::{borrow_args, borrow_calls, run_read, run_reads};
use crate::embedded::snapshot::StoreSnapshot;

/// Delay before a run retries values that could not be fetched.
const RETRY: Duration = Duration::from_millis(50);
/// Runs are held up while more dirty names than this wait to be flushed. Each takes some 40 bytes in the dirty log
/// on disk.
const MAX_PENDING_CHANGES: usize = 10_000_000;

/// At shutdown, the wait for pending changes to reach Kiwi. Service managers usually allow 30 s in all.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// At shutdown, the wait for a request to Kiwi that is in flight.
const WORKER_SHUTDOWN: Duration = Duration::from_secs(3);

/// Keys live in an index beside Kiwi, values on Kiwi.
pub struct KiwiAdapter {
    index: Arc<EmbeddedAdapter>,
    fetcher: Fetcher,
    connection: watch::Receiver<ConnectionState>,
    client: Arc<Client>,
    control: Arc<Control>,
    worker_thread: Mutex<Option<JoinHandle<()>>>,
    config: Storage,
    /// The content has gone back to a position before what reads have already seen.
    rebuilding: AtomicBool,
    /// How often a run has had to wait for values.
    apply_fetches: AtomicU64,
    import: KiwiImport,
    dry_runs: Arc<DryRuns>,
    warm_up: AbortHandle,
}

impl KiwiAdapter {
    /// Opens the index in its own directory, creating it if needed, and starts connecting to Kiwi. Must be called
    /// on a runtime that outlives the adapter.
    ///
    /// With `wal`, every applied run is durable in the index when `apply` returns, and no value is evicted: for
    /// use without a Raft log.
    pub fn open(dir: &Path, config: &Storage, wal: bool) -> Result<Self, OpenError> {
        let index = Arc::new(EmbeddedAdapter::open_tracked(dir, config, wal)?);
        let client = Arc::new(Client::new(config));
        let (connection, connection_watch) =
            watch::channel(ConnectionState::Connecting(format!("connecting to {}", config.address)));
        let lists = Arc::new(ListLocks::default());
        let fetcher = Fetcher::new(
            Arc::clone(&client),
            Arc::clone(&index),
            connection_watch.clone(),
            Arc::clone(&lists),
            config,
        );
        let control = Arc::new(Control::default());
        let inline = InlineLimits {
            keep: if wal { usize::MAX } else { config.keep_values },
            reply: client.safe_reply(),
        };
        let import = KiwiImport::new(config, dir, Arc::clone(&index), Arc::clone(&control));
        let worker = Worker {
            client: Arc::clone(&client),
            fetcher: fetcher.clone(),
            index: Arc::clone(&index),
            connection,
            lists,
            control: Arc::clone(&control),
            relay: Arc::clone(&import.relay),
            is_standalone: wal,
            settle_time: config.settle_time,
            inline,
            runtime: Handle::current(),
        };
        let worker_thread = std::thread::Builder::new().name("kiwi".to_owned()).spawn(move || worker.run());
        let worker_thread = worker_thread.map_err(StorageError::engine("start a thread"))?;
        Ok(Self {
            dry_runs: DryRuns::new(fetcher.clone()),
            warm_up: tokio::spawn(warm_up::run(fetcher.unhurried())).abort_handle(),
            index,
            fetcher,
            connection: connection_watch,
            client,
            control,
            worker_thread: Mutex::new(Some(worker_thread)),
            config: config.clone(),
            rebuilding: AtomicBool::new(false),
            apply_fetches: AtomicU64::new(0),
            import,
        })
    }

    /// Whether everything applied so far has been flushed to Kiwi.
    pub fn is_caught_up(&self) -> bool {
        let store = self.index.store();
        let is_idle = || !self.control.busy.load(Ordering::Acquire);
        is_idle()
            && !store.has_dirty()
            && is_idle()
            && matches!(store.worker_state(), Ok(WorkerState { refill: None, .. }))
    }

    /// Fetches what an attempt was missing, and has the worker repair a value that stays missing. Returns that value if
    /// the repair takes too long.
    async fn fetch(
        &self,
        fetcher: &Fetcher,
        context: &mut ReadContext,
        misses: &mut MissCounter,
        extra: Vec<RemoteValue>,
    ) -> Result<Option<RemoteValue>, FetchError> {
        let Some(missing) = context.fetch_missing(fetcher, extra).await? else { return Ok(None) };
        let miss = misses.count(&missing);
        if miss >= Miss::Repeated {
            tokio::time::sleep(RETRY).await;
        }
        if miss >= Miss::Lost {
            self.control.losses.note(&missing.0);
            self.control.work.notify_one();
        }
        Ok((miss == Miss::Unrepaired).then_some(missing))
    }

    fn snapshot_values(&self) -> SnapshotValues {
        SnapshotValues::begin(&self.fetcher, &self.control)
    }

    /// The state of the connection. A Kiwi that has stopped answering is down long before a request times out.
    fn state(&self) -> ConnectionState {
        match (self.connection.borrow().clone(), self.client.liveness().hung_for()) {
            (ConnectionState::Up { .. }, Some(silence)) => {
                ConnectionState::Down(format!("it has answered no request for {} s", silence.as_secs()))
            }
            (state, _) => state,
        }
    }

    /// Flushes pending changes while that can still finish in time, and logs what remains.
    async fn drain(&self) {
        self.control.draining.store(true, Ordering::Release);
        self.control.work.notify_one();
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while !self.is_caught_up() {
            let resumes = Instant::now() + self.control.paused_for().unwrap_or_default();
            if self.state().trouble().is_some() || resumes >= deadline {
                tracing::warn!(
                    pending_changes = self.pending_changes(),
                    refilling = self.index.store().worker_state().is_ok_and(|state| state.refill.is_some()),
                    storage = self.health().detail,
                    "Kiwi is not up to date; the remaining changes stay in the index and are sent at the next start"
                );
                return;
            }
            tokio::time::sleep(RETRY / 5).await;
        }
        tracing::info!("no change is waiting for Kiwi");
    }

    /// Changes not yet on Kiwi; at least one while a flush is in progress.
    fn pending_changes(&self) -> usize {
        let store = self.index.store();
        (store.dirty_names() + store.buffered_names()).max(usize::from(!self.is_caught_up()))
    }

    fn is_lost(&self) -> Result<bool, StorageError> {
        Ok(self.index.store().worker_state()?.lost)
    }

    /// Gives the request in flight some time to complete, which needs a live runtime.
    fn stop_worker(&self) {
        self.warm_up.abort();
        self.control.stopping.store(true, Ordering::Release);
        self.control.work.notify_one();
        self.import.relay.worker.notify_one();
        let Some(thread) = self.worker_thread.lock().take() else {
            return;
        };
        blocking(|| {
            let deadline = Instant::now() + WORKER_SHUTDOWN;
            while !thread.is_finished() && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(1));
            }
        });
    }

    /// Sleeps before a run retries. During shutdown it never returns: the run will be replayed from the log, and the
    /// runtime's timer may have stopped.
    async fn pause(&self) {
        if self.control.stopping.load(Ordering::Acquire) {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(RETRY).await;
    }

    /// Runs a read on the index, fetching missing values from Kiwi and retrying until it completes.
    async fn read_with<T: Send>(
        &self,
        calls: &[(u8, &[Bytes])],
        read: impl Fn(&Store, &ReadContext, &Misses, &mut Attempt) -> Option<T> + Send + Sync,
    ) -> Result<T, Stop> {
        let (mut context, mut misses) = (ReadContext::of(&self.fetcher), MissCounter::default());
        let mut index_misses = Misses::default();
        loop {
            let (read, may_wait, known, cold) = (&read, context.may_wait(), &mut context, &mut index_misses);
            let attempt = move |attempt: &mut Attempt| {
                // The store is loaded before the flag is read: a store from before the rebuild began is still valid.
                let store = self.index.store();
                if self.rebuilding.load(Ordering::SeqCst) {
                    return Err(LOADING);
                }
                Ok(read(&store, known, cold, attempt))
            };
            let outcome = if may_wait {
                let _permit = self.fetcher.permit_to_wait().await;
                attempt(&mut Attempt::waiting())
            } else {
                slow_reads::read(attempt).await
            };
            if let Some(outcome) = outcome? {
                return Ok(outcome);
            }
            if index_misses.any() {
                index_misses.load(&self.index.store(), calls).await;
                if !context.has_missing() {
                    continue;
                }
            }
            let lost = match self.fetch(&self.fetcher, &mut context, &mut misses, Vec::new()).await {
                Ok(None) => continue,
                Ok(Some((id, _))) => missing_value_message(&id.key),
                Err(error) => match self.state() {
                    ConnectionState::Lost(reason) => reason,
                    _ => return Err(Stop::say(format!("ERR {error}"))),
                },
            };
            return Err(StorageError::Lost(lost).into());
        }
    }

    async fn backpressure(&self) {
        while self.index.store().dirty_names() > MAX_PENDING_CHANGES && self.corruption().is_none() {
            self.pause().await;
        }
    }
}

impl Drop for KiwiAdapter {
    fn drop(&mut self) {
        self.stop_worker();
    }
}

#[async_trait]
impl Adapter for KiwiAdapter {
    fn reads_wait(&self) -> bool {
        true
    }

    fn applied(&self) -> Applied {
        self.index.applied()
    }

    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError> {
        self.backpressure().await;
        let _writer = self.control.writer.lock().await;
        let mut context = ReadContext::of(&self.fetcher);
        context.expect_many();
        let mut misses = MissCounter::default();
        let mut rounds = 0_u32;
        loop {
            if let Some(replies) = applying(&run, || self.index.apply_with(&run, Some(&context)))? {
                let written = run.batches.iter().map(|batch| batch.raw().len() as u64).sum();
                self.control.written_bytes.fetch_add(written, Ordering::Relaxed);
                self.control.work.notify_one();
                return Ok(replies);
            }
            self.apply_fetches.fetch_add(1, Ordering::Relaxed);
            rounds += 1;
            let named = if rounds == 2 && run.names(scripting::SCRIPT) {
                blocking(|| named::first_values(&self.index.store(), &run.batches))?
            } else {
                Vec::new()
            };
            let is_urgent = rounds > 1 || !run.batches.iter().all(Batch::is_silent);
            let fetcher = if is_urgent { self.fetcher.clone() } else { self.fetcher.unhurried() };
            // A committed run cannot be skipped: wait for Kiwi, or until it is certain that Kiwi has lost the
            // value.
            match self.fetch(&fetcher, &mut context, &mut misses, named).await {
                Ok(_) => {}
                Err(error) if self.is_lost()? => return Err(StorageError::Lost(error.to_string())),
                Err(error) => {
                    // A corrupt index also stops the worker that would reconnect.
                    if let Some(reason) = self.corruption() {
                        return Err(StorageError::Corrupt(reason));
                    }
                    tracing::debug!(%error, "a run waits for values");
                    self.pause().await;
                }
            }
        }
    }

    fn listeners(&self) -> &Listeners {
        self.index.listeners()
    }

    async fn stage(&self, arrived: LongArgument<'_>) -> Result<(), StorageError> {
        self.index.stage(arrived).await
    }

    fn is_long(&self, commands: &CommandBuffer) -> bool {
        !named::large_sources(&self.index.store(), commands.commands()).is_empty()
    }

    async fn speculate(&self, upload: WholeUpload<'_>) -> Result<Option<Speculating>, StorageError> {
        let sources = named::large_sources(&self.index.store(), upload.commands());
        if sources.is_empty() {
            return Ok(None);
        }
        let fetcher = self.fetcher.clone();
        Ok(Some(Box::pin(async move {
            if let Err(error) = fetcher.fetch_all(sources).await {
                tracing::debug!(%error, "values will be fetched when their command is applied");
            }
        })))
    }

    async fn prefetch(&self, commands: &CommandBuffer, now_ms: u64) -> Option<Speculating> {
        self.dry_runs.start(commands, now_ms).await
    }

    fn join(&self, cluster: Arc<dyn ClusterAccess>) {
        *self.control.cluster.lock() = Some(cluster);
    }

    async fn unstage(&self) -> Result<(), StorageError> {
        self.index.unstage().await
    }

    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome {
        let (calls, args) = ([(database, &args[..])], borrow_args(&args));
        let read = self.read_with(&calls, |store, context, misses, attempt| {
            run_read(store, database, &args, now_ms, Some(context), misses, attempt)
        });
        let read = read.await;
        read.unwrap_or_else(|stop| Reply::from(stop).into())
    }

    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        let read = self
            .read_with(&borrow_calls(&calls), |store, context, misses, attempt| {
                run_reads(store, &calls, now_ms, Some(context), misses, attempt)
            })
            .await;
        read.unwrap_or_else(|stop| {
            let reply = Reply::from(stop);
            calls.iter().map(|_| reply.clone().into()).collect()
        })
    }

    fn ownership(&self) -> Option<Arc<Ownership>> {
        self.index.ownership()
    }

    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError> {
        self.index.due_keys(now_ms, limit).await
    }

    async fn flush_ahead(&self) -> Result<(), StorageError> {
        self.index.flush_ahead().await
    }

    async fn flush(&self) -> Result<Position, StorageError> {
        self.index.flush().await
    }

    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        Ok(Box::new(self.index.take_snapshot(Some(Box::new(self.snapshot_values())))?))
    }

    fn retryable_snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        Ok(Box::new(self.index.take_snapshot(Some(Box::new(self.snapshot_values().retryable())))?))
    }

    fn prepare_checkpoints(&self, directory: &Path, min_bytes: u64) {
        let store = self.index.store();
        let live = store.state().live_bytes;
        let is_wanted = store.archive.state().is_none()
            && live >= min_bytes
            && prune::fits(live, store.free_bytes())
            && self.index.can_checkpoint(directory);
        self.control.wants_archive.store(is_wanted, Ordering::Relaxed);
    }

    fn has_prepared_checkpoints(&self) -> bool {
        self.index.store().archive.is_complete()
    }

    fn checkpoint(&self, path: &Path) -> Result<Applied, StorageError> {
        self.index.checkpoint(path)
    }

    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError> {
        let _writer = self.control.writer.lock().await;
        let _running = self.control.progress.begin("a snapshot is being installed");
        let applied =
            self.index.install(Box::new(CountingReader(stream, Arc::clone(&self.control.progress)))).await?;
        // Whatever was missing has been replaced.
        self.control.losses.take();
        self.control.work.notify_one();
        Ok(applied)
    }

    async fn digest(&self) -> Result<(Position, Digest), StorageError> {
        loop {
            let (store, values, index) =
                (self.index.store(), self.snapshot_values(), Arc::clone(&self.index));
            let digested = tokio::task::spawn_blocking(move || {
                StoreSnapshot::new(index.store(), Some(Box::new(values)))?.digest()
            });
            match digested.await.map_err(StorageError::engine("make a digest"))? {
                // A snapshot was installed in the meantime: start over.
                Err(StorageError::Lost(_)) if !Arc::ptr_eq(&store, &self.index.store()) => {}
                digest => return digest,
            }
        }
    }

    async fn lost(&self) -> String {
        let mut connection = self.connection.clone();
        loop {
            if let ConnectionState::Lost(reason) = &*connection.borrow_and_update()
                && self.is_lost().unwrap_or(false)
            {
                return reason.clone();
            }
            if connection.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn set_rebuilding(&self, rebuilding: bool) {
        self.rebuilding.store(rebuilding, Ordering::SeqCst);
    }

    async fn close(&self) {
        self.drain().await;
        self.stop_worker();
    }

    async fn detach(&self, options: DetachOptions) -> Result<Detached, String> {
        if let ConnectionState::Down(reason)
        | ConnectionState::Refused(reason)
        | ConnectionState::Lost(reason) = self.state()
        {
            return Err(reason);
        }
        let (answer, answered) = oneshot::channel();
        let request = DetachRequest::new(options, Arc::clone(&self.import.directory), answer);
        match &mut *self.control.detach.lock() {
            Some(_) => return Err("another request to detach is waiting".to_owned()),
            free => *free = Some(request),
        }
        self.control.work.notify_one();
        answered.await.unwrap_or_else(|_| Err("the node is stopping".to_owned()))
    }

    fn import_source(&self) -> Option<Box<dyn ImportSource>> {
        Some(Box::new(self.import.clone()))
    }

    fn data_bytes(&self) -> u64 {
        self.index.data_bytes()
    }

    fn live_bytes(&self) -> Option<u64> {
        self.index.live_bytes()
    }

    fn is_out_of_space(&self) -> bool {
        self.index.is_out_of_space()
    }

    fn compaction_bytes(&self) -> u64 {
        self.index.compaction_bytes()
    }

    fn unflushed_bytes(&self) -> u64 {
        self.index.unflushed_bytes()
    }

    fn corruption(&self) -> Option<String> {
        self.index.corruption()
    }

    fn scrub(&self, pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        self.index.scrub(pace)
    }

    fn has_slow_disk(&self) -> bool {
        self.index.has_slow_disk()
    }

    fn announce(&self, index: u64, batch: &Batch) {
        self.index.announce(index, batch);
    }

    async fn preload(&self, calls: &[ReadCall]) {
        self.index.preload(calls).await;
    }

    fn prefetch_keys(&self, keys: &mut dyn Iterator<Item = (u8, &[u8])>) {
        self.index.prefetch_keys(keys);
    }

    async fn compact(&self) -> Result<(), String> {
        self.index.compact().await
    }

    fn engine_stats(&self) -> EngineStats {
        self.index.engine_stats()
    }

    fn reclaim(&self) {
        self.index.reclaim();
    }

    fn health(&self) -> Health {
        self.describe_health()
    }

    fn facts(&self) -> Vec<Fact> {
        self.list_facts()
    }
}
