//! Detaching: giving Kiwi back to its user as a database of its own.
//!
//! Once every change is flushed, the worker compares all of Kiwi with the index and exports what Kiwi cannot hold. Then
//! it sets the expiry times and removes the reserved keys. Meanwhile Kiwi counts as lost, so after a failure or a crash
//! the node rebuilds it, and the operator starts over. A dry run ends after the comparison, and exports nothing.

mod export;
mod inventory;
mod members;
mod vectors;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter_api::clock::unix_ms;
use adapter_api::error::{StorageError, storage_error};
use adapter_api::keyspace::SHARED_STATE;
use adapter_api::snapshot::{Origin, Version, walk};
use adapter_api::{DETACHED, DetachOptions, Detached, Keyspace, Snapshot, failpoint};
use bytes::Bytes;
use inventory::Inventory;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::error::FlushError;
use super::send::Job;
use super::worker::Worker;
use crate::embedded::db::names::{is_prefixed, split_name};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::worker_state::WorkerState;
use crate::kiwi::client::{Request, RequestPacker};
use crate::kiwi::import::fingerprint::{self, LargeKeys};
use crate::kiwi::snapshot_values::SnapshotValues;

/// The wait for a run that is being applied.
const WRITER_TIMEOUT: Duration = Duration::from_secs(10);
const STILL_WRITTEN: &str = "the data changed while it was verified; stop all writers and retry";

/// A dry run waits this long for pending changes, which never end while clients keep writing.
const DRY_RUN_DRAIN: Duration = Duration::from_secs(5);
/// Requests that are sent concurrently: one of Kiwi's batches.
const AT_ONCE: usize = 100;
/// The most keys that are named. The rest are counted.
const MAX_NAMED: usize = 100;

/// An operator's request.
pub(crate) struct DetachRequest {
    options: DetachOptions,
    drain_deadline: Instant,
    /// The directory of the index.
    directory: Arc<Path>,
    answer: oneshot::Sender<Result<Detached, String>>,
}

impl DetachRequest {
    pub(crate) fn new(
        options: DetachOptions,
        directory: Arc<Path>,
        answer: oneshot::Sender<Result<Detached, String>>,
    ) -> Self {
        let limit = if options.is_dry_run { DRY_RUN_DRAIN } else { Duration::MAX };
        Self { options, drain_deadline: Instant::now() + options.drain_timeout.min(limit), directory, answer }
    }

    fn is_late(&self) -> bool {
        Instant::now() >= self.drain_deadline
    }
}

/// What remains to be done to a verified Kiwi.
struct Verified {
    summary: Detached,
    deadlines: Vec<(Vec<u8>, u64)>,
    reserved: Vec<Bytes>,
    vector_sets: Vec<Vec<u8>>,
    inexact_sets: Vec<Vec<u8>>,
}

impl Worker {
    /// Whether a request waits for the drain. One that has waited for too long fails, unless it is a dry run.
    pub(super) fn is_detach_waiting(&self) -> bool {
        let has_failed = |request: &DetachRequest| request.is_late() && !request.options.is_dry_run;
        let Some(has_failed) = self.control.detach.lock().as_ref().map(has_failed) else { return false };
        if has_failed {
            self.fail_detach("changes are still waiting for Kiwi; allow more time");
        }
        !has_failed
    }

    /// Whether a dry run has waited for the drain long enough.
    pub(super) fn is_dry_run_due(&self) -> bool {
        self.control
            .detach
            .lock()
            .as_ref()
            .is_some_and(|request| request.options.is_dry_run && request.is_late())
    }

    /// Answers a waiting request with an error.
    pub(super) fn fail_detach(&self, reason: &str) {
        self.answer_detach(Err(reason.to_owned()));
    }

    fn answer_detach(&self, result: Result<Detached, String>) {
        if let Some(request) = self.control.detach.lock().take() {
            // The operator may be gone.
            let _ = request.answer.send(result);
        }
    }

    /// Performs the next step of a pending detach once Kiwi is up to date. On success, the connection state becomes
    /// `Refused`.
    pub(super) fn detach(&self, store: &Store) -> Result<(), FlushError> {
        let parts = |request: &DetachRequest| (request.options, Arc::clone(&request.directory));
        let Some((options, directory)) = self.control.detach.lock().as_ref().map(parts) else {
            return Ok(());
        };
        let values = SnapshotValues::begin(&self.fetcher, &self.control);
        let view = View::fixed(store, 0).with(Some(&values));
        let verified = if options.is_dry_run || store.state().databases.id(0) == 0 {
            self.verify(store, &view, &values, options, &directory).map(Some)
        } else {
            self.restore_names(store).map(|()| None)
        };
        match verified {
            Ok(Some(verified)) if options.is_dry_run => self.answer_detach(Ok(verified.summary)),
            Ok(Some(verified)) => {
                failpoint::reached("detach-verified");
                let summary = self.release(store, &view, verified)?;
                tracing::info!(index = summary.index, keys = summary.keys, "Kiwi is detached");
                let refused = self.detached(store);
                self.report(&refused);
                self.answer_detach(Ok(summary));
                return Err(refused);
            }
            Ok(None) => {}
            Err(reason) => self.fail_detach(&reason),
        }
        Ok(())
    }

