//! A storage's applied log position and content digest.

use bytes::Bytes;

/// A log position. The data reflects every entry up to it and none after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The index of the last applied log entry; 0 before the first.
    pub index: u64,
    /// Opaque metadata that the Raft layer stores with the data (log id, membership).
    pub mark: Bytes,
}

/// The applied state of a storage, persisted with its data and read at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The last applied position.
    pub position: Position,
    /// The time of the last applied batch, Unix milliseconds. It never goes backwards.
    pub now_ms: u64,
}

/// A hash of logical content: equal for equal keys, types, deadlines and values, whatever the storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Digest(pub u128);

impl std::fmt::Display for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
