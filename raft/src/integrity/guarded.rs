//! A member's storage as its clients see it. While the storage cannot answer a read, a peer does.
//!
//! The read barrier has already run on this node. The peer waits until it has applied as much as any read here may have
//! seen, so a forwarded read keeps its consistency level.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use adapter::batch::{LongArgument, WholeUpload};
use adapter::command::acl;
use adapter::events::Listeners;
use adapter::shard::Ownership;
use adapter::snapshot::Digest;
use adapter::{
    Adapter, Applied, Batch, ClusterAccess, CommandBuffer, DatabaseKey, DetachOptions, Detached, EngineStats,
    Fact, Health, ImportSource, Position, ReadCall, ReadOutcome, Reply, Run, Snapshot, Speculating,
    StorageError, read_memory,
};
use async_trait::async_trait;
use bytes::Bytes;
use conf::Live;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{Request, ask};
use crate::apply::Progress;
use crate::apply::quarantine::{Fault, Quarantine};
use crate::election::leadership::Leadership;
use crate::read::watermark::Watermark;
use crate::types::NodeId;
use crate::version::WITH_RESERVED_REPLIES;

/// The error of a read that neither this node nor a peer can answer.
pub const STORAGE_UNAVAILABLE: &str =
    "LOADING this node's storage is out of service, and no other member has answered the read";

/// What a client's read reserves for a peer's reply, whose size is not known yet. A larger one takes a second request.
const ASSUMED_REPLY_BYTES: u64 = 4 << 20;

/// Reads that a peer runs on one view, once it has applied `index`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Forwarded {
    pub(crate) index: u64,
    calls: Vec<(u8, Vec<Bytes>)>,
    now_ms: u64,
}

impl Forwarded {
    pub(crate) fn new(index: u64, calls: &[ReadCall], now_ms: u64) -> Self {
        Self { index, calls: calls.iter().map(|call| (call.database, call.args.clone())).collect(), now_ms }
    }
}

/// The answer to [`Forwarded`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Answered {
    /// The reads have seen no later index.
    index: u64,
    pub(crate) replies: Vec<Reply>,
    /// For each read, the expired keys that it has met.
    expired: Vec<Vec<(u8, Bytes)>>,
}

/// The storage, with its quarantine.
pub(crate) struct Guarded {
    pub(crate) storage: Arc<dyn Adapter>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) watermark: Arc<Watermark>,
    pub(crate) leadership: Leadership,
    pub(crate) config: Live,
    pub(crate) progress: watch::Receiver<Progress>,
    /// The position among the sources of the peer that has answered last.
    pub(crate) preferred: AtomicUsize,
}

impl Guarded {
    /// Starts the quarantine if the storage has met corruption. Returns whether there is a quarantine.
    pub(crate) fn check(&self) -> bool {
        let epoch = self.quarantine.epoch();
        if !self.quarantine.is_active()
            && let Some(reason) = self.storage.corruption()
            && epoch == self.quarantine.epoch()
        {
            self.quarantine.enter(Fault::corrupt(reason));
        }
        self.quarantine.is_active()
    }

    /// Runs the reads of a peer. They are never forwarded again.
    pub(crate) async fn answer(&self, Forwarded { calls, now_ms, .. }: Forwarded) -> Option<Answered> {
        let epoch = self.begin_local()?;
        let calls = calls.into_iter().map(|(database, args)| ReadCall { database, args }).collect();
        let outcomes = self.read_local(calls, now_ms).await;
        if !self.is_valid(epoch, &outcomes)
            || outcomes.iter().any(|outcome| outcome.reply.is_error()) && !self.storage.health().ok
        {
            return None;
        }
        let keys = |keys: Vec<DatabaseKey>| keys.into_iter().map(|key| (key.database, key.key)).collect();
        let (replies, expired) =
            outcomes.into_iter().map(|outcome| (outcome.reply, keys(outcome.expired))).unzip();
        Some(Answered { index: self.watermark.index(), replies, expired })
    }

    /// The epoch, if the storage may answer reads.
    fn begin_local(&self) -> Option<u64> {
        let epoch = self.quarantine.epoch();
        (!self.quarantine.is_active() && !self.watermark.is_storage_behind()).then_some(epoch)
    }

    /// Whether the leader answers this node's reads, because of a [dispute](crate::apply::dispute).
    fn defers_to_leader(&self) -> bool {
        self.quarantine.dispute.is_open() && self.leadership.look(|own, leader| leader != Some(own.id))
    }

    /// The epoch, if the storage may answer this node's own clients.
    fn begin_read(&self) -> Option<u64> {
        self.begin_local().filter(|_| !self.defers_to_leader())
    }

    fn is_valid(&self, epoch: u64, outcomes: &[ReadOutcome]) -> bool {
        let is_corrupt = outcomes.iter().any(|outcome| outcome.reply.is_error()) && self.check();
        !is_corrupt && epoch == self.quarantine.epoch()
    }

