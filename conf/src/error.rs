//! The error for an invalid configuration.

use std::fmt::Display;

/// An invalid configuration. The message names the location, if there is one, and the key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub(crate) String);

impl ConfigError {
    /// An error at the [origin](crate::origin::Origin) of a value, or in the file that lacks it.
    pub(crate) fn at(place: &impl Display, reason: impl Display) -> Self {
        Self(format!("{place}: {reason}"))
    }
}
