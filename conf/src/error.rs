//! The error for an invalid configuration.

use std::path::Path;

use crate::origin::Origin;

/// An invalid configuration. The message names the location and the key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}{reason}")]
pub struct ConfigError {
    /// The location followed by `: `, or empty.
    place: String,
    reason: String,
}

impl ConfigError {
    /// An error in a value that was set at `origin`.
    pub(crate) fn at(origin: &Origin, reason: impl Into<String>) -> Self {
        Self { place: format!("{origin}: "), reason: reason.into() }
    }

    /// Something is missing from a file.
    pub(crate) fn in_file(path: &Path, reason: impl Into<String>) -> Self {
        Self { place: format!("{}: ", path.display()), reason: reason.into() }
    }

    /// An error without a location: a value is missing and there is no configuration file.
    pub(crate) fn nowhere(reason: impl Into<String>) -> Self {
        Self { place: String::new(), reason: reason.into() }
    }
}