    async fn read_local(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        match <[ReadCall; 1]>::try_from(calls) {
            Ok([call]) => vec![self.storage.read(call.database, call.args, now_ms).await],
            Err(calls) => self.storage.read_together(calls, now_ms).await,
        }
    }

    async fn forward(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        let mut reserved = read_memory::begin_command(ASSUMED_REPLY_BYTES);
        loop {
            if let Err(refused) = reserved {
                return vec![Reply::from(refused).into(); calls.len()];
            }
            match self.ask_peers(&calls, now_ms).await {
                Some(Ok(outcomes)) => return outcomes,
                Some(Err(needed)) => reserved = read_memory::fetch(needed as u64),
                None => break,
            }
        }
        // A corrupt storage still has most keys. The users are needed to let an operator log in.
        let (epoch, count) = (self.quarantine.epoch(), calls.len());
        let is_current = !self.quarantine.is_suspended() && !self.watermark.is_storage_behind();
        if is_current && !self.defers_to_leader() || matches!(&calls[..], [call] if call.args == [acl::ALL]) {
            let outcomes = self.read_local(calls, now_ms).await;
            if epoch == self.quarantine.epoch() {
                return outcomes;
            }
        }
        vec![Reply::error(STORAGE_UNAVAILABLE).into(); count]
    }

    /// The error gives the bytes that the reads need, if less is reserved.
    async fn ask_peers(&self, calls: &[ReadCall], now_ms: u64) -> Option<Result<Vec<ReadOutcome>, usize>> {
        let reads = Forwarded::new(self.watermark.index(), calls, now_ms);
        let peers = if self.defers_to_leader() {
            Vec::from_iter(self.leadership.leader())
        } else {
            self.quarantine.sources(self.leadership.others()).0
        };
        let first = self.preferred.load(Ordering::Relaxed);
        for position in (0..peers.len()).map(|offset| (first + offset) % peers.len()) {
            let Answered { index, replies, expired } =
                match self.ask_peer(peers[position], reads.clone()).await {
                    Some(Ok(answered)) => answered,
                    Some(Err(needed)) => return Some(Err(needed)),
                    None => continue,
                };
            self.preferred.store(position, Ordering::Relaxed);
            self.watermark.raise(index);
            metrics::counter!("raft_proxy_forwarded_reads_total").increment(replies.len() as u64);
            let key = |(database, key)| DatabaseKey { database, key };
            let outcome = |(reply, keys): (Reply, Vec<_>)| ReadOutcome {
                expired: keys.into_iter().map(key).collect(),
                ..reply.into()
            };
            return Some(Ok(replies.into_iter().zip(expired).map(outcome).collect()));
        }
        None
    }

    async fn ask_peer(&self, peer: NodeId, reads: Forwarded) -> Option<Result<Answered, usize>> {
        let timeout = self.config.load().raft.request_timeout;
        if self.progress.borrow().version < WITH_RESERVED_REPLIES {
            return ask(&self.leadership, [peer], &Request::Read(reads), timeout).await.remove(&peer).map(Ok);
        }
        let request = Request::ReadWithin(reads, read_memory::covered());
        ask(&self.leadership, [peer], &request, timeout).await.remove(&peer)
    }
}

#[deny(clippy::missing_trait_methods)]
#[async_trait]
impl Adapter for Guarded {
    async fn read(&self, database: u8, args: Vec<Bytes>, now_ms: u64) -> ReadOutcome {
        if let Some(epoch) = self.begin_read() {
            let outcome = self.storage.read(database, args.clone(), now_ms).await;
            if self.is_valid(epoch, std::slice::from_ref(&outcome)) {
                return outcome;
            }
        }
        let mut outcomes = Box::pin(self.forward(vec![ReadCall { database, args }], now_ms)).await;
        outcomes.pop().unwrap_or_else(|| Reply::error(STORAGE_UNAVAILABLE).into())
    }

    fn read_now(&self, database: u8, args: &[&[u8]], now_ms: u64) -> Option<ReadOutcome> {
        let epoch = self.begin_read()?;
        self.storage
            .read_now(database, args, now_ms)
            .filter(|outcome| self.is_valid(epoch, std::slice::from_ref(outcome)))
    }

    async fn read_together(&self, calls: Vec<ReadCall>, now_ms: u64) -> Vec<ReadOutcome> {
        if let Some(epoch) = self.begin_read() {
            let outcomes = self.storage.read_together(calls.clone(), now_ms).await;
            if self.is_valid(epoch, &outcomes) {
                return outcomes;
            }
        }
        Box::pin(self.forward(calls, now_ms)).await
    }

    fn health(&self) -> Health {
        let health = self.storage.health();
        let Some(fault) = self.check().then(|| self.quarantine.fault()).flatten() else { return health };
        let detail = format!("waiting to be rebuilt from a peer; {}", fault.kind.alarm(&fault.detail));
        Health { ok: false, detail, ..health }
    }

    fn facts(&self) -> Vec<Fact> {
        let mut facts = self.storage.facts();
        if self.quarantine.is_active() {
            facts.retain(|fact| !["state", "detail"].contains(&fact.name));
            facts.extend([Fact::text("state", "failed"), Fact::text("detail", self.health().detail)]);
        }
        facts
    }

