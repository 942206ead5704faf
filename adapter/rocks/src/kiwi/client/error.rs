//! Errors of requests to Kiwi.

/// Parts of the errors for a key of another type, a missing or shorter list, and a broken member count.
const CONFLICTS: [&str; 5] =
    ["WRONGTYPE", "no such key", "index out of range", "size overflow", "size underflow"];

/// Why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum RequestError {
    /// Connection refused. The process is gone, so no earlier request can still be running either.
    #[error("nothing is listening at {address}")]
    NotListening { address: String },
    /// The request could not be sent.
    #[error("cannot connect to {address}: {reason}")]
    Connect { address: String, reason: String },
    /// The request was sent and its outcome is unknown.
    #[error("lost the reply from {address}: {reason}")]
    NoAnswer { address: String, reason: String },
    /// Kiwi replied with an error. The request may still have taken effect.
    #[error("{address} answered {request}: {error}")]
    Refused {
        address: String,
        /// The command name.
        request: String,
        error: String,
    },
}

impl RequestError {
    /// Whether the key has another type. Kiwi prefixes that error code with `ERR` for most commands.
    pub(crate) fn is_wrong_type(&self) -> bool {
        matches!(self, Self::Refused { error, .. } if error.contains("WRONGTYPE"))
    }

    /// Whether Kiwi has executed the request, and rejected it because of what its key holds.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Refused { error, .. } if CONFLICTS.iter().any(|text| error.contains(text)))
    }

    /// Whether the request may still take effect.
    pub(crate) const fn is_unsettled(&self) -> bool {
        matches!(self, Self::NoAnswer { .. } | Self::Refused { .. })
    }
}
