//! The threads that run loads. RocksDB's `MultiGet` would need io_uring to overlap reads.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};

use adapter_api::blocking;
use tokio::sync::oneshot;

use super::Load;
use super::pool::{Job, Pool};
use crate::embedded::db::disk::blocks_read;
use crate::embedded::db::store::Store;

/// For applying the log, which clients' reads must not hold up.
pub(crate) static FOR_RUNS: Readers = Readers::new(64, 64);
/// For everything else. One large request leaves threads for the others.
pub(crate) static FOR_READS: Readers = Readers::new(96, 32);

/// A pool of threads. If it cannot start one, nothing is loaded, and commands read for themselves.
pub(crate) struct Readers {
    pool: Pool,
    threads_per_request: usize,
}

/// The loads of one caller, shared by the threads that work on them.
struct Request<S> {
    store: Arc<Store>,
    loads: Vec<Load>,
    next: AtomicUsize,
    has_read_file: Arc<AtomicBool>,
    /// Dropping it wakes the caller. It is declared last, so that the caller may then close the store.
    _done: S,
}

impl Readers {
    const fn new(threads: usize, threads_per_request: usize) -> Self {
        Self { pool: Pool::new(threads), threads_per_request }
    }

    /// Runs loads concurrently. Failures are left to the command that needs the data.
    pub(super) async fn load(&'static self, store: &Store, loads: Vec<Load>) {
        let (done, ended) = oneshot::channel::<()>();
        self.start(store, loads, done);
        let _ = ended.await;
    }

    /// Like `load`. Returns whether a file was read. Blocking.
    pub(super) fn load_now(&'static self, store: &Store, loads: Vec<Load>) -> bool {
        match &loads[..] {
            [] => false,
            [only] => blocking(|| reads_file(store, only)),
            _ => blocking(|| {
                let (done, ended) = mpsc::channel::<()>();
                let has_read_file = self.start(store, loads, done);
                let _ = ended.recv();
                has_read_file.load(Ordering::Relaxed)
            }),
        }
    }

    /// Runs work on one of the threads, and sends its result. If it waits for loads, the caller must leave threads for them.
    pub(super) fn spawn<T: Send + 'static>(
        &'static self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> mpsc::Receiver<T> {
        let (done, ended) = mpsc::channel();
        self.pool.submit(vec![Box::new(move || drop(done.send(work())))]);
        ended
    }

    fn start(
        &'static self,
        store: &Store,
        loads: Vec<Load>,
        done: impl Send + Sync + 'static,
    ) -> Arc<AtomicBool> {
        let found = Arc::<AtomicBool>::default();
        let Some(store) = store.handle() else { return found };
        let threads = loads.len().min(self.threads_per_request);
        let has_read_file = Arc::clone(&found);
        let request =
            Arc::new(Request { store, loads, next: AtomicUsize::new(0), has_read_file, _done: done });
        let jobs = std::iter::repeat_n(request, threads).map(|request| -> Job {
            Box::new(move || {
                while let Some(load) = request.loads.get(request.next.fetch_add(1, Ordering::Relaxed)) {
                    request.has_read_file.fetch_or(reads_file(&request.store, load), Ordering::Relaxed);
                }
            })
        });
        self.pool.submit(jobs.collect());
        found
    }
}

/// Runs a load, and returns whether it has read a file.
fn reads_file(store: &Store, load: &Load) -> bool {
    let before = blocks_read();
    let _ = load.run(store);
    blocks_read() != before
}
