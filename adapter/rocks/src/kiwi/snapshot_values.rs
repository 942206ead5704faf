//! The values of a snapshot scan, at one position while writes go on.
//!
//! The index is pinned by a RocksDB snapshot. Values on Kiwi are fetched when the scan reaches them, many at a
//! time. A flush that changes them before then saves them first ([`super::snapshot_gate`]).

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::failpoint;
use bytes::Bytes;

use super::connection_state::missing_value_message;
use super::fetcher::Fetcher;
use super::snapshot_gate::RunningScan;
use super::write_behind::Control;
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::db::store::Store;
use crate::embedded::offload::remote::{ContentId, Readahead, RemoteValues, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;

/// Attempts to fetch a value before the scan fails, and the delay between them.
const TRIES: u32 = 20;
const RETRY: Duration = Duration::from_millis(200);
const CANCELED: &str = "it was canceled, because changes to Kiwi had to wait for it";

/// Remote values for a scan in order: each fetch reads ahead, in this key and those after it. Blocking.
pub(super) struct SnapshotValues {
    fetcher: Fetcher,
    control: Arc<Control>,
    scan: RunningScan,
    /// The generation being scanned.
    store: Arc<Store>,
    prefetched: RefCell<HashMap<ValueId, (ValuePointer, Bytes)>>,
}

impl SnapshotValues {
    /// Begins a scan of the current generation.
    pub(super) fn begin(fetcher: &Fetcher, control: &Arc<Control>) -> Self {
        Self {
            fetcher: fetcher.clone(),
            control: Arc::clone(control),
            scan: control.gate.begin_scan(),
            store: fetcher.store(),
            prefetched: RefCell::default(),
        }
    }

    /// Allows the worker to cancel the scan.
    pub(super) fn retryable(self) -> Self {
        self.scan.0.is_retryable.store(true, Ordering::Relaxed);
        self
    }

    /// Whether the generation being scanned has been replaced.
    pub(super) fn is_replaced(&self) -> bool {
        !Arc::ptr_eq(&self.store, &self.fetcher.store())
    }

    /// Ask after Kiwi: a value is saved before it is changed there.
    fn saved(&self, id: &ValueId, pointer: ValuePointer) -> Result<Option<Bytes>, StorageError> {
        self.scan.0.saved.get().map_or(Ok(None), |saved| saved.get(id, pointer))
    }

    fn fetch(&self, id: &ValueId, pointer: ValuePointer, next: &Readahead<'_>) -> Outcome<Bytes> {
        failpoint::reached("snapshot-reading");
        let mut last = None;
        for _ in 0..TRIES {
            // Kiwi is about to be refilled for the current generation only.
            if self.is_replaced() {
                return Err(StorageError::Lost(missing_value_message(&id.key)).into());
            }
            let mut needs = vec![(id.clone(), pointer)];
            needs.extend(next(id)?);
            let fetched = self.fetcher.runtime().block_on(self.fetcher.fetch(needs));
            // Checked after the fetch, so that a value which has changed meanwhile is not reported as lost.
            if self.scan.0.is_canceled() {
                return Err(StorageError::engine("finish a snapshot")(CANCELED).into());
            }
            match fetched {
                Ok(found) => {
                    last = None;
                    let mut prefetched = self.prefetched.borrow_mut();
                    prefetched.clear();
                    for ((id, pointer), mut value) in found {
                        if value.is_none() {
                            value = self.saved(&id, pointer)?;
                        }
                        if value.is_none() && !self.is_replaced() {
                            self.control.losses.note(&id);
                        }
                        // A repaired value is in the cache before it is written to Kiwi.
                        if let Some(value) = value.or_else(|| self.fetcher.cache().peek(&id, pointer)) {
                            prefetched.insert(id, (pointer, value));
                        }
                    }
                    if let Some((_, value)) = prefetched.remove(id).filter(|(found, _)| *found == pointer) {
                        return Ok(value);
                    }
                }
                Err(error) => last = Some(error),
            }
            std::thread::sleep(RETRY);
        }
        match last {
            Some(error) if !self.fetcher.store().worker_state()?.lost => {
                Err(StorageError::Away(error.to_string()).into())
            }
            Some(error) => Err(StorageError::Lost(error.to_string()).into()),
            None => Err(StorageError::Lost(missing_value_message(&id.key)).into()),
        }
    }
}

impl RemoteValues for SnapshotValues {
    fn value(&self, id: ValueId, pointer: ValuePointer, next: &Readahead<'_>) -> Outcome<Bytes> {
        let found = self.prefetched.borrow_mut().remove(&id);
        match found {
            Some((known, value)) if known == pointer => Ok(value),
            _ => self.fetch(&id, pointer, next),
        }
    }

    fn fetch_all(&self, _content: ContentId) -> Stop {
        // A scan never moves or copies content.
        Stop::Pending
    }

    fn has_missing(&self) -> bool {
        false
    }

    fn keep_looking(&self) -> bool {
        false
    }

    fn scan_began(&self, snapshot: &SharedSnapshot) {
        self.scan.0.snapshot.get_or_init(|| snapshot.clone());
    }

    fn scan_reached(&self, key: &[u8]) {
        self.scan.advance_to(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::offload::remote::Part;
    use crate::embedded::tests::around;
    use crate::kiwi::fetcher::mock::with_worker;
    use crate::kiwi::write_behind::Worker;

    fn read(Worker { fetcher, control, .. }: &Worker) -> Option<Bytes> {
        let values = SnapshotValues::begin(fetcher, control);
        let id = ValueId { key: "k".into(), part: Part::String };
        let value = values.value(id, ValuePointer::of(b"v"), &|_| Ok(Vec::new()));
        assert_eq!(control.losses.take(), ["k".into()].into());
        value.ok()
    }

    #[test]
    fn a_scan_waits_for_a_missing_value_until_its_last_attempt() {
        let found_in = |attempt| with_worker(move |fetch, _| (fetch == attempt).then(|| "v".into()), read);
        let scans = around(TRIES).map(|attempt| std::thread::spawn(move || found_in(attempt)));
        assert_eq!(scans.map(|scan| scan.join().unwrap()), [Some("v".into()), Some("v".into()), None]);
    }
}
