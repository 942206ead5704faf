//! The contract of an adapter: for the same log, it behaves as the memory storage does.

use std::collections::BTreeSet;
use std::io::Cursor;
use std::sync::{Arc, Mutex, PoisonError};

use adapter_api::batch::Scope;
use adapter_api::events::{Event, EventInterest, Listener};
use adapter_api::snapshot::{Origin, SliceStart};
use adapter_api::usage::Usage;
use adapter_api::{
    Adapter, Backend, Batch, CommandBuffer, DatabaseKey, Location, OpenContext, Position, Run, Snapshot,
    version,
};
use adapter_commands::command::expire_due;
use adapter_memory::MemoryAdapter;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::{Checked, Violation, require, require_equal, seeded, workload};

/// Checks a storage against the memory storage, in a temporary directory. `settings` is called for each restart.
pub fn check_storage<B: Backend>(settings: impl Fn() -> B::Settings) -> Result<(), Violation> {
    check_storage_with::<B>(&conf::Storage::default(), settings)
}

/// As [`check_storage`], with other values for the options of `[storage]`.
pub fn check_storage_with<B: Backend>(
    options: &conf::Storage,
    settings: impl Fn() -> B::Settings,
) -> Result<(), Violation> {
    let root = tempfile::tempdir()?;
    let context =
        OpenContext { directory: &root.path().join(B::LOCATION.directory()), sync_every_run: false, options };
    let open = || Ok(Observed::new(B::open(&context, settings())?));
    run(&open, B::LOCATION != Location::Volatile)
}

fn run(open: &dyn Fn() -> Checked<Observed>, is_durable: bool) -> Checked {
    let (model, mut random) = (Observed::new(Arc::new(MemoryAdapter::new())), seeded());
    for _ in 0..if is_durable { 4 } else { 1 } {
        // Each start has its own runtime, so that none of the storage's tasks outlives it.
        tokio::runtime::Runtime::new()?.block_on(async {
            let mut pair = Pair { storage: open()?, model: &model, random: &mut random };
            pair.compare_content("flushed runs survive a restart").await?;
            pair.check_snapshots().await?;
            pair.check_runs(100).await?;
            require_equal(
                "flush returns the applied position",
                pair.storage.adapter.flush().await?,
                model.adapter.applied().position,
            )?;
            pair.storage.adapter.close().await;
            Checked::Ok(())
        })?;
    }
    Ok(())
}

/// The keys that blocked clients would be woken for, and all other events in order.
type Events = (BTreeSet<DatabaseKey>, Vec<Event>);

#[derive(Default)]
struct Recorder(Mutex<Events>);

impl Listener for Recorder {
    fn wants(&self) -> EventInterest {
        EventInterest { changes: true, notifications: true }
    }

    fn hear(&self, events: &[Event]) {
        let (changed, others) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for event in events.iter().cloned() {
            match event {
                Event::Changed(key) => drop(changed.insert(key)),
                other => others.push(other),
            }
        }
    }
}

struct Observed {
    adapter: Arc<dyn Adapter>,
    recorder: Arc<Recorder>,
}

impl Observed {
    fn new(adapter: Arc<dyn Adapter>) -> Self {
        let recorder = Arc::<Recorder>::default();
        adapter.listeners().add(recorder.clone());
        adapter.listeners().hash_effects(true);
        Self { adapter, recorder }
    }

    fn take_events(&self) -> Events {
        std::mem::take(&mut self.recorder.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

async fn on_blocking_thread<T: Send + 'static>(
    work: impl FnOnce() -> Checked<T> + Send + 'static,
) -> Checked<T> {
    tokio::task::spawn_blocking(work).await.map_err(std::io::Error::other)?
}

async fn stream_of(snapshot: Box<dyn Snapshot>) -> Checked<Vec<u8>> {
    let mut stream = Vec::new();
    on_blocking_thread(move || Ok(snapshot.write(Origin::anywhere(), &mut stream).map(|_| stream)?)).await
}

struct Pair<'a> {
    storage: Observed,
    model: &'a Observed,
    random: &'a mut StdRng,
}

impl Pair<'_> {
    async fn compare_content(&self, rule: &'static str) -> Checked {
        require_equal(rule, self.storage.adapter.applied(), self.model.adapter.applied())?;
        require_equal(rule, self.storage.adapter.digest().await?, self.model.adapter.digest().await?)
    }