    /// The permanent error for a detached Kiwi.
    pub(super) fn detached(&self, store: &Store) -> FlushError {
        let reason = format!("{DETACHED}; to use this node again, see docs/kiwi-migration.md");
        self.refuse(store, true, reason)
    }

    /// Installs a snapshot of the index over itself. That gives database 0 its plain names, and refills Kiwi.
    fn restore_names(&self, store: &Store) -> Result<(), String> {
        let lock = async { tokio::time::timeout(WRITER_TIMEOUT, self.control.writer.lock()).await };
        let _writer = self.runtime.block_on(lock).map_err(|_| STILL_WRITTEN)?;
        let version = if store.state().is_extended { Version::NEWEST } else { Version::WithRevisions };
        let values = SnapshotValues::begin(&self.fetcher, &self.control);
        let snapshot = self.index.take_snapshot(Some(Box::new(values))).map_err(text)?;
        let (input, mut output) = std::io::pipe().map_err(text)?;
        std::thread::scope(|scope| {
            let origin = Origin { version, cluster_id: Bytes::new() };
            let writing = scope.spawn(move || Box::new(snapshot).write(origin, &mut output));
            self.index.install_stream(input).map(drop).map_err(|error| match writing.join() {
                Ok(Err(cause)) => format!("{error}; {cause}"),
                _ => error.to_string(),
            })
        })
    }

    /// Compares Kiwi with the index and writes the export. Changes nothing else.
    fn verify(
        &self,
        store: &Store,
        view: &View<'_>,
        values: &SnapshotValues,
        options: DetachOptions,
        directory: &Arc<Path>,
    ) -> Result<Verified, String> {
        let state = view.source.state().map_err(storage_error).map_err(text)?;
        if view.source.is_loading() {
            return Err("an adoption is in progress".to_owned());
        }
        let running = self.control.progress.begin("it is being detached, step 1 of 3 (reading the index)");
        let has_plain_names = state.databases.id(0) == 0;
        let mut inventory =
            Inventory::new(state.databases, LargeKeys::new(&self.client), &self.control.progress);
        walk(view, &mut inventory).map_err(text)?;
        drop(running);
        let exported_keys = inventory.exports.len() as u64;
        let exports = Vec::from_iter(inventory.exports.iter().take(MAX_NAMED).map(ToString::to_string));
        if exported_keys > 0 && !options.may_export {
            return Err(format!(
                "Kiwi cannot hold {exported_keys} keys in full; delete them, or have `raft-proxy ctl detach --export` \
                 write them to a file: {}",
                exports.join(", ")
            ));
        }
        let reserved =
            if has_plain_names { self.compare(store, view, values, &inventory, directory)? } else { None };
        let export_path =
            (exported_keys > 0 && !options.is_dry_run).then(|| directory.with_file_name("detached.resp"));
        if let Some(path) = &export_path {
            export::write(view, &inventory.exports, path)
                .map_err(|error| format!("{}: {error}", path.display()))?;
        }
        let is_verified = reserved.is_some() && is_flushed(store, values, &inventory)?;
        if !is_verified && !options.is_dry_run {
            return Err(STILL_WRITTEN.to_owned());
        }
        let summary = Detached {
            index: state.applied.position.index,
            keys: inventory.fingerprint.keys + inventory.vector_sets.len() as u64,
            is_verified,
            expiring_keys: inventory.deadlines.len() as u64,
            exported_keys,
            exports,
            export_path,
        };
        let Inventory { deadlines, vector_sets, inexact_sets, .. } = inventory;
        Ok(Verified { summary, deadlines, reserved: reserved.unwrap_or_default(), vector_sets, inexact_sets })
    }

