//! What a storage reports about its own files.

/// The reads and compactions of a storage engine. A storage leaves out what it does not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EngineStats {
    /// Look-ups and scans that have missed the caches.
    pub file_reads: u64,
    /// Whether the engine slows or stops writes, because flushes or compactions have fallen behind.
    pub is_write_stalled: bool,
    /// The bytes that compactions still have to rewrite.
    pub compaction_debt: u64,
    /// The completed compactions of all files.
    pub full_compactions: u64,
}