    /// Each side installs a snapshot that the other took before further runs.
    async fn check_snapshots(&mut self) -> Checked {
        self.check_runs(50).await?;
        let (own, models) = (self.storage.adapter.snapshot()?, self.model.adapter.snapshot()?);
        self.check_runs(10).await?;
        let (own, models) = (stream_of(own).await?, stream_of(models).await?);
        let (storage, model) = (&self.storage.adapter, &self.model.adapter);

        let truncated = storage.install(Box::new(Cursor::new(models[..models.len() - 1].to_vec()))).await;
        require("a truncated snapshot is refused", truncated.is_err(), || format!("{truncated:?}"))?;
        self.compare_content("a failed install changes nothing").await?;

        storage.install(Box::new(Cursor::new(models))).await?;
        model.install(Box::new(Cursor::new(own))).await?;
        self.compare_content("a snapshot holds the content at its position").await?;
        require_equal("an install emits its events", self.storage.take_events(), self.model.take_events())?;

        let slice =
            |snapshot: Box<dyn Snapshot>| on_blocking_thread(|| Ok(snapshot.slice(SliceStart::default())?));
        require_equal(
            "replicas can be compared",
            slice(storage.snapshot()?).await?,
            slice(model.snapshot()?).await?,
        )
    }

    async fn check_runs(&mut self, count: usize) -> Checked {
        for _ in 0..count {
            let run = self.draw_run().await?;
            let (storage, model) = (&self.storage.adapter, &self.model.adapter);
            require_equal(
                "writes give the model's replies",
                storage.apply(run.clone()).await?,
                model.apply(run).await?,
            )?;
            require_equal(
                "writes have the model's effects",
                storage.listeners().take_hashes(),
                model.listeners().take_hashes(),
            )?;
            require_equal(
                "writes emit the model's events",
                self.storage.take_events(),
                self.model.take_events(),
            )?;
            self.check_reads().await?;
        }
        self.compare_content("runs leave the model's content").await
    }

    async fn draw_run(&mut self) -> Checked<Run> {
        let applied = self.model.adapter.applied();
        let (mut index, mut batches) = (applied.position.index, Vec::new());
        for _ in 0..self.random.random_range(0..4) {
            // A new leader's clock may be behind.
            let now_ms = applied.now_ms.max(1_000_000) + self.random.random_range(0..2000) - 200;
            let mut commands = CommandBuffer::default();
            if self.random.random_ratio(1, 20) {
                commands = expire_due(&self.model.adapter.due_keys(now_ms, 100).await?);
            }
            for _ in 0..self.random.random_range(1..8) {
                let call = if self.random.random_bool(0.8) {
                    workload::write(self.random)
                } else {
                    workload::read(self.random)
                };
                commands
                    .push_in(Some(call.database), &call.args.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
            }
            if self.random.random_ratio(1, 3) {
                // Limits that stop some commands halfway.
                let limits = Usage::new(self.random.random_range(0..400), self.random.random_range(0..20), 0);
                commands = commands.in_scope(Scope::new(limits));
            } else if self.random.random_ratio(1, 3) {
                // A transaction that is often refused after some of its commands.
                let limits = Usage::new(self.random.random_range(0..6000), u64::MAX, u64::MAX);
                commands = commands.in_scope(Scope { is_transaction: true, ..Scope::new(limits) });
            }
            index += 1;
            batches.push(
                Batch::new(now_ms, self.random.random(), [&commands])
                    .at_revision(index)
                    .at_version(version::CURRENT),
            );
        }
        Ok(Run { batches, position: Position { index: index + 1, mark: index.to_string().into() } })
    }

    async fn check_reads(&mut self) -> Checked {
        let (storage, model) = (&self.storage.adapter, &self.model.adapter);
        let now_ms = model.applied().now_ms + self.random.random_range(0..3000);
        let calls: Vec<_> = (0..4).map(|_| workload::read(self.random)).collect();
        let (found, expected) = (
            storage.read_together(calls.clone(), now_ms).await,
            model.read_together(calls.clone(), now_ms).await,
        );
        require_equal("each read has an outcome", found.len(), calls.len())?;
        for ((call, together), expected) in calls.iter().zip(found).zip(expected) {
            for found in [together, storage.read(call.database, call.args.clone(), now_ms).await] {
                require_equal(
                    "reads give the model's replies",
                    (call, &found.reply),
                    (call, &expected.reply),
                )?;
                let is_reported = expected.expired.iter().all(|key| found.expired.contains(key));
                require("reads report expired keys", is_reported, || {
                    format!("{call:?} has skipped {:?}", expected.expired)
                })?;
            }
        }
        let due = [storage.due_keys(now_ms, 1000).await?, model.due_keys(now_ms, 1000).await?]
            .map(BTreeSet::from_iter);
        require_equal("expired keys are found", &due[0], &due[1])
    }
}
