//! Durable state of the write-behind worker.

use adapter_api::error::StorageError;
use rocksdb::WriteBatch;
use serde::{Deserialize, Serialize};

use crate::embedded::db::schema::Family;
use crate::embedded::db::store::Store;

/// Part of the stored format, so it must not be renamed.
const WORKER_STATE_KEY: &[u8] = b"carrier";

/// Durable state of the write-behind worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkerState {
    /// The random id that marks the remote storage as this node's.
    pub(crate) owner: u128,
    /// The number of batches flushed; stored on the remote storage as a fencing marker.
    pub(crate) sequence: u64,
    /// Requests may be in flight.
    pub(crate) in_flight: bool,
    /// The remote storage was found to have lost data.
    pub(crate) lost: bool,
    /// A refill in progress: the remote storage is emptied and everything is flushed again.
    pub(crate) refill: Option<Refill>,
    /// Stored after the fields above.
    #[serde(skip)]
    pub(crate) extra: ExtraState,
}

/// State that an older store may lack. It is then the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExtraState {
    /// The number of instances that the markers of the last flush cover; 0 if it is unknown.
    pub(crate) marked_instances: u16,
    /// No value is evicted, so the index alone can refill the remote storage.
    pub(crate) has_all_values: bool,
    /// The remote storage was given back to its user, and must never be written again.
    pub(crate) is_detached: bool,
}

impl WorkerState {
    /// Whether the remote storage is to be emptied, or taken over, before the next flush.
    pub(crate) fn awaits_refill(&self) -> bool {
        self.refill.as_ref().is_some_and(|refill| !refill.emptied)
    }

    fn decode(
        bytes: &[u8],
    ) -> Result<Self, postcard::DeserializerError<postcard::UnexpectedEnd, std::convert::Infallible>> {
        let (state, rest) = postcard::take_from_bytes(bytes)?;
        if rest.is_empty() { Ok(state) } else { Ok(Self { extra: postcard::from_bytes(rest)?, ..state }) }
    }
}

/// The progress of a refill.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Refill {
    /// Whether the remote storage has been emptied.
    pub(crate) emptied: bool,
    /// The meta key at which the refill resumes.
    pub(crate) from: Vec<u8>,
}

impl Store {
    /// Loads the write-behind worker's state.
    pub(crate) fn worker_state(&self) -> Result<WorkerState, StorageError> {
        let decode = |bytes: &[u8]| {
            WorkerState::decode(bytes)
                .map_err(|error| StorageError::Corrupt(format!("the write-behind worker's state: {error}")))
        };
        let found = self.get(None, Family::State, WORKER_STATE_KEY, decode)?;
        found.transpose().map(Option::unwrap_or_default)
    }

    /// Durably stores the write-behind worker's state.
    pub(crate) fn set_worker_state(&self, worker_state: &WorkerState) -> Result<(), StorageError> {
        let mut batch = WriteBatch::default();
        self.put_worker_state(&mut batch, worker_state)?;
        self.write(batch)?;
        self.sync()
    }

    pub(crate) fn put_worker_state(
        &self,
        batch: &mut WriteBatch,
        worker_state: &WorkerState,
    ) -> Result<(), StorageError> {
        let encoded = postcard::to_vec(&(worker_state, &worker_state.extra))
            .map_err(StorageError::engine("record the write-behind worker's state"))?;
        self.put(batch, Family::State, WORKER_STATE_KEY, &encoded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_versions_and_this_one_read_each_others_state() {
        let earlier =
            WorkerState { owner: 7, sequence: 9, refill: Some(Refill::default()), ..WorkerState::default() };
        assert_eq!(WorkerState::decode(&postcard::to_vec(&earlier).unwrap()).unwrap(), earlier);
        let extra = ExtraState { marked_instances: 16, has_all_values: true, is_detached: false };
        let stored = postcard::to_vec(&(&earlier, &extra)).unwrap();
        assert_eq!(postcard::from_bytes::<WorkerState>(&stored).unwrap(), earlier);
        assert_eq!(WorkerState::decode(&stored).unwrap(), WorkerState { extra, ..earlier });
    }
}