    fn ownership(&self) -> Option<Arc<Ownership>> {
        self.storage.ownership()
    }

    async fn due_keys(&self, now_ms: u64, limit: usize) -> Result<Vec<DatabaseKey>, StorageError> {
        if self.quarantine.is_suspended() {
            Ok(Vec::new())
        } else {
            self.storage.due_keys(now_ms, limit).await
        }
    }

    async fn detach(&self, options: DetachOptions) -> Result<Detached, String> {
        self.begin_local().ok_or("this node's storage is out of service")?;
        self.storage.detach(options).await
    }

    fn applied(&self) -> Applied {
        self.storage.applied()
    }

    async fn apply(&self, run: Run) -> Result<Vec<Vec<Reply>>, StorageError> {
        self.storage.apply(run).await
    }

    fn listeners(&self) -> &Listeners {
        self.storage.listeners()
    }

    async fn stage(&self, arrived: LongArgument<'_>) -> Result<(), StorageError> {
        self.storage.stage(arrived).await
    }

    fn is_long(&self, commands: &CommandBuffer) -> bool {
        self.storage.is_long(commands)
    }

    async fn speculate(&self, upload: WholeUpload<'_>) -> Result<Option<Speculating>, StorageError> {
        self.storage.speculate(upload).await
    }

    async fn prefetch(&self, commands: &CommandBuffer, now_ms: u64) -> Option<Speculating> {
        self.begin_local()?;
        self.storage.prefetch(commands, now_ms).await
    }

    fn join(&self, cluster: Arc<dyn ClusterAccess>) {
        self.storage.join(cluster);
    }

    async fn unstage(&self) -> Result<(), StorageError> {
        self.storage.unstage().await
    }

    fn reads_wait(&self) -> bool {
        self.storage.reads_wait()
    }

    async fn flush_ahead(&self) -> Result<(), StorageError> {
        self.storage.flush_ahead().await
    }

    async fn flush(&self) -> Result<Position, StorageError> {
        self.storage.flush().await
    }

    fn snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        self.storage.snapshot()
    }

    fn retryable_snapshot(&self) -> Result<Box<dyn Snapshot>, StorageError> {
        self.storage.retryable_snapshot()
    }

    fn can_checkpoint(&self, directory: &Path) -> bool {
        self.storage.can_checkpoint(directory)
    }

    fn prepare_checkpoints(&self, directory: &Path, min_bytes: u64) {
        self.storage.prepare_checkpoints(directory, min_bytes);
    }

    fn has_prepared_checkpoints(&self) -> bool {
        self.storage.has_prepared_checkpoints()
    }

    fn checkpoint_format(&self) -> Option<&'static str> {
        self.storage.checkpoint_format()
    }

    async fn install_checkpoint(&self, path: &Path) -> Result<Applied, StorageError> {
        self.storage.install_checkpoint(path).await
    }

    fn checkpoint(&self, path: &Path) -> Result<Applied, StorageError> {
        self.storage.checkpoint(path)
    }

    async fn install(&self, stream: Box<dyn Read + Send>) -> Result<Applied, StorageError> {
        self.storage.install(stream).await
    }

    async fn digest(&self) -> Result<(Position, Digest), StorageError> {
        self.storage.digest().await
    }

    async fn close(&self) {
        self.storage.close().await;
    }

    fn import_source(&self) -> Option<Box<dyn ImportSource>> {
        self.storage.import_source()
    }

    fn is_out_of_space(&self) -> bool {
        self.storage.is_out_of_space()
    }

    fn compaction_bytes(&self) -> u64 {
        self.storage.compaction_bytes()
    }

    fn unflushed_bytes(&self) -> u64 {
        self.storage.unflushed_bytes()
    }

    fn corruption(&self) -> Option<String> {
        self.storage.corruption()
    }

    fn scrub(&self, pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        self.storage.scrub(pace)
    }

    fn data_bytes(&self) -> u64 {
        self.storage.data_bytes()
    }

    fn live_bytes(&self) -> Option<u64> {
        self.storage.live_bytes()
    }

    fn has_slow_disk(&self) -> bool {
        self.storage.has_slow_disk()
    }

    fn announce(&self, index: u64, batch: &Batch) {
        self.storage.announce(index, batch);
    }

    async fn preload(&self, calls: &[ReadCall]) {
        self.storage.preload(calls).await;
    }

    fn prefetch_keys(&self, keys: &mut dyn Iterator<Item = (u8, &[u8])>) {
        self.storage.prefetch_keys(keys);
    }

    async fn compact(&self) -> Result<(), String> {
        self.storage.compact().await
    }

    fn engine_stats(&self) -> EngineStats {
        self.storage.engine_stats()
    }

    fn reclaim(&self) {
        self.storage.reclaim();
    }

    async fn lost(&self) -> String {
        self.storage.lost().await
    }

    fn set_rebuilding(&self, rebuilding: bool) {
        self.storage.set_rebuilding(rebuilding);
    }
}
