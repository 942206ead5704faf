//! Repairs a key that was changed or deleted on Kiwi behind the sidecar.
//!
//! All values of the key are brought back into the index: from Kiwi, the cache or a peer. A pointer holds its value's
//! hash, so a peer at any log position may supply it. The key is then flushed as a whole. If no one has a value any more,
//! the node is rebuilt from its snapshot and log.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::Ordering;

use adapter_api::error::StorageError;
use adapter_api::{ReadCall, Reply};
use bytes::Bytes;

use super::Worker;
use super::error::FlushError;
use crate::embedded::db::names::split_name;
use crate::embedded::db::schema::CHUNK;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::spans::Spans;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::remote::{Part, RemoteValue};
use crate::embedded::offload::value_ref::ValuePointer;
use crate::embedded::upkeep::{CHORE_PAUSE, commit_chore};
use crate::kiwi::connection_state::{MAX_REPAIRS, missing_value_message};

/// Passes over a key. Concurrent writes can hide a value from one pass, or store a pointer again.
const PASSES: usize = 3;
/// The steps for straightening a list, as a multiple of the estimate. It may have to start anew once.
const STEP_ALLOWANCE: u64 = 3;

impl Worker {
    /// Repairs the keys that readers have reported.
    pub(super) fn repair_reported(&self, store: &Store) -> Result<(), FlushError> {
        let (keys, mut damaged) = (self.control.losses.take(), BTreeSet::new());
        // A pending clear has deleted the keys.
        if keys.is_empty() || store.dirty_log().is_some_and(|log| log.queue().is_cleared()) {
            return Ok(());
        }
        for key in keys {
            damaged.extend(self.first_lost(store, &key)?.map(|(id, _)| id.key.to_vec()));
        }
        self.repair_all(store, &damaged)
    }

    /// Repairs keys that are known to be wrong on Kiwi, or else records that it has lost data.
    pub(super) fn repair_all(&self, store: &Store, damaged: &BTreeSet<Vec<u8>>) -> Result<(), FlushError> {
        for key in damaged {
            if damaged.len() > MAX_REPAIRS || !self.repair(store, key)? {
                return Err(self.record_loss(store, missing_value_message(key)));
            }
            self.control.repaired_keys.fetch_add(1, Ordering::Relaxed);
            tracing::warn!(key = %key.escape_ascii(), "repaired a key that was changed or deleted on Kiwi");
        }
        Ok(())
    }

    /// A value of the key that Kiwi should have and does not. This thread is the only one that writes to Kiwi.
    pub(super) fn first_lost(&self, store: &Store, key: &[u8]) -> Result<Option<RemoteValue>, StorageError> {
        for needs in store.remote_pages(key) {
            let found = self.runtime.block_on(self.fetcher.fetch(needs?))?;
            if let Some((need, _)) = found.into_iter().find(|(_, value)| value.is_none()) {
                return Ok(Some(need));
            }
        }
        Ok(None)
    }

    /// Returns whether all values of the key are in the index, and the key is queued for a flush.
    pub(super) fn repair(&self, store: &Store, key: &[u8]) -> Result<bool, StorageError> {
        for _ in 0..PASSES {
            for needs in store.remote_pages(key) {
                let values = self.recover(store, key, needs?)?;
                self.index.between_runs(|| store.restore(&values))?;
                self.fetcher
                    .cache()
                    .pin(values.into_iter().map(|((id, pointer), value)| (id, (pointer, value))).collect());
            }
            if self.index.between_runs(|| store.flush_again(key))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Gives a repaired list consecutive positions, which a placement needs. Further edits can undo that as fast, so the
    /// number of steps is limited; the next flush then asks again.
    pub(super) fn straighten(&self, store: &Store, key: &[u8]) -> Result<(), StorageError> {
        let step = || self.index.between_runs(|| commit_chore(store, |txn| txn.straighten(key)));
        for _ in 0..STEP_ALLOWANCE * step()? {
            std::thread::sleep(CHORE_PAUSE);
            if self.is_stopping() || step()? == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Those of the values that the cache, Kiwi or a peer has.
    fn recover(
        &self,
        store: &Store,
        key: &[u8],
        needs: Vec<RemoteValue>,
    ) -> Result<Vec<(RemoteValue, Bytes)>, StorageError> {
        let found = self.runtime.block_on(self.fetcher.fetch_uncached(needs))?;
        let list = View::fixed(store, 0).list(key)?;
        let spans = list.as_ref().map(|(_, spans)| spans);
        let (id, client_key) = split_name(key);
        let database = store.state().databases.number(id);
        let lost = found.iter().filter(|(_, value)| value.is_none());
        let calls: Vec<_> =
            lost.filter_map(|(need, _)| read_of(database?, client_key, spans, need)).collect();
        let mut offered = HashMap::new();
        if let Some(cluster) = self.control.cluster().filter(|_| !calls.is_empty()) {
            for reply in self.runtime.block_on(cluster.read_from_peers(calls)).into_iter().flatten() {
                if let Reply::Bulk(value) = reply {
                    offered.insert(ValuePointer::of(&value), value);
                }
            }
        }
        let complete = |(need, value): (RemoteValue, Option<Bytes>)| {
            value.or_else(|| offered.get(&need.1).cloned()).map(|value| (need, value))
        };
        Ok(found.into_iter().filter_map(complete).collect())
    }
}

/// The command that returns one value, unless it is an element that the list no longer has.
fn read_of(database: u8, key: &[u8], spans: Option<&Spans>, (id, pointer): &RemoteValue) -> Option<ReadCall> {
    let (key, text) = (Bytes::copy_from_slice(key), |number: u64| Bytes::from(number.to_string()));
    let args = match &id.part {
        Part::String => vec!["get".into(), key],
        Part::Field(_, field) => vec!["hget".into(), key, field.clone()],
        Part::Element(_, place) => vec!["lindex".into(), key, text(spans?.index(*place)?)],
        Part::Piece(_, number) => {
            vec![
                "getrange".into(),
                key,
                text(number * CHUNK),
                text((number * CHUNK + pointer.len).saturating_sub(1)),
            ]
        }
    };
    Some(ReadCall { database, args })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;
    use crate::kiwi::fetcher::mock::{put_remote, with_worker};

    #[test]
    fn a_key_is_repaired_only_if_its_value_appears_by_the_last_pass() {
        let repair = |worker: &Worker| {
            let store = worker.index.store();
            put_remote(&store, b"v");
            let is_repaired = worker.repair(&store, b"k").unwrap();
            assert_eq!(store.remote_pages(b"k").next().is_none(), is_repaired);
            is_repaired
        };
        let found_in = |pass| with_worker(move |fetch, _| (fetch == pass).then(|| "v".into()), repair);
        assert_eq!(around(PASSES as u32).map(found_in), [true, true, false]);
    }
}
