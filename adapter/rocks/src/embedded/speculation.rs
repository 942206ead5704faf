//! Executing the [long commands](adapter_commands::command::long) of an upload on a thread, before their turn in the log.
//!
//! Other runs are applied meanwhile. When the upload ends, its run [adopts](super::keyspace::txn::speculative) each
//! result that is still valid, in a time that does not grow with the command, and executes the other commands as
//! usual. So speculation changes no reply and no content, and each node does it on its own.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use adapter_api::Speculating;
use adapter_api::batch::{CommandBuffer, Commands, WholeUpload};
use adapter_api::effect_hash::Hashed;
use adapter_api::effects::Effects;
use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Order};
use adapter_api::usage::Usage;
use adapter_commands::command::effects::recorded;
use adapter_commands::command::long;
use adapter_commands::command::meter::disk;
use tokio::sync::oneshot;

use crate::embedded::background::Background;
use crate::embedded::db::store::Store;
use crate::embedded::db::write_set::WriteSet;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::keyspace::txn::speculative::{Speculated, Speculation};
use crate::embedded::keyspace::view::View;
use crate::embedded::staging::Staging;

/// Versions that are reserved for the content of one command.
const VERSIONS: u64 = 4;
/// The maximum number of speculated commands per upload.
const MAX_COMMANDS: usize = 16;

/// A long command, copied out of its upload.
struct Job {
    /// The offset of its name in the upload's batch.
    place: usize,
    command: CommandBuffer,
    limits: Usage,
    versions: Range<u64>,
    /// Set if its effects are recorded for replicas.
    effects_limit: Option<usize>,
}

/// The speculation thread of one upload. Dropping this cancels the work and joins the thread.
pub(super) struct Speculator {
    results: mpsc::Receiver<Vec<(usize, Speculated)>>,
    _thread: Background,
}

/// Visits the long commands, with their databases and limits.
fn visit_long(store: &Store, mut commands: Commands<'_>, mut visit: impl FnMut(u8, Usage, &[&[u8]])) {
    let mut args = Vec::new();
    // A malformed command is reported when it is applied.
    while let Ok(true) = commands.next_into(&mut args) {
        let Some(call) = long::candidate(&args).filter(|_| store.is_extended()) else { continue };
        let database = commands.database().unwrap_or(0);
        let total = View::pinned(store, store.now_ms(), |view| {
            let view = view.of(database);
            long::is_long(&view, call).ok()?.then(|| disk::total(&view).ok())?
        });
        if let Some(total) = total {
            visit(database, disk::limits_at(total, commands.limits()), call);
        }
    }
}

/// Whether any of the commands would be executed speculatively.
pub(super) fn has_long(store: &Store, commands: &CommandBuffer) -> bool {
    let mut found = false;
    visit_long(store, commands.commands(), |_, _, _| found = true);
    found
}

impl Speculator {
    /// Starts executing the long commands of an upload, if it has any. The caller must hold the writer lock.
    pub(super) fn start(
        store: Arc<Store>,
        staging: &mut Staging,
        upload: &WholeUpload<'_>,
        effects_limit: Option<usize>,
    ) -> Result<Option<(Self, Speculating)>, StorageError> {
        let mut jobs = Vec::new();
        visit_long(&store, upload.commands(), |database, limits, args| {
            if jobs.len() < MAX_COMMANDS {
                let mut command = CommandBuffer::default();
                command.push_in(Some(database), args);
                jobs.push(Job {
                    place: upload.place_of(args[0]),
                    command,
                    limits,
                    versions: 0..0,
                    effects_limit,
                });
            }
        });
        if jobs.is_empty() {
            return Ok(None);
        }
        for job in &mut jobs {
            job.versions = staging.reserve(&store, upload.upload, VERSIONS)?;
        }
        let ((sender, results), (running, ended)) = (mpsc::channel(), oneshot::channel::<()>());
        let (written, version) = (store.track_writes(), upload.version);
        let work = move |is_cancelled: &AtomicBool| {
            let _running = running;
            let results = jobs.iter().filter_map(|job| {
                let result = execute(&store, job, version, &written, is_cancelled).inspect_err(|reason| {
                    tracing::debug!(?reason, "a long command will be executed in log order")
                });
                Some((job.place, result.ok()?))
            });
            // The upload may have been abandoned.
            let _ = sender.send(results.collect());
        };
        let thread = Background::default();
        thread.run("speculation", work).map_err(StorageError::engine("start a thread"))?;
        Ok(Some((Self { results, _thread: thread }, Box::pin(async move { drop(ended.await) }))))
    }

    /// Waits for the results. Each comes with the offset of its command's name in the batch.
    pub(super) fn finish(self) -> Vec<(usize, Speculated)> {
        self.results.recv().unwrap_or_default()
    }
}

fn execute(
    store: &Store,
    job: &Job,
    version: u16,
    written: &Arc<WriteSet>,
    is_cancelled: &AtomicBool,
) -> Outcome<Speculated> {
    let (mut commands, mut args) = (job.command.commands(), Vec::new());
    if is_cancelled.load(Ordering::Relaxed) || !commands.next_into(&mut args)? {
        return Err(Stop::Pending);
    }
    let (snapshot, state) = store.snapshot()?;
    let speculation = Speculation::new(&snapshot, Arc::clone(written), job.versions.clone(), is_cancelled);
    let mut txn = Txn::speculate(store, &state, speculation);
    txn.set_order(Order::at_version(version));
    txn.set_cluster_version(version);
    txn.select(commands.database().unwrap_or(0));
    txn.gathered().effects = job.effects_limit.map(|limit| Box::new(Effects::without_transactions(limit)));
    let (reply, usage) =
        recorded(&mut Hashed { inner: &mut txn }, |keyspace| long::run_within(job.limits, keyspace, &args))?;
    txn.into_speculated(reply, usage)
}
