//! Fetches the values of a write before it is proposed, so that applying it does not wait for Kiwi.
//!
//! The commands get a *dry run* on a snapshot of the index. It reveals the values that they read, including those of
//! keys that a script computes. Only their own client waits. The result is a hint: if the data changes before the entry
//! is applied, the real run fetches what it still lacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use adapter_api::error::Outcome;
use adapter_api::read_memory::{Pool, Reservation};
use adapter_api::{Batch, CommandBuffer, Speculating, blocking, slow_reads, version};
use adapter_commands::command;

use super::named;
use crate::embedded::cold::hints::Hints;
use crate::embedded::cold::readers::FOR_READS;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::offload::remote::RemoteValues;
use crate::kiwi::fetcher::Fetcher;
use crate::kiwi::read_context::ReadContext;
use crate::planner::{MANY_VALUES, signature};

/// After a dry run that misses nothing, the same script or command gets none for this multiple of its duration.
const REST_FACTOR: u32 = 20;
/// The number of buckets by which scripts and commands rest.
const BUCKETS: usize = 1024;
/// A dry run sees all commits that are older than this. Writing the buffer for each one would slow down apply.
const MAX_STALENESS: Duration = Duration::from_millis(10);
/// The limit on dry runs of one write, whose values may keep changing.
const MAX_ATTEMPTS: u32 = 32;
/// The memory of concurrent dry runs. Beyond it, they end early. One alone has only the limits of its command.
const MAX_SHARED_BYTES: usize = 128 << 20;

/// Decides which writes get a dry run, and runs it.
pub(crate) struct DryRuns {
    fetcher: Fetcher,
    /// The origin of the times below, which are in microseconds.
    started: Instant,
    rests_until: Vec<AtomicU64>,
    fresh_until: AtomicU64,
    memory: Arc<SharedMemory>,
}

/// The bytes that dry runs have reserved. They also run for the clients of other nodes, and must not wait.
#[derive(Default)]
struct SharedMemory(AtomicUsize);

impl Pool for SharedMemory {
    fn grow(&self, from: usize, to: usize) -> bool {
        let grown =
            |all: usize| Some(all - from + to).filter(|grown| all == from || *grown <= MAX_SHARED_BYTES);
        self.0.try_update(Relaxed, Relaxed, grown).is_ok()
    }

    fn release(&self, bytes: usize) {
        self.0.fetch_sub(bytes, Relaxed);
    }
}

impl DryRuns {
    pub(crate) fn new(fetcher: Fetcher) -> Arc<Self> {
        let rests_until = (0..BUCKETS).map(|_| AtomicU64::new(0)).collect();
        let (fresh_until, memory) = Default::default();
        Arc::new(Self { fetcher, started: Instant::now(), rests_until, fresh_until, memory })
    }

    /// Makes the first dry run, which does not wait for Kiwi, and returns the remaining work.
    pub(crate) async fn start(
        self: &Arc<Self>,
        commands: &CommandBuffer,
        now_ms: u64,
    ) -> Option<Speculating> {
        let rests_until = &self.rests_until[signature(commands)? as usize % BUCKETS];
        if self.after(Duration::ZERO) < rests_until.load(Relaxed) || !self.fetcher.is_usable() {
            return None;
        }
        let batch = Batch::new(now_ms, 0, [commands]).at_version(version::CURRENT);
        if let Some(store) = Some(self.fetcher.store()).filter(|store| store.disk.is_slow()) {
            let mut hints = Hints::default();
            hints.add_batch(&store, &batch);
            hints.load(&store, &FOR_READS, Vec::new()).await;
        }
        let (mut context, began) = (ReadContext::of(&self.fetcher), Instant::now());
        context.expect_many();
        // A write does not queue behind slow reads for a hint.
        let first =
            slow_reads::try_read(|attempt| attempt.run_slowly(|| self.dry_run(&batch, &context).ok()));
        first.flatten()?;
        if !context.has_missing() {
            rests_until.store(self.after(began.elapsed() * REST_FACTOR), Relaxed);
            // Reads fill only one node's cache, so the peers may lack these values.
            if context.cache_hits() < MANY_VALUES {
                return None;
            }
        }
        let dry_runs = Arc::clone(self);
        Some(Box::pin(async move {
            let reservation = Reservation::new(Arc::clone(&dry_runs.memory) as _, 0, 0);
            let fetch = dry_runs.fetcher.unless_hung(dry_runs.fetch(&batch, &mut context));
            let _reserved = reservation.run(fetch).await;
            context.pin_fetched();
        }))
    }

