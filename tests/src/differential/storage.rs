//! A synchronous command interface to storage adapters.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter::batch::{Batch, CommandBuffer};
use adapter::embedded::EmbeddedAdapter;
use adapter::kiwi::KiwiAdapter;
use adapter::memory::MemoryAdapter;
use adapter::snapshot::Digest;
use adapter::version::WITH_ORDER;
use adapter::{Adapter, MapAdapter, OpenContext, Position, Reply, Run, Snapshot};
use bytes::Bytes;
use custom_storage::Redb;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::Call;
use crate::cluster::WAIT_TIMEOUT;
use crate::engine::{self, Engine};
use crate::kiwi::Kiwi;

/// A storage with a log of one command per entry and a clock that the test sets.
pub trait Storage {
    /// Its name.
    fn name(&self) -> &'static str;
    /// The adapter, for a test with a log of its own.
    fn adapter(&self) -> Arc<dyn Adapter>;
    /// Applies a read or write as its own log entry. `seed` determines all randomness.
    fn apply(&mut self, call: &Call, now_ms: u64, seed: u64) -> Reply;
    /// Reads without going through the log. Returns the reply and the expired keys that the read encountered.
    fn read(&self, call: &Call, now_ms: u64) -> (Reply, Vec<Bytes>);
    /// Up to `limit` expired keys.
    fn due_keys(&self, now_ms: u64, limit: usize) -> Vec<Bytes>;
    /// The hash of the effects of the last call.
    fn effects(&self) -> u64;

    /// The digest of the content.
    fn digest(&self) -> Digest;
    /// A snapshot of the content, which is read when it is written.
    fn snapshot(&self) -> Box<dyn Snapshot>;
    /// The same, for a caller that retries.
    fn retryable_snapshot(&self) -> Box<dyn Snapshot>;
    /// The directory that holds its files.
    fn directory(&self) -> &Path;
    /// Whether all changes have reached the backing store.
    fn is_settled(&self) -> bool;
    /// Waits until they have.
    fn settle(&self);
}

/// An adapter and the resources that must outlive it.
struct AdapterFixture<A> {
    is_settled: fn(&A) -> bool,
    name: &'static str,
    adapter: Arc<A>,
    runtime: Runtime,
    index: u64,
    dir: TempDir,
    _kiwi: Option<Kiwi>,
}

/// An empty instance of every storage. The first is the in-memory reference model.
pub fn all() -> Vec<Box<dyn Storage>> {
    let memory = called("memory", |_| MemoryAdapter::new(), tempfile::tempdir().unwrap(), None);
    let rows =
        engine::all().into_iter().filter(|engine| *engine != Engine::Redb).chain([Engine::Redb]).map(on);
    [Box::new(memory) as Box<dyn Storage>].into_iter().chain(rows).collect()
}

/// An empty storage on the given engine.
pub fn on(engine: Engine) -> Box<dyn Storage> {
    if engine.is_kiwi() {
        return Box::new(on_kiwi(engine));
    }
    if engine == Engine::Redb {
        let open = |directory: &Path| {
            let map = Arc::new(Redb::open_in(directory, &Default::default()).unwrap());
            MapAdapter::open(
                map,
                &OpenContext { directory, sync_every_run: false, options: &Default::default() },
            )
            .unwrap()
        };
        return Box::new(called(engine.name(), open, tempfile::tempdir().unwrap(), None));
    }
    let open =
        |dir: &Path| EmbeddedAdapter::open(&dir.join("data"), &conf::Storage::default(), false).unwrap();
    Box::new(called(engine.name(), open, tempfile::tempdir().unwrap(), None))
}

/// A Kiwi adapter with local values and the cache disabled, so that most reads reach Kiwi.
fn on_kiwi(engine: Engine) -> AdapterFixture<KiwiAdapter> {
    let dir = tempfile::tempdir().unwrap();
    // Disable the 10 ms batching delay, which is too slow for this many sequential commands.
    let kiwi = Kiwi::start(engine, &dir.path().join("kiwi"), &["--without", "batcher"]);
    let config = conf::Storage {
        address: kiwi.address(),
        keep_values: 0,
        cache_size: 0,
        settle_time: Duration::ZERO,
        ..conf::Storage::default()
    };
    let open = |dir: &Path| KiwiAdapter::open(&dir.join("index"), &config, false).unwrap();
    let storage = called(engine.name(), open, dir, Some(kiwi));
    AdapterFixture { is_settled: KiwiAdapter::is_caught_up, ..storage }
}

fn called<A: Adapter>(
    name: &'static str,
    open: impl FnOnce(&Path) -> A,
    dir: TempDir,
    kiwi: Option<Kiwi>,
) -> AdapterFixture<A> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let adapter = {
        let _inside = runtime.enter();
        Arc::new(open(dir.path()))
    };
    adapter.listeners().hash_effects(true);
    let index = adapter.applied().position.index;
    AdapterFixture { is_settled: |_| true, name, adapter, runtime, index, dir, _kiwi: kiwi }
}

impl<A: Adapter> Storage for AdapterFixture<A> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn adapter(&self) -> Arc<dyn Adapter> {
        Arc::<A>::clone(&self.adapter)
    }

    fn apply(&mut self, call: &Call, now_ms: u64, seed: u64) -> Reply {
        let mut commands = CommandBuffer::default();
        commands.push(&call.iter().map(Vec::as_slice).collect::<Vec<_>>());
        self.index += 1;
        let position = Position { index: self.index, mark: Bytes::new() };
        let batch = Batch::new(now_ms, seed, [&commands]).at_version(WITH_ORDER);
        let run = Run { batches: vec![batch], position };
        let mut replies = self.runtime.block_on(self.adapter.apply(run)).unwrap();
        replies.pop().and_then(|mut batch| batch.pop()).expect("a reply per command")
    }

    fn read(&self, call: &Call, now_ms: u64) -> (Reply, Vec<Bytes>) {
        let args = call.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
        let outcome = self.runtime.block_on(self.adapter.read(0, args, now_ms));
        (outcome.reply, outcome.expired.into_iter().map(|expired| expired.key).collect())
    }

    fn due_keys(&self, now_ms: u64, limit: usize) -> Vec<Bytes> {
        let due = self.runtime.block_on(self.adapter.due_keys(now_ms, limit)).unwrap();
        due.into_iter().map(|due| due.key).collect()
    }

    fn effects(&self) -> u64 {
        self.adapter.listeners().take_hashes().expect("effects are hashed")[0].hash
    }

    fn directory(&self) -> &Path {
        self.dir.path()
    }

    fn is_settled(&self) -> bool {
        (self.is_settled)(&self.adapter)
    }

    fn settle(&self) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !self.is_settled() {
            assert!(Instant::now() < deadline, "{}", self.adapter.health().detail);
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.adapter.snapshot().unwrap()
    }

    fn retryable_snapshot(&self) -> Box<dyn Snapshot> {
        self.adapter.retryable_snapshot().unwrap()
    }

    fn digest(&self) -> Digest {
        self.runtime.block_on(self.adapter.digest()).unwrap().1
    }
}
