//! Why a flush has failed.

use std::collections::BTreeSet;

use adapter_api::error::StorageError;

use crate::kiwi::client::RequestError;
use crate::kiwi::compatibility::ProbeError;

/// Why a flush has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum FlushError {
    #[error(transparent)]
    Request(#[from] RequestError),
    /// A request that cannot change any data has failed.
    #[error(transparent)]
    Check(RequestError),
    #[error(transparent)]
    Store(#[from] StorageError),
    /// Kiwi is to be emptied, but not all values are saved for a snapshot scan yet.
    #[error("a snapshot is being created")]
    Gated,
    /// These keys do not hold what was flushed to them. No request is in flight.
    #[error("{} keys were changed on Kiwi", .0.len())]
    Conflicts(BTreeSet<Vec<u8>>),
    /// Kiwi has lost data.
    #[error("{0}")]
    Lost(String),
    /// Kiwi must not be used.
    #[error("{0}")]
    Refused(String),
}

impl From<ProbeError> for FlushError {
    fn from(error: ProbeError) -> Self {
        match error {
            ProbeError::Request(failure) => Self::Check(failure),
            ProbeError::Incompatible(reason) => Self::Refused(reason),
        }
    }
}
