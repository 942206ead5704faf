//! The state of the connection to Kiwi.

use std::collections::BTreeSet;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::embedded::offload::remote::ValueId;

/// The state of the connection to Kiwi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ConnectionState {
    /// The first attempt to connect, or the first after an adoption, has not ended.
    Connecting(String),
    /// No usable connection.
    Down(String),
    /// Kiwi is reachable, owned by this node, and compatible. It spreads keys over this many RocksDB instances.
    Up { instances: u16 },
    /// Kiwi is reachable and must not be used; only an operator can change that.
    Refused(String),
    /// Kiwi has lost data.
    Lost(String),
}

impl ConnectionState {
    /// Its name in `INFO`.
    pub(super) const fn state(&self) -> &'static str {
        match self {
            Self::Connecting(_) | Self::Down(_) => "down",
            Self::Up { .. } => "up",
            Self::Refused(_) => "refused",
            Self::Lost(_) => "lost",
        }
    }

    /// Why the connection cannot be used; none if it can.
    pub(super) fn trouble(&self) -> Option<&str> {
        match self {
            Self::Up { .. } => None,
            Self::Connecting(reason) | Self::Down(reason) | Self::Refused(reason) | Self::Lost(reason) => {
                Some(reason)
            }
        }
    }
}

/// The message for a value that should be on Kiwi and is not. Only the log names the key, because users who may not see it
/// read the status.
pub(super) fn missing_value_message(key: &[u8]) -> String {
    tracing::warn!(key = %key.escape_ascii(), "Kiwi lacks a value");
    "a value is missing; the log names its key".to_owned()
}

/// The most keys that wait for a repair. A Kiwi that has lost more is refilled as a whole.
pub(super) const MAX_REPAIRS: usize = 256;

/// Lets readers report to the write-behind worker that Kiwi lacks a value, or has a wrong one.
#[derive(Default)]
pub(super) struct LossReport(Mutex<BTreeSet<Bytes>>);

impl LossReport {
    /// Reports a value. The worker checks its key again, so a mistaken report is harmless.
    pub(super) fn note(&self, id: &ValueId) {
        let mut keys = self.0.lock();
        if keys.len() <= MAX_REPAIRS {
            keys.insert(id.key.clone());
        }
    }

    /// Takes the reported keys.
    pub(super) fn take(&self) -> BTreeSet<Bytes> {
        std::mem::take(&mut self.0.lock())
    }
}