    /// Alternates between fetching and dry runs until nothing is missing. The real run reports any failure.
    async fn fetch(&self, batch: &Batch, context: &mut ReadContext) -> Option<()> {
        for attempt in 1..MAX_ATTEMPTS {
            if !context.has_missing() {
                break;
            }
            let named = if attempt == 2 { std::slice::from_ref(batch) } else { &[] };
            let named = named::first_values(&self.fetcher.store(), named).ok()?;
            if context.fetch_missing(&self.fetcher, named).await.ok()?.is_some() {
                break;
            }
            let _permit = self.fetcher.permit_to_wait().await;
            blocking(|| self.dry_run(batch, context)).ok()?;
        }
        Some(())
    }

    fn dry_run(&self, batch: &Batch, context: &ReadContext) -> Outcome<()> {
        let store = self.fetcher.store();
        if store.has_buffered() && self.after(Duration::ZERO) >= self.fresh_until.load(Relaxed) {
            store.lock_and_drain()?;
            self.fresh_until.store(self.after(MAX_STALENESS), Relaxed);
        }
        let snapshot = store.raw_snapshot();
        let mut txn = Txn::dry_run(&store, &snapshot, context)?;
        txn.advance(batch.now_ms());
        Ok(command::dry_run(&mut txn, batch, || context.keep_looking())?)
    }

    fn after(&self, delay: Duration) -> u64 {
        (self.started.elapsed() + delay).as_micros() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;
    use crate::kiwi::fetcher::mock::{put_remote, with_worker};
    use crate::kiwi::write_behind::Worker;

    fn finds_all_values(worker: &Worker) -> bool {
        put_remote(&worker.index.store(), b"1");
        let mut commands = CommandBuffer::default();
        commands.push(&[b"GETSET", b"k", b"v"]);
        let batch = Batch::new(0, 0, [&commands]).at_version(version::CURRENT);
        let (dry_runs, mut context) =
            (DryRuns::new(worker.fetcher.clone()), ReadContext::of(&worker.fetcher));
        dry_runs.dry_run(&batch, &context).unwrap();
        worker.runtime.block_on(dry_runs.fetch(&batch, &mut context)).unwrap();
        !context.has_missing()
    }

    #[test]
    fn dry_runs_follow_a_changing_value_up_to_their_limit() {
        // Each dry run before number `last` meets a new value.
        let settles_in = |last: u32| {
            with_worker(
                move |fetch, store| {
                    put_remote(store, (fetch + 1).min(last - 1).to_string().as_bytes());
                    Some(fetch.to_string().into())
                },
                finds_all_values,
            )
        };
        assert_eq!(around(MAX_ATTEMPTS).map(settles_in), [true, true, false]);
    }

    #[test]
    fn only_a_single_dry_run_exceeds_the_shared_memory() {
        let memory = SharedMemory::default();
        assert!(memory.grow(0, 1) && memory.grow(1, 2 * MAX_SHARED_BYTES) && !memory.grow(0, 1));
        memory.release(2 * MAX_SHARED_BYTES - 1);
        assert_eq!(
            [MAX_SHARED_BYTES, MAX_SHARED_BYTES - 1].map(|bytes| memory.grow(0, bytes)),
            [false, true]
        );
    }
}
