//! A bound on memory: none, bytes, or a part of what the process may have.

/// The percentage that [`MemoryBound::Auto`] stands for. Clients and the page cache need the rest.
const AUTO_PERCENT: u32 = 60;

/// A bound on memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryBound {
    /// None.
    Unbounded,
    /// Bytes.
    Bytes(u64),
    /// Percent of the memory that the process may have: the machine's, or its control group's if that is less.
    Percent(u32),
    /// The default memory budget, a share of the same memory.
    Auto,
}

impl MemoryBound {
    /// It in bytes, where the process may have `available`, 0 if nobody knows. None where there is no bound.
    pub fn bytes(self, available: u64) -> Option<u64> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Percent(percent) if available > 0 => Some(available / 100 * u64::from(percent)),
            Self::Auto => Self::Percent(AUTO_PERCENT).bytes(available),
            Self::Percent(_) | Self::Unbounded => None,
        }
    }
}