    /// Returns Kiwi's reserved keys if it matches the inventory, and `None` if pending changes may be why it does not.
    fn compare(
        &self,
        store: &Store,
        view: &View<'_>,
        values: &SnapshotValues,
        inventory: &Inventory<'_>,
        directory: &Arc<Path>,
    ) -> Result<Option<Vec<Bytes>>, String> {
        if !is_flushed(store, values, inventory)? {
            return Ok(None);
        }
        let progress = &self.control.progress;
        let _running = progress.begin("it is being detached, step 2 of 3 (comparing)");
        failpoint::reached("detach-verifying");
        let reading =
            fingerprint::of_kiwi(&self.client, progress, Arc::clone(directory), &inventory.large_keys);
        let (found, reserved) = self.runtime.block_on(reading).map_err(text)?;
        if found == inventory.fingerprint
            && self.has_all_members(view, &inventory.large_sets).map_err(text)?
        {
            return Ok(Some(reserved));
        }
        if !is_flushed(store, values, inventory)? {
            return Ok(None);
        }
        Err(format!(
            "Kiwi's content differs from this node's ({} keys on Kiwi, {} expected); if another client has written \
             to Kiwi, detach another node, or start this Kiwi on a new data-dir and retry once it is refilled",
            found.keys, inventory.fingerprint.keys
        ))
    }

    /// Writes the vector sets and exact scores, sets the expiry times, and removes the other databases and then the markers.
    fn release(&self, store: &Store, view: &View<'_>, verified: Verified) -> Result<Detached, FlushError> {
        let mut state = store.worker_state()?;
        store.set_worker_state(&WorkerState { lost: true, in_flight: true, ..state.clone() })?;
        let _running =
            self.control.progress.begin("it is being detached, step 3 of 3 (vector sets and expiry times)");
        view.select(0);
        verified.vector_sets.iter().try_for_each(|key| self.write_vector_set(view, key))?;
        self.correct_scores(view, &verified.inexact_sets)?;
        let expire = |(key, deadline): &(Vec<u8>, u64)| {
            self.control.progress.add_key();
            Job::ordered(vec![Request::new(&[b"PEXPIREAT", key, deadline.to_string().as_bytes()])])
        };
        for deadlines in verified.deadlines.chunks(16 * 1024) {
            self.send(deadlines.iter().map(expire).collect())?;
        }
        failpoint::reached("detach-expiring");
        for of_databases in [true, false] {
            let mut deletes = RequestPacker::new(&[b"DEL"]);
            let keys = verified.reserved.iter().filter(|key| is_prefixed(key) == of_databases);
            keys.for_each(|key| deletes.push(&[key]));
            self.send(vec![Job::ordered(deletes.finish())])?;
        }
        state.extra.is_detached = true;
        store.set_worker_state(&state)?;
        Ok(verified.summary)
    }
}

/// Waits for all writes. An error after which a request may still take effect takes precedence.
async fn join_writes(writes: JoinSet<Result<(), FlushError>>) -> Result<(), FlushError> {
    let errors = writes.join_all().await.into_iter().filter_map(Result::err);
    errors
        .max_by_key(|error| matches!(error, FlushError::Request(failure) if failure.is_unsettled()))
        .map_or(Ok(()), Err)
}

/// Whether Kiwi has been sent everything, except for what changes while clients cannot write: the removal of what has
/// expired, and the cluster's own state, which a detached Kiwi does not keep.
fn is_flushed(store: &Store, values: &SnapshotValues, inventory: &Inventory<'_>) -> Result<bool, String> {
    let own = store.state().databases.id(SHARED_STATE);
    let is_exempt = |name: &Vec<u8>| split_name(name).0 == own || inventory.was_due(name, unix_ms());
    Ok(store.worker_state().map_err(text)?.refill.is_none()
        && changed_keys(store).map_err(text)?.is_some_and(|names| names.iter().all(is_exempt))
        && !values.is_replaced())
}

/// The names that have changed since the last flush; none if that is everything, or too many to tell.
fn changed_keys(store: &Store) -> Result<Option<Vec<Vec<u8>>>, StorageError> {
    let mut batch = store.take_flush_batch()?;
    let is_all = !batch.dirty.cleared && store.dirty_names() == 0;
    let names = is_all.then(|| batch.dirty.keys.keys().cloned().collect());
    store.return_batch(&mut batch);
    Ok(names)
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::KeyspaceMut;

    use super::*;
    use crate::embedded::tests::commit;
    use crate::kiwi::fetcher::mock::with_worker;

    #[test]
    fn only_a_change_of_the_users_data_fails_the_verification() {
        let verifies_after_writes = |Worker { index, client, fetcher, control, .. }: &Worker| {
            let (store, values) = (index.store(), SnapshotValues::begin(fetcher, control));
            let inventory =
                Inventory::new(store.state().databases, LargeKeys::new(client), &control.progress);
            [SHARED_STATE, 1].map(|database| {
                commit(&store, |txn| {
                    txn.select(database);
                    txn.string_put(b"k", b"v", None)
                });
                assert!(store.has_dirty());
                is_flushed(&store, &values, &inventory).unwrap()
            })
        };
        assert_eq!(with_worker(|_, _| None, verifies_after_writes), [true, false]);
    }
}
