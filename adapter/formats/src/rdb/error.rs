//! Errors of the RDB file reader.

use std::io;

/// Why an RDB file cannot be read. Positions count bytes from its start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Reading has failed.
    #[error("cannot read the RDB data: {0}")]
    Io(io::Error),
    /// The data ends early.
    #[error("the RDB data is truncated: it ends {place}")]
    Truncated {
        /// What was being read.
        place: String,
    },
    /// The data has no RDB header.
    #[error("not an RDB file: it starts with neither REDIS nor VALKEY")]
    NotRdb,
    /// The RDB version is not supported.
    #[error("RDB version {0} is not supported; versions 1 to 15 (Redis 8.10) and 80 (Valkey 9.1) are")]
    Version(u16),
    /// The checksum is wrong.
    #[error("the RDB data is corrupt: its checksum is {found:016x}, but {stored:016x} is stored")]
    Checksum {
        /// The checksum at the end of the data.
        stored: u64,
        /// The checksum of the data.
        found: u64,
    },
    /// The data is malformed.
    #[error("the RDB data is corrupt at byte {position}, {place}")]
    Corrupt {
        /// The offset at which the corruption was detected.
        position: u64,
        /// What was being read.
        place: String,
    },
    /// The data is well-formed, but has no equivalent here.
    #[error("{0}")]
    Unsupported(String),
}

impl Error {
    /// Whether the transfer has failed, as opposed to its content.
    pub fn is_interrupted(&self) -> bool {
        matches!(self, Self::Io(_) | Self::Truncated { .. })
    }
}
