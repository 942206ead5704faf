//! A memory limit: none, bytes, or a percentage of the memory available to the process.

/// The percentage that [`MemoryBound::Auto`] stands for. Clients and the page cache need the rest.
const AUTO_PERCENT: u32 = 60;

/// A bound on memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryBound {
    /// No limit.
    Unbounded,
    /// Bytes.
    Bytes(u64),
    /// A percentage of the machine's memory, or of the cgroup limit if that is lower.
    Percent(u32),
    /// The default memory budget, a share of the same memory.
    Auto,
}

impl MemoryBound {
    /// The limit in bytes, or `None` if unlimited. `available` is the memory available to the process, 0 if unknown.
    pub fn bytes(self, available: u64) -> Option<u64> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Percent(percent) if available > 0 => Some(available / 100 * u64::from(percent)),
            Self::Auto => Self::Percent(AUTO_PERCENT).bytes(available),
            Self::Percent(_) | Self::Unbounded => None,
        }
    }
}
