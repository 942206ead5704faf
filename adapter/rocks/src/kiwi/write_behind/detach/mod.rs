//! Detaching: giving Kiwi back to its user as a database of its own.
//!
//! Once every change is flushed, the worker compares all of Kiwi with the index and exports what Kiwi cannot hold. Then
//! it sets the expiry times and removes the reserved keys. Meanwhile Kiwi counts as lost, so after a failure or a crash
//! the node rebuilds it, and the operator starts over.

mod export;
mod inventory;
mod large_sets;
mod vectors;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use adapter_api::clock::unix_ms;
use adapter_api::error::{StorageError, storage_error};
use adapter_api::snapshot::{Origin, Version, walk};
use adapter_api::{DETACHED, Detached, Keyspace, Snapshot, failpoint};
use bytes::Bytes;
use inventory::Inventory;
use tokio::sync::oneshot;

use super::error::FlushError;
use super::send::Job;
use super::worker::Worker;
use crate::embedded::db::names::is_prefixed;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::worker_state::WorkerState;
use crate::kiwi::client::{Request, RequestPacker};
use crate::kiwi::import::fingerprint;
use crate::kiwi::snapshot_values::SnapshotValues;

/// The wait for a run that is being applied.
const WRITER_TIMEOUT: Duration = Duration::from_secs(10);
const STILL_WRITTEN: &str = "the data changed while it was verified; stop all writers and retry";

/// An operator's request.
pub(crate) struct DetachRequest {
    pub(crate) drain_deadline: Instant,
    pub(crate) export_path: PathBuf,
    pub(crate) answer: oneshot::Sender<Result<Detached, String>>,
}

/// What remains to be done to a verified Kiwi.
struct Verified {
    summary: Detached,
    deadlines: Vec<(Vec<u8>, u64)>,
    reserved: Vec<Bytes>,
    vector_sets: Vec<Vec<u8>>,
}

impl Worker {
    /// Whether a request waits for the drain. One that has waited for too long fails.
    pub(super) fn is_detach_waiting(&self) -> bool {
        let Some(deadline) = self.control.detach.lock().as_ref().map(|request| request.drain_deadline) else {
            return false;
        };
        let is_in_time = Instant::now() < deadline;
        if !is_in_time {
            self.fail_detach("changes are still waiting for Kiwi; stop all writers, or allow more time");
        }
        is_in_time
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
        let values = SnapshotValues::begin(&self.fetcher, &self.control);
        let view = View::fixed(store, 0).with(Some(&values));
        let verified = if store.state().databases.id(0) == 0 {
            self.verify(store, &view, &values).map(Some)
        } else {
            self.restore_names(store).map(|()| None)
        };
        match verified {
            Ok(Some(verified)) => {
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
    fn verify(&self, store: &Store, view: &View<'_>, values: &SnapshotValues) -> Result<Verified, String> {
        let state = view.source.state().map_err(storage_error).map_err(text)?;
        if view.source.is_loading() {
            return Err("an adoption is in progress".to_owned());
        }
        let progress = &self.control.progress;
        let running = progress.begin("it is being detached, step 1 of 3 (reading the index)");
        let mut inventory = Inventory::new(state.databases, progress);
        walk(view, &mut inventory).map_err(text)?;
        drop(running);
        let _running = progress.begin("it is being detached, step 2 of 3 (comparing)");
        let (found, reserved) =
            self.runtime.block_on(fingerprint::of_kiwi(&self.client, progress)).map_err(text)?;
        let is_equal = found == inventory.fingerprint
            && self.has_all_members(view, &inventory.large_sets).map_err(text)?;
        let path = self.control.detach.lock().as_ref().map(|request| request.export_path.clone());
        let export_path = path.filter(|_| !inventory.exports.is_empty());
        if let Some(path) = &export_path {
            export::write(view, &inventory.exports, path)
                .map_err(|error| format!("{}: {error}", path.display()))?;
        }
        let changed = changed_keys(store).map_err(text)?.ok_or(STILL_WRITTEN)?;
        if values.is_replaced() || !changed.iter().all(|name| inventory.was_due(name, unix_ms())) {
            return Err(STILL_WRITTEN.to_owned());
        }
        if !is_equal {
            return Err(format!(
                "Kiwi's content differs from this node's ({} keys on Kiwi, {} expected); if another client has written \
                 to Kiwi, detach another node, or start this Kiwi on a new data-dir and retry once it is refilled",
                found.keys, inventory.fingerprint.keys
            ));
        }
        let summary = Detached {
            index: state.applied.position.index,
            keys: found.keys + inventory.vector_sets.len() as u64,
            expiring_keys: inventory.deadlines.len() as u64,
            exported_keys: inventory.exports.len() as u64,
            export_path,
        };
        Ok(Verified { summary, deadlines: inventory.deadlines, reserved, vector_sets: inventory.vector_sets })
    }

    /// Writes the vector sets, sets the expiry times, and removes the other databases and then the markers.
    fn release(&self, store: &Store, view: &View<'_>, verified: Verified) -> Result<Detached, FlushError> {
        let mut state = store.worker_state()?;
        store.set_worker_state(&WorkerState { lost: true, in_flight: true, ..state.clone() })?;
        let _running =
            self.control.progress.begin("it is being detached, step 3 of 3 (vector sets and expiry times)");
        view.select(0);
        verified.vector_sets.iter().try_for_each(|key| self.write_vector_set(view, key))?;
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
