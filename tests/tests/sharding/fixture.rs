//! Shards without a network. A shard's replicas are one of each storage, and must agree on every reply.

use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use adapter::batch::Scope;
use adapter::command::shard::{Comparison, Limits, Step};
use adapter::command::{refusal, slot, wall_clock};
use adapter::memory::MemoryAdapter;
use adapter::shard::{self, Member, Ownership, Progress, Slots, Stage, State};
use adapter::snapshot::{Digest, Origin};
use adapter::usage::Usage;
use adapter::version::CURRENT;
use adapter::{Adapter, Batch, CommandBuffer, Position, Reply, Run};
use raft::boxed::Boxed;
use raft::read_view::ReadViews;
use raft::shard::{Group, Mover, ShardError, digest_of_copy};
use raft_proxy::resp::reply::Protocol;
use tests::differential::resp::frame_of;
use tests::differential::storage;

pub(crate) const CROSS_SLOT: &str = "-CROSSSLOT Keys in request don't hash to the same slot";
pub(crate) const MOVING: &str = "-TRYAGAIN the slot is moving to another shard";

/// Small enough to cut most keys, and to need many rounds.
pub(crate) const SMALL: Limits = Limits { parcel_bytes: 256, round_bytes: 1024 };

pub(crate) struct Shard {
    pub(crate) id: u64,
    pub(crate) replicas: Vec<Arc<dyn Adapter>>,
    /// The last log index.
    pub(crate) index: AtomicU64,
    /// The log time of the next entry.
    pub(crate) now_ms: AtomicU64,
}

/// Runs a test on two clusters that are not sharded yet, and then compares the replicas of each.
pub(crate) fn on_all_storages(test: impl AsyncFnOnce(&Shard, &Shard)) {
    let storages = [storage::all(), storage::all()];
    let replicas = |of: usize| storages[of].iter().map(|storage| storage.adapter()).collect();
    run(Shard::new(1, replicas(0)), Shard::new(2, replicas(1)), test);
}

/// The same on the reference storage alone.
pub(crate) fn in_memory(test: impl AsyncFnOnce(&Shard, &Shard)) {
    run(Shard::in_memory(1), Shard::in_memory(2), test);
}

fn run(one: Shard, other: Shard, test: impl AsyncFnOnce(&Shard, &Shard)) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        test(&one, &other).await;
        one.assert_equal_replicas().await;
        other.assert_equal_replicas().await;
    });
}

pub(crate) fn shown(reply: &Reply) -> String {
    format!("{:?}", frame_of(reply, Protocol::Resp2))
}

pub(crate) fn commands(lines: &[&str]) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    for line in lines {
        // A tilde stands for a blank inside an argument.
        let args: Vec<String> = line.split(' ').map(|arg| arg.replace('~', " ")).collect();
        commands.push_in(Some(0), &args.iter().map(String::as_bytes).collect::<Vec<_>>());
    }
    commands
}

/// The slots of these hash tags.
pub(crate) fn slots(tags: &[&str]) -> Slots {
    tags.iter().map(|tag| slot::of(tag.as_bytes())).collect()
}

pub(crate) fn moved(tag: &str, to: &Shard) -> String {
    format!("-MOVED {} shard{}:6400", slot::of(tag.as_bytes()), to.id)
}

impl Shard {
    fn new(id: u64, replicas: Vec<Arc<dyn Adapter>>) -> Self {
        Self { id, replicas, index: AtomicU64::new(1), now_ms: AtomicU64::new(1_800_000_000_000) }
    }

    pub(crate) fn in_memory(id: u64) -> Self {
        Self::new(id, vec![Arc::new(MemoryAdapter::new())])
    }

    /// Applies one entry.
    pub(crate) async fn apply(&self, commands: &CommandBuffer, seed: u64) -> Vec<Reply> {
        let index = self.index.fetch_add(1, Relaxed) + 1;
        let batch =
            Batch::new(self.now_ms.load(Relaxed), seed, [commands]).at_version(CURRENT).at_revision(index);
        let mut replies = Vec::new();
        for replica in &self.replicas {
            let run =
                Run { batches: vec![batch.clone()], position: Position { index, ..Position::default() } };
            replies.push(replica.apply(run).await.unwrap().remove(0));
        }
        assert!(replies.iter().all(|other| *other == replies[0]), "{:?}: {replies:?}", commands.calls());
        replies.swap_remove(0)
    }

    /// Runs a command in the log.
    pub(crate) async fn write(&self, line: &str) -> String {
        shown(&self.apply(&commands(&[line]), 7).await[0])
    }

    pub(crate) async fn check(&self, expected: &[(&str, &str)]) {
        for (line, reply) in expected {
            assert_eq!(self.write(line).await, *reply, "{line}");
        }
    }

    /// Runs a read outside the log.
    pub(crate) async fn read(&self, line: &str) -> String {
        let (args, mut replies) = (commands(&[line]).calls().unwrap().remove(0).1, Vec::new());
        for replica in &self.replicas {
            replies.push(shown(&replica.read(0, args.clone(), 0).await.reply));
        }
        assert!(replies.iter().all(|other| *other == replies[0]), "{line}: {replies:?}");
        replies.swap_remove(0)
    }

