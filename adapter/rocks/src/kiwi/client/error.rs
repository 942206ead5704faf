//! Errors of requests to Kiwi.

/// Parts of the errors for a key of another type, a missing or shorter list, and a broken member count.
const CONFLICTS: [&str; 5] =
    ["WRONGTYPE", "no such key", "index out of range", "size overflow", "size underflow"];
/// The start of the only error that quotes a key.
const KEY_NOT_FOUND: &str = "ERR Key not found";
/// How the errors begin that come from Kiwi's runtime instead of a command.
const RUNTIME_ERRORS: [&str; 3] =
    ["ERR storage error in ", "ERR communication error in ", "ERR internal error in "];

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
    /// Kiwi has executed the request, and sent only a part of its reply.
    #[error("{address} has truncated its reply")]
    Truncated { address: String },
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
    /// Whether Kiwi's error has this text, other than in the name of a key.
    fn says(&self, text: &str) -> bool {
        matches!(self, Self::Refused { error, .. } if !error.starts_with(KEY_NOT_FOUND) && error.contains(text))
    }

    /// Whether the command needs a key that does not exist.
    pub(crate) fn is_missing_key(&self) -> bool {
        matches!(self, Self::Refused { error, .. } if error.starts_with(KEY_NOT_FOUND))
            || self.says("key does not exist")
    }

    /// Whether Kiwi has given up waiting for its own storage, which may still execute the request.
    pub(crate) fn is_runtime_error(&self) -> bool {
        self.says(" command timeout after ") || RUNTIME_ERRORS.iter().any(|text| self.says(text))
    }

    /// Whether the key has another type. Kiwi prefixes that error code with `ERR` for most commands.
    pub(crate) fn is_wrong_type(&self) -> bool {
        self.says("WRONGTYPE")
    }

    /// Whether Kiwi has executed the request, and rejected it because of what its key holds.
    pub(crate) fn is_conflict(&self) -> bool {
        CONFLICTS.iter().any(|text| self.says(text))
    }

    /// Whether the request may still take effect.
    pub(crate) const fn is_unsettled(&self) -> bool {
        matches!(self, Self::NoAnswer { .. } | Self::Refused { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_key_does_not_change_the_kind_of_an_error() {
        let refused = |error| RequestError::Refused { address: String::new(), request: String::new(), error };
        for text in [
            "ERR set command timeout after 30s",
            "ERR communication error in set: Storage unavailable and no fallback available",
            "ERR communication error in set: Request failed in degraded storage mode",
        ] {
            assert!(refused(text.to_owned()).is_runtime_error());
            let quoting = refused(format!("ERR Key not found: {text} WRONGTYPE"));
            assert!(quoting.is_missing_key() && !quoting.is_runtime_error() && !quoting.is_conflict());
        }
    }
}