    /// The reply to `EXEC`.
    pub(crate) async fn transaction(&self, lines: &[&str]) -> String {
        let scope = Scope { is_transaction: true, ..Scope::new(Usage::IMPLIED_LIMITS) };
        let replies = self.apply(&commands(lines).in_scope(scope), 7).await;
        refusal(&replies).map_or_else(|| shown(&Reply::Array(replies.clone())), shown)
    }

    /// Steps the log time and the clock offset together, so that the Unix time stays.
    pub(crate) async fn set_clock_offset(&self, offset_ms: i64) {
        self.now_ms.fetch_add(offset_ms.cast_unsigned(), Relaxed);
        self.apply(&wall_clock::set_offset(offset_ms), 0).await;
    }

    pub(crate) async fn enable(&self) {
        let member = Member { id: 1, resp: format!("shard{}:6400", self.id), ..Member::default() };
        let shard = shard::Shard {
            version: 1,
            cluster_id: self.id.to_string(),
            generation: 0,
            members: vec![member],
        };
        self.step(Step::Enable { id: self.id, shard, must_be_empty: false }).await.unwrap();
    }

    /// Makes this the first shard, and `other` one without slots.
    pub(crate) async fn add(&self, other: &Self) {
        self.enable().await;
        other.enable().await;
        let joined = other.step(Step::Join(self.record().map)).await.unwrap();
        self.step(Step::Learn(joined.map)).await.unwrap();
    }

    pub(crate) fn record(&self) -> Ownership {
        let records: Vec<_> = self.replicas.iter().map(|replica| replica.ownership()).collect();
        assert!(records.iter().all(|other| *other == records[0]), "{records:?}");
        Ownership::clone(records[0].as_ref().unwrap())
    }

    /// The stage of the current or the last move.
    pub(crate) fn stage(&self) -> Stage {
        match self.record() {
            Ownership { state: State::Sending(_, stage), .. }
            | Ownership { last_sent: Some((_, stage)), .. } => stage,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn views(&self, replica: usize) -> ReadViews {
        ReadViews::new(Arc::clone(&self.replicas[replica]), Arc::default())
    }

    pub(crate) async fn begin(&self, tags: &[&str], target: &Self) {
        self.step(Step::Begin(slots(tags), target.id)).await.unwrap();
    }

    /// Drives the move until a condition holds.
    pub(crate) async fn drive_until(
        &self,
        target: &dyn Group,
        limits: Limits,
        is_reached: impl Fn() -> bool,
    ) {
        let views = self.views(self.replicas.len() - 1);
        let mut mover = Mover::new(self, &views, limits);
        for _ in 0..1000 {
            if is_reached() {
                return;
            }
            mover.advance(&self.record(), target).await.unwrap();
        }
        panic!("{:?}", self.record());
    }

    /// Completes the move, and deletes what it has left on both shards.
    pub(crate) async fn finish(&self, target: &Self, limits: Limits) {
        self.drive_until(target, limits, || !matches!(self.record().state, State::Sending(..))).await;
        for shard in [self, target] {
            while matches!(shard.record().state, State::Purging(_)) {
                shard.step(Step::Purge).await.unwrap();
            }
        }
    }

    /// The client keys in the storage, including hidden ones.
    pub(crate) fn stored_keys(&self) -> u64 {
        let mut keys = 0;
        let mut count = |view: &dyn adapter::Keyspace| {
            let sizes = view.database_sizes().unwrap().into_iter();
            keys = sizes
                .filter(|size| size.database < adapter::keyspace::MAX_DATABASES)
                .map(|size| size.keys)
                .sum();
        };
        self.replicas[0].snapshot().unwrap().read(&mut count).unwrap();
        keys
    }

    /// Replaces the content of every replica by a snapshot of the last one.
    pub(crate) async fn install_snapshot(&self) {
        let mut stream = Vec::new();
        self.replicas.last().unwrap().snapshot().unwrap().write(Origin::anywhere(), &mut stream).unwrap();
        for replica in &self.replicas {
            replica.install(Box::new(Cursor::new(stream.clone()))).await.unwrap();
        }
    }

    pub(crate) async fn assert_equal_replicas(&self) {
        let mut digests = Vec::new();
        for replica in &self.replicas {
            digests.push(replica.digest().await.unwrap().1);
        }
        assert!(digests.iter().all(|other| *other == digests[0]), "shard {}: {digests:?}", self.id);
    }
}

impl Group for Shard {
    fn step(&self, step: Step) -> Boxed<'_, Result<Ownership, ShardError>> {
        Box::pin(async move { Ok(Step::outcome(self.apply(&step.command(), 0).await.remove(0))?.unwrap()) })
    }

    fn digest(&self, comparison: Comparison, at: Progress) -> Boxed<'_, Result<Digest, ShardError>> {
        let replica = &self.replicas[self.index.load(Relaxed) as usize % self.replicas.len()];
        Box::pin(digest_of_copy(replica.snapshot().unwrap(), comparison, at))
    }
}
